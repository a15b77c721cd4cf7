"""Watches where the processes of `--app` connect to."""

import math
import os
import socket
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from glob import glob
from ipaddress import ip_address

import psutil

from harness.cluster.gateway import GatewayEntrance
from harness.core.cluster import Address

_AT_LEAST_EVERY_S = 1.5
_BUSY_SHARE = 0.1
"""A program that uses more of a core is taken to be still starting."""


class ConnectionWatch:
    """Samples the TCP connections of some processes.

    Attributes:
        has_connected: one of them has had a connection to the gateway.
        others: the other addresses that they have connected to.
    """

    def __init__(self, pids: Callable[[], Iterable[int]], entrance: GatewayEntrance) -> None:
        self.has_connected = False
        self.others: set[Address] = set()
        self._pids, self._entrance = pids, entrance
        self._brokers = resolved(entrance.listeners().values())
        self._cpu_s: dict[int, float] = {}
        # The time before the first sample is that of --app-setup, and not the program's.
        self._sampled_s, self._idle_s = math.inf, 0.0
        self._is_blind = False

    def sample(self) -> None:
        if self.has_connected:
            return
        now_s, before_s = time.monotonic(), sum(self._cpu_s.values())
        for pid in self._pids():
            try:
                process = psutil.Process(pid)
                self._cpu_s[pid] = sum(process.cpu_times()[:2])
                remote = (each.raddr for each in process.net_connections("tcp"))
                peers = {_normal(*peer) for peer in filter(None, remote)}
            except psutil.Error as error:
                # The sockets of another user's process cannot be listed.
                self._is_blind |= isinstance(error, psutil.AccessDenied)
                continue
            self.has_connected |= bool(peers & self._brokers)
            self.others |= peers - self._brokers
        elapsed_s, self._sampled_s = max(0.0, now_s - self._sampled_s), now_s
        if sum(self._cpu_s.values()) - before_s < _BUSY_SHARE * elapsed_s:
            self._idle_s += elapsed_s

    def ignores_brokers(self, idle_limit_s: float) -> bool:
        """Return whether they have not connected, and were idle for long."""
        return self._idle_s >= idle_limit_s and not (self.has_connected or self._is_blind)

    def is_silent(self, pids: Iterable[int], for_s: float) -> bool:
        """Return whether some processes are known to have sent nothing to a broker for a time."""
        try:
            ports = {
                c.laddr.port for pid in pids for c in psutil.Process(pid).net_connections("tcp")
            }
        except psutil.Error:
            return False
        connections = self._entrance.ask("connections")["connections"]
        return all(idle_s > for_s for *_, port, idle_s in connections if port in ports)


class Peers:
    """Calls `peers_of`, which reads every socket of the machine, only if there are new ones.

    A socket may connect a moment after it was opened, so each change is looked at twice. One that
    takes longer, as for a slow DNS, is seen within `_AT_LEAST_EVERY_S`.
    """

    def __init__(self) -> None:
        self._peers: set[Address] = set()
        self._seen: tuple[set[str], set[str]] = set(), set()
        self._due_s = 0.0

    def of(self, pids: Sequence[int]) -> set[Address]:
        sockets = {}
        for link in (link for pid in pids for link in glob(f"/proc/{pid}/fd/*")):
            with suppress(OSError):
                if (file := os.readlink(link)).startswith("socket:"):
                    sockets[file] = int(link.split("/")[2])
        if not psutil.LINUX or sockets.keys() - self._seen[0] or time.monotonic() > self._due_s:
            self._due_s = time.monotonic() + _AT_LEAST_EVERY_S
            self._peers = peers_of(set(sockets.values()) or pids)
        self._seen = self._seen[1], set(sockets)
        return self._peers


def peers_of(pids: Iterable[int]) -> set[Address]:
    """Return where some processes have connected to, other than to one another."""
    sockets = []
    for pid in pids:
        with suppress(psutil.Error):
            sockets += psutil.Process(pid).net_connections("tcp")
    served = {each.laddr.port for each in sockets if each.status == psutil.CONN_LISTEN}
    outgoing = filter(None, (each.raddr for each in sockets if each.laddr.port not in served))
    return {_normal(*peer) for peer in outgoing} - {("localhost", port) for port in served}


def resolved(addresses: Iterable[Address]) -> set[Address]:
    """Return the addresses in the form of `peers_of`, without the names that do not resolve."""
    found = set()
    for host, port in addresses:
        with suppress(OSError):
            found |= {_normal(str(entry[4][0]), port) for entry in socket.getaddrinfo(host, port)}
    return found


def _normal(host: str, port: int) -> Address:
    """A JVM connects to an IPv4 address through an IPv6 socket."""
    address = ip_address(host.removeprefix("::ffff:") if "." in host else host)
    return "localhost" if address.is_loopback else str(address), port
