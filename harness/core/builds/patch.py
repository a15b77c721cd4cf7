"""Read a patch: a jar of changed classes that the brokers load instead of Kafka's own."""

import hashlib
import io
import re
import struct
import zipfile
import zlib
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

from harness.core.errors import UsageError
from harness.core.version import PATCH_MARK, without_patch

_MAX_BYTES = 256 * 1024**2
_LABEL_DIGITS = 8
_SIGNATURE = re.compile(r"META-INF/[^/]+\.SF", re.IGNORECASE)
_BUILD_ONE = "`jar --create --file fix.jar -C CLASSES .` builds one"

# The class file format: The Java Virtual Machine Specification, chapter 4.
_MAGIC = 0xCAFEBABE
_MAJOR_VERSION_OFFSET = 44
_JAVA = 17
"""The brokers' Java; see compose/broker/Dockerfile."""
_UTF8, _LONG, _DOUBLE = 1, 5, 6
_CONSTANT_BYTES = {
    3: 4,
    4: 4,
    _LONG: 8,
    _DOUBLE: 8,
    7: 2,
    8: 2,
    9: 4,
    10: 4,
    11: 4,
    12: 4,
    15: 3,
    16: 2,
    17: 4,
    18: 4,
    19: 2,
    20: 2,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class KafkaPatch:
    """A checked patch. `classes` are the paths of its class files in the jar."""

    path: Path
    sha512: str
    classes: frozenset[str]

    @property
    def suffix(self) -> str:
        """What the patch adds to the label of a version, such as "+patch.1f0c9a7e"."""
        return patch_suffix(self.sha512)

    def require(self, kafka: str | None) -> None:
        """Raise UsageError if `kafka` is the label of a version with another patch."""
        if kafka and PATCH_MARK in kafka and not kafka.endswith(self.suffix):
            raise UsageError(
                f"{self.path} has changed: it gave Kafka {kafka} and now gives "
                f"{without_patch(kafka)}{self.suffix}. Restore the file, or start a new run."
            )

    def copy_to(self, target: Path) -> None:
        """Write the jar to `target`. Raises UsageError if it has changed since it was checked."""
        content = _content(self.path)
        if hashlib.sha512(content).hexdigest() != self.sha512:
            raise UsageError(f"{self.path} has changed while it was being used: start again.")
        target.write_bytes(content)


def patch_suffix(sha512: str) -> str:
    return f"{PATCH_MARK}{sha512[:_LABEL_DIGITS]}"


def read_patch(path: str | Path) -> KafkaPatch:
    """Check a patch and identify it. Raises UsageError if a broker could not load its classes."""
    if not str(path):
        raise UsageError("The path of the Kafka patch is empty.")
    try:
        absolute = Path(path).expanduser().absolute()
        stat = absolute.stat()
    except (OSError, RuntimeError, ValueError) as error:
        reason = getattr(error, "strerror", error)
        raise UsageError(f"Cannot read the Kafka patch {path}: {reason}.") from error
    if not absolute.is_file():
        raise UsageError(f"The Kafka patch {path} is not a jar file: {_BUILD_ONE}.")
    _check_size(absolute, stat.st_size)
    return _read(absolute, (stat.st_size, stat.st_ctime_ns))


@lru_cache(maxsize=8)
def _read(path: Path, state: object) -> KafkaPatch:
    del state  # It is the cache's key: a campaign reads the same patch for every run.
    content = _content(path)
    try:
        with zipfile.ZipFile(io.BytesIO(content)) as jar:
            classes = _checked_classes(path, jar)
    except (zipfile.BadZipFile, zlib.error, EOFError, RuntimeError, ValueError) as error:
        raise UsageError(
            f"{path} is damaged, or is not a jar ({error}). A patch holds compiled classes: "
            f"{_BUILD_ONE}."
        ) from error
    return KafkaPatch(path=path, sha512=hashlib.sha512(content).hexdigest(), classes=classes)


def _content(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError as error:
        raise UsageError(f"Cannot read the Kafka patch {path}: {error.strerror}.") from error


def _check_size(path: Path, size_bytes: int) -> None:
    if size_bytes > _MAX_BYTES:
        raise UsageError(
            f"{path} holds more than the limit of {_MAX_BYTES // 1024**2} MiB: use --kafka-dist."
        )


def _checked_classes(path: Path, jar: zipfile.ZipFile) -> frozenset[str]:
    _check_size(path, sum(entry.file_size for entry in jar.infolist()))
    names = jar.namelist()
    if any(map(_SIGNATURE.fullmatch, names)):
        raise UsageError(
            f"{path} is signed, and the JVM does not mix signed classes with Kafka's unsigned ones "
            "in a package: build it without a signature."
        )
    classes = [
        name
        for name in names
        if name.endswith(".class") and not name.startswith(("META-INF/", "module-info."))
    ]
    if not classes:
        raise UsageError(f"{path} has no class files. A patch is compiled code: {_BUILD_ONE}.")
    for name in classes:
        try:
            java, declared = _class_header(jar.read(name))
        except (struct.error, LookupError, ValueError) as error:
            raise UsageError(f"{name} in {path} is not a valid class file.") from error
        if java > _JAVA:
            raise UsageError(
                f"{name} in {path} was compiled for Java {java}, and the brokers run on Java "
                f"{_JAVA}: compile it with --release {_JAVA}."
            )
        if name != f"{declared}.class":
            raise UsageError(
                f"{name} in {path} would not be loaded: its path in the jar must be "
                f"{declared}.class."
            )
    return frozenset(classes)


def _class_header(content: bytes) -> tuple[int, str]:
    """Return the Java release that a class file needs, and the class's name with slashes."""
    magic, _, major, count = struct.unpack_from(">IHHH", content)
    if magic != _MAGIC:
        raise ValueError("wrong magic number")
    constants: dict[int, bytes] = {}
    index, position = 1, 10
    while index < count:
        tag = content[position]
        position += 1
        if tag == _UTF8:
            (size_bytes,) = struct.unpack_from(">H", content, position)
            position += 2
        else:
            size_bytes = _CONSTANT_BYTES[tag]
        constants[index] = content[position : position + size_bytes]
        position += size_bytes
        index += 2 if tag in (_LONG, _DOUBLE) else 1
    _, this_class = struct.unpack_from(">HH", content, position)
    name = constants[int.from_bytes(constants[this_class])]
    return major - _MAJOR_VERSION_OFFSET, name.decode()
