"""Give a restarting broker's container more CPU weight for a few seconds.

A starting JVM needs several seconds of CPU time. On a saturated machine it otherwise gets the same
share as each running broker, and the plan waits for it. Weights matter only under contention.
"""

import logging
import threading

from docker.models.containers import Container

from harness.machine.engine import ENGINE_ERRORS

log = logging.getLogger(__name__)

_DEFAULT_SHARES, _START_SHARES = 1024, 8192
_START_S = 10.0


class StartPriority:
    """Raises the weights of containers, and restores each after ten seconds."""

    def __init__(self) -> None:
        self._timers: dict[str, threading.Timer] = {}
        self._lock = threading.Lock()

    def raise_for_start(self, container: Container) -> None:
        """Raise a container's weight, unless it is raised already."""
        timer = threading.Timer(_START_S, _set_shares, (container, _DEFAULT_SHARES))
        timer.daemon = True
        with self._lock:
            earlier = self._timers.get(str(container.id))
            if earlier is not None and earlier.is_alive():
                return
            self._timers[str(container.id)] = timer
            timer.start()
        _set_shares(container, _START_SHARES)

    def close(self) -> None:
        """Cancel the timers, because the containers are about to be removed."""
        with self._lock:
            for timer in self._timers.values():
                timer.cancel()


def _set_shares(container: Container, shares: int) -> None:
    try:
        container.update(cpu_shares=shares)
    except ENGINE_ERRORS as error:
        # A rootless engine may lack the CPU controller. The start is then only slower.
        log.debug("Cannot set the CPU weight of %s: %s", container.name, error)
