"""Applies each invariant to a run, as far as its version and settings promise it."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import zip_longest
from operator import itemgetter

from harness.core.support.grouping import by_key
from harness.core.version import FIRST_PRODUCER_EXPIRY, FIRST_STRICT_MIN_ISR, numbers
from harness.journals.clock import Span
from harness.journals.faults import FOR_EVER_NS, RecordedFault
from harness.journals.internal_topics import INTERNAL_TOPICS
from harness.journals.log_starts import read_log_starts
from harness.journals.replica_states import DERIVED_PARTS, PartitionStates
from verifiers.facts.causes.intervals import Intervals
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.invariants import derived_state, membership, offsets, quorum, removals
from verifiers.facts.invariants.electorate import Electorate
from verifiers.facts.invariants.evidence import Evidence, Logged
from verifiers.facts.invariants.findings import Findings
from verifiers.facts.invariants.partition import Damage, PartitionHistory
from verifiers.facts.timeline.metadata_log import NodeChange
from verifiers.run_folder.folder import TopicPartition, partition_name
from verifiers.run_folder.internal_topics import internal_settings

METADATA_LOG = ("__cluster_metadata", 0)


def check_invariants(events: RunEvents) -> Findings:
    """Check the topics under test, the internal topics and the metadata log."""
    run, timeline, findings, evidence = events.run, events.timeline, Findings(), Evidence(events)
    changes = by_key(timeline.log.changes if timeline.log else (), lambda c: (c.topic, c.partition))
    confirmed = (line for line in read_log_starts(run.path) if line.event == "delete-confirmed")
    deletions = by_key(confirmed, lambda line: (line.topic, line.partition))
    damage = list(damage_of(events))
    states = evidence.states_of(partition_name(METADATA_LOG))
    metadata = _history_of(METADATA_LOG, events, states, damage)
    stayed_alive = partial(_stayed_alive, _absences(events))
    for tp in (tp for tp in timeline.states if tp[0] in (*events.tested, *INTERNAL_TOPICS)):
        name = partition_name(tp)
        states = evidence.states_of(name)
        history = _history_of(tp, events, states, damage)
        history = with_append_times(history, [c.late_offset for c in changes.get(tp, ())], metadata)
        _check_offsets(history, evidence.truncations[name], run.info.kafka, findings)
        membership.check_changes(
            history,
            [change.fenced for change in changes.get(tp, ())],
            findings,
            since_ns=run.origin_ns,
            may_be_unclean=_may_be_unclean(tp[0], events),
        )
        removals.check_cleaner(history, evidence.cleanings[name], findings)
        removals.check_deletions(history, deletions.get(tp, ()), stayed_alive, findings)
        shifted_ns = _first_shift_ns(events, history)
        derived = [
            s._replace(expiry_ns=min(s.expiry_ns, shifted_ns))
            for own in states.values()
            for s in own.derived
            if s.time_ns > run.origin_ns
        ]
        derived_state.check_derived(history, derived, _varying_parts(events), findings)
        # Only one partition's readings are in memory at a time.
        del states, history
    _check_quorum(metadata, events, evidence, findings)
    findings.why_no_readings = evidence.why_no_readings
    return findings


def _check_offsets(
    history: PartitionHistory, cuts: list[Logged], kafka: str, findings: Findings
) -> None:
    offsets.check_members(history, findings)
    if numbers(kafka) >= FIRST_STRICT_MIN_ISR:
        offsets.check_min_isr(history, findings)
    offsets.check_truncations(history, cuts, findings)
    for until_ns, earlier in history.before_damage():
        uncounted = Findings(violations=findings.violations)
        offsets.check_members(earlier, uncounted)
        since_ns = earlier.states[0].after_ns if earlier.states else 0
        during = [cut for cut in cuts if since_ns <= cut.by_ns < until_ns]
        offsets.check_truncations(earlier, during, uncounted)


def _history_of(
    tp: TopicPartition,
    events: RunEvents,
    states: Mapping[int, PartitionStates],
    damage: Sequence[Damage],
) -> PartitionHistory:
    since_ns = events.run.origin_ns
    return PartitionHistory(
        tp=tp,
        states=events.timeline.states.get(tp, ()),
        readings={
            node: [each for each in own.readings if each.last_ns >= since_ns]
            for node, own in states.items()
        },
        damage=damage,
    )


def with_append_times(
    history: PartitionHistory, late_offsets: Sequence[int | None], metadata: PartitionHistory
) -> PartitionHistory:
    """Delay each state whose record may have been added to a batch that had already begun.

    Such a record has the batch's timestamp, which can precede the leader's request for the change.
    """
    states, from_ns = [], 0
    for state, offset in zip_longest(history.states, late_offsets[: len(history.states)]):
        written_ns = None if offset is None else metadata.written_ns(offset, state.after_ns)
        from_ns = max(from_ns, state.from_ns, written_ns or 0)
        states.append(replace(state, from_ns=from_ns))
    return replace(history, states=states)


def _was_repaired_while_running(events: RunEvents, fault: RecordedFault) -> bool:
    overlapping = events.decided_spans.during(fault.decided_ns, fault.end_ns)
    return fault.is_repaired and not any(
        other.victims & fault.victims and (other.traits.stops_process or other.traits.fails_disk)
        for other in overlapping
    )


def damage_of(events: RunEvents) -> Iterator[Damage]:
    """A failed disk loses its unflushed writes when it is mounted again.

    A bit that is flipped in a running broker costs records only if log recovery meets it.
    """
    changes = _registration_changes(events)
    registered = by_key((each for each in changes if each[0].state == "registered"), _node_of)
    for fault in events.run.decided_faults:
        traits = fault.traits
        is_corrupt = traits.damages_data and not _was_repaired_while_running(events, fault)
        if traits.destroys_data or is_corrupt or traits.ends_lead_by == "disk failure":
            for broker in fault.victims:
                yield Damage(
                    broker=broker,
                    at_ns=fault.decided_ns,
                    back_ns=fault.started_ns(broker) or fault.injected_ns or fault.decided_ns,
                    registered_ns=_registered_ns(registered.get(broker, ()), fault),
                )


def _registered_ns(registrations: Sequence[tuple[NodeChange, Span]], fault: RecordedFault) -> int:
    """Return the time by which a victim had certainly registered again; 0 if it kept running.

    A heal is confirmed when the broker responds, which it does only after it has registered.
    """
    if not fault.traits.stops_process:
        return 0
    logged = (last for _, (first, last) in registrations if first > fault.decided_ns)
    healed_ns = fault.end_ns if fault.was_observed("heal") else FOR_EVER_NS
    return min(next(logged, FOR_EVER_NS), healed_ns)


def _registration_changes(events: RunEvents) -> Iterator[tuple[NodeChange, Span]]:
    log = events.timeline.log
    for change in log.registrations if log else ():
        if span := events.timeline.clock.span_ns(change.at_ms):
            yield change, span


def _node_of(timed: tuple[NodeChange, Span]) -> int:
    return timed[0].node_id


def _check_quorum(
    log: PartitionHistory, events: RunEvents, evidence: Evidence, findings: Findings
) -> None:
    if any(cut.cause and cut.topic_partition == METADATA_LOG for cut in events.truncations):
        return
    elected = {each for copy in events.timeline.logs.values() for each in copy.controllers}
    starts = [
        (each.epoch, start)
        for each in sorted(elected, key=lambda each: each.epoch)
        if (start := evidence.timed(each.node_id, each.at_ms, each.offset))
    ]
    quorum.check_leaders(log, starts, findings)
    quorum.check_commits(log, Electorate.of(events), findings)
    quorum.check_votes(
        log, evidence.votes, evidence.truncations[partition_name(METADATA_LOG)], findings
    )


def _may_be_unclean(topic: str, events: RunEvents) -> bool:
    """The script of a claim may change the setting, or request such an election."""
    run = events.run
    settings = internal_settings(run, topic) if topic in INTERNAL_TOPICS else run.contract
    return settings is None or settings.unclean_election or run.info.claim is not None


def _absences(events: RunEvents) -> Intervals[tuple[int, Span]] | None:
    """Return when each broker was stopped or changed its registration; None under ZooKeeper."""
    if events.timeline.log is None:
        return None
    changed = ((change.node_id, span) for change, span in _registration_changes(events))
    stopped = (
        (broker, (fault.decided_ns, fault.end_ns))
        for fault in events.run.decided_faults
        if fault.traits.stops_process
        for broker in fault.victims
    )
    return Intervals([*changed, *stopped], itemgetter(1))


def _stayed_alive(
    absences: Intervals[tuple[int, Span]] | None, broker: int, from_ns: int, to_ns: int
) -> bool:
    return absences is not None and all(
        node != broker for node, _ in absences.during(from_ns, to_ns)
    )


def _first_shift_ns(events: RunEvents, history: PartitionHistory) -> int:
    """Return when a replica's clock was first shifted, by which it expires producers."""
    nodes = {node for state in history.states for node in (*state.replicas, *state.isr)}
    shifts = events.timeline.clock.shifts
    return min((each.from_ns for each in shifts if each.nodes & nodes), default=FOR_EVER_NS)


def _varying_parts(events: RunEvents) -> tuple[str, ...]:
    """Replicas expire producers, and drop uploaded segments, independently."""
    cluster = events.run.info.cluster
    keys = ["producer.id.expiration"]
    if numbers(events.run.info.kafka) < FIRST_PRODUCER_EXPIRY:
        keys.append("transactional.id.expiration")
    may_expire = any(key.startswith(tuple(keys)) for key in cluster.config)
    return DERIVED_PARTS[:2] if cluster.tiered else DERIVED_PARTS[:1] if may_expire else ()
