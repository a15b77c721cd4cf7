"""File access by name on any storage that Spark can read.

A name is a local path or a URI: `hdfs://`, `s3a://`, `s3://` or any other scheme that Spark
supports. The driver and the tasks open files through pyarrow. For a Hadoop file system that pyarrow
lacks, the driver uses its JVM (`verifiers.spark.hadoop`), and tasks can only use Spark's own
reader.

Writes are atomic: a uniquely named temporary file is renamed, and an object store only exposes
complete objects.
"""

import io
import re
import shutil
import socket
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import lru_cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import IO, Any

import pyarrow as pa
import pyarrow.fs as pafs
import pyarrow.parquet as pq

from harness.core.errors import EnvironmentBroken
from verifiers.spark.errors import first_line

_URI = re.compile(r"([a-zA-Z][a-zA-Z0-9+.-]+):/+")
_S3 = frozenset({"s3", "s3a"})
_OBJECT_STORES = frozenset({*_S3, "gs", "gcs", "abfs", "abfss"})
"""Schemes without rename, where a folder is only a name prefix."""

ERRORS = (OSError, RuntimeError, pa.ArrowException)
"""Raised when a storage operation fails. hdfs-native raises RuntimeError."""

_AT_ONCE = 8
"""Number of files copied in parallel."""
_COPIED_BYTES = 4 << 20
_CONNECT_S = 20

_LOCAL = pafs.LocalFileSystem()
_others: list[Callable[[str, str], pafs.FileSystem]] = []
"""The fallback opener for file systems that pyarrow lacks, if one is registered."""


def set_fallback_opener(opener: Callable[[str, str], pafs.FileSystem]) -> None:
    """Register `opener(scheme, authority)` for the file systems that pyarrow lacks."""
    _others[:] = [opener]
    _filesystem.cache_clear()


def is_uri(name: str) -> bool:
    """Return whether a name refers to remote storage. A `file:` URI does not."""
    match = _URI.match(name)
    return match is not None and match[1].lower() != "file"


def name_of(given: Path | str) -> str:
    """Normalise user input to an absolute path, or to a URI without a trailing slash."""
    text = str(given)
    match = _URI.match(text)
    if match is None:
        return str(Path(text).absolute())
    if match[1].lower() == "file":
        return "/" + text[match.end() :]
    return text.rstrip("/")


def join(name: str, *parts: str) -> str:
    return "/".join([name.rstrip("/"), *parts])


def root_of(name: str) -> str:
    """Return the scheme and authority, which identify the storage."""
    return "file:" if not is_uri(name) else ":".join(_parts(name)[:2])


def last_part(name: str) -> str:
    return name.rstrip("/").rpartition("/")[2]


def spark_name(name: str) -> str:
    """Return the URI to pass to Spark.

    Spark resolves a path without a scheme against its default file system, which may not be local.
    Hadoop's name for s3 is s3a.
    """
    if not is_uri(name):
        return f"file://{name}"
    scheme, _, rest = name.partition(":")
    return f"s3a:{rest}" if scheme in _S3 else name


def opens_in_tasks(name: str) -> bool:
    """Return whether a Spark task can open the name with pyarrow."""
    return not is_uri(name) or _parts(name)[0] in {"hdfs", *_OBJECT_STORES}


def filesystem(name: str) -> tuple[pafs.FileSystem, str]:
    """Return a name's file system, and its path there.

    Raises:
        EnvironmentBroken: the client library is missing, or the storage is unreachable.
    """
    if not is_uri(name):
        return _LOCAL, name
    scheme, authority, path = _parts(name)
    opened = _filesystem(scheme, authority)
    if scheme in _S3:
        return opened, f"{authority}/{path}".rstrip("/")
    if scheme in _OBJECT_STORES:
        _, path = pafs.FileSystem.from_uri(name)
        return opened, path
    return opened, f"/{path}"


def _parts(name: str) -> tuple[str, str, str]:
    scheme, _, rest = name.partition(":")
    authority, _, path = rest.removeprefix("//").partition("/")
    if not rest.startswith("//"):
        authority, path = "", rest.lstrip("/")
    return scheme.lower(), authority, path.rstrip("/")


