"""Events that can lose an acknowledged record: leader changes, truncations, faults under acks=0.

The contract alone never permits a loss. Something must have happened to the record's partition:
another replica became the leader without it, or the log was truncated below it. Under acks=0 a
record can also be lost with its broker or its connection.

Under acks=all, these events explain a loss but do not permit it:

- A leader change, because every member of the ISR has the record. This also holds if the new
  leader's log continues above the record: it joined the ISR with another record at that offset.
- The election of a last known leader, which may have lost its log. It is reported as such.

A loss is permitted if faults destroyed the copy on every replica in the ISR, and on at least
min.insync.replicas replicas. Destroying one of several copies loses a record only if that broker
leads afterwards, so that the others truncate what it lacks.

Source: KIP-101 (truncation after an election), KIP-279 (divergent logs), KIP-966 (acknowledged is
not flushed), Kafka documentation (acks).
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise, product, zip_longest
from typing import Any

from harness.core.coordinators import OFFSETS_TOPIC, TRANSACTIONS_TOPIC
from harness.core.support.grouping import by_key
from harness.journals.faults import FOR_EVER_NS, RecordedFault
from harness.journals.internal_topics import INTERNAL_TOPICS, ReplicationSettings
from harness.journals.reasons import LossCause, LossCode
from verifiers.facts.causes.closed_connections import closed_connections
from verifiers.facts.causes.leaders import elections
from verifiers.facts.causes.planned_changes import acknowledges_until_ns, planned_by
from verifiers.facts.causes.run_events import LeaderChange, RunEvents
from verifiers.facts.causes.window import states_during
from verifiers.facts.history.recorded import ANY_PARTITION
from verifiers.facts.replicas.copied import Replica, epoch_starts
from verifiers.facts.replicas.truncations import Truncation
from verifiers.facts.timeline.builder import SCHEMAS
from verifiers.facts.timeline.partition_states import CommittedState
from verifiers.oracle.causes import Cause
from verifiers.run_folder.folder import TopicPartition
from verifiers.run_folder.internal_topics import internal_settings
from verifiers.spark.columns import BOOL

FLAGS = [field.name for field in SCHEMAS["loss_causes"] if field.dataType == BOOL]
"""The boolean columns of the `loss_causes` frame."""

_STALE_NS = 30_000_000_000
"""How long after a leader change or a heal a producer with acks=0 may still write to a broker that
drops its records. The producer finds out only at its next metadata refresh."""
_MIN_START_TO_LEADER_NS = 500_000_000
"""A restarted broker must load its logs, register and be elected before it leads."""


def loss_causes(events: RunEvents, replicas: Sequence[Replica]) -> list[dict[str, Any]]:
    """Return the rows of the `loss_causes` frame.

    Each row also has `cause`, the `LossCause` that its `cause_id` and `words` columns stand for.
    """
    if not events.timeline.states:
        # Without the leadership history, any loss may be due to a leader change.
        destroys = _may_have_destroyed(events)
        return [
            _row(topic, ANY_PARTITION, None, destroys=destroys) for topic in sorted(events.tested)
        ]
    starts = epoch_starts(replicas)
    rows = [
        *(_of_change(events, change, starts) for change in events.tested_leader_changes),
        *(
            _of_last_known(events, change, starts)
            for change in events.last_known_leaders
            if change.partition[0] in events.tested
        ),
        *(
            _of_cut(events, at_ns, cut) | {"leads_no_more": _leads_no_more(events, at_ns, cut)}
            for at_ns, cut in events.cuts
            if cut.topic in events.tested
        ),
        *destroyed_copies(events, events.tested),
        *_of_coordinators(events),
    ]
    if events.run.contract.acks != "all":
        rows += _of_returning_leaders(events, starts)
    if events.run.contract.acks == "0":
        rows += [*_of_faults(events), *_of_connections(events)]
    causes = dict.fromkeys(row["cause"] for row in rows)
    numbered = {cause: replace(cause, id=n) for n, cause in enumerate(causes, start=1)}
    return [
        row | {"cause": numbered[row["cause"]], "cause_id": numbered[row["cause"]].id}
        for row in rows
    ]


def counted_causes(
    rows: Iterable[Mapping[str, Any]], lost_by_id: Mapping[int, int]
) -> tuple[LossCause, ...]:
    """Return the causes in rows of `loss_causes` that lost records, the largest first."""
    causes = {row["cause"].id: row["cause"] for row in rows if row["cause"]}
    counted = (replace(causes[cause_id], count=count) for cause_id, count in lost_by_id.items())
    return tuple(sorted(counted, key=lambda cause: (-cause.count, cause.id)))


def taken_commits(events: RunEvents) -> list[dict[str, Any]]:
    """Return `commit_truncations`: when faults truncated a replica of the offsets topic."""
    if not events.timeline.states:
        # Without the leadership history, nothing is attributed to a fault.
        return []
    taken_ns = [at_ns for at_ns, cut in events.cuts if cut.cause and cut.topic == OFFSETS_TOPIC]
    return [{"topic": topic, "taken_ns": taken_ns} for topic in sorted(events.tested)]


def taken_notes(causes: Iterable[Mapping[str, Any]]) -> dict[str, int | None]:
    """Return when faults first truncated the transaction log, from a run's `loss_causes` rows.

    These are columns of the `clients` frame, on the harness's monotonic clock: `copy_taken_ns` for
    one replica and `all_taken_ns` for all. Each is None if it did not happen, or if the leadership
    history is unknown.
    """
    taken = [(row["at_ns"], row["destroys"]) for row in causes if row["is_of_coordinator"]]
    return {
        "copy_taken_ns": min((at_ns for at_ns, _ in taken), default=None),
        "all_taken_ns": min((at_ns for at_ns, destroys in taken if destroys), default=None),
    }


def copies_destroyed(events: RunEvents) -> bool:
    """Return whether faults destroyed every copy of some partition under test."""
    if not events.timeline.states:
        return _may_have_destroyed(events)
    return isr_destroyed(events, events.tested)


def isr_destroyed(events: RunEvents, topics: Iterable[str]) -> bool:
    """Return whether faults truncated every ISR member of some partition of these topics."""
    return any(True for _ in destroyed_copies(events, topics))


def _may_have_destroyed(events: RunEvents) -> bool:
    """Return whether a fault may have destroyed the only copy, when the ISR is unknown."""
    return events.run.contract.min_isr == 1 and any(cut.cause for _, cut in events.cuts)


def _of_change(
    events: RunEvents,
    change: LeaderChange,
    starts: Mapping[TopicPartition, Sequence[tuple[int, int]]],
) -> dict[str, Any]:
    epoch, begin = _next_epoch(change, starts)
    is_cut_later = _is_cut_later(events, change, epoch, begin)
    cause = LossCause(
        code=LossCode.LEADER_CHANGE,
        at_s=_seconds(events, change.at_ns),
        topic=change.partition[0],
        partition=change.partition[1],
        broker=change.before.leader,
        new_leader=change.after.leader,
        offset=None if is_cut_later else begin,
        **_fault_fields(planned_by(events, change) or events.cause_of(change)),
    )
    stale_ns = _STALE_NS if events.run.contract.acks == "0" else 0
    until_ns = max(change.at_ns + stale_ns, acknowledges_until_ns(events, change))
    return _row(
        *change.partition,
        cause,
        at_ns=change.at_ns,
        until_ns=until_ns,
        cut_to=begin,
        is_lead=True,
        is_cut_later=is_cut_later,
    )


def _of_returning_leaders(
    events: RunEvents, starts: Mapping[TopicPartition, Sequence[tuple[int, int]]]
) -> Iterator[dict[str, Any]]:
    """Yield the elections of a broker that may not have noticed that it was deposed in between.

    It then kept appending in its old epoch. Those records replace the unreplicated ones of the
    leader in between, below the start of the new epoch.
    """
    changes = events.tested_leader_changes
    depositions = {
        tp: [each for each in elections(events, tp) if each.cause is Cause.DEPOSED_LEADER]
        for tp in {change.partition for change in changes}
    }
    for change in changes:
        # A broker that has left the ISR must fetch as a follower before it can lead again.
        states, leader = events.timeline.states[change.partition], change.after.leader
        earlier = [state for state in states if state.to_ns <= change.after_ns]
        left_ns = max((state.to_ns for state in earlier if leader not in state.isr), default=0)
        led_ns = {s.to_ns for s in earlier if s.leader == leader and s.to_ns > left_ns}
        deposed_ns = [
            window.at_ns
            for window in depositions[change.partition]
            if window.at_ns in led_ns and window.at_ns < change.after_ns <= window.to_ns
        ]
        if deposed_ns:
            samples = events.watermarks.get(change.partition, ())
            committed = (each.offset for each in samples if each.answered_ns <= change.after_ns)
            row = _of_change(events, change, starts)
            cause = replace(row["cause"], offset=None, text="")
            bounds = {"since_ns": min(deposed_ns), "cut_to": max(committed, default=None)}
            yield row | bounds | {"cause": cause, "words": cause.text}


def _of_last_known(
    events: RunEvents,
    change: LeaderChange,
    starts: Mapping[TopicPartition, Sequence[tuple[int, int]]],
) -> dict[str, Any]:
    _, begin = _next_epoch(change, starts)
    cause = LossCause(
        code=LossCode.LAST_KNOWN_LEADER,
        at_s=_seconds(events, change.at_ns),
        topic=change.partition[0],
        partition=change.partition[1],
        broker=change.after.leader,
        offset=begin,
    )
    return _row(
        *change.partition,
        cause,
        at_ns=change.at_ns,
        until_ns=change.at_ns,
        cut_to=begin,
        is_last_known=True,
        is_lead=True,
    )


def _next_epoch(
    change: LeaderChange, starts: Mapping[TopicPartition, Sequence[tuple[int, int]]]
) -> tuple[int, int] | tuple[None, None]:
    """Return the first leader epoch since a change that replicas still list, and its offset.

    A replica moves its first entry up with its log start offset, so that entry may not show where
    the epoch began.
    """
    epochs = starts.get(change.partition, ())
    found = next((each for each in epochs if each[0] >= change.after.leader_epoch), None)
    return (None, None) if found is None or (found == epochs[0] and found[1] > 0) else found


def _is_cut_later(
    events: RunEvents, change: LeaderChange, epoch: int | None, begin: int | None
) -> bool:
    """Return whether a fault truncated a log between a leader change and the next listed epoch.

    The epoch's start offset then shows what the fault left, not where the new leader continued. So
    it does if the leader lost records during the epoch, and began it again after its restart.
    """
    if epoch is None or begin is None:
        return False
    states = events.timeline.states[change.partition]
    begun_ns = next((each.from_ns for each in states if each.leader_epoch >= epoch), FOR_EVER_NS)
    ended_ns = next((each.from_ns for each in states if each.leader_epoch > epoch), FOR_EVER_NS)
    return any(
        (at_ns < begun_ns and cut.to <= begin)
        or (at_ns < ended_ns and (cut.broker, cut.to) == (change.after.leader, begin))
        for at_ns, cut in events.cuts
        if change.at_ns < at_ns and cut.cause and cut.topic_partition == change.partition
    )


def _of_cut(events: RunEvents, at_ns: int, cut: Truncation) -> dict[str, Any]:
    cause = _truncation_cause(events, at_ns, cut)
    return _row(
        cut.topic,
        cut.partition,
        cause,
        at_ns=at_ns,
        until_ns=at_ns,
        cut_to=cut.to,
        cut_end=cut.end,
        takes_a_copy=bool(cut.cause),
        is_reset=cut.is_reset,
        cut_by=cut.who,
        cut_at_utc=cut.at_utc,
    )


def _truncation_cause(
    events: RunEvents, at_ns: int, cut: Truncation, *, whole_topic: bool = False
) -> LossCause:
    fault = _truncating_fault(events, at_ns, cut)
    return LossCause(
        code=LossCode.TRUNCATION,
        at_s=_seconds(events, at_ns),
        topic=cut.topic,
        partition=None if whole_topic else cut.partition,
        offset=None if whole_topic else cut.to,
        broker=cut.broker,
        fault=cut.cause or None,
        fault_id=fault.id if fault else None,
        fault_brokers=(cut.broker,) if cut.cause else (),
    )


def _truncating_fault(events: RunEvents, at_ns: int, cut: Truncation) -> RecordedFault | None:
    if not cut.cause:
        return None
    for fault in events.faults:
        if at_ns in (fault.injected_ns, *(hit.at_ns for hit in fault.hits)):
            return fault
    return None


def _leads_no_more(events: RunEvents, at_ns: int, cut: Truncation) -> bool:
    """Return whether a fault truncated the log and its broker certainly never led it again.

    Other brokers must lead from the earliest time it could be back until the end of the run. Every
    state since the fault must be known: the ISR until the truncation, since the broker may have
    been its only member, and after that every leader epoch.
    """
    fault = _truncating_fault(events, at_ns, cut)
    started_ns = fault.started_ns(cut.broker) if fault else None
    if fault is None or started_ns is None:
        return False
    back_ns = started_ns + _MIN_START_TO_LEADER_NS
    states = events.timeline.states.get(cut.topic_partition, ())
    for state, following in pairwise(states):
        if following.from_ns < fault.decided_ns:
            continue
        if following.after_ns <= at_ns and not state.joins_next:
            return False
        if following.leader_epoch > state.leader_epoch + 1:
            return False
        if following.from_ns >= back_ns and state.leader == cut.broker:
            return False
    return bool(states) and states[-1].leader != cut.broker and states[-1].to_ns >= back_ns


def destroyed_copies(events: RunEvents, topics: Iterable[str]) -> Iterator[dict[str, Any]]:
    """Yield rows for each truncation by a fault that destroyed the last copies in the ISR.

    Truncations accumulate until the ISR is full again. A replica that was truncated several times
    may have lost a record in any of them, so there is a row for each choice of one per replica.
    """
    settings_by_topic = {topic: _settings(events, topic) for topic in topics}
    for partition, states in events.states(of=settings_by_topic):
        if (settings := settings_by_topic[partition[0]]) is None:
            continue
        cuts: list[tuple[int, Truncation]] = []
        for at_ns, cut in events.cuts:
            if not cut.cause or cut.topic_partition != partition:
                continue
            if cuts and _is_full_between(settings.replication_factor, states, cuts[-1][0], at_ns):
                cuts.clear()
            cuts.append((at_ns, cut))
            for gone in _choices(_gone(events, states, cuts, settings.min_isr)):
                yield _of_cut(events, at_ns, cut) | {
                    "until_ns": min(gone_ns for gone_ns, _ in gone),
                    "cut_to": max(each.to for _, each in gone),
                    "destroys": True,
                }


def _settings(events: RunEvents, topic: str) -> ReplicationSettings | None:
    if topic in INTERNAL_TOPICS:
        return internal_settings(events.run, topic)
    single = events.run.app and events.run.app.unreplicated
    if single and topic in single.topics:
        return ReplicationSettings(replication_factor=1, min_isr=1, unclean_election=False)
    contract = events.run.contract
    return ReplicationSettings(
        replication_factor=contract.replication_factor,
        min_isr=contract.min_isr,
        unclean_election=contract.unclean_election,
    )


def _of_coordinators(events: RunEvents) -> Iterator[dict[str, Any]]:
    """Yield rows for truncations of the transaction log by faults.

    A truncation of any partition counts, whichever transactional ids map to it.
    """
    destroyed_ns = {row["at_ns"] for row in destroyed_copies(events, {TRANSACTIONS_TOPIC})}
    causes = {
        (at_ns, cut.broker): _truncation_cause(events, at_ns, cut, whole_topic=True)
        for at_ns, cut in events.cuts
        if cut.cause and cut.topic == TRANSACTIONS_TOPIC
    }
    for topic, (at_ns, broker) in product(sorted(events.tested), sorted(causes)):
        yield _row(
            topic,
            ANY_PARTITION,
            causes[at_ns, broker],
            at_ns=at_ns,
            until_ns=at_ns,
            takes_a_copy=True,
            destroys=at_ns in destroyed_ns,
            is_of_coordinator=True,
        )


def _choices(cuts: Sequence[tuple[int, Truncation]]) -> Iterator[Sequence[tuple[int, Truncation]]]:
    """Yield each choice of one truncation per broker that includes the last truncation."""
    if not cuts:
        return
    by_broker = by_key(cuts, lambda cut: cut[1].broker)
    by_broker[cuts[-1][1].broker] = [cuts[-1]]
    yield from product(*by_broker.values())


def _is_full_between(
    replicas: int, states: Sequence[CommittedState], from_ns: int, to_ns: int
) -> bool:
    return any(
        len(state.isr) >= replicas and from_ns < state.after_ns and state.from_ns <= to_ns
        for state in states_during(states, from_ns, to_ns)
    )


def _gone(
    events: RunEvents,
    states: Sequence[CommittedState],
    cuts: Sequence[tuple[int, Truncation]],
    min_isr: int,
) -> Sequence[tuple[int, Truncation]]:
    """Return the truncations that together destroyed every copy in the ISR, or none.

    If the ISR is smaller than min.insync.replicas, replicas that had left it count too.
    """
    at_ns, last = cuts[-1]
    fault = events.fault_on(last.broker, at_ns)
    since_ns = fault.decided_ns if fault else at_ns
    hit = {cut.broker for _, cut in cuts}
    for state, following in zip_longest(states, states[1:]):
        until_ns = following.from_ns if following else FOR_EVER_NS
        if state.after_ns > at_ns or until_ns < since_ns or not hit.issuperset(state.isr):
            continue
        if len(state.isr) >= min_isr:
            return [each for each in cuts if each[1].broker in state.isr]
        if len(hit) >= min_isr:
            return cuts
    return ()


def _of_faults(events: RunEvents) -> Iterator[dict[str, Any]]:
    for (topic, partition), states in events.states():
        replicas = {node for state in states for node in (*state.isr, *state.replicas)}
        for fault in events.faults:
            if fault.victims & replicas:
                cause = LossCause(
                    code=LossCode.ACKS_0,
                    at_s=_seconds(events, fault.decided_ns),
                    until_s=None if fault.end_ns >= FOR_EVER_NS else _seconds(events, fault.end_ns),
                    **_fault_fields(fault),
                )
                yield _row(
                    topic,
                    partition,
                    cause,
                    at_ns=fault.decided_ns,
                    until_ns=fault.end_ns + _STALE_NS,
                    since_ns=fault.decided_ns - _STALE_NS,
                )


def _of_connections(events: RunEvents) -> Iterator[dict[str, Any]]:
    for closed, (partition, states) in product(closed_connections(events), events.states()):
        leaders = {s.leader for s in states_during(states, closed.since_ns, closed.until_ns)}
        if closed.broker is None or closed.broker in leaders:
            at_s = _seconds(events, closed.at_ns)
            cause = LossCause(code=LossCode.CONNECTION_CLOSED, at_s=at_s, broker=closed.broker)
            yield _row(
                *partition,
                cause,
                at_ns=closed.at_ns,
                since_ns=closed.since_ns,
                until_ns=closed.until_ns,
                producer=closed.process,
            )


def _row(topic: str, partition: int, cause: LossCause | None, **columns: Any) -> dict[str, Any]:  # noqa: ANN401 (columns)
    """Return a row in which any time or offset that is not given is unbounded."""
    bounds = {"at_ns": 0, "since_ns": 0, "until_ns": FOR_EVER_NS, "cut_to": None, "cut_end": None}
    row = {"topic": topic, "partition": partition, "cause": cause, "words": cause and cause.text}
    return {**row, **bounds, **dict.fromkeys(FLAGS, False), **columns}


def _fault_fields(fault: RecordedFault | None) -> dict[str, Any]:
    if fault is None:
        return {}
    brokers = tuple(sorted(fault.victims))
    return {"fault": fault.name, "fault_id": fault.id, "fault_brokers": brokers}


def _seconds(events: RunEvents, at_ns: int) -> float:
    return round((at_ns - events.run.origin_ns) / 1e9, 3)
