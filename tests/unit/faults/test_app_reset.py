"""`app_reset` against real processes and sockets."""

import socket
import subprocess
import sys
import threading
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from faults import app_reset
from faults.app_reset import AppReset
from harness.core.app.model import APP
from harness.processes.sockets import Connection
from harness.run.app.connections import ConnectionWatch

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs pidfd_getfd")

READER = """
import os, select, socket, sys, threading
def read(index, port):
    connection = socket.create_connection(("127.0.0.1", int(port)))
    connection.send(b"+")
    select.select([connection], [], [])
    try:
        outcome = connection.recv(1).decode()
    except OSError as error:
        outcome = type(error).__name__
    os.write(1, f"{index} {outcome} {os.get_blocking(connection.fileno())}\\n".encode())
for each in enumerate(sys.argv[1:]):
    threading.Thread(target=read, args=each).start()
"""


@pytest.fixture
def program():
    """A process that waits for a byte from each of two brokers, and from a database."""
    with ExitStack() as scope:
        servers = [scope.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
        servers.sort(key=socket.socket.getsockname)
        addresses = [server.getsockname() for server in servers]
        command = [sys.executable, "-c", READER, *(str(port) for _, port in addresses)]
        process = scope.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        scope.callback(process.kill)
        peers = [scope.enter_context(server.accept()[0]) for server in servers]
        assert [peer.recv(1) for peer in peers] == [b"+"] * 3
        watch = ConnectionWatch(lambda: [process.pid], addresses[1:])
        app = SimpleNamespace(connections=watch, stop=threading.Event())
        cluster = SimpleNamespace(fault_state={APP: app})
        yield SimpleNamespace(cluster=cluster, process=process, peers=peers, watch=watch)


def test_both_ends_of_a_connection_to_one_broker_see_a_reset(program):
    assert program.watch.can_reset()

    evidence = AppReset().inject(program.cluster, ())

    assert (evidence.observed, evidence.details) == (True, {"closed_sockets": 1})
    assert program.process.stdout.readline() == "1 ConnectionResetError True\n"
    with pytest.raises(ConnectionResetError):
        program.peers[1].recv(1)
    for index in (0, 2):
        program.peers[index].send(b"x")
        assert program.process.stdout.readline() == f"{index} x True\n"


def test_each_reset_takes_another_broker(program):
    for index in (1, 2):
        assert program.watch.reset() == 1
        assert program.process.stdout.readline() == f"{index} ConnectionResetError True\n"

    assert program.watch.reset() == 0


def test_a_program_without_a_connection_to_a_broker_does_not_confirm_it(program, monkeypatch):
    monkeypatch.setattr(app_reset, "_CONNECTED_S", 0.1)
    watch = ConnectionWatch(lambda: [program.process.pid], [("127.0.0.1", 1)])
    program.cluster.fault_state[APP].connections = watch

    assert not watch.can_reset()
    assert not AppReset().inject(program.cluster, ()).observed


def test_a_descriptor_that_now_has_another_peer_is_left_alone(program):
    for fd in range(10):
        assert not Connection(program.process.pid, fd, ("127.0.0.1", 1)).reset()

    program.peers[1].send(b"x")
    assert program.process.stdout.readline() == "1 x True\n"
