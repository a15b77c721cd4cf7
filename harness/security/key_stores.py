"""Convert JKS, PKCS12, PEM and DER content to PEM text, which every client accepts inline.

The format is detected from the content, because `ssl.*store.type` is often omitted or wrong.
Converted keys stay in memory. Errors are ValueErrors whose text contains no secret.
"""

import base64
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress

from cryptography import x509
from cryptography.exceptions import InternalError, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat, pkcs12

from harness.security import jks

_PEM_START = b"-----BEGIN "
_PEM_BLOCK = re.compile(
    rb"-----BEGIN ([A-Z0-9 ]+)-----((?:(?!-----).)*)-----END \1-----", re.DOTALL
)


def trusted_certificates(content: bytes, password: str | None) -> str:
    if jks.is_jks(content):
        entries = jks.read_entries(content, password)
        certificates = _parsed(der for entry in entries for der in entry.certificates[:1])
    elif _PEM_START in content:
        certificates = _pem_certificates(content)
    else:
        try:
            certificates = _parsed([content])
        except ValueError:
            _, certificates = _pkcs12(content, password)
    if not certificates:
        raise ValueError("it contains no certificate")
    return _as_pem(certificates)


def client_identity(
    content: bytes, store_password: str | None, key_password: str | None
) -> tuple[str, str] | None:
    """Return a keystore's certificate chain and unencrypted PKCS #8 key.

    Returns None for a JKS or PKCS12 store without a key, with which Java sends no certificate.
    """
    key: PrivateKeyTypes | None
    if jks.is_jks(content):
        key, chain = _jks_identity(content, store_password, key_password or store_password or "")
    elif _PEM_START in content:
        key, chain = _pem_key(content, key_password or store_password), _pem_certificates(content)
    else:
        key, chain = _pkcs12(content, store_password, key_password)
    if key is None:
        return None
    with _invalid_as("a certificate is corrupt"):
        own = [each for each in chain if each.public_key() == key.public_key()]
    if not own:
        raise ValueError("there is no certificate for the private key")
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, serialization.NoEncryption())
    return _as_pem(dict.fromkeys([own[0], *chain])), pem.decode()


def _jks_identity(
    content: bytes, store_password: str | None, key_password: str
) -> tuple[PrivateKeyTypes | None, list[x509.Certificate]]:
    entries = [each for each in jks.read_entries(content, store_password) if each.protected_key]
    if not entries:
        return None, []
    if len(entries) > 1:
        raise ValueError(
            f"it has {len(entries)} private keys; copy the client's to a store of its own with "
            "`keytool -importkeystore -srcalias`"
        )
    der = jks.decrypt_key(entries[0].protected_key or b"", key_password)
    with _invalid_as("the private key is corrupt or of an unsupported type"):
        key = serialization.load_der_private_key(der, None)
    return key, _parsed(entries[0].certificates)


def _pkcs12(
    content: bytes, *passwords: str | None
) -> tuple[PrivateKeyTypes | None, list[x509.Certificate]]:
    for password in dict.fromkeys([*passwords, None]):
        with suppress(ValueError), _invalid_as("not PKCS12"):
            key, own, others = pkcs12.load_key_and_certificates(
                content, password.encode() if password else None
            )
            return key, [own, *others] if own else others
    raise ValueError("the password is missing or wrong, or it is not a JKS, PKCS12 or PEM store")


def _pem_key(content: bytes, password: str | None) -> PrivateKeyTypes:
    blocks = [block for block in _PEM_BLOCK.finditer(content) if b"PRIVATE KEY" in block[1]]
    if not blocks:
        raise ValueError("there is no private key")
    block = blocks[0]
    secret = password.encode() if password and b"ENCRYPTED" in block[0] else None
    with _invalid_as("the key's password (ssl.key.password) is missing or wrong, or it is corrupt"):
        if b"Proc-Type" in block[2]:
            # OpenSSL's traditional encryption keeps its parameters in PEM headers.
            return serialization.load_pem_private_key(block[0], secret)
        return serialization.load_der_private_key(base64.b64decode(block[2]), secret)


def _pem_certificates(content: bytes) -> list[x509.Certificate]:
    # Continuation lines in a properties file remove the line breaks that PEM parsers need.
    blocks = _PEM_BLOCK.findall(content)
    return _parsed(base64.b64decode(body) for label, body in blocks if label == b"CERTIFICATE")


def _parsed(encoded: Iterable[bytes]) -> list[x509.Certificate]:
    with _invalid_as("a certificate is corrupt"):
        return [x509.load_der_x509_certificate(der) for der in encoded]


def _as_pem(certificates: Iterable[x509.Certificate]) -> str:
    return "".join(each.public_bytes(Encoding.PEM).decode() for each in certificates)


@contextmanager
def _invalid_as(reason: str) -> Iterator[None]:
    try:
        yield
    except (ValueError, TypeError, UnsupportedAlgorithm, InternalError, x509.InvalidVersion):
        raise ValueError(reason) from None
