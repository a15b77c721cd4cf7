"""Follows which inputs have reached the outputs, so that the run knows what to wait for.

It reads the clients' raw histories as they grow. The verdict does not depend on its matching: Spark
joins the sealed history again.
"""

import math
import threading
import time
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import pyarrow as pa

from harness.core.app import KEY_BURST, KEYS, AppSpec, key_of
from harness.core.app_outputs import OutputRule, bits_of
from harness.core.op import OpType, producer_of
from harness.history.format import SEND_TYPES, read_frames

_OK = SEND_TYPES.index(OpType.OK)


@dataclass(slots=True)
class _Input:
    """`route` is the bit set of the outputs that have it."""

    sent_ns: int
    acknowledged_ns: int
    route: int


class Ledger:
    """Matches acknowledged inputs with outputs. Times are on the monotonic clock.

    An input has *arrived* once its outputs meet the rule. Until `require` is called, any output
    does. An input is *overtaken* if a later one with its key has arrived while it has not.

    Attributes:
        acknowledged, arrived: the numbers of acknowledged inputs, and of those that have arrived.
        outputs: the number of output records, and `with_ids` of those that have an id.
        without_id: the content of the latest output that has none.
        latency_s: how long the latest input to arrive had taken.
        late_ns: when an overtaken input last arrived.
        progress_ns: see `await_acknowledged`.
    """

    def __init__(self, files: Iterable[Path], spec: AppSpec) -> None:
        self.acknowledged = self.arrived = self.outputs = self.with_ids = 0
        self.without_id = b""
        self.progress_ns = self.late_ns = 0
        self.latency_s = 0.0
        self._spec, self._outputs = spec, spec.outputs
        self._bits = {name: bits_of([name], spec.outputs) for name in spec.outputs}
        self._rule = [bits_of(spec.outputs, spec.outputs)]
        self._positions = dict.fromkeys(files, 0)
        self._lock = threading.RLock()
        self._waiting: dict[int, _Input] = {}
        # The routes of repeats, and of inputs whose acknowledgement has not been recorded yet.
        self._early: dict[int, int] = {}
        # Until the rule is known: all inputs, and the number of records by input and output.
        self._has_rule = False
        self._first: dict[int, _Input] = {}
        self._copies = Counter[tuple[int, int]]()
        self._ready_ns = self._acknowledged_ns = 0
        # By partition, for one input after another.
        self._arrival_ns = [0] * spec.partitions * len(spec.inputs)
        self._newest_sent_ns = list(self._arrival_ns)
        self._newest_of_key: dict[tuple[int, int], int] = {}
        self._last_acknowledged: dict[int, int] = {}
        self._awaited: dict[int, int] = {}
        self._arrived_in_wait: set[tuple[int, int]] = set()

    def refresh(self) -> None:
        """Read what the clients have recorded since the last call."""
        with self._lock:
            for file, position in self._positions.items():
                if file.is_file() and file.stat().st_size > position:
                    for end, batch in read_frames(file, position):
                        self._take(batch)
                        self._positions[file] = end

    def begin_at(self, ready_ns: int) -> None:
        """Stop waiting for the inputs that were sent before the program was ready."""
        with self._lock:
            self._ready_ns = ready_ns
            self._waiting = {v: it for v, it in self._waiting.items() if it.sent_ns > ready_ns}
            self._first = dict(self._waiting)

    def routes(self, until_ns: int) -> Counter[int]:
        """Before `require`, count the inputs that were sent until a time by their outputs."""
        with self._lock:
            return Counter(each.route for each in self._first.values() if each.sent_ns <= until_ns)

    def repeated_share(self) -> float:
        """Before `require`, return the share of the ids that one output has more than once."""
        with self._lock:
            repeated = {value for (value, _), count in self._copies.items() if count > 1}
            return len(repeated) / max(1, len({value for value, _ in self._copies}))

    def forget_repeats(self) -> None:
        with self._lock:
            self._copies.clear()

    def require(self, rule: OutputRule) -> None:
        """Apply a rule, also to the inputs that have reached some output already."""
        with self._lock:
            self._rule = [bits_of(names, self._outputs) for names in rule]
            lacking = {v: each for v, each in self._first.items() if not self._meets_rule(each)}
            self.arrived -= len(lacking) - len(self._waiting)
            self._newest_of_key = {
                _key(value): value for value in sorted(self._first) if value not in lacking
            }
            self._waiting, self._first, self._copies, self._has_rule = lacking, {}, Counter(), True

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
        """The number of acknowledged inputs that have not arrived."""
        return len(self._waiting)

    def overtaken(self, due_ns: float = math.inf) -> list[int]:
        """Return when each overtaken input was acknowledged, if that was by a time."""
        return self._acknowledgements(due_ns, is_overtaken=True)

    def unreached(self, due_ns: float = math.inf) -> int:
        """Count the waiting inputs that were acknowledged by a time, and are not overtaken."""
        return len(self._acknowledgements(due_ns, is_overtaken=False))

    def awaits_key(self, due_ns: float) -> bool:
        """Return whether the program has yet to get to the next use of an unreached input's key."""
        with self._lock:
            newest = {producer_of(value): value for value in sorted(self._newest_of_key.values())}
            return any(
                value < newest.get(producer_of(value), -1) < value + 2 * KEYS * KEY_BURST
                for value, each in self._waiting.items()
                if each.acknowledged_ns <= due_ns
                and self._newest_of_key.get(_key(value), -1) < value
            )

    def active_since(self, time_ns: int) -> list[bool]:
        """Return for each partition whether one of its inputs has first arrived since a time."""
        return [arrival_ns > time_ns for arrival_ns in self._arrival_ns]

    def silent_inputs(self) -> list[str]:
        """Return the input topics of which no record has arrived."""
        count, inputs = self._spec.partitions, enumerate(self._spec.inputs)
        return [
            name for n, name in inputs if not any(self._arrival_ns[n * count : (n + 1) * count])
        ]

    def processed_since(self, time_ns: int) -> list[bool]:
        """Return for each partition whether an input that was sent after a time has arrived."""
        return [sent_ns > time_ns for sent_ns in self._newest_sent_ns]

    def _acknowledgements(self, due_ns: float, *, is_overtaken: bool) -> list[int]:
        with self._lock:
            return [
                each.acknowledged_ns
                for value, each in self._waiting.items()
                if each.acknowledged_ns <= due_ns
                and (self._newest_of_key.get(_key(value), -1) > value) == is_overtaken
            ]

    def _meets_rule(self, entry: _Input) -> bool:
        return all(entry.route & bits for bits in self._rule)

    def _take(self, batch: pa.RecordBatch) -> None:
        table = batch.schema.metadata[b"table"]
        if table == b"send":
            for send in batch.to_pylist():
                if send["type"] == _OK:
                    self._acknowledge(send["value"], send["invoke_ns"], send["complete_ns"])
        elif table == b"output":
            for output in batch.to_pylist():
                self.outputs += 1
                self.with_ids += bool(output["ids"])
                self.without_id = output["payload"] or self.without_id
                for value in output["ids"]:
                    self._reach(value, self._bits[output["topic"]])

    def _acknowledge(self, value: int, sent_ns: int, acknowledged_ns: int) -> None:
        producer = producer_of(value)
        self.acknowledged += 1
        self._acknowledged_ns = max(self._acknowledged_ns, acknowledged_ns)
        self._last_acknowledged[producer] = max(value, self._last_acknowledged.get(producer, -1))
        if sent_ns > self._ready_ns:
            self._waiting[value] = _Input(sent_ns, acknowledged_ns, self._early.pop(value, 0))
            if not self._has_rule:
                self._first[value] = self._waiting[value]
            self._match(value)

    def _reach(self, value: int, output: int) -> None:
        is_awaited = value <= self._awaited.get(producer_of(value), -1)
        if is_awaited and (value, output) not in self._arrived_in_wait:
            self._arrived_in_wait.add((value, output))
            self.progress_ns = time.monotonic_ns()
        if not self._has_rule:
            self._copies[value, output] += 1
        if entry := self._waiting.get(value) or self._first.get(value):
            entry.route |= output
            self._match(value)
        else:
            self._early[value] = self._early.get(value, 0) | output

    def _match(self, value: int) -> None:
        if value not in self._waiting or not self._meets_rule(self._waiting[value]):
            return
        sent_ns, now_ns = self._waiting.pop(value).sent_ns, time.monotonic_ns()
        key, count = _key(value), self._spec.partitions
        partition = self._spec.input_number(value) * count + key_of(value) % count
        self.arrived += 1
        if self._newest_of_key.get(key, -1) > value:
            self.late_ns = now_ns
        self.latency_s = (now_ns - sent_ns) / 1e9
        self._arrival_ns[partition] = now_ns
        self._newest_sent_ns[partition] = max(self._newest_sent_ns[partition], sent_ns)
        self._newest_of_key[key] = max(value, self._newest_of_key.get(key, -1))


def _key(value: int) -> tuple[int, int]:
    return producer_of(value), key_of(value)
