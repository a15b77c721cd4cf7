"""librdkafka's mock cluster, which runs in this process and listens on the loopback address."""

import ctypes
import re
import select
import socket
import socketserver
import struct
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from confluent_kafka import KafkaError, Producer

from workloads.clients.librdkafka import handle_of, library

PRODUCE, API_VERSIONS = 0, 18
"""API keys of the Kafka protocol."""
_HIGHEST_API_VERSIONS = 2
_PLAIN_VERSIONS = {
    0: 7, 1: 11, 2: 3, 3: 7, 8: 7, 9: 5, 10: 2, 11: 5, 12: 3, 13: 1, 14: 3, 22: 1, 24: 1, 25: 1,
    26: 1, 28: 2,
}  # fmt: skip
"""By API key, a version that every library can parse. The mock's newer responses are malformed in
ways that only librdkafka tolerates."""
_NO_CONTROLLER = re.compile(rb"(mockCluster[0-9a-f]+)\0\0\0\0")
"""The cluster id and controller id of a Metadata response. KafkaJS needs a real controller."""
_START_S = 120


class MockCluster:
    """A mock cluster, which lives as long as this object. `producer` is a client of it."""

    def __init__(self, brokers: int) -> None:
        self.producer = Producer({"test.mock.num.brokers": brokers, "log_level": 0})
        listed = self.producer.list_topics(timeout=_START_S).brokers.values()
        self.bootstrap = ",".join(f"{broker.host}:{broker.port}" for broker in listed)

    def _call(self, name: str, *arguments: object) -> None:
        cluster_of = library().rd_kafka_handle_mock_cluster
        cluster_of.restype = ctypes.c_void_p
        cluster = ctypes.c_void_p(cluster_of(handle_of(self.producer)))
        getattr(library(), f"rd_kafka_mock_{name}")(cluster, *arguments)

    def create_topic(self, name: str, partitions: int) -> None:
        self._call("topic_create", name.encode(), partitions, 1)

    def fail_next(self, api_key: int, *codes: int) -> None:
        """Respond to the next requests of one type with these error codes."""
        array = (ctypes.c_int * len(codes))(*codes)
        count = ctypes.c_size_t(len(codes))
        self._call("push_request_errors_array", ctypes.c_int16(api_key), count, array)

    def advertise(self, host: str, port: int) -> None:
        """Send clients of broker 1 to another address."""
        self._call("broker_set_host_port", 1, host.encode(), port)

    def suit_any_library(self) -> None:
        """Offer only well-formed API versions, and start a new group without a delay."""
        for api_key, version in _PLAIN_VERSIONS.items():
            self._call("set_apiversion", *map(ctypes.c_int16, (api_key, 0, version)))
        self._call("group_initial_rebalance_delay_ms", 0)


def _read_frame(connection: socket.socket) -> bytes:
    size = connection.recv(4, socket.MSG_WAITALL)
    if len(size) < 4:
        raise ConnectionResetError
    return size + connection.recv(int.from_bytes(size), socket.MSG_WAITALL)


def _relay(client: socket.socket, broker: socket.socket, change: Callable[[bytes], bytes]) -> None:
    while True:
        if broker in select.select([client, broker], [], [])[0]:
            response = _NO_CONTROLLER.sub(lambda m: m[1] + (1).to_bytes(4), _read_frame(broker))
            client.sendall(change(response))
            continue
        request = _read_frame(client)
        api_key, version, correlation_id = struct.unpack_from(">hhi", request, 4)
        if api_key == API_VERSIONS and version > _HIGHEST_API_VERSIONS:
            # The mock's own refusal is malformed. Kafka's lists the versions of ApiVersions.
            refusal = struct.pack(
                ">ihihhh",
                correlation_id,
                KafkaError.UNSUPPORTED_VERSION,
                1,
                API_VERSIONS,
                0,
                _HIGHEST_API_VERSIONS,
            )
            client.sendall(len(refusal).to_bytes(4) + refusal)
        else:
            broker.sendall(request)


@contextmanager
def proxy(cluster: MockCluster, change: Callable[[bytes], bytes] = bytes) -> Iterator[None]:
    """Send new connections to a cluster of one broker through a proxy that other libraries need.

    `change` is applied to every response.
    """
    host, port = cluster.bootstrap.split(":")

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with suppress(OSError), socket.create_connection((host, int(port))) as broker:
                _relay(self.request, broker, change)

    with socketserver.ThreadingTCPServer((host, 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        cluster.advertise(host, server.server_address[1])
        cluster.bootstrap = f"{host}:{server.server_address[1]}"
        try:
            yield
        finally:
            server.shutdown()
