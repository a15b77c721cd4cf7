"""Finds out, without a login, whether a server is a Kafka broker."""

import socket
import ssl
import struct
from contextlib import suppress
from enum import Enum, auto

from harness.core.cluster import Address

_KAFKA_PORTS = frozenset(
    {*range(9092, 9099), 9194, 9196, 9198}
    | {high + port for high in range(10_000, 60_000, 10_000) for port in (9092, 9093, 9094)}
)
"""Those of Kafka's usual listeners and of the managed services, which may need a server name."""
_OTHER_PORTS = frozenset({22, 25, 53, 80, 1433, 1521, 3306, 5432, 5672, 6379, 9042, 9200, 27017})
"""Their usual servers are not asked, because they log or count a request that they cannot read."""
_TIMEOUT_S = 3.0
_CORRELATION_ID = b"kcha"
_API_VERSIONS = struct.pack(">ihh4sh", 10, 18, 0, _CORRELATION_ID, 0)
_LINE_END = b"\r\n"
"""It makes a text protocol respond at once. To a broker, it is the start of another request."""
_TLS_ALERT = b"\x15\x03"
_WANTS_CERTIFICATE = ("CERTIFICATE_REQUIRED", "BAD_CERTIFICATE")


class Server(Enum):
    KAFKA = auto()
    KAFKA_PORT = auto()
    """It has one of Kafka's usual ports, and got no request."""
    LOCKED = auto()
    """It requires a client certificate, so it may be a broker."""
    OTHER = auto()


def identify(address: Address) -> Server:
    """Decide by the port, or else by the response to ApiVersions.

    Raises OSError if the server accepts no connection.
    """
    if address[1] in _OTHER_PORTS:
        return Server.OTHER
    with socket.create_connection(address, _TIMEOUT_S) as connection:
        if address[1] in _KAFKA_PORTS:
            return Server.KAFKA_PORT
        try:
            response = _ask(connection)
        except TimeoutError:
            return Server.OTHER
        except OSError:
            response = b""
    if not response or response.startswith(_TLS_ALERT):
        return _identify_with_tls(address)
    return _by_response(response)


def _identify_with_tls(address: Address) -> Server:
    # The peer is not verified, because it gets no login and no certificate.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2", "http/1.1"])
    with context.wrap_socket(
        socket.create_connection(address, _TIMEOUT_S), do_handshake_on_connect=False
    ) as connection:
        try:
            connection.do_handshake()
            return _by_response(_ask(connection))
        except OSError as error:
            is_locked = any(alert in str(error) for alert in _WANTS_CERTIFICATE)
            speaks_http = connection.selected_alpn_protocol() is not None
            return Server.LOCKED if is_locked and not speaks_http else Server.OTHER


def _ask(connection: socket.socket) -> bytes:
    """Return the first eight bytes of the response, or fewer if the server closes."""
    # A server that has closed may still have sent its reason.
    with suppress(OSError):
        connection.sendall(_API_VERSIONS + _LINE_END)
    with connection.makefile("rb") as response:
        return response.read(8)


def _by_response(head: bytes) -> Server:
    return Server.KAFKA if head[4:] == _CORRELATION_ID else Server.OTHER
