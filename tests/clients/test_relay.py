"""The relay passes on what happens to a connection, and adds nothing. Both ends run here."""

import os
import signal
import socket
import struct
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

import psutil
import pytest

from harness.core.errors import ClusterBroken
from harness.core.wait import wait_until
from harness.provision.routes import LOOPBACK, Relay, free_ports, is_in_use

LIMIT_S = 60


@pytest.fixture
def relay():
    with closing(Relay([sys.executable])) as started:
        yield started


@pytest.fixture
def connect(relay):
    """Return a function that opens a connection, and returns the client's and the server's end."""
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server((LOOPBACK, 0)))
        port = relay.forward(0, listener.getsockname())

        def both_ends():
            client = stack.enter_context(socket.create_connection((LOOPBACK, port), LIMIT_S))
            server = stack.enter_context(listener.accept()[0])
            server.settimeout(LIMIT_S)
            return client, server

        yield both_ends


either_way = pytest.mark.parametrize("order", [1, -1], ids=["from-client", "from-server"])


def read_all(connection):
    return b"".join(iter(lambda: connection.recv(1 << 16), b""))


def send_all(connection, data):
    connection.sendall(data)
    connection.shutdown(socket.SHUT_WR)


def reset(connection):
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


def fill(connection):
    """Send until the connection blocks, and return the number of bytes."""
    connection.settimeout(0.5)
    sent = 0
    with suppress(TimeoutError):
        while sent < 1 << 28:
            sent += connection.send(bytes(1 << 16))
    connection.settimeout(LIMIT_S)
    return sent


def test_concurrent_connections_carry_their_own_bytes_in_both_directions(connect):
    ends = [end for _ in range(4) for end in connect()]
    sent = [os.urandom(5_000_000 + number) for number in range(len(ends))]

    with ThreadPoolExecutor(2 * len(ends)) as threads:
        threads.map(send_all, ends, sent)
        received = list(threads.map(read_all, ends))

    assert all(received[number ^ 1] == data for number, data in enumerate(sent))


@either_way
def test_a_half_closed_connection_still_carries_the_response(connect, order):
    first, second = connect()[::order]

    send_all(first, b"request")
    assert read_all(second) == b"request"
    send_all(second, b"response")

    assert read_all(first) == b"response"


@either_way
def test_a_reset_arrives_as_a_reset_and_spares_other_connections(connect, order):
    (first, second), (other, its_peer) = connect()[::order], connect()

    reset(first)

    with pytest.raises(ConnectionResetError):
        second.recv(1)
    send_all(other, b"unaffected")
    assert read_all(its_peer) == b"unaffected"


@either_way
def test_a_peer_that_stops_reading_blocks_only_its_own_sender_and_loses_nothing(connect, order):
    (first, second), (other, its_peer) = connect()[::order], connect()[::order]

    sent = fill(first)

    assert sent < 1 << 26
    send_all(other, b"unaffected")
    assert read_all(its_peer) == b"unaffected"
    first.shutdown(socket.SHUT_WR)
    assert len(read_all(second)) == sent


@either_way
def test_a_reset_reaches_a_blocked_sender(connect, order):
    first, second = connect()[::order]
    fill(first)

    reset(second)

    with pytest.raises(ConnectionError):
        first.sendall(bytes(1 << 24))


def test_a_silent_peer_stays_silent(connect):
    client, _ = connect()
    client.sendall(b"request")
    client.settimeout(1)

    with pytest.raises(TimeoutError):
        client.recv(1)


def test_only_a_target_that_accepts_is_greeted(relay):
    with socket.create_server((LOOPBACK, 0)) as listener:
        port = relay.forward(0, listener.getsockname(), "+")
        with socket.create_connection((LOOPBACK, port), LIMIT_S) as client:
            assert client.recv(1) == b"+"

    with pytest.raises(ConnectionResetError), socket.socket() as client:
        client.settimeout(LIMIT_S), client.connect((LOOPBACK, port)), client.recv(1)


def test_it_listens_only_on_the_loopback(relay):
    port = relay.forward(0, (LOOPBACK, 1))

    sockets = psutil.Process(relay._child.pid).net_connections("tcp")
    assert [each.laddr for each in sockets] == [(LOOPBACK, port)]


def test_a_port_in_use_and_a_far_end_that_cannot_start_are_errors(relay):
    with socket.create_server((LOOPBACK, 0)) as taken, pytest.raises(ClusterBroken, match="in use"):
        relay.forward(taken.getsockname()[1], (LOOPBACK, 1))
    with (
        closing(Relay(["sh", "-c", "echo no such container >&2"])) as broken,
        pytest.raises(ClusterBroken, match="no such container"),
    ):
        broken.forward(0, (LOOPBACK, 1))


def test_the_end_of_the_far_end_is_reported(relay):
    port = relay.forward(0, (LOOPBACK, 1))
    relay.require_running()

    psutil.Process(relay._child.pid).children()[0].kill()

    wait_until(lambda: not relay._child.is_running, timeout_s=LIMIT_S, what="the relay to end")
    assert not is_in_use(port)
    with pytest.raises(ClusterBroken, match="The relay to the Docker engine ended"):
        relay.require_running()


def test_it_outlives_the_harness():
    (port,) = free_ports(1)
    with socket.create_server((LOOPBACK, 0)) as listener:
        program = (
            "import sys; from harness.provision.routes import Relay; r = Relay([sys.executable]); "
            f"r.forward({port}, {listener.getsockname()}, '+'); print(r._child.pid)"
        )
        pid = int(subprocess.check_output([sys.executable, "-c", program]))
        try:
            with socket.create_connection((LOOPBACK, port), LIMIT_S) as client:
                assert client.recv(1) == b"+"
        finally:
            os.killpg(pid, signal.SIGKILL)
    wait_until(lambda: not is_in_use(port), timeout_s=LIMIT_S, what="the port to close")
