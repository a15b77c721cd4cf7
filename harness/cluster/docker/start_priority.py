"""Give a restarting broker's container more CPU weight for a few seconds.

A starting JVM needs several seconds of CPU time. On a saturated machine it otherwise gets the same
share as each running broker, and the plan waits for it. Weights matter only under contention.

The agent reads and writes the weight. Docker's API has only shares, which runtimes map to cgroup v2
weights in different ways: runc 1.1 turns the default of 1,024 shares into 39 instead of 100.
"""

import logging
import threading

from harness.cluster.agent import Agent
from harness.core.errors import ClusterBroken

log = logging.getLogger(__name__)

_START_FACTOR = 8
_START_S = 10.0


class StartPriority:
    """Raises the weights of containers, and restores each after ten seconds."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._usual_weights: dict[int, int] = {}
        self._timers: dict[int, threading.Timer] = {}
        self._lock = threading.Lock()

    def raise_for_start(self, container_pid: int) -> None:
        """Raise a container's weight, unless it is raised already."""
        with self._lock:
            earlier = self._timers.get(container_pid)
            if earlier is not None and earlier.is_alive():
                return
            if (weight := self._usual_weight(container_pid)) is None:
                return
            self._set_weight(container_pid, weight * _START_FACTOR)
            timer = threading.Timer(_START_S, self._set_weight, (container_pid, weight))
            timer.daemon = True
            self._timers[container_pid] = timer
            timer.start()

    def close(self) -> None:
        """Cancel the timers, because the containers are about to be removed."""
        with self._lock:
            for timer in self._timers.values():
                timer.cancel()

    def _usual_weight(self, container_pid: int) -> int | None:
        if container_pid not in self._usual_weights:
            try:
                response = self._agent.ask("cpu_weight", container_pid=container_pid)
            except ClusterBroken as error:
                # The kernel may lack the CPU controller. The start is then only slower.
                log.debug("Cannot read the CPU weight of process %d: %s", container_pid, error)
                return None
            self._usual_weights[container_pid] = response["weight"]
        return self._usual_weights[container_pid]

    def _set_weight(self, container_pid: int, weight: int) -> None:
        try:
            self._agent.ask("set_cpu_weight", container_pid=container_pid, weight=weight)
        except ClusterBroken as error:
            log.debug("Cannot set the CPU weight of process %d: %s", container_pid, error)
