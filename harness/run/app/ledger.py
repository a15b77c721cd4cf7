"""Follows which inputs have reached the outputs, so that the run knows what to wait for.

It reads the clients' raw histories as they grow. The verdict does not depend on its matching: Spark
joins the sealed history again.
"""

import math
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

import pyarrow as pa

from harness.app_records.numbers import UNUSED_PRODUCER
from harness.core.app.model import KEY_BURST, KEYS, AppSpec, key_of
from harness.core.app.outputs import OutputRule, bits_of
from harness.core.op import OpType, producer_of
from harness.history.format import SEND_TYPES, read_frames
from harness.journals.app import AppCommits, AppEvent, InputsExpired

EVERY_KEY = KEYS * KEY_BURST
"""This many consecutive inputs of a producer have every key."""

_OK = SEND_TYPES.index(OpType.OK)
_RARE = 10
"""An output partition with this many times fewer records than the mean may be silent for long."""
_RECENT_NS = 30_000_000_000
_ROUND_S, _TURN_S = 2.5, 10.0
"""About how long the inputs take to use every key, and a sticky producer every partition."""
_IDLE_NS = 3_000_000_000
"""Another stage may leave a partition unused. It is no longer awaited after this time."""


@dataclass(slots=True)
class Input:
    """One id. `sent_ns` is 0 until its acknowledgement has been read.

    Attributes:
        place: its topic and partition.
        ordering_key: its producer and its key or, if keys do not repeat, its partition.
        route: the bit set of the outputs that have it.
        is_repeated: one output has it twice, or more often than the input.
        repeats: the further copies in the input, less those in the outputs.
    """

    sent_ns: int = 0
    acknowledged_ns: int = 0
    place: tuple[str, int] = ("", 0)
    offset: int | None = None
    ordering_key: tuple[int, int] = (0, 0)
    route: int = 0
    is_repeated: bool = False
    repeats: int = 0


