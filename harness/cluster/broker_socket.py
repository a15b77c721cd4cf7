"""A Kafka protocol connection to one broker, with TLS and SASL.

Source: KIP-43 (SaslHandshake), KIP-152 (SaslAuthenticate); RFC 4616 (PLAIN); RFC 5802 (SCRAM).
"""

import base64
import hashlib
import hmac
import secrets
import socket
import ssl
import struct
import tempfile
from collections.abc import Callable, Mapping

from harness.security.access import OBSERVER_CIPHERS

_SASL_HANDSHAKE, _SASL_AUTHENTICATE = 17, 36
_CLIENT_ID = b"kafka-chaos"
_CORRELATION_ID = 0x6B63
_HASHES = {"SCRAM-SHA-256": "sha256", "SCRAM-SHA-512": "sha512"}

Address = tuple[str, int]


class BrokerSocket:
    """A connection that raises OSError if connecting, authentication or a request fails.

    `security` holds librdkafka's security settings. `timeout_s` applies to each socket operation.
    """

    def __init__(self, address: Address, security: Mapping[str, str], *, timeout_s: float) -> None:
        self._socket = socket.create_connection(address, timeout=timeout_s)
        protocol = security.get("security.protocol", "PLAINTEXT")
        try:
            if protocol.endswith("SSL"):
                context = tls_context(security)
                self._socket = context.wrap_socket(self._socket, server_hostname=address[0])
            if protocol.startswith("SASL"):
                _authenticate(self.request, security)
        except (KeyError, ValueError, struct.error) as error:
            self.close()
            raise ConnectionRefusedError(f"{security.get('sasl.mechanism')}: {error!r}") from error
        except OSError:
            self.close()
            raise

    def request(self, api: int, version: int, body: bytes) -> bytes:
        """Send a request with a v1 (non-flexible) header, and return the response body."""
        header = struct.pack(">hhih", api, version, _CORRELATION_ID, len(_CLIENT_ID)) + _CLIENT_ID
        self._socket.sendall(struct.pack(">i", len(header + body)) + header + body)
        length, correlation = struct.unpack(">ii", self._read(8))
        if correlation != _CORRELATION_ID:
            raise ConnectionAbortedError("The peer did not send a Kafka response.")
        return self._read(length - 4)

    def close(self) -> None:
        self._socket.close()

    def _read(self, length: int) -> bytes:
        parts = bytearray()
        while len(parts) < length:
            part = self._socket.recv(length - len(parts))
            if not part:
                raise ConnectionResetError("The broker closed the connection.")
            parts += part
        return bytes(parts)


def tls_context(security: Mapping[str, str]) -> ssl.SSLContext:
    """Return a context with the client's certificate that does not verify the broker's.

    That is enough for a probe. librdkafka verifies certificates as configured.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_ciphers(OBSERVER_CIPHERS)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if key := security.get("ssl.key.pem"):
        _load_identity(context, security["ssl.certificate.pem"], key)
    return context


def _load_identity(context: ssl.SSLContext, chain: str, key: str) -> None:
    """Load a client certificate through a file, the only way that the ssl module offers.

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


def _authenticate(request: Callable[[int, int, bytes], bytes], security: Mapping[str, str]) -> None:
    mechanism = security.get("sasl.mechanism", "PLAIN")
    name = mechanism.encode()
    response = request(_SASL_HANDSHAKE, 1, struct.pack(">h", len(name)) + name)
    _raise_on_error(response)

    def authenticate(message: bytes) -> bytes:
        response = request(_SASL_AUTHENTICATE, 0, struct.pack(">i", len(message)) + message)
        _raise_on_error(response)
        (length,) = struct.unpack_from(">h", response, 2)
        return response[4 + max(0, length) + 4 :]

    user, password = security["sasl.username"], security["sasl.password"]
    if mechanism == "PLAIN":
        authenticate(f"\0{user}\0{password}".encode())
    else:
        _scram(authenticate, _HASHES[mechanism], user, password)


def _raise_on_error(response: bytes) -> None:
    (error,) = struct.unpack_from(">h", response)
    if error:
        raise ConnectionRefusedError(f"Authentication failed with error code {error}.")


def _scram(authenticate: Callable[[bytes], bytes], digest: str, user: str, password: str) -> None:
    """Authenticate with SCRAM, without channel binding."""
    name = user.replace("=", "=3D").replace(",", "=2C")
    client_first = f"n={name},r={secrets.token_hex(16)}"
    server_first = authenticate(f"n,,{client_first}".encode()).decode()
    challenge = dict(part.split("=", 1) for part in server_first.split(","))
    salted = hashlib.pbkdf2_hmac(
        digest, password.encode(), base64.b64decode(challenge["s"]), int(challenge["i"])
    )
    key = _hmac(salted, b"Client Key", digest)
    client_final = f"c=biws,r={challenge['r']}"
    stored = hashlib.new(digest, key).digest()
    signature = _hmac(stored, f"{client_first},{server_first},{client_final}".encode(), digest)
    proof = bytes(a ^ b for a, b in zip(key, signature, strict=True))
    authenticate(f"{client_final},p={base64.b64encode(proof).decode()}".encode())


def _hmac(key: bytes, text: bytes, digest: str) -> bytes:
    return hmac.new(key, text, digest).digest()
