"""The scripted producer process: sends batches on command, and records every send.

Commands arrive on stdin, one JSON object per line, numbered by `order`. Records go to the first
partition of the settings unless a command names another.

    {"do": "send", "count": n, "order": …}           replies when every record has an outcome
    {"do": "send", "count": n, "partition": p, …}    the same for another partition
    {"do": "flow", "rate_per_s": r, "order": …}      sends continuously until halted
    {"do": "halt", "order": …}                       replies with the outcome of the whole flow

The reply is one line on stdout:

    {"reply": order, "ok": [[first value, first offset or null, n], …], "fail": [[first, n], …],
     "info": [[first, n], …], "errors": {name: n}}
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from confluent_kafka import KafkaError, Message

from harness.core.op import OpType, value_of
from workloads.clients.control import Control, main
from workloads.clients.outcome import outcome_of
from workloads.clients.producer import Delivery, Pace, ProducerProcessSettings, SendingProducer
from workloads.clients.record import values_of

_POLL_S = 0.02


@dataclass(slots=True, kw_only=True)
class CommandBatch:
    """The records of one command, and their outcomes.

    Attributes:
        values: the ranges of values that were sent.
        open: whether more records may be sent.
        offsets: the offset of each acknowledged value; None if the broker returned none.
        failed: values that were certainly not written.
    """

    order: int
    partition: int
    values: list[range] = field(default_factory=list)
    open: bool = True
    offsets: dict[int, int | None] = field(default_factory=dict)
    failed: list[int] = field(default_factory=list)
    unknown: list[int] = field(default_factory=list)
    errors: Counter[str] = field(default_factory=Counter)

    @property
    def sent(self) -> int:
        return sum(map(len, self.values))

    @property
    def is_settled(self) -> bool:
        """Whether the batch is closed and every record has an outcome."""
        done = len(self.offsets) + len(self.failed) + len(self.unknown)
        return not self.open and done == self.sent

    def reply(self) -> dict[str, Any]:
        return {
            "reply": self.order,
            "ok": _consecutive(self.offsets),
            "fail": [
                (first, count) for first, _, count in _consecutive(dict.fromkeys(self.failed))
            ],
            "info": [
                (first, count) for first, _, count in _consecutive(dict.fromkeys(self.unknown))
            ],
            "errors": dict(self.errors),
        }


def _consecutive(offsets: Mapping[int, int | None]) -> list[tuple[int, int | None, int]]:
    """Compress consecutive values and offsets into (first value, first offset, count)."""
    runs: list[tuple[int, int | None, int]] = []
    for value, offset in sorted(offsets.items()):
        if runs:
            first, begin, count = runs[-1]
            follows = offset is None if begin is None else offset == begin + count
            if value == first + count and follows:
                runs[-1] = (first, begin, count + 1)
                continue
        runs.append((value, offset, 1))
    return runs


class ScriptedProducer(SendingProducer):
    """A producer that executes commands and tracks the outcome of each batch."""

    def __init__(self, settings: ProducerProcessSettings, control: Control) -> None:
        self._control = control
        self._partition = settings.first_partition
        self._batches: list[CommandBatch] = []
        self._due: list[tuple[CommandBatch, int]] = []
        self._flow: tuple[CommandBatch, Pace] | None = None
        self._refusals: list[tuple[int, str]] = []
        super().__init__(replace(settings, partitions=1))

    def _send_for(self, batch: CommandBatch, count: int) -> int:
        """Send up to `count` records of a batch, and return how many were queued."""
        self._settings = replace(self._settings, first_partition=batch.partition)
        before = value_of(self._settings.process, self.used)
        sent = self.send(count)
        span = range(before, before + sent)
        if batch.values and batch.values[-1].stop == before:
            batch.values[-1] = range(batch.values[-1].start, span.stop)
        elif sent:
            batch.values.append(span)
        for value, error in self._refusals:
            batch.failed.append(value)
            batch.errors[error] += 1
        self._refusals.clear()
        return sent

    def _delivery_callback(self) -> Delivery:
        recorded = super()._delivery_callback()

        def delivered(error: KafkaError | None, message: Message) -> None:
            recorded(error, message)
            value = int(values_of([message])[0])
            batch = self._batch_of(value)
            if batch is None:
                return
            if error is None:
                offset = message.offset()
                known = self.recorder.has_offsets and offset is not None and offset >= 0
                batch.offsets[value] = offset if known else None
                return
            batch.errors[error.name()] += 1
            definite = outcome_of(error.code(), single=self._settings.single_attempt) is OpType.FAIL
            (batch.failed if definite else batch.unknown).append(value)

        return delivered

    def _batch_of(self, value: int) -> CommandBatch | None:
        for batch in reversed(self._batches):
            if any(value in span for span in batch.values):
                return batch
        return None

    def _refused(self, value: int, place: int, error: KafkaError) -> None:
        super()._refused(value, place, error)
        self._refusals.append((value, error.name()))

    def _rebuild(self, fatal: KafkaError) -> None:
        super()._rebuild(fatal)
        for batch in self._batches:
            known = {*batch.offsets, *batch.failed, *batch.unknown}
            abandoned = [v for span in batch.values for v in span if v not in known]
            batch.unknown += abandoned
            batch.errors["_FATAL"] += len(abandoned)

    def serve(self) -> None:
        """Execute commands until stopped."""
        while not self._control.stop.is_set():
            for order in self._control.taken_orders():
                self._accept(order)
            self.poll(min(_POLL_S, self._send_due()))
            self._reply_to_settled()
            self.recorder.flush_if_due()
            self._control.report(self.recorder)

    def _accept(self, order: Mapping[str, Any]) -> None:
        number, command = int(order["order"]), order["do"]
        if command in ("send", "flow"):
            partition = int(order.get("partition", self._partition))
            batch = CommandBatch(order=number, partition=partition)
            self._batches.append(batch)
            if command == "send":
                self._due.append((batch, int(order["count"])))
            else:
                self._flow = (batch, Pace(float(order["rate_per_s"])))
        elif command == "halt" and self._flow is not None:
            batch, _ = self._flow
            # The flow's outcome is the reply to the halt.
            batch.order, batch.open = number, False
            self._flow = None
        else:
            self._control.answer({"reply": number, "error": f"not understood: {command}"})

    def _send_due(self) -> float:
        """Send the records that are due, and return the seconds to wait for more."""
        while self._due:
            batch, count = self._due[0]
            sent = self._send_for(batch, count)
            if sent < count:
                self._due[0] = (batch, count - sent)
                return _POLL_S
            batch.open = False
            self._due.pop(0)
        if self._flow is None:
            return _POLL_S
        batch, pace = self._flow
        due, wait_s = pace.due()
        pace.sent(self._send_for(batch, due))
        return wait_s

    def _reply_to_settled(self) -> None:
        for batch in [batch for batch in self._batches if batch.is_settled]:
            self._control.answer(batch.reply())
            self._batches.remove(batch)


def run(settings: ProducerProcessSettings, control: Control) -> None:
    """Execute commands until stopped, then drain and close the history."""
    producer = ScriptedProducer(settings, control)
    producer.serve()
    producer.finish(control)


if __name__ == "__main__":
    main(run, ProducerProcessSettings)