class Ledger:
    """Matches acknowledged inputs with outputs. Times are on the monotonic clock.

    An input has *arrived* once its outputs meet the rule. Until `require` is called, any output
    does. An input is *overtaken* if a later one with its ordering key has arrived while it has not.
    Lists by partition have only the partitions that have had an input.

    For a stage of a `path`, a record of another stage counts as sent and acknowledged when the
    observer has read it.

    Attributes:
        acknowledged, arrived: the numbers of acknowledged inputs, and of those that have arrived.
        outputs: the number of output records, and `with_ids` of those that have an id.
        without_id: the content of the latest output that has none.
        oddities: counts the repeats, overtaken arrivals and ids that were never sent, by anomaly.
        latency_s: how long the latest input to arrive had taken.
        late_ns: when an overtaken input last arrived.
        progress_ns: see `await_acknowledged`.
        launched_ns: when the program was first started.
        ready_ns: it cannot have begun after the inputs that were sent later.
        lacks_in_control: some inputs were late or dropped without any fault.
        read_from_start: the topics of which it has processed an input from before its launch.
        is_owed: returns whether the loss of an input would be a violation.
    """

    def __init__(self, spec: AppSpec, path: AppSpec | None = None) -> None:
        self._path, self._entered_ns = path or spec, dict[tuple[str, int], int]()
        self.is_owed: Callable[[int], bool] = lambda _: True
        self.acknowledged = self.arrived = self.outputs = self.with_ids = 0
        self.without_id, self.oddities = b"", Counter[str]()
        self.progress_ns = self.late_ns = self.launched_ns = self.ready_ns = 0
        self.latency_s, self.lacks_in_control = 0.0, False
        self.read_from_start: set[str] = set()
        self._spec, self._outputs = spec, spec.outputs
        self._bits = {name: bits_of([name], spec.outputs) for name in spec.outputs}
        self._rule = [bits_of(spec.outputs, spec.outputs)]
        self._checked = bits_of(filter(spec.is_checked, spec.outputs), spec.outputs)
        self._positions: dict[Path, int] = {}
        self._lock = threading.RLock()
        self._inputs: dict[int, Input] = {}
        self._waiting: dict[int, Input] = {}
        self._keeps_arrived = True
        self._acknowledged_ns = 0
        self._arrival_ns: dict[tuple[str, int], int] = {}
        self._newest_sent_ns: dict[tuple[str, int], int] = {}
        self._written = Counter[tuple[str, int]]()
        self._usual_ns: dict[tuple[str, int], int] = {}
        self._begun_ns: dict[tuple[str, int], int] = {}
        self._newest_by_key: dict[tuple[int, int], int] = {}
        self._last_acknowledged: dict[int, int] = {}
        self._awaited: dict[int, int] = {}
        self._arrived_in_wait: set[tuple[int, int]] = set()
        self._committed: dict[tuple[str, int], int] = {}

    def follow(self, files: Iterable[Path]) -> None:
        with self._lock:
            self._positions |= dict.fromkeys(files, 0)

    def note(self, event: AppEvent) -> None:
        """Take a line of the journal."""
        if isinstance(event, AppCommits):
            for number, offset in event.offsets.items():
                place = event.topic or self._spec.input, number
                self._committed[place] = max(offset, self._committed.get(place, 0))
        elif isinstance(event, InputsExpired):
            with self._lock:
                self.refresh()
                for value, each in list(self._waiting.items()):
                    topic, partition = each.place
                    if topic == self._spec.input and (each.offset or 0) >= event.firsts[partition]:
                        del self._waiting[value]

    def refresh(self) -> None:
        """Read what the clients have recorded since the last call."""
        with self._lock:
            for file, position in self._positions.items():
                if file.is_file() and file.stat().st_size > position:
                    for end, batch in read_frames(file, position):
                        self._take(batch)
                        self._positions[file] = end
            self._forget_idle()

    def _forget_idle(self) -> None:
        since_ns = time.monotonic_ns() - _IDLE_NS
        if idle := {place for place, at_ns in self._entered_ns.items() if at_ns < since_ns}:
            idle -= {
                each.place
                for value, each in self._required(math.inf)
                if not (self._is_overtaken(value, each) or self._is_committed(each))
            }
        for place in idle:
            del self._entered_ns[place], self._arrival_ns[place], self._newest_sent_ns[place]

    def waiting_input(self, value: int) -> Input | None:
        return self._waiting.get(value)

    def sent_between(self, from_ns: int, until_ns: int) -> dict[int, Input]:
        """Before `forget_arrived`, return the acknowledged inputs of an interval by value."""
        with self._lock:
            return {
                v: each for v, each in self._inputs.items() if from_ns < each.sent_ns <= until_ns
            }

    def require(self, rule: OutputRule) -> None:
        """Apply a rule, also to the inputs that have reached some output already."""
        with self._lock:
            self._rule = [bits_of(names, self._outputs) for names in rule]
            sent = {value: each for value, each in self._inputs.items() if each.sent_ns}
            self._waiting = {v: each for v, each in sent.items() if not self.has_arrived(each)}
            self.arrived = len(sent) - len(self._waiting)
            arrived = sorted(sent.keys() - self._waiting)
            self._newest_by_key = {sent[value].ordering_key: value for value in arrived}
            self._newest_sent_ns = dict.fromkeys(self._newest_sent_ns, 0) | dict(
                sorted((sent[value].place, sent[value].sent_ns) for value in arrived)
            )

    def forget_arrived(self) -> None:
        """From now on keep only the waiting inputs, so that a long run needs no more memory."""
        with self._lock:
            self._keeps_arrived = False

    def await_acknowledged(self) -> int:
        """Begin to wait for the inputs that have been acknowledged; return the time of the last.

        `progress_ns` then advances whenever one of them reaches an output for the first time in
        this wait. So a program that replays old inputs makes progress, and one that fails in a loop
        does not.
        """
        with self._lock:
            self.refresh()
            self._awaited, self._arrived_in_wait = dict(self._last_acknowledged), set()
            self.progress_ns = time.monotonic_ns()
            return self._acknowledged_ns

    @property
    def waiting(self) -> int:
        """The number of required inputs that have not arrived."""
        return len(self._required(math.inf))

    def overtaken(self, due_ns: float = math.inf) -> list[int]:
        """Return when each overtaken input was acknowledged, if that was by a time."""
        return [each.acknowledged_ns for each in self.missing(0, due_ns)]

    def missing(self, from_ns: int, due_ns: float) -> list[Input]:
        """Return the overtaken inputs that were acknowledged in an interval."""
        return [
            each
            for value, each in self._required(due_ns)
            if each.acknowledged_ns > from_ns
            and self._is_overtaken(value, each)
            and self.is_owed(value)
        ]

    def unreached(self, due_ns: float = math.inf) -> int:
        """Count the waiting inputs that were acknowledged by a time, and are not overtaken."""
        return sum(not self._is_overtaken(*each) for each in self._required(due_ns))

    def backlog(self) -> int:
        """Count the unreached inputs, without those that the program has plainly gone past."""
        return sum(
            not self._is_overtaken(value, each)
            and not (
                self._is_committed(each) and each.sent_ns < self._newest_sent_ns.get(each.place, 0)
            )
            for value, each in self._required(math.inf)
        )

    def unsettled(self, from_ns: int, due_ns: float) -> int:
        """Count the overtaken inputs of an interval that a restart would deliver again."""
        missing = self.missing(from_ns, due_ns)
        return sum(each.offset is not None and not self._is_committed(each) for each in missing)

    def has_read_since(self, time_ns: int) -> bool:
        """Return whether each partition has an input after a time that arrived or is committed."""
        later = (each for _, each in self._required(math.inf) if each.sent_ns > time_ns)
        committed = {each.place for each in later if self._is_committed(each)}
        newest_ns = list(self._newest_sent_ns.items())
        return all(sent_ns > time_ns or place in committed for place, sent_ns in newest_ns)

    def awaits_key(self, due_ns: float, within_s: float) -> bool:
        """Return whether the program has yet to get to the next use of an unreached input's key.

        Until then, a lost input looks like a stuck one. The program must have worked in every
        partition `within_s` before now.
        """
        with self._lock:
            newest = {producer_of(value): value for value in sorted(self._newest_by_key.values())}
            return all(self.active_since(time.monotonic_ns() - round(within_s * 1e9))) and any(
                value < newest.get(producer_of(value), -1) < value + 2 * EVERY_KEY
                for value, each in self._required(due_ns)
                if not self._is_overtaken(value, each)
            )

    def holds_back(self, time_ns: int) -> bool:
        """Return whether some keys or an output partition may have stood still since a time.

        Every input partition may make progress meanwhile, because each has many keys.
        """
        with self._lock:
            has_stalled_key = any(
                each.sent_ns < self._newest_sent_ns.get(each.place, 0)
                for value, each in self._required(time_ns)
                if not self._is_overtaken(value, each)
            )
            return has_stalled_key or self._keeps_lacking(time_ns)

    def silent_outputs(self, time_ns: int) -> list[tuple[str, int]]:
        """Return the output partitions that usually got records, but have got none since a time."""
        with self._lock:
            return sorted(place for place, at_ns in self._usual_ns.items() if at_ns <= time_ns)

    def idle_partitions(self, time_ns: int) -> list[tuple[str, int]] | None:
        """Return the input and output partitions without progress since a time; None if all are."""
        with self._lock:
            idle = sorted(place for place, at_ns in self._arrival_ns.items() if at_ns <= time_ns)
            return (
                idle + self.silent_outputs(time_ns) if len(idle) < len(self._arrival_ns) else None
            )

    def _keeps_lacking(self, time_ns: int) -> bool:
        """Return whether no interval after a time has yet had all of its inputs arrive.

        A silent output partition alone proves nothing, because a producer may choose any. But it
        makes the interval longer, so that the producer has had the occasion to choose it.
        """
        if self.lacks_in_control:
            return False
        sent_ns = sorted(each.sent_ns for _, each in self._required(math.inf))
        longest_s = min(self._spec.stuck_after_s, self._spec.liveness_s or math.inf) / 2
        is_silent = bool(self.silent_outputs(time_ns))
        after_loss_s = longest_s if is_silent else min(longest_s, _ROUND_S)
        has_loss = any(time_ns - _RECENT_NS < each <= time_ns for each in sent_ns)
        needed_s = after_loss_s if has_loss else min(longest_s, _TURN_S) * is_silent
        edges = [time_ns, *(each for each in sent_ns if each > time_ns), self._acknowledged_ns]
        for begin_ns, end_ns in pairwise(edges):
            if end_ns - begin_ns >= needed_s * 1e9 or not needed_s:
                return False
            needed_s = after_loss_s
        return True

    @property
    def arrival_ns(self) -> dict[tuple[str, int], int]:
        """By input partition, when one of its inputs last arrived."""
        return dict(self._arrival_ns)

    def active_since(self, time_ns: int) -> list[bool]:
        """Return for each partition whether one of its inputs has first arrived since a time."""
        return [arrival_ns > time_ns for arrival_ns in list(self._arrival_ns.values())]

    def has_begun_everywhere(self) -> bool:
        """Return whether an input has arrived from every partition that any key leads to."""
        spec, active = self._spec, self.active_since(0)
        has_all_keys = self.acknowledged >= EVERY_KEY * spec.producers * len(spec.inputs)
        return all(active) and (has_all_keys or len(active) >= spec.partitions * len(spec.inputs))

    def silent_inputs(self) -> list[str]:
        """Return the input topics of which no record has arrived."""
        active = {topic for (topic, _), time_ns in list(self._arrival_ns.items()) if time_ns}
        return [name for name in self._spec.inputs if name not in active]

    def processed_since(self, time_ns: int) -> list[bool]:
        """Return for each partition whether an input that was sent after a time has arrived."""
        return [sent_ns > time_ns for sent_ns in list(self._newest_sent_ns.values())]

    def has_arrived(self, entry: Input) -> bool:
        return all(entry.route & bits for bits in self._rule)

    def _required(self, due_ns: float) -> list[tuple[int, Input]]:
        """Leave out the inputs after which the program may have begun, as the verifier does."""
        with self._lock:
            return [
                (value, each)
                for value, each in self._waiting.items()
                if each.acknowledged_ns <= due_ns
                and (
                    each.sent_ns > self.ready_ns
                    or each.sent_ns >= self._begun_ns.get(each.place, math.inf)
                    or each.place[0] in self.read_from_start
                )
            ]

    def _is_committed(self, entry: Input) -> bool:
        return entry.offset is not None and entry.offset < self._committed.get(entry.place, 0)

    def _is_overtaken(self, value: int, entry: Input) -> bool:
        return self._newest_by_key.get(entry.ordering_key, -1) > value

    def _take(self, batch: pa.RecordBatch) -> None:
        table = batch.schema.metadata[b"table"]
        if table == b"send":
            for send in batch.to_pylist():
                if send["type"] == _OK:
                    times_ns = send["invoke_ns"], send["complete_ns"]
                    self._acknowledge(send["value"], *times_ns, send["partition"], send["offset"])
        elif table == b"output":
            for output in self._own_outputs(batch):
                self._count(output)
                self.with_ids += bool(output["ids"])
                self.without_id = output["payload"] or self.without_id
                for value in output["ids"]:
                    self._reach(value, self._bits[output["topic"]])

    def _own_outputs(self, batch: pa.RecordBatch) -> list[dict[str, Any]]:
        """Return the program's outputs, and take those of other stages that are its inputs."""
        rows = batch.to_pylist()
        for row in (each for each in rows if each["topic"] in self._spec.upstream):
            place, time_ns = (row["topic"], row["partition"]), row["time_ns"]
            for value in self._values_in(row):
                if (known := self._inputs.get(value)) and known.sent_ns:
                    known.repeats += 1
                else:
                    self._entered_ns[place] = time_ns
                    self._enter(value, time_ns, time_ns, place, row["offset"])
        return [each for each in rows if each["topic"] in self._bits]

    def _values_in(self, row: Mapping[str, Any]) -> list[int]:
        return list(row["ids"])

    def _count(self, output: Mapping[str, Any]) -> None:
        self.outputs += 1
        if output["topic"] in self._spec.output_topics:
            place = output["topic"], output["partition"]
            self._written[place] += 1
            is_usual = _RARE * len(self._written) * self._written[place] >= self._written.total()
            if is_usual or place in self._usual_ns:
                self._usual_ns[place] = output["time_ns"]

    def _acknowledge(
        self, value: int, sent_ns: int, acknowledged_ns: int, partition: int, offset: int | None
    ) -> None:
        if (topic := self._path.inputs[self._path.input_number(value)]) in self._spec.inputs:
            self._enter(value, sent_ns, acknowledged_ns, (topic, partition), offset)

    def _enter(
        self,
        value: int,
        sent_ns: int,
        acknowledged_ns: int,
        place: tuple[str, int],
        offset: int | None,
    ) -> None:
        producer, (topic, partition) = producer_of(value), place
        self.acknowledged += 1
        self._acknowledged_ns = max(self._acknowledged_ns, acknowledged_ns)
        self._last_acknowledged[producer] = max(value, self._last_acknowledged.get(producer, -1))
        entry = self._waiting[value] = self._inputs.setdefault(value, Input())
        entry.sent_ns, entry.acknowledged_ns = sent_ns, acknowledged_ns
        entry.place, entry.offset = place, offset
        entry.ordering_key = (
            producer,
            partition if topic in self._spec.spread_inputs else key_of(value),
        )
        self._arrival_ns.setdefault(entry.place, 0)
        self._newest_sent_ns.setdefault(entry.place, 0)
        self._match(value)

    def _reach(self, value: int, output: int) -> None:
        is_awaited = value <= self._awaited.get(producer_of(value), -1)
        if is_awaited and (value, output) not in self._arrived_in_wait:
            self._arrived_in_wait.add((value, output))
            self.progress_ns = time.monotonic_ns()
        entry = self._inputs.setdefault(value, Input())
        entry.repeats -= bool(entry.route & output & self._checked)
        if entry.repeats < 0 and not entry.is_repeated:
            entry.is_repeated = True
            self.oddities["app-duplicate"] += 1
        self.oddities["app-phantom"] += producer_of(value) == UNUSED_PRODUCER and not entry.route
        entry.route |= output
        self._match(value)

    def _match(self, value: int) -> None:
        if (entry := self._waiting.get(value)) is None or not entry.route:
            return
        place, sent_ns, now_ns = entry.place, entry.sent_ns, time.monotonic_ns()
        self._begun_ns[place] = min(sent_ns, self._begun_ns.get(place, sent_ns))
        if entry.acknowledged_ns < self.launched_ns:
            self.read_from_start.add(place[0])
        if not self.has_arrived(entry):
            return
        del self._waiting[value]
        if not self._keeps_arrived:
            del self._inputs[value]
        self.arrived += 1
        if self._is_overtaken(value, entry):
            self.late_ns = now_ns
            self.oddities["app-disorder"] += 1
        self.latency_s = (now_ns - sent_ns) / 1e9
        self._arrival_ns[place] = now_ns
        self._newest_sent_ns[place] = max(self._newest_sent_ns.get(place, 0), sent_ns)
        self._newest_by_key[entry.ordering_key] = max(
            value, self._newest_by_key.get(entry.ordering_key, -1)
        )
