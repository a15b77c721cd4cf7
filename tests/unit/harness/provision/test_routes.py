"""Which path leads to a container."""

import errno
import socket
from contextlib import nullcontext
from types import SimpleNamespace

import psutil
import pytest

from harness.core.errors import ClusterBroken
from harness.provision.routes import Routes, free_ports, is_in_use

NETWORK = {"NetworkID": "0123456789abcdef", "Gateway": "172.18.0.1"}


@pytest.fixture
def routes():
    made = Routes(None, image="", labels={})
    made._relay = SimpleNamespace(forward=lambda port, *_: port)
    return made


def test_free_ports_are_below_those_that_linux_gives_to_other_sockets():
    ports = free_ports(200)

    assert len(set(ports)) == 200
    assert max(ports) < 32768


def test_a_port_with_a_listener_is_not_free(monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        monkeypatch.setattr("harness.provision.routes._PORTS", [listener.getsockname()[1]])

        with pytest.raises(ClusterBroken, match="Fewer than 1 ports"):
            free_ports(1)


def test_ports_are_relayed_if_the_engine_has_not_opened_them_here(routes):
    *of_nodes, of_a_later_service = free_ports(3)

    routes.publish(of_nodes)
    routes.publish([*of_nodes, of_a_later_service])

    assert routes.relayed_ports == {*of_nodes, of_a_later_service}


def test_the_port_of_a_container_that_has_just_exited_is_left_to_a_local_engine(routes):
    with socket.create_server(("127.0.0.1", 0)) as engines_proxy:
        early, late = free_ports(2)

        routes.publish([engines_proxy.getsockname()[1], early])
        routes.publish([late])

    assert routes.relayed_ports == set()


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


@pytest.mark.parametrize("listener", ["127.0.0.1", "0.0.0.0", "::", None])  # noqa: S104 (nothing is bound)
def test_a_listener_on_all_addresses_is_noticed_on_bsd(listener, monkeypatch):
    """With SO_REUSEADDR, only the listener's own address is refused there."""

    def bind(address):
        if address[0] == listener:
            raise OSError(errno.EADDRINUSE, "Address already in use")

    probe = SimpleNamespace(bind=bind, setsockopt=lambda *_: None)
    monkeypatch.setattr("harness.provision.routes.sys", SimpleNamespace(platform="darwin"))
    monkeypatch.setattr("socket.socket", lambda _: nullcontext(probe))

    assert is_in_use(9092) == (listener is not None)
