"""A blocking connection to one broker, with TLS and SASL.

A client library chooses its own brokers and retries, which would hide who answered and when.
kafka-python only encodes and decodes the messages.
"""

import socket
import struct
from collections.abc import Mapping
from typing import Any

from harness.cluster.protocol.kafka_messages import (
    SaslAuthenticateRequest,
    SaslHandshakeRequest,
    ScramClient,
    response_class,
)
from harness.core.cluster import Address
from harness.security.tls import tls_context

_CLIENT_ID = b"kafka-chaos"
_CORRELATION_ID = 0x6B63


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
                self._authenticate(security)
        except (KeyError, ValueError) as error:
            self.close()
            raise ConnectionRefusedError(f"{security.get('sasl.mechanism')}: {error!r}") from error
        except OSError:
            self.close()
            raise

    def send(self, message: Any) -> Any:  # noqa: ANN401 (kafka-python's classes)
        """Send a request of `kafka_messages`, and return its response."""
        version = message.API_VERSION
        # The headers of a flexible version end with tagged fields.
        tags = b"\0" if message.flexible_version_q(version) else b""
        response = self.request(message.API_KEY, version, tags + bytes(message.encode()))
        try:
            return response_class(message).decode(response[len(tags) :], version=version)
        except (IndexError, ValueError, struct.error) as error:
            raise ConnectionAbortedError("The response is malformed.") from error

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

    def _authenticate(self, security: Mapping[str, str]) -> None:
        mechanism = security.get("sasl.mechanism", "PLAIN")
        user, password = security["sasl.username"], security["sasl.password"]

        def accepted(message: object) -> Any:  # noqa: ANN401 (kafka-python's classes)
            response = self.send(message)
            if code := response.error_code:
                raise ConnectionRefusedError(f"Authentication failed with error code {code}.")
            return response

        def exchange(token: bytes) -> bytes:
            return bytes(accepted(SaslAuthenticateRequest(auth_bytes=token, version=0)).auth_bytes)

        accepted(SaslHandshakeRequest(mechanism=mechanism, version=1))
        if mechanism == "PLAIN":
            exchange(f"\0{user}\0{password}".encode())
            return
        # kafka-python does not escape the name as RFC 5802 requires.
        scram = ScramClient(user.replace("=", "=3D").replace(",", "=2C"), password, mechanism)
        scram.process_server_first_message(exchange(scram.first_message()))
        exchange(scram.final_message())

    def _read(self, length: int) -> bytes:
        parts = bytearray()
        while len(parts) < length:
            part = self._socket.recv(length - len(parts))
            if not part:
                raise ConnectionResetError("The broker closed the connection.")
            parts += part
        return bytes(parts)
