"""The share group member process: polls, then accepts, releases or rejects each record.

`core.kafka.share` lists its events. They are flushed before the acknowledgements are sent, so
the history of a killed member shows every acknowledgement that a broker may have received. It
obeys `workloads.clients.member_orders`, where acknowledging a poll is the step "commit".
"""

import threading
import time
from collections import Counter
from dataclasses import dataclass
from functools import partial
from random import Random

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException, Message, ShareConsumer

from harness.core.kafka import share
from harness.core.wait import pause
from harness.history.work import ClientWork
from workloads.clients.consumer import CLOSE_S, POLL_S
from workloads.clients.control import Control, main
from workloads.clients.errors import error_text, underlying_error
from workloads.clients.member_orders import MemberOrders
from workloads.clients.progress_limits import share_limit_s
from workloads.clients.settings import ClientSettings

_COMMIT_S = 15.0
_POISON_EVERY = 499
"""A record at a multiple of this offset is always released, so it reaches the delivery limit."""
_RELEASE_SHARE, _REJECT_SHARE = 0.08, 0.04
_STALL_LOCKS = (0.5, 1.5)
"""A stall lasts this many lock durations: the lock must hold through one, and expire in the other.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class ShareMemberSettings(ClientSettings):
    """A member's settings; see `workloads.share_group.ShareGroup`."""

    lock_s: float
    stall_s: float


class ShareMember:
    """A share consumer in explicit acknowledgement mode that records what it does."""

    def __init__(self, settings: ShareMemberSettings, control: Control) -> None:
        self.recorder = settings.begin_polls("consumer")
        self.recorder.work = ClientWork(
            limit_s=share_limit_s(settings.config, lock_s=settings.lock_s),
            group=str(settings.config["group.id"]),
            owned=None,
        )
        self._settings = settings
        self._control = control
        self._orders = MemberOrders(control, state=self._state, report=self.report)
        self._random = Random(f"{settings.seed} {settings.process}")  # noqa: S311 (seeded on purpose, not a secret)
        self._counts = Counter(processed=0, commits=0)
        self._op = 0
        self._in_hand: list[Message] = []
        self._stall_at_s = self._next_stall_s()
        self._join()

    def _join(self) -> None:
        self._requested_ns: int | None = None
        self._is_dead = False
        self._consumer = ShareConsumer(
            {**self._settings.kafka_config("member"), "error_cb": self._on_error}
        )
        self._event("subscribe")
        self._consumer.subscribe([self._settings.topic])

    def turn(self) -> None:
        """Poll once and acknowledge the records."""
        self._orders.take()
        if self._is_dead:
            self.close()
            pause(POLL_S, self._control.stop)
            self._join()
        self._in_hand = self._poll()
        if self._in_hand and self._orders.step("commit"):
            self._acknowledge(self._in_hand, has_stalled=self._stall_if_due())
        self._op += 1
        self.recorder.flush_if_due()
        self.report()

    def close(self) -> None:
        """Leave the group, waiting at most `CLOSE_S` for unreachable brokers."""
        self.recorder.flush()
        closing = threading.Thread(target=self._consumer.close, name="close", daemon=True)
        closing.start()
        closing.join(CLOSE_S)

    def report(self, *, force: bool = False) -> None:
        """Print a progress line if one is due."""
        self.recorder.work.commits = self._counts["commits"]
        self._control.report(self.recorder, force=force, **self._counts)

    def _poll(self) -> list[Message]:
        # librdkafka does not prefetch. A poll starts fetching, and that continues through empty
        # polls until a broker returns records.
        self._requested_ns = self._requested_ns or time.monotonic_ns()
        try:
            messages = list(self._consumer.poll(POLL_S))
        except KafkaException as error:
            self._on_error(error.args[0])
            pause(POLL_S, self._control.stop)
            return []
        for message in messages:
            if (problem := message.error()) is not None and problem.code() == KafkaError._FATAL:
                self._on_error(problem)
            elif problem is not None:
                self._event("error", message, error_text(problem))
        records = [message for message in messages if message.error() is None]
        if records:
            self.recorder.polled(self._op, records)
            self._event(share.FETCHED, detail=str(self._requested_ns))
            self._requested_ns = None
            for record in records:
                self._event(share.ACQUIRED, record, str(record.delivery_count()))
            self.recorder.flush()
        return records

    def _next_stall_s(self) -> float:
        return time.monotonic() + self._settings.stall_s * self._random.uniform(0.5, 1.5)

    def _stall_if_due(self) -> bool:
        is_due = self._settings.stall_s and time.monotonic() >= self._stall_at_s
        if not is_due or self._orders.is_hurried:
            return False
        pause(self._settings.lock_s * self._random.choice(_STALL_LOCKS), self._control.stop)
        self._stall_at_s = self._next_stall_s()
        return True

    def _acknowledge(self, records: list[Message], *, has_stalled: bool) -> None:
        # A failed accept may have been applied. After a release, the record must come back.
        releases_all = has_stalled and self._random.random() < 1 / 2
        for record in records:
            kind = "release" if releases_all else self._choose(record)
            self._event(share.ACKNOWLEDGE, record, kind)
            # This only changes the client's state; `commit_sync` sends it.
            self._consumer.acknowledge(record, confluent_kafka.AcknowledgeType[kind.upper()])
        self.recorder.flush()
        self._counts["processed"] += len(records)
        try:
            results = self._consumer.commit_sync(_COMMIT_S)
        except KafkaException as error:
            self._on_error(error.args[0])
            return
        for tp, failure in results.items():
            text = share.CONFIRMED if failure is None else error_text(failure.args[0])
            note = partial(self.recorder.event, op=self._op, topic=tp.topic, partition=tp.partition)
            note(share.ACKNOWLEDGED, detail=text)
            if failure is not None:
                note("error", detail=f"acknowledge: {text}")
            self._counts["commits"] += failure is None
        self.recorder.flush()

    def _choose(self, record: Message) -> share.AcknowledgeType:
        if self._orders.is_hurried:
            return "accept"
        draw = self._random.random()
        if (record.offset() or 0) % _POISON_EVERY == 0 or draw < _RELEASE_SHARE:
            return "release"
        return "reject" if draw < _RELEASE_SHARE + _REJECT_SHARE else "accept"

    def _state(self) -> dict[str, object]:
        in_hand = [(record.partition(), record.offset()) for record in self._in_hand]
        return {"processed": self._counts["processed"], "unprocessed": in_hand}

    def _event(self, f: str, record: Message | None = None, detail: str | None = None) -> None:
        self.recorder.event(
            f,
            op=self._op,
            topic=self._settings.topic,
            partition=None if record is None else record.partition(),
            offset=None if record is None else record.offset(),
            detail=detail,
        )

    def _on_error(self, error: KafkaError) -> None:
        error = underlying_error(self._consumer, error)
        self._event("error", detail=error_text(error))
        if error.fatal() and not self._is_dead:
            # Every later poll repeats the error.
            self._is_dead = True
            self._event("fatal", detail=error_text(error))


def run(settings: ShareMemberSettings, control: Control) -> None:
    """Poll and acknowledge until stopped, then leave the group."""
    member = ShareMember(settings, control)
    while not control.stop.is_set():
        member.turn()
    member.close()
    member.recorder.close()
    member.report(force=True)


if __name__ == "__main__":
    main(run, ShareMemberSettings)
