"""Read a Kafka build that the user supplies: a release tarball or a folder of jars."""

import gzip
import hashlib
import io
import re
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path, PurePosixPath

from harness.core.errors import UsageError
from harness.core.version import BUILD_MARK, numbers, without_patch

_CORE_JAR = re.compile(r"kafka_\d+\.\d+-(\d+\.\d+\.\d[\w.-]{0,40})\.jar", re.ASCII)
_NOT_ON_CLASS_PATH = re.compile(r"-(test|test-sources|src|sources|scaladoc|javadoc)\.jar$")
_REQUIRED_JARS = {
    "kafka-clients": ("kafka-clients-",),
    "scala-library": ("scala-library-",),
    "SLF4J binding for Log4j": ("log4j-slf4j", "slf4j-reload4j-", "slf4j-log4j12-"),
}
_OLDEST = (2, 5)
"""Older releases need other ZooKeeper or JAXB jars on Java 17; see compose/broker/versions.sh."""
_MAX_BYTES = 2 * 1024**3
_LABEL_DIGITS = 8
_BUILD_ONE = "`./gradlew releaseTarGz` builds one in core/build/distributions"

_Jar = tuple[str, bytes]


@dataclass(frozen=True, slots=True, kw_only=True)
class Distribution:
    """A checked build. `sha512` is of the tarball, or of the output of `sha512sum *.jar`."""

    path: Path
    version: str
    sha512: str

    @property
    def label(self) -> str:
        """The name under which runs record the build, such as "4.5.0-SNAPSHOT+1f0c9a7e"."""
        return f"{self.version}{BUILD_MARK}{self.sha512[:_LABEL_DIGITS]}"

    def require(self, kafka: str | None) -> None:
        """Raise UsageError unless `kafka` is None, or this build's version or label.

        A patch in the label is ignored.
        """
        kafka = kafka and without_patch(kafka)
        if kafka in (None, self.version, self.label):
            return
        if BUILD_MARK in str(kafka):
            raise UsageError(
                f"{self.path} has changed: it was Kafka {kafka} and is now {self.label}. "
                "Restore the file, or start a new run."
            )
        raise UsageError(
            f"{self.path} is Kafka {self.version}, not {kafka}: leave out --kafka or --kafka-dist."
        )

    def copy_jars(self, folder: Path) -> None:
        """Write the jars into an existing folder. No path from an archive is used."""
        copied = _scan(self.path, lambda name, content: (folder / name).write_bytes(content))
        copied.require(self.label)


def read_distribution(path: str | Path) -> Distribution:
    """Check a build and identify it. Raises UsageError if it cannot run as a broker."""
    if not str(path):
        raise UsageError("The path of the Kafka build is empty.")
    try:
        absolute = Path(path).expanduser().absolute()
        files = _jar_files(absolute) if absolute.is_dir() else [absolute]
        stats = [(file, file.stat()) for file in files]
    except (OSError, RuntimeError, ValueError) as error:
        reason = getattr(error, "strerror", error)
        raise UsageError(f"Cannot read the Kafka build {path}: {reason}.") from error
    return _read(absolute, tuple((file, s.st_size, s.st_ctime_ns) for file, s in stats))


@lru_cache(maxsize=8)
def _read(path: Path, state: object) -> Distribution:
    del state  # It is the cache's key: a campaign reads the same build for every run.
    return _scan(path, lambda _name, _content: None)


