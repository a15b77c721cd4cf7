"""Followers that truncated wrongly, and leaders that failed to maintain the ISR."""

import re

from harness.journals.faults import FOR_EVER_NS
from harness.journals.verdict import ViolationExample
from verifiers.catalogue.evidence import (
    SECOND_NS,
    Event,
    Place,
    RunEvidence,
    between,
    first,
    in_order,
    number,
    once,
    place_of,
    shortly_before,
)
from verifiers.catalogue.logs import logged, logged_about
from verifiers.catalogue.signs.destroyed_data import destroyed_copies
from verifiers.facts.situations.situation import SITUATIONS

_ISR_UPDATED = re.compile(r"ISR updated to .* version updated to (\d+)")
_SAME_LEADER = re.compile(
    r"partitionEpoch=(\d+).*already the leader.*high watermark (\d+), ISR \[(.*?)\]"
)
_APPLIED_ISR = re.compile(r"ISR (?:updated to |\[)([\d,]+)")
_MIN_ISR = re.compile(r"min\.insync\.replicas -> (\d+)")
_CONFIG_LAG_NS = 3 * SECOND_NS
_EXPANSION_NS = 3 * SECOND_NS
NO_EPOCH = "inconsistent with current leader OptionalInt.empty and epoch 0"
_ERASED = "caused truncation of conflicting entries"
_NEW_ENTRY = re.compile(r"New epoch entry EpochEntry[(\[]epoch=(\d+), startOffset=(\d+)")
"""Square brackets are the format of a Java record, which EpochEntry is in Kafka 4.4."""
_LISTED_EPOCHS = re.compile(r"first offset\): ([\w#:,]+)")
_ENTRY = re.compile(r"epoch=(\d+), startOffset=(\d+)")
_SKIPPING_EPOCHS = ("two-leader-changes-before-catch-up", "unclean-election")


