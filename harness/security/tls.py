"""TLS contexts for the harness's own connections, from librdkafka's security settings."""

import secrets
import ssl
import tempfile
from collections.abc import Mapping
from functools import lru_cache


def verifying_context(security: Mapping[str, str]) -> ssl.SSLContext:
    """Return a context that verifies the broker's certificate as librdkafka would.

    Every connection of the harness that carries a login or a client certificate uses it.
    """
    return _client_context(tuple(sorted(security.items())))


@lru_cache(maxsize=16)
def _client_context(settings: tuple[tuple[str, str], ...]) -> ssl.SSLContext:
    """It is cached, because loading the system's authorities takes longer than a probe."""
    security, context = dict(settings), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if key := security.get("ssl.key.pem"):
        _load_identity(context, security["ssl.certificate.pem"], key)
    if security.get("enable.ssl.certificate.verification") == "false":
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        return context
    context.check_hostname = security.get("ssl.endpoint.identification.algorithm") != "none"
    if "ssl.ca.pem" in security:
        context.load_verify_locations(cadata=security["ssl.ca.pem"])
    elif security.get("ssl.ca.location", "probe") != "probe":
        context.load_verify_locations(capath=security["ssl.ca.location"])
    else:
        context.load_default_certs()
    return context


def serving_context(security: Mapping[str, str]) -> tuple[ssl.SSLContext, str]:
    """Return the gateway's context for its clients, and the authority that they must trust (PEM).

    If the gateway presents a client certificate, its clients must have the same. Otherwise any
    user of this machine could act with that identity.
    """
    from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

    from harness.security.certificates import loopback_identity

    own, context = loopback_identity("gateway"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    key = own.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    _load_identity(context, own.certificate.public_bytes(Encoding.PEM).decode(), key.decode())
    if chain := security.get("ssl.certificate.pem"):
        leaf = "".join(chain.partition("-----END CERTIFICATE-----")[:2])
        context.load_verify_locations(cadata=leaf)
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        context.verify_mode = ssl.CERT_REQUIRED
    return context, own.authority.public_bytes(Encoding.PEM).decode()


def _load_identity(context: ssl.SSLContext, chain: str, key: str) -> None:
    """Load a certificate through a file, the only way that the ssl module offers.

    The key is encrypted with a password that is never stored, in case the process is killed.
    """
    from cryptography.hazmat.primitives import serialization

    password = secrets.token_hex(32).encode()
    encrypted = serialization.load_pem_private_key(
        key.encode(), None, unsafe_skip_rsa_key_validation=True
    ).private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(password),
    )
    with tempfile.NamedTemporaryFile(prefix="kafka-chaos-key-") as file:
        file.write(encrypted + chain.encode())
        file.flush()
        context.load_cert_chain(file.name, password=password)
