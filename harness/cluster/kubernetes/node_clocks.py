"""Samples the wall clocks of the machines that run the nodes, as if they were one clock."""

import threading
from dataclasses import dataclass
from decimal import Decimal, InvalidOperation

from harness.cluster.kubernetes.node_shell import Output
from harness.core.errors import ClusterBroken
from harness.journals.machine import DRIFT_IN
from harness.journals.samples import ClockSample

MAX_SKEW_S = 1.0
"""With more, the verifier could not tell which of two events on different nodes came first."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Offset:
    """The harness's clock minus a node's was between `low_ns` and `high_ns` at `at_ns`."""

    low_ns: int
    high_ns: int
    at_ns: int

    def at(self, now_ns: int) -> tuple[int, int]:
        drift_ns = abs(now_ns - self.at_ns) // DRIFT_IN
        return self.low_ns - drift_ns, self.high_ns + drift_ns


class NodeClocks:
    """The verifier converts the times of all nodes alike, so a sample must hold for each clock.

    Attributes:
        skew_s: the most by which two clocks have certainly differed.
    """

    def __init__(self) -> None:
        self.skew_s = 0.0
        self._offsets: dict[int, _Offset] = {}
        self._lock = threading.Lock()

    def add(self, node_id: int, reading: Output) -> None:
        """Record the output of the shell function `wall_clock`."""
        try:
            # Bash prints the decimal separator of the locale.
            shown_ns = int(Decimal(reading.text.strip().replace(",", ".")) * 10**9)
        except InvalidOperation:
            raise ClusterBroken(f"The clock of node {node_id} shows {reading.text!r}.") from None
        new = _Offset(
            low_ns=reading.asked_ns - shown_ns,
            high_ns=reading.answered_ns - shown_ns + 1000,
            at_ns=reading.answered_ns,
        )
        with self._lock:
            # An earlier reading narrows a slow one, unless the clock was set in between.
            low_ns, high_ns = self._offsets.get(node_id, new).at(new.at_ns)
            low_ns, high_ns = max(low_ns, new.low_ns), min(high_ns, new.high_ns)
            narrowed = _Offset(low_ns=low_ns, high_ns=high_ns, at_ns=new.at_ns)
            self._offsets[node_id] = narrowed if low_ns <= high_ns else new

    def sample(self) -> ClockSample:
        """Return a time that each clock showed between the sample's two times."""
        with self._lock:
            now_ns = max(each.at_ns for each in self._offsets.values())
            lows, highs = zip(*(each.at(now_ns) for each in self._offsets.values()), strict=True)
            self.skew_s = max(self.skew_s, (max(lows) - min(highs)) / 1e9)
        host_ns = now_ns - max(highs)
        return ClockSample(asked_ns=host_ns + min(lows), answered_ns=now_ns, host_ns=host_ns)