@lru_cache(maxsize=64)
def _filesystem(scheme: str, authority: str) -> pafs.FileSystem:
    if scheme == "hdfs":
        return _hdfs(authority)
    if scheme in _OBJECT_STORES:
        name = f"s3://{authority}" if scheme in _S3 else f"{scheme}://{authority}/"
        try:
            return pafs.FileSystem.from_uri(name)[0]
        except (OSError, pa.ArrowException, NotImplementedError) as error:
            raise _unreachable(name, error) from error
    if not _others:
        raise EnvironmentBroken(f"Only Spark can open {scheme}://, and Spark has not been started.")
    return _others[0](scheme, authority)


def _hdfs(authority: str) -> pafs.FileSystem:
    try:
        from hdfs_native.fsspec import HdfsFileSystem
    except ImportError as error:
        raise EnvironmentBroken(
            "Reading hdfs:// requires the package hdfs-native: pip install 'kafka-chaos[hdfs]'."
        ) from error

    host, _, port = authority.partition(":")
    try:
        if port:
            # Probe first: the HDFS client would retry for minutes.
            socket.create_connection((host, int(port)), _CONNECT_S).close()
        native = HdfsFileSystem(host or None, int(port) if port else None, skip_instance_cache=True)
    except (OSError, ValueError, RuntimeError) as error:
        raise _unreachable(f"hdfs://{authority}", error) from error

    class Replacing(pafs.FSSpecHandler):  # type: ignore[misc]  # its base has no types
        def move(self, src: str, dest: str) -> None:
            self.fs.mv(src, dest, overwrite=True)

    return pafs.PyFileSystem(Replacing(native))


def _unreachable(name: str, error: BaseException) -> EnvironmentBroken:
    return EnvironmentBroken(
        f"{name} cannot be used ({first_line(error)}). Check that it exists, is reachable, and is "
        "readable and writable by this user. See docs/reference/verifier.md for the requirements."
    )


@contextmanager
def reachable(name: str) -> Iterator[None]:
    """Convert storage errors to an EnvironmentBroken that names the storage."""
    try:
        yield
    except ERRORS as error:
        raise _unreachable(name, error) from error


# -- metadata --------------------------------------------------------------------------------------


def kind_of(name: str) -> str | None:
    """Return "file" or "folder", or None if the name does not exist."""
    info = _info(name)
    if info.type == pafs.FileType.NotFound:
        return None
    return "file" if info.is_file else "folder"


def size_bytes(name: str) -> int:
    """Raise FileNotFoundError unless the name is a file, and return its size."""
    info = _info(name)
    if not info.is_file:
        raise FileNotFoundError(f"There is no file {name}.")
    return int(info.size)


def _info(name: str) -> pafs.FileInfo:
    opened, path = filesystem(name)
    return opened.get_file_info(path)


def files_below(name: str) -> dict[str, int]:
    """Return the size of every file under a folder, keyed and sorted by relative path."""
    opened, path = filesystem(name)
    found = opened.get_file_info(pafs.FileSelector(path, recursive=True, allow_not_found=True))
    begin = len(path.rstrip("/")) + 1
    files = {info.path[begin:]: int(info.size) for info in found if info.is_file}
    return dict(sorted(files.items()))


# -- reading ---------------------------------------------------------------------------------------


def open_input(name: str) -> IO[bytes]:
    if not is_uri(name):
        return Path(name).open("rb")
    opened, path = filesystem(name)
    return io.BufferedReader(opened.open_input_file(path), 1 << 20)


def open_parquet(name: str, **options: Any) -> pq.ParquetFile:  # noqa: ANN401  (pyarrow's own)
    """Open a Parquet file; options are those of `pyarrow.parquet.ParquetFile`."""
    opened, path = filesystem(name)
    # On remote storage, fetch a row group's columns together to save round trips.
    return pq.ParquetFile(path, filesystem=opened, pre_buffer=is_uri(name), **options)


def parquet_footer(name: str) -> pq.FileMetaData:
    opened, path = filesystem(name)
    return pq.read_metadata(path, filesystem=opened)


def parquet_footers(names: Sequence[str]) -> Iterator[pq.FileMetaData]:
    """Yield the footers of Parquet files in order. Remote files are read in parallel."""
    if not any(map(is_uri, names)):
        yield from map(parquet_footer, names)
        return
    with ThreadPoolExecutor(_AT_ONCE, "footers") as pool:
        yield from pool.map(parquet_footer, names)


def read_parquet(name: str, columns: list[str] | None = None) -> pa.Table:
    with open_parquet(name) as file:
        return file.read(columns=columns)


def fetch(name: str, target: Path) -> None:
    """Copy a file to a local path, creating its folder if needed."""
    target.parent.mkdir(parents=True, exist_ok=True)
    with open_input(name) as source, target.open("wb") as copy:
        shutil.copyfileobj(source, copy, _COPIED_BYTES)


