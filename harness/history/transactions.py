"""The history of a client that sends and polls within transactions."""

import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.core.op import OpType
from harness.history.format import SEND_TYPES
from harness.history.pending import Int64s
from harness.history.recorder import FLUSH_S, Decode, Delivered, Identity
from harness.history.sends import SendRecorder


@dataclass(frozen=True, slots=True, kw_only=True)
class Delivery:
    """The delivery report of a send whose transaction is still open. Unknown fields are None."""

    partition: int | None = None
    offset: int | None = None
    acked: bool = False
    error: str | None = None


class TxnRecorder(SendRecorder):
    """Records consecutive transactions with their sends and polls.

    A send takes the outcome of its transaction, so delivery reports are kept until `end`. Sends
    that the client library rejects are completed immediately.
    """

    def __init__(
        self,
        path: Path,
        identity: Identity,
        *,
        values_of: Callable[[Sequence[Delivered]], Int64s],
        decode: Decode,
        flush_s: float = FLUSH_S,
    ) -> None:
        self._deliveries: dict[int, Delivery] = {}
        self._next_txn = 0
        self._begun_ns = 0
        self.txns: Counter[OpType] = Counter()
        super().__init__(path, identity, values_of=values_of, decode=decode, flush_s=flush_s)

    def progress(self) -> dict[str, Any]:
        """Add the number of transactions by outcome."""
        names = ("committed", "aborted", "in_doubt")
        ended = (self.txns[kind] for kind in SEND_TYPES)
        return super().progress() | dict(zip(names, ended, strict=True))

    def begin(self) -> int:
        """Record the start of a transaction, and return its number."""
        number = self._next_txn
        self._next_txn += 1
        self._open_txn = number
        self._begun_ns = time.monotonic_ns()
        self._add("begin", number, self._begun_ns)
        return number

    def delivered(self, value: int, report: Delivery) -> None:
        """Keep a delivery report until the transaction ends."""
        self._deliveries[value] = report

    def end(self, kind: OpType, *, committing: bool, error: str | None = None) -> None:
        """End the open transaction and its sends: OK is committed, FAIL aborted, INFO unknown.

        `committing` says whether a commit was attempted. An unacknowledged send of a committed
        transaction becomes INFO.
        """
        txn = self._open_txn
        for value in self.pending.since(self._first)[0].tolist():
            report = self._deliveries.get(value, Delivery())
            self.completed(
                value,
                OpType.INFO if kind is OpType.OK and not report.acked else kind,
                partition=report.partition,
                offset=report.offset,
                error=report.error or error,
                txn=txn,
            )
            if report.partition is None:
                continue
            if kind is OpType.OK and report.offset is not None:
                self.work.committed_offsets[str(report.partition)] = report.offset
            # A deliberate abort or takeover has no `error`.
            if report.acked or error:
                self.work.count_sends(report.partition, is_acked=report.acked)
        self._deliveries.clear()
        now = time.monotonic_ns()
        self._add("txn", txn, SEND_TYPES.index(kind), self._begun_ns, now, committing, error)
        self._open_txn = None
        self.txns[kind] += 1

    def abandon(self, *, error: str) -> None:
        """Complete the open transaction and every in-flight send as INFO."""
        if self._open_txn is not None:
            self.end(OpType.INFO, committing=True, error=error)
        super().abandon(error=error)
