"""What the two kinds of `--app-feed` share. An unconfirmed input has an unknown outcome."""

import json
import time
from abc import ABC, abstractmethod
from collections import deque
from dataclasses import dataclass

from harness.app_records.placement import partition_of
from harness.app_records.render import InputRecord
from harness.core.app.event_clock import EventClock
from harness.core.op import OpType, sequence_of
from harness.history.sends import SendRecorder
from workloads.clients.control import Control
from workloads.clients.producer import Pace
from workloads.clients.settings import SendingSettings

POLL_S = 0.05
DRAIN_S = 10.0


@dataclass(frozen=True, slots=True, kw_only=True)
class FeedSettings(SendingSettings):
    """`inputs_file` gets a JSON line with the value, event time and text of each input."""

    inputs_file: str | None = None


class Feed(ABC):
    """Numbers the inputs, and records their outcomes."""

    def __init__(self, settings: FeedSettings) -> None:
        self._load = settings
        self.recorder = settings.begin_sends(SendRecorder)
        self.used = 0
        self._render = settings.renderer()
        self._reserved: deque[int] = deque()
        self._unconfirmed: set[int] = set()

    @abstractmethod
    def send(self, count: int) -> int:
        """Queue up to `count` inputs, none while the receiver is behind; return how many."""

    @abstractmethod
    def serve(self, wait_s: float, control: Control) -> None:
        """Record the confirmations that arrive within a time."""

    @abstractmethod
    def finish(self, control: Control) -> None:
        """Wait for the last confirmations, and close the history."""

    def run(self, control: Control) -> None:
        """Feed until stopped."""
        load = self._load
        pace = Pace(load.first_rate_per_s)
        while not control.stop.is_set():
            for order in control.taken_orders():
                pace = Pace.ordered(order, load.rate_per_s)
                if "clock" in order:
                    self._render.clock = EventClock(**order["clock"])
            due, wait_s = pace.due()
            sent = self.send(due)
            pace.sent(sent)
            self.serve(POLL_S if sent < due else min(wait_s, POLL_S), control)
            self.recorder.flush_if_due()
            control.report(self.recorder)
        self.finish(control)
        control.report(self.recorder, force=True)

    def _invoke(self) -> tuple[int, InputRecord]:
        if not self._reserved:
            self._reserved += self.recorder.reserve()
        value = self._reserved.popleft()
        self.recorder.pending.add(range(value, value + 1), time.monotonic_ns())
        self._unconfirmed.add(value)
        self.used = sequence_of(value) + 1
        record = self._render(value)
        if path := self._load.inputs_file:
            line = [value, record.time_ms or time.time_ns() // 10**6, record.text.decode("latin-1")]
            with open(path, "a", encoding="utf-8") as file:
                file.write(json.dumps(line) + "\n")
        return value, record

    def _complete(self, value: int, error: str | None = None) -> None:
        if value in self._unconfirmed:
            self._unconfirmed.remove(value)
            outcome = OpType.INFO if error else OpType.OK
            partition = partition_of(None, value, self._load.partitions)
            self.recorder.completed(value, outcome, partition=partition, error=error)
