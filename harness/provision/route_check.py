"""Try the routes from this machine to a scratch container, and compare their clocks."""

import socket
import time
from contextlib import ExitStack, closing, suppress
from uuid import uuid4

from harness.core.cluster import Address
from harness.core.errors import EnvironmentBroken
from harness.core.wait import wait_until
from harness.journals.clock import EngineClock
from harness.provision.agent_check import scratch_labels
from harness.provision.engine import CALL_S, ENGINE_ERRORS, connect
from harness.provision.execution import READABLE_LOG
from harness.provision.routes import LOOPBACK, Routes, free_ports

_PORT = 7
_SERVER = f"""
import socket, time
listener = socket.create_server(("", {_PORT}))
print("listening", flush=True)
while True:
    with listener.accept()[0] as connection:
        connection.send(b"%d" % time.monotonic_ns())
"""
_RESPONSE_S = 30


def try_routes(agent_image: str) -> str:
    """Return how ports and containers are reached, or raise EnvironmentBroken or WaitTimeout."""
    (port,), clock, labels = free_ports(1), EngineClock(), scratch_labels()
    try:
        with ExitStack() as undo:
            engine = undo.enter_context(closing(connect()))
            network = engine.networks.create(f"kc-doctor-{uuid4().hex[:8]}", labels=labels)
            undo.callback(network.remove)
            server = engine.containers.create(
                agent_image,
                entrypoint=["python3", "-c", _SERVER],
                network=network.name,
                ports={f"{_PORT}/tcp": (LOOPBACK, port)},
                labels=labels,
                log_config=READABLE_LOG,
            )
            undo.callback(server.remove, force=True)
            server.start()
            routes = undo.enter_context(closing(Routes(engine, image=agent_image, labels=labels)))
            routes.publish([port])
            wait_until(server.logs, timeout_s=CALL_S, what="a scratch container to listen")
            _read_clock((LOOPBACK, port), clock, "a published port")
            server.reload()
            (attached,) = server.attrs["NetworkSettings"]["Networks"].values()
            inner, is_direct = (attached["IPAddress"], _PORT), routes.is_direct(attached)
            _read_clock(inner if is_direct else routes.relayed(inner), clock, "a container")
    except ENGINE_ERRORS as error:
        raise EnvironmentBroken(f"Docker cannot run a scratch container: {error}") from error
    ports, containers = (
        "directly" if each else "through a relay" for each in (not routes.relayed_ports, is_direct)
    )
    own = (
        "the engine has this machine's clock"
        if clock.is_ours
        else "the engine has its own clock, so runs measure the offset; unavailable: the CPU load "
        "of the engine's machine"
    )
    return f"published ports are reached {ports}, and containers {containers}; {own}"


def _read_clock(address: Address, clock: EngineClock, what: str) -> None:
    def has_responded() -> bool:
        asked_ns = time.monotonic_ns()
        with suppress(OSError, ValueError), socket.create_connection(address, 5) as connection:
            clock.add(asked_ns, int(connection.recv(64)), time.monotonic_ns())
            return True
        return False

    what = f"a response from {what} ({address[0]}:{address[1]})"
    wait_until(has_responded, timeout_s=_RESPONSE_S, interval_s=0.2, what=what)
