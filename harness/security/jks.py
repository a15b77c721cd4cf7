"""Read a JKS store in memory.

Every client process reads the stores. keytool would cost each of them a JVM and put the converted
key on disk, and pyjks is unmaintained.

Source: the format comments in OpenJDK's sun.security.provider.JavaKeyStore and KeyProtector.
"""

import hashlib
import io
from dataclasses import dataclass

_JKS, _JCEKS = bytes.fromhex("feedfeed"), bytes.fromhex("cececece")
_PRIVATE_KEY, _CERTIFICATE = 1, 2
_DIGEST_BYTES = 20
_INTEGRITY_SALT = b"Mighty Aphrodite"
_KEY_PROTECTOR_OID = bytes.fromhex("2b060104012a02110101")
_LONG_LENGTH = 0x80


@dataclass(frozen=True, slots=True)
class Entry:
    """Certificates in DER, and their encrypted private key unless the entry is a trusted one."""

    certificates: tuple[bytes, ...]
    protected_key: bytes | None = None


def is_jks(content: bytes) -> bool:
    """Return whether the content is JKS, or JCEKS, which stores certificates in the same way."""
    return content.startswith((_JKS, _JCEKS))


def read_entries(content: bytes, password: str | None) -> list[Entry]:
    """Return the entries or raise ValueError. As in Java, no password skips the integrity check."""
    stream = io.BytesIO(content[len(_JKS) :])

    def take(count: int) -> bytes:
        if count > len(content) or len(part := stream.read(count)) < count:
            raise ValueError("the store is truncated")
        return part

    def number(size: int = 4) -> int:
        return int.from_bytes(take(size))

    def certificate() -> bytes:
        if version > 1:
            take(number(2))  # the certificate's type
        return take(number())

    version = number()
    entries = []
    for _ in range(number()):
        tag = number()
        take(number(2) + 8)  # the alias and the creation time
        if tag == _PRIVATE_KEY:
            key = take(number())
            entries.append(Entry(tuple(certificate() for _ in range(number())), key))
        elif tag == _CERTIFICATE:
            entries.append(Entry((certificate(),)))
        else:
            raise ValueError("the store has an entry that is neither a key nor a certificate")
    body = content[: len(_JKS) + stream.tell()]
    digest = take(_DIGEST_BYTES)
    if password and digest != _sha1(password, _INTEGRITY_SALT + body):
        raise ValueError("the store password is wrong, or the store is corrupt")
    return entries


def decrypt_key(protected: bytes, password: str) -> bytes:
    """Return a private key as PKCS #8 in DER, or raise ValueError."""
    algorithm, rest = _der_value(_der_value(protected)[0])
    if _KEY_PROTECTOR_OID not in algorithm:
        raise ValueError(
            "JCEKS keys are not supported; convert the store with "
            "`keytool -importkeystore -deststoretype PKCS12`"
        )
    data, _ = _der_value(rest)
    block, encrypted = data[:_DIGEST_BYTES], data[_DIGEST_BYTES:-_DIGEST_BYTES]
    key_stream = bytearray()
    while len(key_stream) < len(encrypted):
        block = _sha1(password, block)
        key_stream += block
    key = bytes(a ^ b for a, b in zip(encrypted, key_stream, strict=False))
    if _sha1(password, key) != data[-_DIGEST_BYTES:]:
        raise ValueError("the key's password (ssl.key.password) is missing or wrong")
    return key


def _der_value(data: bytes) -> tuple[bytes, bytes]:
    """Return the content of the first DER value, and the bytes after it."""
    start, length = 2, int.from_bytes(data[1:2])
    if length >= _LONG_LENGTH:
        start += length - _LONG_LENGTH
        length = int.from_bytes(data[2:start])
    return data[start : start + length], data[start + length :]


def _sha1(password: str, data: bytes) -> bytes:
    return hashlib.sha1(password.encode("utf-16-be") + data).digest()  # noqa: S324 (the format's)
