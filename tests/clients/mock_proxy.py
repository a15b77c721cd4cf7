"""A proxy in front of a mock cluster of one broker, for what the mock cannot do itself."""

import select
import socket
import socketserver
import struct
import threading
from contextlib import contextmanager, suppress

from confluent_kafka import KafkaError

from tests.clients.mock_kafka import API_VERSIONS

CORRUPTED_PAYLOAD = b"changed on its way to a consumer"
"""The proxy changes these bytes in every response, so their batch fails its checksum."""
_HIGHEST_API_VERSIONS = 2


def read_frame(connection):
    size = connection.recv(4, socket.MSG_WAITALL)
    if len(size) < 4:
        raise ConnectionResetError
    return size + connection.recv(int.from_bytes(size), socket.MSG_WAITALL)


def relay(client, broker):
    while True:
        if broker in select.select([client, broker], [], [])[0]:
            response = read_frame(broker)
            client.sendall(response.replace(CORRUPTED_PAYLOAD, CORRUPTED_PAYLOAD.upper()))
            continue
        request = read_frame(client)
        api_key, version, correlation_id = struct.unpack_from(">hhi", request, 4)
        if api_key == API_VERSIONS and version > _HIGHEST_API_VERSIONS:
            # The Java client reads the mock's own refusal as a throttle time of 20 minutes.
            refusal = struct.pack(">ihi", correlation_id, KafkaError.UNSUPPORTED_VERSION, 0)
            client.sendall(len(refusal).to_bytes(4) + refusal)
        else:
            broker.sendall(request)


@contextmanager
def proxy(kafka):
    """Send all new connections to the cluster through a proxy."""
    host, port = kafka.bootstrap.split(":")

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with suppress(OSError), socket.create_connection((host, int(port))) as broker:
                relay(self.request, broker)

    with socketserver.ThreadingTCPServer((host, 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        kafka.advertise(host, server.server_address[1])
        kafka.bootstrap = f"{host}:{server.server_address[1]}"
        try:
            yield
        finally:
            server.shutdown()
