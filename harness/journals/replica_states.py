"""cluster/<node>/replica-states.log: what the sampler inside a node's JVM read of its replicas.

Fields are separated by spaces, and a complete line ends in " .". Times are on the monotonic clock
of the Docker host. The file is empty if the node had no sampler.

    R partition first_ns last_ns start end watermark epoch version min_isr isr .
    D partition time_ns end epoch producers aborted epochs last_stable_offset [expiry_ns] .
    C time_ns wall_ms .
    E the error of a reading
"""

from array import array
from collections import defaultdict
from dataclasses import dataclass, field
from functools import cache, partial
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
class PartitionStates:
    """What one node recorded of one partition, in the order of time."""

    readings: list[ReplicaState] = field(default_factory=list)
    derived: list[DerivedState] = field(default_factory=list)

    def convert(self, clock: EngineClock) -> None:
        """Replace each time by the earliest that it can be on the harness's clock."""
        # The bounds must stay in order, and the order of the file narrows them.
        own, last_ns, latest_ns = self.readings, -FOR_EVER_NS, -FOR_EVER_NS
        for number, state in enumerate(own):
            first, last = clock.span_ns(state.first_ns), clock.span_ns(state.last_ns)
            first_ns, latest_ns = max(first[0], last_ns), max(first[1], latest_ns)
            last_ns = max(last[0], first_ns)
            error_ns = max(latest_ns - first_ns, last[1] - last_ns, 0)
            latest_ns = first_ns + error_ns
            own[number] = state._replace(first_ns=first_ns, last_ns=last_ns, error_ns=error_ns)
        for number, each in enumerate(self.derived):
            first_ns, last_ns = clock.span_ns(each.time_ns)
            expiry_ns = each.expiry_ns
            if expiry_ns < FOR_EVER_NS:
                expiry_ns = clock.span_ns(expiry_ns)[0]
            self.derived[number] = each._replace(
                time_ns=first_ns, error_ns=last_ns - first_ns, expiry_ns=expiry_ns
            )


class ReplicaStatesFile:
    """An index of a file's complete lines. A long run has too many to hold them all at once.

    A line that cannot be parsed raises HistoryUnreadable. `clock` has the C lines.
    """

    def __init__(self, file: Path, broker: int) -> None:
        self._file, self._broker = file, broker
        self._positions: dict[bytes, array[int]] = defaultdict(partial(array, "q"))
        self.clock: list[tuple[int, int]] = []
        position = 0
        with file.open("rb") as lines:
            for line in lines:
                if line.endswith(b" .\n"):
                    if line.startswith((b"R ", b"D ")):
                        self._positions[line.split(b" ", 2)[1]].append(position)
                    elif line.startswith(b"C "):
                        self._parse(line, position, PartitionStates())
                position += len(line)

    def states_of(self, partition: str) -> PartitionStates:
        states = PartitionStates()
        with self._file.open("rb") as lines:
            for position in self._positions.get(partition.encode(), ()):
                lines.seek(position)
                self._parse(lines.readline(), position, states)
        return states

    def _parse(self, line: bytes, position: int, states: PartitionStates) -> None:
        try:
            self._add(line.decode(errors="replace").split()[:-1], states)
        except ValueError as error:
            with self._file.open("rb") as content:
                number = content.read(position).count(b"\n") + 1
            raise HistoryUnreadable(
                f"Line {number} of {self._file} is not a replica's state."
            ) from error

    def _add(self, fields: list[str], states: PartitionStates) -> None:
        match fields:
            case ["R", _, *numbers, isr]:
                first_ns, last_ns, start, end, watermark, epoch, version, min_isr = map(
                    int, numbers
                )
                own = states.readings
                if own and own[-1].first_ns == first_ns:
                    own.pop()
                own.append(
                    ReplicaState(
                        self._broker,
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
            case ["D", _, time_ns, end_offset, last_epoch, *parts]:
                count, log = len(DERIVED_PARTS), (int(time_ns), int(end_offset), int(last_epoch))
                expiry_ns = int(parts[count]) if parts[count:] else FOR_EVER_NS
                state = DerivedState(self._broker, *log, tuple(parts[:count]), expiry_ns)
                states.derived.append(state)
            case ["C", time_ns, wall_ms]:
                self.clock.append((int(time_ns), int(wall_ms)))


@cache
def _members(text: str) -> tuple[int, ...]:
    return () if text == "-" else tuple(sorted(map(int, text.split(","))))
