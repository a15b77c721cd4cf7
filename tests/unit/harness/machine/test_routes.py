"""Which path leads to a container."""

import socket
from types import SimpleNamespace

import psutil
import pytest

from harness.machine.routes import Routes, free_ports

NETWORK = {"NetworkID": "0123456789abcdef", "Gateway": "172.18.0.1"}


@pytest.fixture
def routes():
    made = Routes(None, image="", labels={})
    made._relay = SimpleNamespace(forward=lambda port, *_: port)
    return made


def test_only_a_port_that_the_engine_has_not_opened_here_is_relayed(routes):
    with socket.create_server(("127.0.0.1", 0)) as engines_proxy:
        (free,) = free_ports(1)

        routes.publish([engines_proxy.getsockname()[1], free])

    assert routes.relayed_ports == {free}


@pytest.mark.parametrize(
    ("interface", "address", "has_relayed_ports", "is_direct"),
    [
        ("br-0123456789ab", "172.18.0.1", False, True),
        ("podman1", "172.18.0.1", False, True),
        ("podman1", "172.18.0.1", True, False),
        ("podman1", "10.89.0.1", False, False),
        ("br-of-another-engine", "172.18.0.1", False, False),
        ("eth0", "172.18.0.1", False, False),
    ],
)
def test_an_address_is_used_only_if_its_bridge_is_on_this_machine(
    routes, monkeypatch, interface, address, has_relayed_ports, is_direct
):
    addresses = {interface: [SimpleNamespace(address=address)]}
    monkeypatch.setattr(psutil, "net_if_addrs", lambda: addresses)
    routes.publish(free_ports(has_relayed_ports))

    assert routes.is_direct(NETWORK) == is_direct
