"""Records a producer's history at a small fraction of the cost of sending."""

import time
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc

from harness.core.op import OpType, value_of
from harness.history.format import SEND_TYPES
from harness.history.pending import InFlightSends, Int64s
from harness.history.recorder import FLUSH_S, Decode, Delivered, Identity, RawRecorder

_MIN_RESERVED = 64
_MAX_RESERVED = 65_536


class SendRecorder(RawRecorder):
    """The history of a producer.

    To keep throughput high, the hot path works on plain lists:

    - before a few sends: `pending.add(values, time.monotonic_ns())`;
    - in the delivery callback of a record that was acknowledged: `acked.append(message)` and
      `acked_ns.append(time.monotonic_ns())`; columns are taken from the messages at the flush;
    - for any other outcome: `completed(...)`.

    Attributes:
        pending: the in-flight values and their invocation times.
        acked: messages acknowledged since the last flush.
        acked_ns: their acknowledgement times.
        counts: completions flushed so far, by type.
        has_offsets: False with acks=0, where librdkafka invents some (finding 35).
        resumed_at: the count of sequence numbers that a killed process may have used.
    """

    def __init__(
        self,
        path: Path,
        identity: Identity,
        *,
        values_of: Callable[[Sequence[Delivered]], Int64s],
        decode: Decode | None = None,
        flush_s: float = FLUSH_S,
    ) -> None:
        """Create the file as `RawRecorder` does. `values_of` decodes acknowledged records."""
        self._values_of = values_of
        self.acked: list[Delivered] = []
        self.acked_ns: list[int] = []
        self.counts: Counter[OpType] = Counter()
        self.has_offsets = True
        self._others: list[tuple[object, ...]] = []
        self._columns: list[tuple[npt.NDArray[np.int32], Int64s, Int64s, Int64s]] = []
        self._offsets: list[int | None] = []
        self._first = value_of(identity.process, 0)
        self.pending = InFlightSends(self._first)
        self._reserved = self.resumed_at = 0
        self._reserved_ns = 0
        self._block = _MIN_RESERVED
        self._invoked_below = self._first
        super().__init__(path, identity, decode=decode, flush_s=flush_s)

    def _take_earlier(self, batch: pa.RecordBatch) -> None:
        if batch.schema.metadata[b"table"] == b"mark":
            self._reserved = self.resumed_at = max(self._reserved, *batch["bound"].to_pylist())
            self.pending = InFlightSends(self._first + self._reserved)

    @property
    def under_way(self) -> int:
        """The number of sends without an outcome."""
        return len(self.pending) - len(self.acked)

    def progress(self) -> dict[str, Any]:
        """Add the completed sends by type, and the number `pending`."""
        self.work.oldest_send = next(map(int, self.pending.since(self._first)[0]), None)
        return {
            **super().progress(),
            **{kind.value: self.counts[kind] for kind in SEND_TYPES},
            "pending": self.under_way,
        }

    def reserve(self) -> range:
        """Reserve the next values on disk before they are used, and return them.

        A block lasts about a second at the current rate, which limits how many values of a killed
        producer have an unknown outcome.
        """
        now = time.monotonic_ns()
        lasted_ns = now - self._reserved_ns
        if self._reserved and lasted_ns < 500_000_000:
            self._block = min(self._block * 2, _MAX_RESERVED)
        elif lasted_ns > 2_000_000_000:
            self._block = max(self._block // 2, _MIN_RESERVED)
        block = range(self._first + self._reserved, self._first + self._reserved + self._block)
        self._reserved += self._block
        self._reserved_ns = now
        self._add("mark", "reserve", self._reserved, now)
        self.flush(early=True)
        return block

    def completed(
        self,
        value: int,
        kind: OpType,
        *,
        partition: int | None = None,
        offset: int | None = None,
        error: str | None = None,
        txn: int | None = None,
    ) -> None:
        """Record any completion of a pending value other than a plain acknowledgement."""
        invoke_ns = int(self.pending.remove(np.array([value], dtype=np.int64))[0])
        place = SEND_TYPES.index(kind)
        row = (place, partition, offset, value, invoke_ns, time.monotonic_ns(), error, txn)
        self._others.append(row)
        self.counts[kind] += 1
        if partition is not None and txn is None:
            self.work.count_sends(partition, is_acked=kind is OpType.OK)

    def abandon(self, *, error: str) -> None:
        """Complete every in-flight send as INFO, with `error` as the reason."""
        # Acknowledged sends count as pending until they are flushed.
        self.flush()
        for value in self.pending.since(self._first)[0].tolist():
            self.completed(value, OpType.INFO, error=error)

    def close(self, *, used: int = 0) -> None:
        """End the history. Sends that are still pending become INFO."""
        self.abandon(error="still pending when the client closed")
        super().close(used=max(used, self.resumed_at))

    def _gathered(self) -> int:
        self._gather()
        return super()._gathered() + len(self._offsets) + len(self._others)

    def _pack(self, *, early: bool) -> None:
        super()._pack(early=early)
        parts = [part for part in (self._take_acked(), self._take_others()) if part is not None]
        if len(parts) == 2:
            # A history is in completion order, so the two lists are merged.
            both = pa.concat_batches(parts)
            parts = [both.take(pc.sort_indices(both.column("complete_ns")))]
        for part in parts:
            self._frame(part)
        if not early:
            # An early flush skips these, because most complete before the next flush.
            self._take_pending()

    def _gather(self) -> None:
        """Extract the columns of the acknowledged messages, and release the messages.

        Frequent small batches are faster, because they are still in the CPU cache.
        """
        messages = self.acked
        if not messages:
            return
        values = self._values_of(messages)
        # The unbound methods save the look-up for every message.
        kind = type(messages[0])
        self._columns.append(
            (
                np.array(list(map(kind.partition, messages)), dtype=np.int32),
                values,
                self.pending.remove(values),
                np.array(self.acked_ns, dtype=np.int64),
            )
        )
        # Offsets stay in a list, because unknown ones are None.
        self._offsets += map(kind.offset, messages) if self.has_offsets else [None] * len(messages)
        # Clear the lists in place: hot loops hold their bound methods.
        messages.clear()
        self.acked_ns.clear()

    def _take_acked(self) -> pa.RecordBatch | None:
        self._gather()
        if not self._columns:
            return None
        columns = [np.concatenate(parts) for parts in zip(*self._columns, strict=True)]
        place, values, invoked, ended = (pa.array(column) for column in columns)
        count = len(values)
        self.counts[OpType.OK] += count
        for partition, acked in enumerate(np.bincount(columns[0].clip(0)).tolist()):
            if acked:
                self.work.count_sends(partition, acked, is_acked=True)
        offsets = pa.array(self._offsets, pa.int64())
        kinds = pa.repeat(pa.scalar(0, pa.int8()), count)
        errors, txns = pa.nulls(count, pa.string()), pa.nulls(count, pa.int64())
        self._columns.clear()
        self._offsets.clear()
        return pa.RecordBatch.from_arrays(
            [kinds, place, offsets, values, invoked, ended, errors, txns],
            schema=self._schemas["send"],
        )

    def _take_others(self) -> pa.RecordBatch | None:
        if not self._others:
            return None
        batch = self._batch("send", list(zip(*self._others, strict=True)))
        self._others.clear()
        return batch

    def _take_pending(self) -> None:
        """Write the in-flight sends that are not yet on disk, so that no invocation is lost."""
        values, invoked = self.pending.since(self._invoked_below)
        if len(values):
            self._invoked_below = int(values[-1]) + 1
            # Every in-flight send belongs to the open transaction, if there is one.
            txns = pa.repeat(pa.scalar(self._open_txn, pa.int64()), len(values))
            columns = [pa.array(values), pa.array(invoked), txns]
            self._frame(pa.RecordBatch.from_arrays(columns, schema=self._schemas["invoke"]))
