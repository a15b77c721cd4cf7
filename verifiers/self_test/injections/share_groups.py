"""Injected anomalies in the deliveries of share groups."""

from collections import Counter
from dataclasses import replace
from typing import Any

from harness.core.kafka import share
from harness.core.kafka.share import ShareLimits
from harness.journals.members import MEMBERS, GroupAwaited, GroupEvent
from verifiers.facts.features.share_groups import SHARE_GROUPS
from verifiers.self_test.injection import InjectedChange, injected, injection, violation_of
from verifiers.self_test.new_clients import new_consumer_polls
from verifiers.self_test.run_contents import NotInjectable, Record, RunContents, first_of
from verifiers.self_test.run_copy import RunCopy

_PLACE = ("topic", "partition", "offset")
_HOUR_NS = 3600 * 10**9
"""New deliveries come this long after the run, where no fault or election explains them."""


@injection("share-redelivery", feature=SHARE_GROUPS)
def share_redelivery(copy: RunCopy) -> InjectedChange:
    """Deliver an accepted record again."""
    record = _accepted_at_once(copy.contents)
    member = _deliver(copy, record, member=1, count=2, at_ns=0, acknowledged_ns=10)
    return injected(
        f"{record.name} was delivered after it had been accepted",
        violation_of("share-redelivery", record, process=member, kind="accept"),
    )


@injection("share-double-lock", feature=SHARE_GROUPS)
def share_double_lock(copy: RunCopy) -> InjectedChange:
    """Replace a record's delivery with two that overlap."""
    record = _without_deliveries(copy)
    _deliver(copy, record, member=1, count=1, at_ns=0, acknowledged_ns=100)
    second = _deliver(copy, record, member=2, count=2, at_ns=10, acknowledged_ns=110)
    return injected(
        f"two members held {record.name} at once",
        violation_of("share-double-lock", record, process=second, kind="locked"),
    )


@injection("share-delivery-count", feature=SHARE_GROUPS)
def share_delivery_count(copy: RunCopy) -> InjectedChange:
    """Replace a record's delivery with one above the delivery limit."""
    record, count = _without_deliveries(copy), _limits(copy.contents).delivery_limit + 1
    member = _deliver(copy, record, member=1, count=count, at_ns=0, acknowledged_ns=10)
    return injected(
        f"{record.name} was delivered with a count of {count}",
        violation_of("share-delivery-count", record, process=member, kind="out-of-range"),
    )


@injection("share-undelivered", feature=SHARE_GROUPS)
def share_undelivered(copy: RunCopy) -> InjectedChange:
    """Replace a record's delivery with one that is released, and let the group stall."""
    record = _without_deliveries(copy)
    if not (copy.contents.run.group and copy.contents.run.group.caught_up):
        raise NotInjectable("the share group did not catch up in the unchanged run")
    member = _deliver(copy, record, member=1, count=1, at_ns=0, acknowledged_ns=10, ack="release")

    def stalled(old: GroupEvent) -> GroupEvent:
        if not isinstance(old, GroupAwaited) or old.event != "caught-up":
            return old
        return replace(
            old,
            event="behind",
            committed={**old.committed, str(record.partition): record.offset},
            still_s=old.bound_s,
            working=(member,),
            strangers=(),
            brokers_well=True,
        )

    copy.edit_lines(MEMBERS, lambda events: map(stalled, events))
    return injected(
        f"{record.name} was released and never delivered again",
        violation_of("share-undelivered", record, process=member, kind="abandoned"),
    )


@injection(rule="share-redelivered", feature=SHARE_GROUPS)
def no_redelivery(copy: RunCopy) -> InjectedChange:
    """Give every delivery a count of 1."""
    _limits(copy.contents)
    copy.put("event", copy.contents.rows("event").among("f", share.ACQUIRED), detail="1")
    return injected("no delivery has a count above 1")


def _limits(contents: RunContents) -> ShareLimits:
    if contents.run.group is None or contents.run.group.share is None:
        raise NotInjectable("the run has no share group")
    return contents.run.group.share


def _accepted_at_once(contents: RunContents) -> Record:
    """Return a clean record that was delivered once, and whose accept was confirmed."""
    _limits(contents)
    events = contents.rows("event")

    def cells(f: str, *names: str) -> list[tuple[Any, ...]]:
        return [row[1:] for row in events.cells(events.among("f", f), *names)]

    deliveries = Counter(cells(share.ACQUIRED, *_PLACE))
    firsts = {row[:-1] for row in cells(share.ACQUIRED, *_PLACE, "detail") if row[-1] == "1"}
    results = set(cells(share.ACKNOWLEDGED, "process", "op", "partition", "detail"))
    accepted = {
        (topic, partition, offset)
        for process, op, topic, partition, offset, ack in cells(
            share.ACKNOWLEDGE, "process", "op", *_PLACE, "detail"
        )
        if ack == "accept" and (process, op, partition, share.CONFIRMED) in results
    }
    candidates = (
        record
        for record in contents.clean[len(contents.clean) // 4 :]
        if (place := (*record.topic_partition, record.offset)) in accepted
        and place in firsts
        and deliveries[place] == 1
    )
    return first_of(candidates, "no clean record was delivered once and accepted")


def _without_deliveries(copy: RunCopy) -> Record:
    record = _accepted_at_once(copy.contents)
    in_partition = copy.contents.in_partition("event", record.topic_partition)
    copy.drop("event", in_partition & copy.contents.rows("event").among("offset", record.offset))
    return record


def _deliver(  # noqa: PLR0913 (what a delivery has)
    copy: RunCopy,
    record: Record,
    *,
    member: int,
    count: int,
    at_ns: int,
    acknowledged_ns: int,
    ack: share.AcknowledgeType = "accept",
) -> int:
    """Add a confirmed delivery to the n-th new member, and return its process number."""
    zero_ns, process = copy.contents.after_ns + _HOUR_NS, copy.contents.new_process + member
    new_consumer_polls(copy, record, process=process, op=0)
    for f, offset, time_ns, detail in (
        (share.FETCHED, None, at_ns, str(zero_ns + at_ns - 1)),
        (share.ACQUIRED, record.offset, at_ns, str(count)),
        (share.ACKNOWLEDGE, record.offset, acknowledged_ns, ack),
        (share.ACKNOWLEDGED, None, acknowledged_ns + 1, share.CONFIRMED),
    ):
        copy.add(
            "event",
            process=process,
            op=0,
            f=f,
            topic=record.topic,
            partition=record.partition,
            offset=offset,
            time_ns=zero_ns + time_ns,
            detail=detail,
        )
    return process
