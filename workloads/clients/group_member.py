"""The group member process: polls, processes each record, and commits.

A group is verified by what its members processed, not by what they polled. Processing a record
means writing a `processed` event and flushing it to the operating system. A member that commits
before processing seeks back if the commit is not acknowledged, which keeps it at-most-once.

A commit is recorded as `committed` once it is acknowledged, with a time before it was requested.
A library's own commits are not: it reports neither their requests nor their failures.
Before it subscribes, a member fetches the group's offsets (`offset-fetch`). It records `leave`
before it leaves the group. A static member whose instance id is refused records `instance-fenced`,
and joins again with a new consumer, as any member does after a fatal error. It obeys
the commands of `workloads.clients.member_orders`.

The reply to `held` lists the records that were polled but not processed, and those that were
processed but not covered by one of this member's acknowledged commits:

    {"reply": order, "delivered": n, "processed": n, "committed": {partition: offset, …},
     "unprocessed": [[partition, offset], …], "uncommitted": [[partition, offset], …]}
"""

import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from confluent_kafka import KafkaError, KafkaException, Message, TopicPartition

from harness.core.clients.adapters import ADAPTERS
from harness.core.wait import pause
from workloads.clients.client_config import Config
from workloads.clients.consumer import RecordingConsumer, count_commit
from workloads.clients.control import Control, library_name, main
from workloads.clients.errors import error_text
from workloads.clients.foreign_pipe import AUTOMATIC
from workloads.clients.group_config import Commits
from workloads.clients.member_orders import MemberOrders
from workloads.clients.progress_limits import consumer_limit_s
from workloads.clients.settings import ClientSettings

_FETCH_S, _REQUEST_S, _RETRY_S = 60.0, 10.0, 0.1
_UNRELEASED_INSTANCE_ID = 111
"""Releases from before KIP-848 have no name for it."""
_INSTANCE_ERRORS = (KafkaError.FENCED_INSTANCE_ID, _UNRELEASED_INSTANCE_ID)


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberSettings(ClientSettings):
    """A member's settings; see also `workloads.consumer_group.ConsumerGroup`.

    Attributes:
        poll_s: how long a poll waits for `poll_records` records.
        commit_position: commit `position()`, like a commit without offsets. The position runs ahead
            of processing, so the commit comes at the end of a poll. An empty poll also commits if
            the position has moved.
        hold: {"before": "processing" or "commit", "count": n} pauses just before the n-th record
            is processed, or the n-th commit is made. "subscribe" pauses before the member joins.
        awaits_commit: join only once the group has committed an offset, or after `_FETCH_S`.
        audit: only record an `audit` event, fetch the group's offsets, and exit.
    """

    commits: Commits
    poll_records: int
    poll_s: float
    commit_every: int
    process_s: float
    commit_position: bool = False
    hold: dict[str, Any] | None = None
    awaits_commit: bool = False
    audit: bool = False


