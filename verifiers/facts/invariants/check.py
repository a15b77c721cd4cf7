"""Applies each invariant to a run, as far as its version and settings promise it."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import zip_longest

from harness.core.grouping import by_key
from harness.core.version import FIRST_STRICT_MIN_ISR, numbers
from harness.journals.faults import FOR_EVER_NS
from harness.journals.internal_topics import INTERNAL_TOPICS
from harness.journals.log_starts import read_log_starts
from harness.journals.replica_states import DERIVED_PARTS
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.invariants import derived_state, membership, offsets, quorum, removals
from verifiers.facts.invariants.evidence import Evidence
from verifiers.facts.invariants.findings import Findings
from verifiers.facts.invariants.partition import Damage, PartitionHistory
from verifiers.run_folder.folder import TopicPartition, partition_name
from verifiers.run_folder.internal_topics import internal_settings

METADATA_LOG = ("__cluster_metadata", 0)


def check_invariants(events: RunEvents) -> Findings:
    """Check the topics under test, the internal topics and the metadata log."""
    run, timeline, findings, evidence = events.run, events.timeline, Findings(), Evidence(events)
    changes = by_key(timeline.log.changes if timeline.log else (), lambda c: (c.topic, c.partition))
    confirmed = (line for line in read_log_starts(run.path) if line.event == "delete-confirmed")
    deletions = by_key(confirmed, lambda line: (line.topic, line.partition))
    metadata = history_of(METADATA_LOG, events, evidence)
    for tp in (tp for tp in timeline.states if tp[0] in (*events.tested, *INTERNAL_TOPICS)):
        history, name = history_of(tp, events, evidence), partition_name(tp)
        history = with_append_times(history, [c.late_offset for c in changes.get(tp, ())], metadata)
        offsets.check_members(history, findings)
        if numbers(run.info.kafka) >= FIRST_STRICT_MIN_ISR:
            offsets.check_min_isr(history, findings)
        offsets.check_truncations(history, evidence.truncations[name], findings)
        membership.check_changes(
            history, [change.fenced for change in changes.get(tp, ())], findings,
            since_ns=run.origin_ns, may_be_unclean=_may_be_unclean(tp[0], events),
        )  # fmt: skip
        removals.check_cleaner(history, evidence.cleanings[name], findings)
        removals.check_deletions(
            history, deletions.get(tp, ()), partial(_stayed_alive, events), findings
        )
        derived = [
            s
            for own in evidence.nodes.values()
            for s in own.derived[name]
            if s.time_ns > run.origin_ns
        ]
        derived_state.check_derived(history, derived, _varying_parts(events), findings)
    _check_quorum(events, evidence, findings)
    return findings


def history_of(tp: TopicPartition, events: RunEvents, evidence: Evidence) -> PartitionHistory:
    name, since_ns = partition_name(tp), events.run.origin_ns
    return PartitionHistory(
        tp=tp,
        states=events.timeline.states.get(tp, ()),
        readings={
            node: [each for each in own.replicas[name] if each.last_ns >= since_ns]
            for node, own in evidence.nodes.items()
        },
        damage=list(_damage(events)),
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


def _damage(events: RunEvents) -> Iterator[Damage]:
    """A failed disk loses its unflushed writes when it is mounted again."""
    for fault in events.run.decided_faults:
        traits = fault.traits
        if traits.destroys_data or traits.damages_data or traits.ends_lead_by == "disk failure":
            for broker in fault.victims:
                back_ns = fault.started_ns(broker) or fault.injected_ns or fault.decided_ns
                at_ns = fault.decided_ns
                registered_ns = _registered_ns(events, broker, at_ns) if traits.stops_process else 0
                yield Damage(
                    broker=broker, at_ns=at_ns, back_ns=back_ns, registered_ns=registered_ns
                )


def _registered_ns(events: RunEvents, broker: int, since_ns: int) -> int:
    """Return the time by which a broker had certainly registered again."""
    log = events.timeline.log
    spans = (
        events.timeline.clock.span_ns(each.at_ms)
        for each in (log.registrations if log else ())
        if each.node_id == broker and each.state == "registered"
    )
    return next((last for first, last in filter(None, spans) if first > since_ns), FOR_EVER_NS)


def _check_quorum(events: RunEvents, evidence: Evidence, findings: Findings) -> None:
    if any(cut.cause and cut.topic_partition == METADATA_LOG for cut in events.truncations):
        return
    log = history_of(METADATA_LOG, events, evidence)
    elected = {each for copy in events.timeline.logs.values() for each in copy.controllers}
    starts = [
        (each.epoch, start)
        for each in sorted(elected, key=lambda each: each.epoch)
        if (start := evidence.timed(each.node_id, each.at_ms, each.offset))
    ]
    quorum.check_leaders(log, starts, findings)
    quorum.check_commits(log, events.controllers, findings)
    quorum.check_votes(
        log, evidence.votes, evidence.truncations[partition_name(METADATA_LOG)], findings
    )


def _may_be_unclean(topic: str, events: RunEvents) -> bool:
    """The script of a claim may change the setting, or request such an election."""
    run = events.run
    settings = internal_settings(run, topic) if topic in INTERNAL_TOPICS else run.contract
    return settings is None or settings.unclean_election or run.info.claim is not None


def _stayed_alive(events: RunEvents, broker: int, from_ns: int, to_ns: int) -> bool:
    """ZooKeeper's registrations are not recorded."""
    if events.timeline.log is None:
        return False
    changes = (each for each in events.timeline.log.registrations if each.node_id == broker)
    spans = filter(None, (events.timeline.clock.span_ns(each.at_ms) for each in changes))
    is_hit = any(
        broker in fault.victims
        and fault.traits.stops_process
        and fault.decided_ns <= to_ns
        and from_ns <= fault.end_ns
        for fault in events.run.decided_faults
    )
    return not is_hit and not any(first <= to_ns and from_ns <= last for first, last in spans)


def _varying_parts(events: RunEvents) -> tuple[str, ...]:
    """Replicas expire producers by their own clocks, and drop uploaded segments independently."""
    cluster = events.run.info.cluster
    may_expire = events.timeline.clock.shifts or any(
        ".id.expiration" in key for key in cluster.config
    )
    return DERIVED_PARTS[:2] if cluster.tiered else DERIVED_PARTS[:1] if may_expire else ()