def _scan(path: Path, visit: Callable[[str, bytes], object]) -> Distribution:
    digests: dict[str, str] = {}
    try:
        for name, content in _folder_jars(path) if path.is_dir() else _tarball_jars(path):
            if not zipfile.is_zipfile(io.BytesIO(content)):
                raise UsageError(f"{name} in {path} is damaged: it is not a complete jar.")
            digests[name] = hashlib.sha512(content).hexdigest()
            visit(name, content)
        version = _version(path, list(digests))
        if path.is_dir():
            listing = "".join(f"{digests[name]}  {name}\n" for name in sorted(digests))
            checksum = hashlib.sha512(listing.encode(errors="surrogateescape"))
        else:
            with path.open("rb") as file:
                checksum = hashlib.file_digest(file, "sha512")
    except (tarfile.TarError, gzip.BadGzipFile, zlib.error, EOFError) as error:
        raise UsageError(
            f"{path} is damaged, or is not a .tgz file ({error}): download or build it again."
        ) from error
    except OSError as error:
        raise UsageError(f"Cannot read the Kafka build {path}: {error.strerror}.") from error
    return Distribution(path=path, version=version, sha512=checksum.hexdigest())


def _is_library(name: str) -> bool:
    return name.endswith(".jar") and not _NOT_ON_CLASS_PATH.search(name)


def _jar_files(folder: Path) -> list[Path]:
    libs = folder / "libs" if (folder / "libs").is_dir() else folder
    return sorted(file for file in libs.iterdir() if _is_library(file.name) and file.is_file())


def _folder_jars(folder: Path) -> Iterator[_Jar]:
    files = _jar_files(folder)
    if not files and (folder / "build.gradle").is_file():
        raise UsageError(f"{folder} is Kafka's source code, not a binary release: {_BUILD_ONE}.")
    _check_size(folder, sum(file.stat().st_size for file in files))
    return ((file.name, file.read_bytes()) for file in files)


def _tarball_jars(path: Path) -> Iterator[_Jar]:
    if not path.is_file():
        raise UsageError(f"{path} is neither a file nor a folder.")
    total_bytes, has_jars, has_sources = 0, False, False
    with gzip.open(path) as stream, tarfile.open(fileobj=stream, mode="r|") as archive:
        for member in archive:
            name = PurePosixPath(member.name)
            if name.is_absolute() or ".." in name.parts:
                raise UsageError(f"{path} contains the unsafe path {member.name!r}: do not use it.")
            total_bytes += tarfile.BLOCKSIZE + member.size
            _check_size(path, total_bytes)
            has_sources |= name.name == "build.gradle"
            if name.parent.name != "libs" or len(name.parts) > 3 or not _is_library(name.name):
                continue
            content = archive.extractfile(member) if member.isfile() else None
            if content is None:
                raise UsageError(f"{member.name!r} in {path} is a link or device, not a file.")
            has_jars = True
            yield name.name, content.read()
        # gzip checks its checksum only at the end of the stream.
        while padding := stream.read(1024**2):
            total_bytes += len(padding)
            _check_size(path, total_bytes)
    if has_sources and not has_jars:
        raise UsageError(f"{path} is Kafka's source code, not a binary release: {_BUILD_ONE}.")


def _check_size(path: Path, size_bytes: int) -> None:
    if size_bytes > _MAX_BYTES:
        raise UsageError(f"{path} holds more than the limit of {_MAX_BYTES // 1024**3} GiB.")


def _version(path: Path, jars: Sequence[str]) -> str:
    cores = sorted(filter(None, map(_CORE_JAR.fullmatch, jars)), key=lambda match: match[0])
    if not cores:
        raise UsageError(
            f"{path} has no broker jar such as libs/kafka_2.13-4.4.0.jar: use a binary release "
            f"({_BUILD_ONE})."
        )
    if len(cores) > 1:
        names = ", ".join(match[0] for match in cores)
        raise UsageError(f"{path} has several broker jars ({names}): keep one.")
    version = cores[0][1]
    if numbers(version) < _OLDEST:
        raise UsageError(
            f"{path} is Kafka {version}, whose own jars do not run on Java 17: use 2.5 or later, "
            "or --kafka."
        )
    for what, prefixes in _REQUIRED_JARS.items():
        if not any(jar.startswith(prefixes) for jar in jars):
            raise UsageError(f"{path} has no {what} jar: it needs all jars of a release's libs/.")
    return version
