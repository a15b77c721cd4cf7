"""Send the files that a Compose file mounts to the engine, which may not see this machine's."""

import os
import stat
import tarfile
import tempfile
from collections.abc import Mapping
from pathlib import Path, PurePosixPath

from docker.models.containers import Container

from harness.cluster.docker.compose_files.copy_program import UPLOAD, Listing, list_files


def readable_listing(source: Path) -> Listing | None:
    """Return what to copy from a path; None if this user may not read all of that."""
    try:
        listing = list_files(source)
    except PermissionError:
        return None
    paths = [source, *(source / path for path in listing.copied)] if listing.exists else []
    files = [path for path in paths if path == source or not path.is_symlink()]
    return listing if all(os.access(path, os.R_OK) for path in files) else None


def upload(container: Container, sources: Mapping[str, tuple[Path, Listing]]) -> None:
    """Put an archive into a container, with each source at its key, and with owners and modes.

    The container unpacks it itself, because Podman changes the owners of uploaded files.
    """
    with tempfile.TemporaryFile() as inner, tempfile.TemporaryFile() as outer:
        with tarfile.open(fileobj=inner, mode="w") as archive:
            for target, (source, listing) in sources.items():
                if listing.exists:
                    _add(archive, source.resolve(), listing, PurePosixPath(target.lstrip("/")))
        entry = tarfile.TarInfo(PurePosixPath(UPLOAD).name)
        entry.size = inner.tell()
        inner.seek(0)
        with tarfile.open(fileobj=outer, mode="w") as archive:
            archive.addfile(entry, inner)
        outer.seek(0)
        container.put_archive(str(PurePosixPath(UPLOAD).parent), outer)


def _add(archive: tarfile.TarFile, source: Path, listing: Listing, target: PurePosixPath) -> None:
    if source.is_dir() or (source.is_file() and not listing.is_too_large):
        for path in (Path(), *listing.copied):
            archive.add(source / path, str(target / path), recursive=False)
        return
    empty, status = tarfile.TarInfo(str(target)), source.stat()
    empty.uid, empty.gid, empty.mode = status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode)
    archive.addfile(empty)
