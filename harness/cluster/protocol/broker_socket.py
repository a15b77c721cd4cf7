"""A blocking connection to one broker, with TLS and SASL.

A client library chooses its own brokers and retries, which would hide who answered and when.
"""

import socket
import struct
from collections.abc import Mapping
from functools import cache

from harness.cluster.protocol.kafka_python_classes import ScramClient
from harness.core.cluster import Address
from harness.gateway.codec import Message, Undecodable
from harness.gateway.definitions import Field
from harness.provision.message_definitions import codec
from harness.security import oauth
from harness.security.tls import verifying_context

_CLIENT_ID = "kafka-chaos"
_CORRELATION_ID = 0x6B63


class BrokerSocket:
    """A connection that raises OSError if connecting, authentication or a request fails.

    `security` holds librdkafka's security settings. The login is sent only once the broker has
    been verified as they say. `timeout_s` applies to each socket operation.
    """

    def __init__(self, address: Address, security: Mapping[str, str], *, timeout_s: float) -> None:
        self._socket = socket.create_connection(address, timeout=timeout_s)
        protocol = security.get("security.protocol", "PLAINTEXT")
        try:
            if protocol.endswith("SSL"):
                context = verifying_context(security)
                self._socket = context.wrap_socket(self._socket, server_hostname=address[0])
            if protocol.startswith("SASL"):
                self._authenticate(security)
        except OSError:
            self.close()
            raise
        except (KeyError, ValueError) as error:
            self.close()
            raise ConnectionRefusedError(f"{security.get('sasl.mechanism')}: {error!r}") from error

    def send(self, api: str, version: int, **fields: object) -> Message:
        """Send a request, and return its response. The names are those of Kafka's definitions.

        A field that is left out has its default. Raises TypeError for one that the version lacks.
        """
        key = codec().definitions.keys[api]
        _reject_unknown_fields(_request_definition(key, version), fields)
        frame = codec().encode_request(key, version, _CORRELATION_ID, _CLIENT_ID, fields)
        self._socket.sendall(struct.pack(">i", len(frame)) + frame)
        head = self._read(8)
        length, correlation = struct.unpack(">ii", head)
        if correlation != _CORRELATION_ID:
            raise ConnectionAbortedError("The peer did not send a Kafka response.")
        try:
            return codec().decode_response(key, version, head[4:] + self._read(length - 4))
        except Undecodable as error:
            raise ConnectionAbortedError("The response is malformed.") from error

    def close(self) -> None:
        self._socket.close()

    def _authenticate(self, security: Mapping[str, str]) -> None:
        mechanism = security.get("sasl.mechanism", "PLAIN")

        def accepted(response: Message) -> Message:
            if code := response["ErrorCode"]:
                raise ConnectionRefusedError(f"Authentication failed with error code {code}.")
            return response

        def exchange(token: bytes) -> bytes:
            return bytes(accepted(self.send("SaslAuthenticate", 0, AuthBytes=token))["AuthBytes"])

        accepted(self.send("SaslHandshake", 1, Mechanism=mechanism))
        if mechanism == oauth.MECHANISM:
            # A broker rejects a token with a challenge, and without an error code (RFC 7628).
            if exchange(oauth.first_message(security)):
                raise ConnectionRefusedError("The broker rejected the OAuth token.")
            return
        user, password = security["sasl.username"], security["sasl.password"]
        if mechanism == "PLAIN":
            exchange(f"\0{user}\0{password}".encode())
            return
        # kafka-python does not escape the name as RFC 5802 requires.
        scram = ScramClient(user.replace("=", "=3D").replace(",", "=2C"), password, mechanism)
        scram.process_server_first_message(exchange(scram.first_message()))
        # The broker proves that it knows the password too (RFC 5802).
        scram.process_server_final_message(exchange(scram.final_message()))

    def _read(self, length: int) -> bytes:
        parts = bytearray()
        while len(parts) < length:
            part = self._socket.recv(length - len(parts))
            if not part:
                raise ConnectionResetError("The broker closed the connection.")
            parts += part
        return bytes(parts)


@cache
def _request_definition(api_key: int, version: int) -> Field:
    return codec().definitions.message(api_key, version, "request")


def _reject_unknown_fields(structure: Field, message: Message) -> None:
    """The encoder would ignore a misspelt field, and send the default of the intended one."""
    known = {each.name: each for each in structure.fields or ()}
    for name, value in message.items():
        if name not in known:
            raise TypeError(f"{structure.name} has no field {name} in this version.")
        if known[name].fields and value:
            for each in value if known[name].is_array else [value]:
                _reject_unknown_fields(known[name], each)