@contextmanager
def local_copy(name: str) -> Iterator[Path]:
    """Yield a local path for a file. A remote file is copied temporarily, under the same name."""
    if not is_uri(name):
        yield Path(name)
        return
    with TemporaryDirectory(prefix="kafka-chaos-") as folder:
        copy = Path(folder) / last_part(name)
        fetch(name, copy)
        yield copy


def fetch_all(files: Mapping[str, Path]) -> None:
    with ThreadPoolExecutor(_AT_ONCE, "fetch") as pool:
        list(pool.map(fetch, files.keys(), files.values()))


# -- writing ---------------------------------------------------------------------------------------


def make_folder(name: str) -> None:
    """Create a folder and its parents. Does nothing on an object store."""
    opened, path = filesystem(name)
    if not _is_object_store(name):
        opened.create_dir(path, recursive=True)


def remove(name: str) -> None:
    """Remove a file, or a folder recursively. Does nothing if the name does not exist."""
    opened, path = filesystem(name)
    kind = opened.get_file_info(path).type
    if kind == pafs.FileType.File:
        opened.delete_file(path)
    elif kind == pafs.FileType.Directory:
        opened.delete_dir(path)


def parquet_writer(name: str, schema: pa.Schema, **options: Any) -> pq.ParquetWriter:  # noqa: ANN401
    """Return a writer of a Parquet file; options are those of `pyarrow.parquet.ParquetWriter`."""
    opened, path = filesystem(name)
    return pq.ParquetWriter(path, schema, filesystem=opened, **options)


def unused(folder: str, stem: str, suffix: str) -> str:
    """Return a name in a folder that is unique across tasks and task attempts."""
    return join(folder, f"{stem}-{uuid.uuid4().hex}{suffix}")


@contextmanager
def atomic_output(name: str) -> Iterator[IO[bytes]]:
    """Provide a file that appears under `name` once it is complete."""
    with TemporaryDirectory(prefix="kafka-chaos-") as folder:
        draft = Path(folder, "output")
        with draft.open("wb") as output:
            yield output
        put(draft, name)


def put(source: Path, name: str) -> None:
    """Copy a local file to `name` atomically."""
    opened, path = filesystem(name)
    if _is_object_store(name):
        _copy(source, opened, path)
        return
    try:
        _put(source, opened, path)
    except ERRORS:
        # Fall back to Hadoop's own client, which can continue after a DataNode fails.
        if not (is_uri(name) and _others):
            raise
        scheme, authority, _ = _parts(name)
        _put(source, _others[0](scheme, authority), path)


def _put(source: Path, opened: pafs.FileSystem, path: str) -> None:
    folder, _, last = path.rpartition("/")
    draft = f"{folder}/.{last}.{uuid.uuid4().hex}.draft"
    opened.create_dir(folder, recursive=True)
    try:
        _copy(source, opened, draft)
        opened.move(draft, path)
    except BaseException:
        with suppress(*ERRORS):
            opened.delete_file(draft)
        raise


def _copy(source: Path, opened: pafs.FileSystem, path: str) -> None:
    with source.open("rb") as content, opened.open_output_stream(path) as copy:
        shutil.copyfileobj(content, copy, _COPIED_BYTES)


def put_all(files: Mapping[Path, str]) -> None:
    with ThreadPoolExecutor(_AT_ONCE, "put") as pool:
        list(pool.map(put, files.keys(), files.values()))


def move_file(source: str, target: str) -> None:
    """Rename a file within one storage, replacing the target."""
    opened, path = filesystem(source)
    opened.move(path, filesystem(target)[1])


def replace_folder(source: str, target: str) -> None:
    """Move a folder, replacing the target. A local source may have a remote target."""
    remove(target)
    if not is_uri(source) and is_uri(target):
        # Skip the checksum files that Spark writes next to local files.
        files = [file for file in files_below(source) if not last_part(file).startswith(".")]
        put_all({Path(source) / file: join(target, file) for file in files})
        shutil.rmtree(source)
        return
    opened, path = filesystem(source)
    if _is_object_store(source):
        # An object store has no folders to rename.
        for file in files_below(source):
            move_file(join(source, file), join(target, file))
        return
    make_folder(target.rpartition("/")[0])
    opened.move(path, filesystem(target)[1])


def _is_object_store(name: str) -> bool:
    return is_uri(name) and _parts(name)[0] in _OBJECT_STORES
