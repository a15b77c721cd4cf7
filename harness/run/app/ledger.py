"""Follows which inputs have reached the output, so that the run knows what to wait for.

It reads the clients' raw histories as they grow. The verdict does not depend on its matching: Spark
joins the sealed history again.
"""

import math
import threading
import time
from collections.abc import Iterable
from pathlib import Path

import pyarrow as pa

from harness.core.app import key_of
from harness.core.op import OpType, producer_of
from harness.history.format import SEND_TYPES, read_frames

_OK = SEND_TYPES.index(OpType.OK)


class Ledger:
    """Matches acknowledged inputs with outputs. Times are on the monotonic clock.

    An input is *overtaken* if a later one with its key has arrived while it has not.

    Attributes:
        acknowledged, arrived: the numbers of acknowledged inputs, and of those with an output.
        outputs: the number of output records, and `with_ids` of those that have an id.
        without_id: the content of the latest output that has none.
        progress_ns: see `await_acknowledged`.
    """

    def __init__(self, files: Iterable[Path], partitions: int) -> None:
        self.acknowledged = self.arrived = self.outputs = self.with_ids = 0
        self.without_id = b""
        self.progress_ns = 0
        self._positions = dict.fromkeys(files, 0)
        self._lock = threading.RLock()
        # By value: when it was sent, and when it was acknowledged.
        self._waiting: dict[int, tuple[int, int]] = {}
        self._early: set[int] = set()
        self._ready_ns = self._acknowledged_ns = 0
        self._arrival_ns = [0] * partitions
        self._newest_sent_ns = [0] * partitions
        self._newest_of_key: dict[tuple[int, int], int] = {}
        self._last_acknowledged: dict[int, int] = {}
        self._awaited: dict[int, int] = {}
        self._arrived_in_wait: set[int] = set()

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
            self._waiting = {v: times for v, times in self._waiting.items() if times[0] > ready_ns}

    def await_acknowledged(self) -> int:
        """Begin to wait for the inputs that have been acknowledged; return the time of the last.

        `progress_ns` then advances whenever one of them arrives for the first time in this wait. So
        a program that replays old inputs makes progress, and one that fails in a loop does not.
        """
        with self._lock:
            self.refresh()
            self._awaited, self._arrived_in_wait = dict(self._last_acknowledged), set()
            self.progress_ns = time.monotonic_ns()
            return self._acknowledged_ns

    @property
    def waiting(self) -> int:
        """The number of acknowledged inputs without an output."""
        return len(self._waiting)

    def has_overtaken(self) -> bool:
        with self._lock:
            return any(map(self._is_overtaken, self._waiting))

    def unreached(self, due_ns: float = math.inf) -> int:
        """Count the waiting inputs that were acknowledged by a time, and are not overtaken."""
        with self._lock:
            return sum(
                acknowledged_ns <= due_ns and not self._is_overtaken(value)
                for value, (_, acknowledged_ns) in self._waiting.items()
            )

    def active_since(self, time_ns: int) -> list[bool]:
        """Return for each partition whether one of its inputs has first arrived since a time."""
        return [arrival_ns > time_ns for arrival_ns in self._arrival_ns]

    def has_processed_since(self, time_ns: int) -> bool:
        """Return whether every partition has an output for an input that was sent after a time."""
        return min(self._newest_sent_ns) > time_ns

    def _is_overtaken(self, value: int) -> bool:
        return self._newest_of_key.get((producer_of(value), key_of(value)), -1) > value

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
                    self._arrive(value)

    def _acknowledge(self, value: int, sent_ns: int, acknowledged_ns: int) -> None:
        producer = producer_of(value)
        self.acknowledged += 1
        self._acknowledged_ns = max(self._acknowledged_ns, acknowledged_ns)
        self._last_acknowledged[producer] = max(value, self._last_acknowledged.get(producer, -1))
        if value in self._early:
            self._early.remove(value)
            self._match(value, sent_ns)
        elif sent_ns > self._ready_ns:
            self._waiting[value] = sent_ns, acknowledged_ns

    def _arrive(self, value: int) -> None:
        if (
            value <= self._awaited.get(producer_of(value), -1)
            and value not in self._arrived_in_wait
        ):
            self._arrived_in_wait.add(value)
            self.progress_ns = time.monotonic_ns()
        if times := self._waiting.pop(value, None):
            self._match(value, times[0])
        else:
            # It is a repeat, or its acknowledgement has not been recorded yet.
            self._early.add(value)

    def _match(self, value: int, sent_ns: int) -> None:
        key = producer_of(value), key_of(value)
        partition = key_of(value) % len(self._arrival_ns)
        self.arrived += 1
        self._arrival_ns[partition] = time.monotonic_ns()
        self._newest_sent_ns[partition] = max(self._newest_sent_ns[partition], sent_ns)
        self._newest_of_key[key] = max(value, self._newest_of_key.get(key, -1))
