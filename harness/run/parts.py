"""The interface through which a run's parts take part in its faults and in its ending.

Once all faults are healed and the run has waited for full ISRs, `Runner` ends it in this order:

1. `await_working` and `await_progress`, if the cluster has recovered. The load still runs.
2. The producers are stopped.
3. `after_load`.
4. `catch_up` and `has_read_all`, if any client still runs.
5. The consumers are stopped, and the final readers read the topics.
6. `close`. After an error, the run continues here.
"""

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass


class RunPart:
    """A part overrides the phases in which it has something to do.

    Attributes:
        watches_load: it overrides `await_load`, which is then also called in long gaps.
    """

    watches_load = False

    # -- between faults ----------------------------------------------------------------------------

    def restart_broker(self, node_id: int) -> bool:
        """Return whether it has restarted a broker that exited unexpectedly."""
        del node_id
        return False

    def await_load(self, limit_s: float) -> None:
        """Before a fault, wait for the system under test. Raise WaitTimeout to skip the fault."""

    def await_pause(self, limit_s: float) -> None:
        """Before a burst, wait until each client has made progress or is stuck."""

    # -- the ending, in its order ------------------------------------------------------------------

    def await_working(self) -> bool:
        """Wait for the healed cluster to serve the producers, and return whether it does."""
        return True

    def await_progress(self, *, is_served: bool) -> None:
        """Make the last waits that need the load. `is_served` is the result of `await_working`."""

    def after_load(self) -> None:
        """Do what must follow the producers' last records."""

    def catch_up(self) -> None:
        """Wait for the consumers to read the remaining records."""

    def has_read_all(self) -> bool:
        """After `catch_up`, return whether the consumers are known to have every record."""
        return False

    def close(self) -> None:
        """Release what it holds. The cluster is still there."""


@dataclass(frozen=True)
class Closing(RunPart):
    """A resource that only has to be released when the run ends."""

    release: Callable[[], object]

    def close(self) -> None:
        self.release()


class RunParts:
    """Calls a phase of `RunPart` on all parts, in the order in which they were added."""

    def __init__(self) -> None:
        self._parts: list[RunPart] = []

    def add(self, part: RunPart, *, is_first: bool = False) -> None:
        self._parts.insert(0 if is_first else len(self._parts), part)

    @property
    def watches_load(self) -> bool:
        return any(part.watches_load for part in self._parts)

    def restart_broker(self, node_id: int) -> bool:
        return any(part.restart_broker(node_id) for part in self._parts)

    def await_load(self, limit_s: float) -> None:
        for part in self._parts:
            part.await_load(limit_s)

    def await_pause(self, limit_s: float) -> None:
        for part in self._parts:
            part.await_pause(limit_s)

    def await_working(self) -> bool:
        """No further part waits once one has found that the cluster does not serve."""
        return all(part.await_working() for part in self._parts)

    def await_progress(self, *, is_served: bool) -> None:
        for part in self._parts:
            part.await_progress(is_served=is_served)

    def after_load(self) -> None:
        for part in self._parts:
            part.after_load()

    def catch_up(self) -> None:
        for part in self._parts:
            part.catch_up()

    def has_read_all(self) -> bool:
        return any(part.has_read_all() for part in self._parts)

    def close(self) -> None:
        """Close every part, even if one raises."""
        with ExitStack() as stack:
            for part in reversed(self._parts):
                stack.callback(part.close)
