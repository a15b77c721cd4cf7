"""Injected replica defects: corrupt bytes, missing batches and wrong epochs."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.core.op import producer_of
from harness.journals.replicas import REPLICA_EPOCHS
from verifiers.facts.replicas.copied import Replica
from verifiers.facts.replicas.records import read_batch, values_in
from verifiers.run_folder.folder import TopicPartition, partition_name
from verifiers.self_test.injection import InjectedChange, injected, injection, violation_at
from verifiers.self_test.run_contents import AnomalyRow, NotInjectable, RunContents, first_of
from verifiers.self_test.run_copy import RunCopy, batches_in

_ON_DISKS = ("replica-divergence", "replica-gap", "epoch-disorder", "corrupt-record")
_V2 = 2

Batch = Mapping[str, Any]
"""A row of HEADERS."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Log:
    """The last segment of a follower that was in the ISR at the end.

    `segment` is relative to the run folder. `batches` are those below the high watermark.
    """

    replica: Replica
    segment: str
    batches: Sequence[Batch]

    def violation(self, anomaly: str, kind: str, batch: Batch, **facts: object) -> AnomalyRow:
        """Return a violation at a batch of this replica."""
        detail = {"broker": self.replica.broker, **facts}
        return violation_at(
            anomaly,
            self.replica.topic_partition,
            batch["base_offset"],
            kind=kind,
            detail={name: str(fact) for name, fact in detail.items()},
        )

    @property
    def name(self) -> str:
        return f"{partition_name(self.replica.topic_partition)} of broker {self.replica.broker}"


@injection("corrupt-record", "disk")
def changed_bit(copy: RunCopy) -> InjectedChange:
    log = _log(copy.contents, batches=1)
    batch = log.batches[len(log.batches) // 2]
    copy.edit_batch(log.segment, batch, lambda old: old[:-1] + bytes([old[-1] ^ 1]))
    return injected(
        f"a bit of the batch @{batch['base_offset']} of {log.name} was changed",
        log.violation("corrupt-record", "disk", batch, problem="checksum"),
    )


@injection("replica-divergence")
def missing_last_batch(copy: RunCopy) -> InjectedChange:
    log = _log(copy.contents, batches=2)
    batch = log.batches[-1]
    divergence = _divergence(copy, log, batch)
    copy.edit_batch(log.segment, batch, lambda _: b"")
    return injected(
        f"the last batch, @{batch['base_offset']}, of {log.name} was removed", divergence
    )


@injection("replica-gap")
def missing_middle_batch(copy: RunCopy) -> InjectedChange:
    log = _log(copy.contents, batches=3)
    middle = len(log.batches) // 2
    batch, following = log.batches[middle : middle + 2]
    because = "a replica in the ISR that lacks a batch of its leader has diverged"
    divergence = _divergence(copy, log, batch, because)
    copy.edit_batch(log.segment, batch, lambda _: b"")
    first = batch["base_offset"]
    missing = following["base_offset"] - first
    return injected(
        f"the batch @{first} of {log.name} was removed",
        log.violation("replica-gap", "gap", following, missing_from=first, missing=missing),
        divergence,
    )


@injection("replica-gap", "backwards")
def appended_again(copy: RunCopy) -> InjectedChange:
    log = _log(copy.contents, batches=1)
    batch = log.batches[-1]
    copy.edit_batch(log.segment, batch, lambda old: old + old)
    return injected(
        f"the batch @{batch['base_offset']} of {log.name} was appended again",
        log.violation("replica-gap", "backwards", batch, expected=batch["last_offset"] + 1),
    )


@injection("epoch-disorder")
def late_epoch(copy: RunCopy) -> InjectedChange:
    """Move the start of the last epoch in a leader-epoch checkpoint forward by one batch."""
    for log in _logs(copy.contents, whole=False):
        if not log.replica.epochs:
            continue
        *earlier, (epoch, since) = log.replica.epochs
        of_epoch = (row for row in log.batches if row["leader_epoch"] == epoch)
        first = next((row for row in of_epoch if row["magic"] == _V2), None)
        # Checkers ignore batches below the log start.
        if (
            first is None
            or first["last_offset"] < log.replica.log_start
            or first["base_offset"] > since
        ):
            continue
        begins = first["last_offset"] + 1
        entries = [*earlier, (epoch, begins)]
        lines = "".join(f"{number} {offset}\n" for number, offset in entries)
        copy.write(
            str(Path(log.segment).parent / REPLICA_EPOCHS), f"0\n{len(entries)}\n{lines}".encode()
        )
        return injected(
            f"the checkpoint of {log.name} starts epoch {epoch} at {begins}",
            log.violation("epoch-disorder", "checkpoint", first, checkpoint_since=begins),
        )
    raise NotInjectable("no follower's last leader epoch begins in its last segment")


def _log(contents: RunContents, *, batches: int) -> Log:
    """Return a follower with at least `batches` batches in its last segment."""
    lacking = f"no follower in the ISR has {batches} batches in its last segment, all committed"
    return first_of((log for log in _logs(contents) if len(log.batches) >= batches), lacking)


def _logs(contents: RunContents, *, whole: bool = True) -> Iterator[Log]:
    """Yield the in-sync followers whose logs have no anomaly.

    With `whole`, yield only those whose last segment is entirely committed.
    """
    if not contents.replicas:
        raise NotInjectable("the brokers' logs were not copied")
    bounds = {(end.topic, end.partition): end.high for end in contents.run.ends}
    for replica in contents.replicas:
        bound = bounds.get(replica.topic_partition, 0)
        follows = replica.in_sync and not replica.leads and replica.segments
        if not follows or contents.has_any(_ON_DISKS, replica.topic_partition):
            continue
        segment = replica.segments[-1]
        rows = list(batches_in(segment))
        below = [row for row in rows if row["problem"] is None and row["last_offset"] < bound]
        if below and (len(below) == len(rows) or not whole):
            name = contents.name_within(segment)
            yield Log(replica=replica, segment=name, batches=below)


def _kind(contents: RunContents, place: TopicPartition, batch: Batch) -> str:
    """Return the kind of a divergence at a batch, which depends on whether a fault destroyed it."""
    is_destroyed = any(
        cut.topic_partition == place
        and cut.to <= batch["last_offset"]
        and batch["base_offset"] < (cut.end or 0)
        for cut in contents.truncations_by_faults
    )
    return "partly-destroyed" if is_destroyed else "in-sync"


def _divergence(copy: RunCopy, log: Log, batch: Batch, because: str = "") -> AnomalyRow:
    """Return the divergence of a replica that lacks a batch of its leader."""
    held = values_in(read_batch(str(copy.path / log.segment), batch["position"], batch["size"]))
    value = next((value for _, value in held if value is not None), None)
    place = log.replica.topic_partition
    return violation_at(
        "replica-divergence",
        place,
        batch["base_offset"],
        value,
        None if value is None else producer_of(value),
        because=because,
        kind=_kind(copy.contents, place, batch),
        detail={
            "other_broker": str(log.replica.broker),
            "other_holds": "nothing",
            "last_offset": str(batch["last_offset"]),
        },
    )