def epoch_entry_was_erased(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """This broker moved the start of this batch's epoch to a higher offset."""
    lines = logged_about(evidence, _ERASED, place_of(violation))
    return first(
        line
        for line in lines
        if line.node == number(violation, "broker")
        for epoch, start in _NEW_ENTRY.findall(line.text)
        if int(epoch) == number(violation, "epoch") and (violation.offset or 0) < int(start)
    )


def led_in_an_old_epoch(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A broker of this violation lost its epoch after the metadata directory was replaced."""
    named = re.findall(r'"node (\d+)"', violation.detail.get("steps", ""))
    nodes = {number(violation, "broker"), *map(int, named)}
    lines = _old_leads(evidence, place_of(violation))
    return first(line for line in lines if line.node in nodes and _erased(line, violation))


def truncated_erased_epochs(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The broker truncated its log just after it had lost its later epochs in that way."""
    lines = shortly_before(_old_leads(evidence, place_of(violation)), violation)
    return first(line for line in lines if line.node == number(violation, "broker"))


def _erased(line: Event, violation: ViolationExample) -> bool:
    """Return whether a violation concerns one of the erased entries."""
    (_, end), *erased = ((int(epoch), int(start)) for epoch, start in _ENTRY.findall(line.text))
    if lists := _LISTED_EPOCHS.findall(violation.detail.get("steps", "")):
        # Its own epoch and offset are those of the log's end. A list hides early entries behind #.
        uses = (
            sum(f"{epoch}:{start}" in own.split(",") for own in lists) for epoch, start in erased
        )
        return any(count == 1 or (not count and "#" in "".join(lists)) for count in uses)
    return any(
        epoch == number(violation, "epoch") or start <= (violation.offset or 0) <= end
        for epoch, start in erased
    )


def _is_during_replacement(evidence: RunEvidence, event: Event) -> bool:
    """Return whether a fault was replacing the metadata directory of the event's node."""
    return any(
        fault.traits.replaces_metadata and event.node in fault.victims and fault.covers(event.at_ns)
        for fault in evidence.run.decided_faults
    )


@once
def _old_leads(evidence: RunEvidence, place: Place) -> list[Event]:
    def erases_later_epoch(line: Event) -> bool:
        new, *erased = map(int, re.findall(r"epoch=(\d+)", line.text))
        return max(erased, default=0) > new

    return [
        line
        for line in filter(erases_later_epoch, logged_about(evidence, _ERASED, place))
        if _is_during_replacement(evidence, line)
    ]


@once
def _truncations(evidence: RunEvidence, place: Place) -> list[tuple[Event, int]]:
    """Return a partition's truncations during the load, which are to a high watermark."""
    return [
        (line, int(offset))
        for line in logged_about(evidence, "Truncating log", place)
        if line.at_ns >= evidence.run.origin_ns
        for offset in re.findall(r"to offset (\d+)", line.text)
    ]


def diverged_by_truncation(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """One of the two replicas truncated without comparing epochs."""
    brokers = number(violation, "broker"), number(violation, "other_broker")
    truncations = _truncations(evidence, place_of(violation))
    return first(line for line, _ in truncations if line.node in brokers)


def lost_by_truncation(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A broker truncated to this offset or below, after the record was sent."""
    place, sent_ns = place_of(violation), number(violation, "invoke_ns") or 0
    if violation.offset is None or place not in _partitions_with_losses(evidence):
        return None
    truncations = _truncations(evidence, place)
    return first(
        line for line, to in truncations if to <= violation.offset and sent_ns <= line.at_ns
    )


@once
def _partitions_with_losses(evidence: RunEvidence) -> set[Place]:
    return {(cause.topic, cause.partition) for cause in evidence.report.loss_causes if cause.count}


def epochs_were_skipped(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """A follower missed a whole leader epoch, which the leader then could not answer for."""
    place = place_of(violation)
    if destroyed_copies(evidence, place):
        return None
    return first(_skipped_epochs(evidence, place))


@once
def _skipped_epochs(evidence: RunEvidence, place: Place) -> list[Event]:
    return in_order(
        Event(at_ns=occurrence.at_ns)
        for name in _SKIPPING_EPOCHS
        for occurrence in SITUATIONS[name](evidence.events)
        if occurrence.where == f"{place[0]}-{place[1]}"
    )


def _during_recovery(evidence: RunEvidence, violation: ViolationExample, text: str) -> list[Event]:
    """Return the lines about a partition from the wait for recovery, which ended in vain."""
    waited_ns = round(float(violation.detail.get("bound_s", 0)) * SECOND_NS)
    lines = logged_about(evidence, text, place_of(violation))
    return list(shortly_before(lines, violation, waited_ns))


def has_stale_znode_version(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    return first(_during_recovery(evidence, violation, "Cached zkVersion"))


def has_unknown_epoch(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    lines = _during_recovery(evidence, violation, "unknown to the replica")
    return first(line for line in lines if line.node == number(violation, "missing"))


def isr_update_never_completed(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The leader's last ISR change has no result in its log.

    It logs a shrink when it proposes it. Only a controller that rejects an expansion logs that.
    """
    lines = logged_about(evidence, "ISR", place_of(violation))
    changes = [
        line
        for line in between(lines, 0, violation.time_ns or FOR_EVER_NS)
        if "Failed to update ISR for partition" in line.text
        or (
            line.node == number(violation, "leader")
            and ("Shrinking ISR" in line.text or "ISR updated" in line.text)
        )
    ]
    return changes[-1] if changes and "ISR updated" not in changes[-1].text else None


def refused_to_truncate(_: RunEvidence, violation: ViolationExample) -> Event | None:
    """This process logged the refusal as it exited."""
    is_refusal = "because log truncation is not allowed" in violation.detail.get("said", "")
    if not is_refusal or violation.time_ns is None:
        return None
    return Event(at_ns=violation.time_ns, node=number(violation, "node"))


def was_named_leader(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """This node had an empty metadata directory, and a response named it as the quorum's leader."""
    node, at_ns = number(violation, "node"), violation.time_ns
    text = " ".join(violation.detail.get(key, "") for key in ("said", "exception"))
    if at_ns is None or f"with leader OptionalInt[{node}] " not in text or NO_EPOCH not in text:
        return None
    failure = Event(at_ns=at_ns, node=node)
    return failure if _is_during_replacement(evidence, failure) else None


def expansion_was_forgotten(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The leader applied an ISR twice, the second time when this follower had caught up.

    It then ignored the response to its next change. Its ISR stays wrong until it reads that change
    from the metadata log, which a network partition can delay.
    """
    lines, time_ns = logged_about(evidence, "ISR", place_of(violation)), violation.time_ns or 0
    updated_ns = {
        (line.node, int(update[1])): line.at_ns
        for line in lines
        if (update := _ISR_UPDATED.search(line.text))
    }
    applied = [(line, state) for line in lines if (state := _SAME_LEADER.search(line.text))]
    applied_ns = {(line.node, int(state[1])): line.at_ns for line, state in applied}
    for line, state in applied:
        epoch, watermark = int(state[1]), int(state[2])
        until_ns = max(line.at_ns + _EXPANSION_NS, applied_ns.get((line.node, epoch + 1), 0))
        if (
            line.at_ns - line.margin_ns <= time_ns <= until_ns
            and updated_ns.get((line.node, epoch), FOR_EVER_NS) <= line.at_ns
            and (line.node, epoch + 1) not in updated_ns
            and watermark <= (violation.offset or 0)
            and str(number(violation, "broker")) not in re.findall(r"\d+", state[3])
        ):
            return line
    return None


def min_isr_was_raised_late(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """The leader applied an ISR without this replica, and only then a higher minimum, above it."""
    changes = logged_about(evidence, "ISR", place_of(violation))
    for config in shortly_before(_raised_minimums(evidence, violation.topic), violation):
        minimum = _MIN_ISR.search(config.text)
        lines = between(changes, config.at_ns - _CONFIG_LAG_NS, config.at_ns)
        own = (line.text for line in lines if line.node == config.node)
        for isr in (found.split(",") for text in own for found in _APPLIED_ISR.findall(text)):
            if minimum and len(isr) < int(minimum[1]) and violation.detail["broker"] not in isr:
                return config
    return None


@once
def _raised_minimums(evidence: RunEvidence, topic: str | None) -> list[Event]:
    """A broker logs all of a topic's settings when any of them changes."""
    raised, minimums = [], dict[int | None, int]()
    for line in logged(evidence, f"Updating topic {topic} with new configuration"):
        stated, initial = _MIN_ISR.search(line.text), evidence.run.contract.min_isr
        minimum = int(stated[1]) if stated else initial
        if minimum > minimums.get(line.node, initial):
            raised.append(line)
        minimums[line.node] = minimum
    return raised
