"""cluster/<node>/replica-states.log: what the sampler inside a node's JVM read of its replicas.

Fields are separated by spaces, and a complete line ends in " .". Times are on the monotonic clock
of the Docker host. The file is empty if the node had no sampler.

    R partition first_ns last_ns start end watermark epoch version min_isr isr .
    D partition time_ns end epoch producers aborted epochs last_stable_offset [expiry_ns] .
    C time_ns wall_ms .
    E the error of a reading
"""

from collections import defaultdict
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import NamedTuple

from harness.core.errors import HistoryUnreadable
from harness.journals.clock import EngineClock
from harness.journals.faults import FOR_EVER_NS

REPLICA_STATES = "replica-states.log"
READING_NS = 10_000_000
"""A value was read at most this long after its time."""
DERIVED_PARTS = ("producers", "aborted-transactions", "leader-epochs", "last-stable-offset")


class ReplicaState(NamedTuple):
    """The values of every reading from `first_ns` to `last_ns`. A long run has millions.

    Attributes:
        start, end, watermark: the log start offset, the LEO and the high watermark.
        epoch, version: the leader epoch and the partition epoch that the broker knows. For the
            metadata log, `epoch` is the last one in the log.
        isr: without pending changes; empty unless the broker acts as the leader.
        error_ns: how much later both times can be, if they were converted from another clock.
    """

    broker: int
    first_ns: int
    last_ns: int
    start: int
    end: int
    watermark: int
    epoch: int
    version: int = 0
    min_isr: int = 0
    isr: tuple[int, ...] = ()
    error_ns: int = 0

    @property
    def reached_ns(self) -> int:
        """The replica had these values by this time."""
        return self.first_ns + READING_NS + self.error_ns

    def line(self, partition: str) -> str:
        isr = ",".join(map(str, self.isr)) or "-"
        return f"R {partition} {' '.join(map(str, self[1:-2]))} {isr} .\n"


class DerivedState(NamedTuple):
    """The DERIVED_PARTS of a log that is committed from 0 to `end`, and ends in `epoch`.

    The producers are those that Kafka cannot have expired, and stay the same until `expiry_ns`.
    `error_ns` is as in `ReplicaState`.
    """

    broker: int
    time_ns: int
    end: int
    epoch: int
    parts: tuple[str, ...]
    expiry_ns: int = FOR_EVER_NS
    error_ns: int = 0


@dataclass(slots=True)
class NodeStates:
    """One file by partition name, in the order of time. `clock` has the C lines."""

    replicas: dict[str, list[ReplicaState]] = field(default_factory=lambda: defaultdict(list))
    derived: dict[str, list[DerivedState]] = field(default_factory=lambda: defaultdict(list))
    clock: list[tuple[int, int]] = field(default_factory=list)

    def convert(self, clock: EngineClock) -> None:
        """Replace each time by the earliest that it can be on the harness's clock."""
        for own in self.replicas.values():
            # The bounds must stay in order, and the order of the file narrows them.
            last_ns = latest_ns = -FOR_EVER_NS
            for number, state in enumerate(own):
                first, last = clock.span_ns(state.first_ns), clock.span_ns(state.last_ns)
                first_ns, latest_ns = max(first[0], last_ns), max(first[1], latest_ns)
                last_ns = max(last[0], first_ns)
                error_ns = max(latest_ns - first_ns, last[1] - last_ns, 0)
                latest_ns = first_ns + error_ns
                own[number] = state._replace(first_ns=first_ns, last_ns=last_ns, error_ns=error_ns)
        for derived in self.derived.values():
            for number, each in enumerate(derived):
                first_ns, last_ns = clock.span_ns(each.time_ns)
                expiry_ns = each.expiry_ns
                if expiry_ns < FOR_EVER_NS:
                    expiry_ns = clock.span_ns(expiry_ns)[0]
                derived[number] = each._replace(
                    time_ns=first_ns, error_ns=last_ns - first_ns, expiry_ns=expiry_ns
                )


def read_replica_states(file: Path, broker: int) -> NodeStates:
    """Read the complete lines, or raise HistoryUnreadable."""
    states = NodeStates()
    with file.open(encoding="utf-8", errors="replace") as lines:
        for number, line in enumerate(lines, 1):
            try:
                if line.endswith(" .\n"):
                    _add(line.split()[:-1], broker, states)
            except ValueError as error:
                raise HistoryUnreadable(
                    f"Line {number} of {file} is not a replica's state."
                ) from error
    return states


def _add(fields: list[str], broker: int, states: NodeStates) -> None:
    match fields:
        case ["R", partition, *numbers, isr]:
            first_ns, last_ns, start, end, watermark, epoch, version, min_isr = map(int, numbers)
            own = states.replicas[partition]
            if own and own[-1].first_ns == first_ns:
                own.pop()
            own.append(
                ReplicaState(
                    broker,
                    first_ns,
                    last_ns,
                    start,
                    end,
                    watermark,
                    epoch,
                    version,
                    min_isr,
                    _members(isr),
                )
            )
        case ["D", partition, time_ns, end_offset, last_epoch, *parts]:
            count, log = len(DERIVED_PARTS), (int(time_ns), int(end_offset), int(last_epoch))
            expiry_ns = int(parts[count]) if parts[count:] else FOR_EVER_NS
            state = DerivedState(broker, *log, tuple(parts[:count]), expiry_ns)
            states.derived[partition].append(state)
        case ["C", time_ns, wall_ms]:
            states.clock.append((int(time_ns), int(wall_ms)))


@cache
def _members(text: str) -> tuple[int, ...]:
    return () if text == "-" else tuple(sorted(map(int, text.split(","))))
