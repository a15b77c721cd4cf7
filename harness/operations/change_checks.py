"""Read changes back from the cluster, and record whether they are visible."""

import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from harness.core.changes import Reading
from harness.core.support.patience import Patience
from harness.core.wait import occurs
from harness.journals.operations import Check, RequestedChange
from harness.operations.client import OperationsClient

HEALTHY_BOUND_S = 60.0
"""How long a healthy cluster may show another value than the acknowledged one.

Metadata reaches every broker within seconds. The bound covers a request that waits for
`request.timeout.ms` (30 s) on a connection from before a fault.
"""
CHECK_TIMEOUT_S = 300.0
"""Allows for other faults and for replicas that catch up."""
_INTERVAL_S = 0.25


def check_changes(
    client: OperationsClient,
    changes: Sequence[RequestedChange],
    *,
    patience: Patience | None = None,
    timeout_s: float = CHECK_TIMEOUT_S,
    stop: threading.Event | None = None,
    is_final: bool = False,
) -> None:
    """Wait until each change has a value that it allows, and journal one check per change.

    A change is abandoned once a healthy cluster has shown a wrong value for `HEALTHY_BOUND_S`.
    `patience` knows whether a fault is active, and may end the wait sooner. If `stop` is set, no
    wrong value is journalled.
    """
    if not changes:
        return
    patience = patience or Patience()
    polling = _Polling(client, dict.fromkeys(changes), patience.is_quiet, is_final)
    more = f" and {len(changes) - 1} more" if len(changes) > 1 else ""
    what = f"the requested {changes[0].change.what}{more}"
    is_decided = patience.limited(polling.is_decided, what=what)
    occurs(is_decided, timeout_s=timeout_s, interval_s=_INTERVAL_S, stop=stop, what=what)
    if stop is None or not stop.is_set():
        for requested in list(polling.pending):
            polling.record(requested)


@dataclass(slots=True)
class _Polling:
    """The undecided changes, each with its last reading."""

    client: OperationsClient
    pending: dict[RequestedChange, Reading | None]
    is_quiet: Callable[[], bool]
    is_final: bool
    wrong_since_s: dict[RequestedChange, float] = field(default_factory=dict)

    def is_decided(self) -> bool:
        readings = self.client.read([requested.change for requested in self.pending])
        for requested, reading in zip(list(self.pending), readings, strict=True):
            self.pending[requested] = reading
            if reading is not None and requested.is_satisfied_by(reading):
                self.wrong_since_s.pop(requested, None)
                self.record(requested)
        is_healthy = bool(self.pending) and self.is_quiet() and self.client.is_replicated()
        now_s = time.monotonic()
        for requested, reading in list(self.pending.items()):
            if not is_healthy or reading is None or reading.is_copying:
                self.wrong_since_s.pop(requested, None)
            elif now_s - self.wrong_since_s.setdefault(requested, now_s) >= HEALTHY_BOUND_S:
                self.record(requested)
        return not self.pending

    def record(self, requested: RequestedChange) -> None:
        now_s = time.monotonic()
        check = Check(
            time_ns=time.monotonic_ns(),
            reading=self.pending.pop(requested),
            healthy_s=round(now_s - self.wrong_since_s.get(requested, now_s), 3),
            is_final=self.is_final,
        )
        self.client.journal.checked(requested, check)


def check_at_end(client: OperationsClient, *, timeout_s: float, stop: threading.Event) -> None:
    """Read back every change that must still be in effect, after the cluster's recovery."""
    lasting = [each for each in client.journal.current() if each.change.is_durable]
    check_changes(client, lasting, timeout_s=timeout_s, stop=stop, is_final=True)
