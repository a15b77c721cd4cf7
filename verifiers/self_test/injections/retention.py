"""Injected defects of a topic whose log start offset advances."""

from harness.journals.final_read import FinalReadRange
from harness.journals.log_starts import LOG_STARTS, LogStart, LogStartEvent
from verifiers.facts.causes.window import RECONNECT_NS
from verifiers.run_folder.folder import partition_name
from verifiers.run_folder.retention import expiring_topics
from verifiers.self_test.injection import InjectedChange, injected, injection, violation_at
from verifiers.self_test.new_clients import new_consumer_polls
from verifiers.self_test.run_contents import NotInjectable, Record, first_of
from verifiers.self_test.run_copy import RunCopy

_FEATURE = "retention"
_FEW_OFFSETS = 8
"""More than the verifier allows for after the last record."""


@injection("unjustified-deletion", feature=_FEATURE)
def newest_record_deleted(copy: RunCopy) -> InjectedChange:
    contents, end = copy.contents, _some_end(copy)
    tp = (end.topic, end.partition)
    sends, own = contents.rows("send"), contents.in_partition("send", tp)
    last = sends.row(int((sends.numbers("offset") * (own & sends.among("type", "ok"))).argmax()))
    (topic,) = (each for each in expiring_topics(contents.run) if each.name == end.topic)
    unplaced = int((own & (sends.numbers("offset") < 0)).sum())
    later = end.high - last["offset"] + 2 * unplaced + _FEW_OFFSETS
    limit_bytes = topic.cleanup.retention_bytes
    if limit_bytes is not None and limit_bytes <= later * (topic.record_bytes or 0):
        raise NotInjectable("retention.bytes permits the deletion of any record")
    if not contents.run.info.cluster.backend.sees_nodes or any(
        shift.to_ns >= last["invoke_ns"] for shift in contents.timeline.clock.shifts
    ):
        raise NotInjectable("the brokers' clock is unknown, so the last record may have expired")
    copy.add_lines(LOG_STARTS, [_line("leader", end, last["offset"] + 1, last["invoke_ns"])])
    return injected(
        f"{partition_name(tp)} started above @{last['offset']} as soon as that was sent",
        violation_at("unjustified-deletion", tp, last["offset"], last["value"], kind="leader"),
    )


@injection("undeleted-record", feature=_FEATURE)
def request_ignored(copy: RunCopy) -> InjectedChange:
    contents, end = copy.contents, _some_end(copy)
    tp, at_ns = (end.topic, end.partition), contents.after_ns + 2 * RECONNECT_NS
    if not all(fault.is_healed for fault in contents.run.decided_faults if fault.victims):
        raise NotInjectable("a fault was never healed")
    copy.add_lines(
        LOG_STARTS,
        [
            _line("delete-confirmed", end, end.low + 1, at_ns),
            _line("leader", end, end.low, at_ns + 1),
        ],
    )
    kind = "leader" if tp in contents.timeline.states else "small-isr"
    return injected(
        f"{partition_name(tp)} still started at {end.low} after that offset was deleted",
        violation_at("undeleted-record", tp, end.low, kind=kind),
    )


@injection("wrong-offset-reset", feature=_FEATURE)
def silent_reset(copy: RunCopy) -> InjectedChange:
    contents, end = copy.contents, _some_end(copy)
    tp = (end.topic, end.partition)
    sends = contents.rows("send")
    is_deleted = contents.in_partition("send", tp) & (sends.numbers("offset") < end.low)
    deleted = list(sends.cells(is_deleted & sends.among("type", "ok"), "offset", "value"))
    landing = first_of(
        (record for record in contents.clean if record.topic_partition == tp and len(deleted) > 1),
        "no partition has both deleted and remaining records",
    )
    _, offset, value = min(deleted, key=lambda cells: cells[1])
    first = Record(
        topic=tp[0], partition=tp[1], offset=offset, value=value, process=0, op=0, txn=None
    )
    new_consumer_polls(copy, first)
    reader = new_consumer_polls(copy, landing, position=1)
    return injected(
        f"a consumer without a reset policy went from @{offset} to {landing.name}",
        violation_at("wrong-offset-reset", tp, landing.offset, process=reader, kind="none"),
    )


@injection(rule="records-removed", kind="samples", feature=_FEATURE)
def never_sampled(copy: RunCopy) -> InjectedChange:
    _some_end(copy)
    copy.keep_lines(LOG_STARTS, lambda line: line.event != "leader")
    return injected("no log start offset was sampled")


def _some_end(copy: RunCopy) -> FinalReadRange:
    """Return the final read of the partition that has deleted records and kept the most."""
    ends = [end for end in copy.contents.run.ends if end.complete and 0 < end.low < end.high]
    ends.sort(key=lambda end: end.low - end.high)
    return first_of(ends, "no partition has both deleted and remaining records")


def _line(event: LogStartEvent, end: FinalReadRange, offset: int, at_ns: int) -> LogStart:
    return LogStart(
        event=event,
        topic=end.topic,
        partition=end.partition,
        offset=offset,
        asked_ns=at_ns,
        answered_ns=at_ns,
    )
