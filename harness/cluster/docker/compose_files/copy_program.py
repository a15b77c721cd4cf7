"""Copy a user's files into a run's volumes, leaving out Kafka and ZooKeeper data.

Data is recognised by its content, because the path of a broker's log directory can come from an
image, an entrypoint script or a mounted properties file.

It runs in a container, with the requests as JSON in its argument, so it needs only the standard
library. It prints the results as JSON.
"""

import json
import os
import re
import shutil
import stat
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path

LIMIT_BYTES = 1024**3
LIMIT_ENTRIES = 50_000
UPLOAD = "/opt/upload.tar"
"""Where the container has the sources that are not mounted."""

_LOG_DIR_FILES = frozenset(
    {
        "meta.properties",
        "recovery-point-offset-checkpoint",
        "replication-offset-checkpoint",
        ".kafka_cleanshutdown",
    }
)
_PARTITION_FILE = re.compile(r"\d{20}\.(log|index|timeindex)|leader-epoch-checkpoint")
_ZOOKEEPER_DATA = "version-2"


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyRequest:
    """One file or directory to copy.

    Attributes:
        source: where it is unpacked, or mounted read-only; nothing is there if it does not exist.
        volume: where an empty volume for its copy is mounted.
        host_path: its path on the host; None for a Docker volume.
    """

    source: str
    volume: str
    host_path: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyResult:
    """Where a copy is.

    Attributes:
        volume: the `volume` of this request, or of the request for an enclosing directory.
        path: relative to that volume; "." for its root.
        content: `all`; `without-data` if Kafka or ZooKeeper data was left out; `empty` if the
            source does not exist; `too-large` if it exceeds a limit, so nothing was copied.
    """

    volume: str
    path: str
    content: str


@dataclass(slots=True)
class Listing:
    """What to copy from one source, parents first, as paths relative to it."""

    paths: list[Path] = field(default_factory=list)
    size_bytes: int = 0
    has_data: bool = False
    exists: bool = True

    @property
    def is_too_large(self) -> bool:
        return self.size_bytes > LIMIT_BYTES or len(self.paths) > LIMIT_ENTRIES

    @property
    def copied(self) -> list[Path]:
        return [] if self.is_too_large else self.paths

    @property
    def content(self) -> str:
        if not self.exists:
            return "empty"
        if self.is_too_large:
            return "too-large"
        return "without-data" if self.has_data else "all"


def copy_all(requests: Sequence[CopyRequest]) -> list[CopyResult]:
    """Copy every source, and return the results in the order of the requests.

    A source inside another one shares that one's copy, so a service still sees the files that
    another service writes, such as generated certificates.
    """
    results: dict[CopyRequest, CopyResult] = {}
    for request in sorted(requests, key=lambda each: len(each.host_path or "")):
        listing = list_files(Path(request.source))
        volume, path = _in_earlier_copy(request, results) or _copy(request, listing)
        results[request] = CopyResult(volume=volume, path=path, content=listing.content)
    return [results[request] for request in requests]


def list_files(source: Path) -> Listing:
    """Return what to copy, without the file systems that are mounted below the source."""
    try:
        status = source.stat()
    except (FileNotFoundError, NotADirectoryError):
        return Listing(exists=False)
    if not stat.S_ISDIR(status.st_mode):
        return Listing(size_bytes=status.st_size)
    listing, pending = Listing(), [source]
    while pending and not listing.is_too_large:
        folder = pending.pop()
        children = [] if folder != source and folder.is_mount() else list(folder.iterdir())
        names = {child.name for child in children}
        is_partition = any(map(_PARTITION_FILE.fullmatch, names))
        if folder != source and not is_partition:
            listing.paths.append(folder.relative_to(source))
        if is_partition or names & _LOG_DIR_FILES:
            listing.has_data = True
            continue
        for child in children:
            status = child.lstat()
            if child.name == _ZOOKEEPER_DATA:
                listing.has_data = True
            elif stat.S_ISDIR(status.st_mode):
                pending.append(child)
            elif stat.S_ISREG(status.st_mode) or stat.S_ISLNK(status.st_mode):
                listing.paths.append(child.relative_to(source))
                listing.size_bytes += status.st_size
    return listing


def _in_earlier_copy(
    request: CopyRequest, results: dict[CopyRequest, CopyResult]
) -> tuple[str, str] | None:
    if request.host_path is None:
        return None
    for earlier, copied in results.items():
        if earlier.host_path and Path(request.host_path).is_relative_to(earlier.host_path):
            path = Path(copied.path) / Path(request.host_path).relative_to(earlier.host_path)
            shared = Path(copied.volume).resolve() / path
            # The engine would resolve a symbolic link on the host, outside the volume.
            if shared.exists() and shared.resolve() == shared:
                return copied.volume, str(path)
    return None


def _copy(request: CopyRequest, listing: Listing) -> tuple[str, str]:
    source, volume = Path(request.source), Path(request.volume)
    if listing.exists and not source.is_dir():
        target = volume / "file"
        target.touch()
        # Anything but a regular file, such as a socket or a device, becomes an empty file.
        if source.is_file() and not listing.is_too_large:
            shutil.copyfile(source, target)
        _copy_attributes(source, target)
        return request.volume, target.name
    paths = listing.copied
    for path in paths:
        if stat.S_ISDIR((source / path).lstat().st_mode):
            (volume / path).mkdir()
        else:
            shutil.copyfile(source / path, volume / path, follow_symlinks=False)
    for path in paths:
        _copy_attributes(source / path, volume / path)
    if listing.exists:
        _copy_attributes(source, volume)
    if not paths:
        # Like any new volume, it must be usable by an image that does not run as root.
        volume.chmod(0o777)
    return request.volume, "."


def _copy_attributes(source: Path, target: Path) -> None:
    status = source.lstat()
    os.chown(target, status.st_uid, status.st_gid, follow_symlinks=False)
    shutil.copystat(source, target, follow_symlinks=False)


if __name__ == "__main__":
    subprocess.run(  # noqa: S603 (a fixed command)
        ["/bin/tar", "--extract", "--numeric-owner", "--file", UPLOAD, "--directory", "/"],
        check=True,
    )
    copies = copy_all([CopyRequest(**fields) for fields in json.loads(sys.argv[1])])
    sys.stdout.write(json.dumps([asdict(copied) for copied in copies]))
