"""Injected anomalies of MirrorMaker. Each is in a partition that is added to both clusters."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from harness.history.mirror import OFFSETS_FILE, RECORDS_FILE
from harness.journals.mirror import MIRROR_EVENTS, MirroredPartition, MirrorRead, MirrorStuck
from verifiers.facts.features.mirror import MIRROR
from verifiers.self_test.injection import InjectedChange, injected, injection, violation_at
from verifiers.self_test.run_contents import AnomalyRow, NotInjectable
from verifiers.self_test.run_copy import RunCopy

_TOPIC, _SOURCE = "self-test", (0, 1, 2)


@injection("mirror-lost", feature=MIRROR)
def hole(copy: RunCopy) -> InjectedChange:
    _add_partition(copy, (0, 2))
    return injected("the second of three records has no copy", _at("mirror-lost", "skipped"))


@injection("mirror-altered", feature=MIRROR)
def overtaken(copy: RunCopy) -> InjectedChange:
    _add_partition(copy, (0, 2, 1))
    return injected("two copies have changed places", _at("mirror-altered", "reordered"))


@injection("mirror-duplicate", feature=MIRROR)
def repeated(copy: RunCopy) -> InjectedChange:
    _add_partition(copy, (0, 1, 1, 2))
    spec = copy.contents.run.info.mirror
    kind = "exactly-once" if spec and spec.is_exactly_once else "at-least-once"
    return injected("a record has two copies", _at("mirror-duplicate", kind))


@injection("mirror-offset", feature=MIRROR)
def checkpoint_too_high(copy: RunCopy) -> InjectedChange:
    _add_partition(copy, _SOURCE, checkpoints=[2])
    return injected("a checkpoint skips a record", _at("mirror-offset", "checkpoint"))


@injection("mirror-checkpoint", feature=MIRROR)
def checkpoint_goes_back(copy: RunCopy) -> InjectedChange:
    _add_partition(copy, _SOURCE, checkpoints=[1, 0])
    return injected("a checkpoint is below the one before", _at("mirror-checkpoint", "backward"))


@injection("mirror-stuck", feature=MIRROR)
def stuck(copy: RunCopy) -> InjectedChange:
    line = MirrorStuck(time_ns=_read(copy).time_ns, lacking="records", topic=_TOPIC, still_s=120)
    copy.add_lines(MIRROR_EVENTS, [line])
    return injected(
        "MirrorMaker copies nothing for two minutes",
        AnomalyRow(anomaly="mirror-stuck", topic=_TOPIC, kind="records"),
    )


@injection(rule="mirror-exercised", feature=MIRROR)
def no_failover(copy: RunCopy) -> InjectedChange:
    copy.keep_lines(MIRROR_EVENTS, lambda line: not isinstance(line, MirrorRead))
    return injected("the two clusters were not read")


def _at(anomaly: str, kind: str) -> AnomalyRow:
    return violation_at(anomaly, (_TOPIC, 0), offset=1, kind=kind)


def _read(copy: RunCopy) -> MirrorRead:
    if not ((mirror := copy.contents.run.mirror) and mirror.read):
        raise NotInjectable("the two clusters were not read")
    return mirror.read


def _add_partition(copy: RunCopy, target: Sequence[int], checkpoints: Sequence[int] = ()) -> None:
    """`target` has offsets of the source, and each checkpoint translates its offset 1."""
    read, place = _read(copy), {"topic": _TOPIC, "partition": 0}
    records: list[Mapping[str, object]] = [
        {**place, "side": side, "offset": offset, "id": each, "content": 0, "is_committed": True}
        for side, log in (("source", _SOURCE), ("target", target))
        for offset, each in enumerate(log)
    ]
    copy.append_rows(RECORDS_FILE, records)
    of_group = {**place, "kind": "checkpoint", "group": _TOPIC, "upstream": 1}
    copy.append_rows(
        OFFSETS_FILE,
        [{**of_group, "downstream": each, "timestamp_ms": n} for n, each in enumerate(checkpoints)],
    )
    added = MirroredPartition(topic=_TOPIC, partition=0, start=0, end=len(target), is_due=False)
    changed = replace(read, partitions=(*read.partitions, added))
    copy.edit_lines(MIRROR_EVENTS, lambda lines: [changed if x == read else x for x in lines])
