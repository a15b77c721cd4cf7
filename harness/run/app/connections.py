"""Whether the processes of `--app` use the gateway."""

import math
import time
from collections.abc import Callable, Iterable

import psutil

from harness.cluster.gateway import GatewayEntrance
from harness.core.cluster import Address
from harness.run.guard.rules import ConnectionRules

_BUSY_SHARE = 0.1
"""A program that uses more of a core is taken to be still starting."""


class ConnectionWatch:
    """Follows the program with a `name`. `rules` is None if the guard does not see it."""

    def __init__(
        self,
        name: str,
        rules: ConnectionRules | None,
        cpu_s: Callable[[], float],
        entrance: GatewayEntrance,
    ) -> None:
        self._name, self._rules, self._cpu_s, self._entrance = name, rules, cpu_s, entrance
        # The time before the first sample is that of --app-setup, and not the program's.
        self._sampled_s, self._used_s, self._idle_s = math.inf, 0.0, 0.0

    @property
    def has_connected(self) -> bool:
        """One of its processes is known to have connected to the gateway."""
        return self._rules is not None and self._name in self._rules.connected

    @property
    def others(self) -> set[Address]:
        """The other addresses that they have tried."""
        return set(self._rules.others[self._name]) if self._rules else set()

    def measure_idle_time(self) -> None:
        if self.has_connected:
            return
        now_s, used_s = time.monotonic(), self._cpu_s()
        elapsed_s = max(0.0, now_s - self._sampled_s)
        if used_s - self._used_s < _BUSY_SHARE * elapsed_s:
            self._idle_s += elapsed_s
        self._sampled_s, self._used_s = now_s, used_s

    def ignores_brokers(self, idle_limit_s: float) -> bool:
        """Return whether they are known not to have connected, and were idle for long."""
        return self._rules is not None and not self.has_connected and self._idle_s >= idle_limit_s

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
