"""Injected defects of a compacted topic, in records that a new producer appends to a partition."""

from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from itertools import count
from typing import Any

from harness.core.op import value_of
from verifiers.facts.replicas.copied import Replica
from verifiers.run_folder.retention import compacted_topics
from verifiers.self_test.injection import InjectedChange, injected, injection, violation_of
from verifiers.self_test.keyed_batches import data_batch, marker_batch
from verifiers.self_test.new_clients import add_to_final_read, new_consumer_polls
from verifiers.self_test.run_contents import NotInjectable, Record, first_of
from verifiers.self_test.run_copy import RunCopy

_FEATURE = "compaction"


@dataclass(frozen=True, slots=True)
class Tail:
    """The end of a partition whose in-sync replicas are sound. `odd` is one of its followers."""

    copy: RunCopy
    odd: Replica
    end: int

    @classmethod
    def of(cls, copy: RunCopy) -> "Tail":
        contents = copy.contents
        followers = (
            replica
            for replica in contents.replicas
            if replica.in_sync and not replica.leads and replica.segments
            if replica.topic_partition in contents.topic_partitions
            if not contents.has_any(["corrupt-record"], replica.topic_partition)
        )
        odd = first_of(followers, "no partition that was read to its end has a follower in the ISR")
        return cls(copy, odd, contents.free_offset(odd.topic_partition))

    def records(self, *shapes: tuple[int, bool], outcome: str = "ok") -> list[Record]:
        """Send one record per shape: the number of a new key, and whether it is a tombstone."""
        contents, (topic, partition) = self.copy.contents, self.odd.topic_partition
        process = contents.new_process
        records = [
            Record(
                topic=topic,
                partition=partition,
                offset=self.end + number,
                process=process,
                value=value_of(process, sequence),
                op=sequence,
                txn=None if outcome == "ok" else 0,
            )
            for number, sequence in enumerate(self._sequences(shapes))
        ]
        for number, record in enumerate(records):
            # A second apart, which leaves room for polls in between.
            at_ns = contents.after_ns + number * 1_000_000_000
            self.copy.add(
                "send", **asdict(record), type=outcome, invoke_ns=at_ns, complete_ns=at_ns
            )
        return records

    def _sequences(self, shapes: Sequence[tuple[int, bool]]) -> list[int]:
        keys, process = self._keys, self.copy.contents.new_process
        if not keys.tombstone_percent and any(is_tombstone for _, is_tombstone in shapes):
            raise NotInjectable("the run sends no tombstones")

        def matching(begin: int) -> Iterator[int]:
            chosen: dict[int, int] = {}
            sequences = iter(range(begin, begin + 40 * keys.stride))
            for name, is_tombstone in shapes:
                for sequence in sequences:
                    value = value_of(process, sequence)
                    key = keys.key_of(value)
                    is_new = key >= keys.hot_keys and key not in chosen.values()
                    fits = key == chosen[name] if name in chosen else is_new
                    if fits and keys.is_tombstone(value) == is_tombstone:
                        chosen[name] = key
                        yield sequence
                        break

        attempts = (list(matching(begin)) for begin in count(0, keys.stride))
        return next(attempt for attempt in attempts if len(attempt) == len(shapes))

    @property
    def _keys(self) -> Any:  # noqa: ANN401 (a KeySpace: the feature applies)
        topics = compacted_topics(self.copy.contents.run)
        return next(topic.keys for topic in topics if topic.name == self.odd.topic)

    @property
    def epoch(self) -> int:
        return self.odd.epochs[-1][0] if self.odd.epochs else -1

    def batch(self, record: Record, *, key_shift: int = 0) -> bytes:
        return data_batch(
            record.offset,
            self.epoch,
            key=self._keys.key_of(record.value) + key_shift,
            value=record.value,
            is_tombstone=self._keys.is_tombstone(record.value),
            in_transaction=record.txn is not None,
        )

    def append(self, *, offsets: int, others: bytes, odd: bytes) -> None:
        """Append batches to the in-sync replicas, and extend the final read by `offsets`."""
        contents, tp = self.copy.contents, self.odd.topic_partition
        for replica in contents.replicas:
            if replica.in_sync and replica.topic_partition == tp:
                name = contents.name_within(replica.segments[-1].with_stem(f"{self.end:020}"))
                self.copy.write(name, odd if replica == self.odd else others)
        high = self.end + offsets
        self.copy.edit_end(tp, lambda end: replace(end, high=high, reached=high))

    def found(self, description: str, anomaly: str, record: Record, **more: Any) -> InjectedChange:  # noqa: ANN401 (of the violation)
        columns = {"kind": "some-replicas", "detail": {"brokers": str(self.odd.broker)}, **more}
        return injected(
            f"broker {self.odd.broker} {description} {record.name}",
            violation_of(anomaly, record, **columns),
        )


