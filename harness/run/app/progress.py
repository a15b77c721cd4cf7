"""Follows the progress of a program whose inputs need not come out."""

import math
import time
from collections.abc import Mapping
from itertools import count
from typing import Any

import pyarrow as pa

from harness.core.app.model import DUMP, FEED, AppSpec
from harness.core.op import sequence_of
from harness.journals.app import AppCommits, AppEvent, AppSeen, InstanceChange
from harness.run.app.ledger import Ledger

_COMMITS_S = 7.0
"""Commits are the only evidence while they come this often. Auto-commit takes 5 s."""
_BEHIND_S = 2 * _COMMITS_S
"""Or until they have passed no waiting input for this long, as while a backlog is read again."""
_OUTPUT_NS = 2_000_000_000
"""An output may be read this long after it was written."""
_SESSION_S = 45.0
_FIRST_UNSENT = 1 << 60
"""The records of other stages need no ids, so they get numbers that no input has."""


class ProgressLedger(Ledger):
    """An input has arrived once the program has committed past it.

    Without recent commits, any later change of an output counts for all partitions. That only says
    when to continue: a comparison then waits for the result itself.

    Attributes:
        confirmed: the inputs that the feed has acknowledged.
        last_sequence: the highest of any acknowledged input.
        is_in_doubt: the latest comparison found new differences, which a stall would cause too.
    """

    def __init__(self, spec: AppSpec, path: AppSpec | None = None) -> None:
        super().__init__(spec, path)
        self._values = count(_FIRST_UNSENT)
        self.confirmed: set[int] = set()
        self.last_sequence = self._changed_ns = 0
        self.is_in_doubt = False
        self._committed_s = self._passed_s = -math.inf
        self._frozen_s: dict[int, float] = {}
        self._takeover_s = 0.0

    def note(self, event: AppEvent) -> None:
        super().note(event)
        with self._lock:
            if isinstance(event, AppCommits) and (event.topic or FEED) in (
                FEED,
                *self._spec.inputs,
            ):
                now_s = time.monotonic()
                self._passed_s = now_s if now_s > self._committed_s + _COMMITS_S else self._passed_s
                self._committed_s = now_s
            elif isinstance(event, AppSeen) and event.profile.is_member:
                self._takeover_s = 1 + (event.profile.session_timeout_s or _SESSION_S)
            elif isinstance(event, InstanceChange) and event.event == "paused":
                self._frozen_s[event.instance] = time.monotonic()
            elif isinstance(event, InstanceChange):
                self._frozen_s.pop(event.instance, None)

    def refresh(self) -> None:
        with self._lock:
            super().refresh()
            for value, each in list(self._waiting.items()):
                is_committed = self._is_committed(each)
                self._passed_s = time.monotonic() if is_committed else self._passed_s
                if is_committed or each.acknowledged_ns < self._changed_ns:
                    self._reach(value, sum(set(self._bits.values())))
            # Commits show neither repeats nor the order of the outputs.
            self.oddities.clear()

    def _keeps_lacking(self, time_ns: int) -> bool:
        has_no_commits = time.monotonic() > self._committed_s + _COMMITS_S
        return self.is_in_doubt and has_no_commits and bool(self.silent_outputs(time_ns))

    def _acknowledge(
        self, value: int, sent_ns: int, acknowledged_ns: int, partition: int, offset: int | None
    ) -> None:
        super()._acknowledge(value, sent_ns, acknowledged_ns, partition, offset)
        self.last_sequence = max(self.last_sequence, sequence_of(value))
        if self._spec.input == FEED:
            self.confirmed.add(value)

    def _values_in(self, row: Mapping[str, Any]) -> list[int]:
        del row
        return [next(self._values)]

    def _take(self, batch: pa.RecordBatch) -> None:
        if batch.schema.metadata[b"table"] != b"output":
            super()._take(batch)
            return
        outputs, now_s = self._own_outputs(batch), time.monotonic()
        for output in outputs:
            self._count(output)
        self.with_ids = self.outputs
        # The partitions of a frozen member do not move until its session has expired.
        is_frozen = any(now_s < since_s + self._takeover_s for since_s in self._frozen_s.values())
        has_commits = now_s <= min(self._committed_s + _COMMITS_S, self._passed_s + _BEHIND_S)
        if not (is_frozen or has_commits):
            for output in outputs:
                is_dump = output["topic"] == DUMP
                since_ns = output["offset"] if is_dump else output["time_ns"] - _OUTPUT_NS
                self._changed_ns = max(self._changed_ns, since_ns)