class ProcessingMember(RecordingConsumer):
    """A member that processes records. `fetched` counts the partitions whose offset it fetched."""

    def __init__(self, settings: MemberSettings, control: Control) -> None:
        self.processed = 0
        self.rebalances = 0
        self.fetched = 0
        self._control = control
        self._settings = settings
        self._orders = MemberOrders(
            control, state=self._state, report=self.report, hold=settings.hold
        )
        self._delivered = 0
        self._commits_acked = 0
        self._committed: dict[int, int] = {}
        self._pending_offsets: dict[int, int] = {}
        self._unprocessed: list[tuple[int, int]] = []
        self._uncommitted: list[tuple[int, int]] = []
        self._is_fenced = False
        self._requested_ns: dict[tuple[int, int], int] = {}
        config = settings.kafka_config("member") | {
            "enable.auto.commit": settings.commits.startswith("auto-"),
            "enable.auto.offset.store": settings.commits == "auto-delivered",
        }
        adapter = ADAPTERS.get(library_name())
        if (
            settings.commits == (adapter.auto_commit if adapter else "auto-polled")
            and not settings.audit
        ):
            limit: Config = {} if adapter else {"max.poll.records": settings.poll_records}
            config = {**limit, **config, AUTOMATIC: True}
        if "group.instance.id" in config:
            # A classic coordinator keeps the client id of a static member's first process.
            config["client.id"] = config["group.instance.id"]
        recorder = settings.begin_polls("reader" if settings.audit else "consumer")
        recorder.work.limit_s = consumer_limit_s(settings.config, is_member=True)
        recorder.work.commits = None if AUTOMATIC in config else 0
        super().__init__(config, recorder, settings.topic, on_commit=self._on_commit)
        self.callback_s = settings.callback_s

    @property
    def described(self) -> str:
        """The commit mode and group id, as the detail of `subscribe` and `audit` events."""
        return f"{self._settings.commits} {self._settings.config['group.id']}"

    def fetch_offsets(self) -> None:
        """Fetch and record the group's committed offsets, retrying until a coordinator responds.

        A new group has no coordinator before its first request, and failover takes time. Nothing is
        recorded if no coordinator responds within `_FETCH_S`.
        """
        last_ns = time.monotonic_ns() + int(_FETCH_S * 1e9)
        while not self._control.stop.is_set() and time.monotonic_ns() < last_ns:
            try:
                metadata = self._consumer.list_topics(self._topic, timeout=_REQUEST_S)
                partitions = sorted(metadata.topics[self._topic].partitions)
                offsets = self.committed(partitions, timeout_s=_REQUEST_S)
            except KafkaException as error:
                text = error_text(error.args[0])
                self.recorder.event("error", op=self.op, detail=f"offset-fetch: {text}")
                offsets = None
            if offsets or (offsets is not None and not self._settings.awaits_commit):
                self.fetched = len(partitions)
                return
            pause(_RETRY_S, self._control.stop)

    def join(self) -> None:
        """Subscribe, after any hold that the harness has requested."""
        if self._orders.step("subscribe"):
            self.subscribe(detail=self.described)
            self.recorder.flush()

    def _join_with_new_consumer(self) -> None:
        self.replace_client(self._control.stop)
        self._is_fenced = False
        self._pending_offsets.clear()
        self.join()

    def _on_error(self, error: KafkaError) -> None:
        if error.code() not in _INSTANCE_ERRORS:
            super()._on_error(error)
        elif not self._is_fenced:
            self._is_fenced = True
            self._event("instance-fenced", None, detail=error.name())

    def turn(self) -> None:
        """Poll once, then process and commit the records."""
        self._orders.take()
        if self._is_fenced or self.is_dead:
            self._join_with_new_consumer()
        polled_ns = time.monotonic_ns()
        records = self.poll(self._settings.poll_records, self._settings.poll_s)
        self._delivered += len(records)
        if self._settings.commits == "auto-delivered":
            self._note_request(
                {p: o + 1 for p, o in map(_partition_and_offset, records)}, polled_ns
            )
        # The history must show these records even if the member is killed next.
        self.recorder.flush()
        self.report()
        if not records:
            self._commit_while_idle()
            return
        self._unprocessed = [_partition_and_offset(record) for record in records]
        if self._settings.commits == "before-processing" and not self._commit(records):
            self._rewind(records)
            return
        every = len(records) if self._settings.commit_position else self._settings.commit_every
        uncommitted: list[Message] = []
        for record in records:
            # Closing such a consumer commits all that it has polled.
            if not self._orders.step("processing") and self._settings.commits != "auto-polled":
                return
            self._process(record)
            uncommitted.append(record)
            if self._settings.commits == "after-processing" and len(uncommitted) >= every:
                self._commit(uncommitted)
                uncommitted = []
        if self._settings.commits == "after-processing" and uncommitted:
            self._commit(uncommitted)

    def _commit_while_idle(self) -> None:
        if self._settings.commit_position:
            moved = self._positions(self._committed).items() - self._committed.items()
            self._pending_offsets |= dict(moved)
        if self._pending_offsets:
            self._commit_pending()

    def _process(self, record: Message) -> None:
        if self._settings.process_s and not self._orders.is_hurried:
            pause(self._settings.process_s, self._control.orphaned)
        partition, offset = _partition_and_offset(record)
        # `op` already refers to the next poll.
        self.recorder.event(
            "processed", op=self.op - 1, topic=self._topic, partition=partition, offset=offset
        )
        self.recorder.flush()
        self.processed += 1
        self._unprocessed.remove((partition, offset))
        if offset >= self._committed.get(partition, 0):
            self._uncommitted.append((partition, offset))
        if self._settings.commits == "auto-stored":
            self._note_request({partition: offset + 1}, time.monotonic_ns())
            self._store(record)
        self.report()

    def _note_request(self, offsets: Mapping[int, int], time_ns: int) -> None:
        """Note a time before which these offsets, by partition, cannot have been committed."""
        for place in offsets.items():
            # A late acknowledgement of an auto-commit may belong to an earlier delivery.
            self._requested_ns.setdefault(place, time_ns)

    def _store(self, record: Message) -> None:
        try:
            self._consumer.store_offsets(record)
        except KafkaException as error:
            # The partition was revoked. Its next owner processes the record again.
            self.recorder.event("error", op=self.op, detail=f"store: {error_text(error.args[0])}")

    def _commit(self, records: list[Message]) -> bool:
        """Commit past these records, and return whether the commit was acknowledged."""
        if not self._orders.step("commit"):
            return False
        ends = {partition: offset + 1 for partition, offset in map(_partition_and_offset, records)}
        self._pending_offsets |= self._positions(ends) if self._settings.commit_position else ends
        return self._commit_pending()

    def _positions(self, partitions: Iterable[int]) -> dict[int, int]:
        requested = [TopicPartition(self._topic, partition) for partition in sorted(partitions)]
        positions = self._consumer.position(requested)
        return {tp.partition: tp.offset for tp in positions if tp.offset >= 0}

    def _rewind(self, records: list[Message]) -> None:
        """Seek back to records whose commit failed, so that they are delivered again."""
        self._pending_offsets.clear()
        first: dict[int, int] = {}
        for partition, offset in map(_partition_and_offset, records):
            first.setdefault(partition, offset)
        for partition, offset in sorted(first.items()):
            try:
                self._consumer.seek(TopicPartition(self._topic, partition, offset))
            except KafkaException as error:
                # The partition was revoked. Its next owner starts at the committed offset.
                self.recorder.event(
                    "error", op=self.op, detail=f"seek: {error_text(error.args[0])}"
                )
            else:
                self._event("seek", partition, offset=offset)
        pause(_RETRY_S, self._control.stop)

    def _commit_pending(self) -> bool:
        """Commit the unacknowledged offsets of the partitions that the member still owns."""
        tps = [
            TopicPartition(self._topic, p, offset)
            for p, offset in sorted(self._pending_offsets.items())
        ]
        self._requested_ns = dict.fromkeys(self._pending_offsets.items(), time.monotonic_ns())
        try:
            acked = self._consumer.commit(offsets=tps, asynchronous=False)
        except KafkaException as error:
            # The outcome is unknown. A cooperative member keeps its partitions through a rebalance
            # that rejects its commits, so it must retry.
            self.recorder.event("error", op=self.op, detail=f"commit: {error_text(error.args[0])}")
            return False
        rejected = [(tp, why) for tp in acked or [] if (why := tp.error) is not None]
        for tp, why in rejected:
            self._event("error", tp.partition, detail=f"commit: {error_text(why)}")
        self._pending_offsets.clear()
        self._on_commit(None, acked or [])
        return not rejected

    def _on_commit(self, error: KafkaError | None, tps: list[TopicPartition]) -> None:
        count_commit(self.recorder.work, error, tps)
        if error is not None:
            if error.code() != KafkaError._NO_OFFSET:
                self.recorder.event("error", op=self.op, detail=f"commit: {error_text(error)}")
            return
        for tp in tps:
            # An auto-commit also lists partitions that have no stored offset.
            if tp.error is None and tp.offset >= 0:
                requested_ns = self._requested_ns.get((tp.partition, tp.offset))
                detail = None if requested_ns is None else str(requested_ns)
                self._event("committed", tp.partition, offset=tp.offset, detail=detail)
                self._committed[tp.partition] = tp.offset
                self._commits_acked += 1
        offsets = self._committed
        self._uncommitted = [(p, o) for p, o in self._uncommitted if o >= offsets.get(p, 0)]
        self._requested_ns = {
            (p, o): at for (p, o), at in self._requested_ns.items() if o > offsets.get(p, 0)
        }
        self.recorder.flush()

    def _state(self) -> dict[str, object]:
        # The member may be killed next.
        self.recorder.flush()
        return {
            "delivered": self._delivered,
            "processed": self.processed,
            "committed": self._committed,
            "unprocessed": self._unprocessed,
            "uncommitted": self._uncommitted,
        }

    def _rebalanced(self, change: str, tps: list[TopicPartition]) -> None:
        super()._rebalanced(change, tps)
        if change != "assigned":
            for tp in tps:
                self._pending_offsets.pop(tp.partition, None)
        # A cooperative member gets empty callbacks when only other members' partitions move.
        self.rebalances += bool(tps)
        self.recorder.flush()

    def report(self, *, force: bool = False) -> None:
        """Print a progress line if one is due."""
        self._control.report(
            self.recorder,
            processed=self.processed,
            commits=self._commits_acked,
            rebalances=self.rebalances,
            fetched=self.fetched,
            force=force,
        )


def _partition_and_offset(record: Message) -> tuple[int, int]:
    return (record.partition() or 0, record.offset() or 0)


def run(settings: MemberSettings, control: Control) -> None:
    """Poll, process and commit until stopped, then leave the group."""
    member = ProcessingMember(settings, control)
    recorder = member.recorder
    if settings.audit:
        recorder.event("audit", topic=settings.topic, detail=member.described)
    # Fetch before subscribing: every commit acknowledged before the subscription must be visible.
    member.fetch_offsets()
    if not settings.audit:
        member.join()
        while not control.stop.is_set():
            member.turn()
            recorder.flush_if_due()
        recorder.event("leave", op=member.op)
        # Leaving commits stored offsets and revokes partitions, which the history must record.
        member.close()
    recorder.close()
    member.report(force=True)


if __name__ == "__main__":
    main(run, MemberSettings)