@injection("lost-last-value", feature=_FEATURE)
def last_value_removed(copy: RunCopy) -> InjectedChange:
    tail = Tail.of(copy)
    (record,) = tail.records((0, False))
    add_to_final_read(copy, record)
    tail.append(offsets=1, others=tail.batch(record), odd=b"")
    return tail.found("lacks the last value of a key,", "lost-last-value", record)


@injection("deleted-key-returned", feature=_FEATURE)
def tombstone_missed(copy: RunCopy) -> InjectedChange:
    tail = Tail.of(copy)
    record, tombstone = tail.records((0, False), (0, True))
    tail.append(offsets=2, others=tail.batch(tombstone), odd=tail.batch(record))
    return tail.found("has a value but not its tombstone,", "deleted-key-returned", tombstone)


@injection("wrong-transaction-marker", feature=_FEATURE)
def aborted_record_committed(copy: RunCopy) -> InjectedChange:
    tail = Tail.of(copy)
    (record,) = tail.records((0, False), outcome="fail")
    abort, commit = (marker_batch(tail.end + 1, tail.epoch, commits=c) for c in (False, True))
    tail.append(offsets=2, others=tail.batch(record) + abort, odd=tail.batch(record) + commit)
    return tail.found("commits the aborted record", "wrong-transaction-marker", record)


@injection("stuck-last-stable-offset", feature=_FEATURE)
def marker_missed(copy: RunCopy) -> InjectedChange:
    tail = Tail.of(copy)
    (record,) = tail.records((0, False), outcome="fail")
    abort = marker_batch(tail.end + 1, tail.epoch, commits=False)
    tail.append(offsets=2, others=tail.batch(record) + abort, odd=tail.batch(record))
    return tail.found(
        "has no marker for", "stuck-last-stable-offset", record, value=None, process=None
    )


@injection("altered-record", feature=_FEATURE)
def key_changed(copy: RunCopy) -> InjectedChange:
    tail = Tail.of(copy)
    (record,) = tail.records((0, False))
    add_to_final_read(copy, record)
    tail.append(offsets=1, others=tail.batch(record), odd=tail.batch(record, key_shift=1))
    return tail.found("has another key for", "altered-record", record, kind="changed", process=None)


@injection("early-compaction", feature=_FEATURE)
def skipped_before_replaced(copy: RunCopy) -> InjectedChange:
    tail = Tail.of(copy)
    before, skipped, after, successor = tail.records((0, False), (1, False), (2, False), (1, False))
    kept = (before, after, successor)
    for record in kept:
        add_to_final_read(copy, record)
    log = b"".join(map(tail.batch, kept))
    tail.append(offsets=4, others=log, odd=log)
    polled_ns = copy.contents.after_ns + 2_500_000_000
    for position, record in enumerate((before, after)):
        new_consumer_polls(copy, record, position=position, time_ns=polled_ns)
    return injected(
        f"a consumer passed {skipped.name} before its key was sent again",
        violation_of("early-compaction", skipped),
    )


@injection(rule="records-removed", feature=_FEATURE)
def nothing_compacted(copy: RunCopy) -> InjectedChange:
    sends = copy.contents.rows("send")
    absent = sends.among("type", "ok") & ~copy.contents.of_value(
        "send", copy.contents.rows("final").numbers("value").tolist()
    )
    copy.drop("send", absent)
    return injected("the records that the cleaner removed were never sent")
