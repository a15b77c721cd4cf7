"""TLS contexts for connections to brokers, from librdkafka's security settings."""

import secrets
import ssl
import tempfile
from collections.abc import Mapping

from harness.security.access import OBSERVER_CIPHERS


def tls_context(security: Mapping[str, str]) -> ssl.SSLContext:
    """Return a context with the client's certificate that does not verify the broker's.

    That is enough for a probe. librdkafka verifies certificates as configured.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_ciphers(OBSERVER_CIPHERS)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if key := security.get("ssl.key.pem"):
        load_identity(context, security["ssl.certificate.pem"], key)
    return context


def verifying_context(security: Mapping[str, str]) -> ssl.SSLContext:
    """Return a context that verifies the broker's certificate as librdkafka would."""
    context = tls_context(security)
    if security.get("enable.ssl.certificate.verification") == "false":
        return context
    context.verify_mode = ssl.CERT_REQUIRED
    context.check_hostname = security.get("ssl.endpoint.identification.algorithm") != "none"
    if "ssl.ca.pem" in security:
        context.load_verify_locations(cadata=security["ssl.ca.pem"])
    elif security.get("ssl.ca.location", "probe") != "probe":
        context.load_verify_locations(capath=security["ssl.ca.location"])
    else:
        context.load_default_certs()
    return context


def load_identity(context: ssl.SSLContext, chain: str, key: str) -> None:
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
