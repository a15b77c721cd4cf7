"""Compares the addresses that commands connect to with those that a run knows by name."""

import socket
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import ip_address
from urllib.parse import urlsplit

import psutil

from harness.core.cluster import Address

LOCALHOST = "localhost"


def normal(host: str, port: int) -> Address:
    """Return an IP address and port, with one name for all addresses of the loopback."""
    address = ip_address(host)
    return LOCALHOST if address.is_loopback or address.is_unspecified else str(address), port


def resolved(addresses: Iterable[Address]) -> set[Address]:
    """Return the addresses in the form of `normal`, without the names that do not resolve."""
    found = set()
    for host, port in set(addresses):
        with suppress(OSError, UnicodeError):
            found |= {normal(str(entry[4][0]), port) for entry in socket.getaddrinfo(host, port)}
    return found


def address_in(url: str) -> Address:
    parts = urlsplit(url)
    return parts.hostname or "", parts.port or (443 if parts.scheme == "https" else 80)


def addresses_in(bootstrap: str) -> list[Address]:
    """Return those of a list such as `SSL://a:9093, b:9093`."""
    parts = (urlsplit(f"//{each.strip().rpartition('//')[2]}") for each in bootstrap.split(","))
    return [(each.hostname or "", each.port or 9092) for each in parts]


def is_served_by_commands(address: Address, guard: str) -> bool:
    """Return whether a process of the commands with a guard's socket listens at an address."""
    host, port = address
    own_hosts = {each.address for link in psutil.net_if_addrs().values() for each in link}
    if host != LOCALHOST and host not in own_hosts:
        return False
    for supervisor in psutil.Process().children(recursive=True):
        with suppress(psutil.Error):
            members = supervisor.children(recursive=True) if guard in supervisor.cmdline() else []
            if any(port in listening_ports(member) for member in members):
                return True
    return False


def listening_ports(process: psutil.Process) -> set[int]:
    with suppress(psutil.Error):
        sockets = process.net_connections("tcp")
        return {each.laddr.port for each in sockets if each.status == psutil.CONN_LISTEN}
    return set()
