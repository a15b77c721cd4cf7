"""The windows of what happened to a group's coordinator and to its members."""

from collections.abc import Iterator
from dataclasses import replace

from harness.core.coordinators import OFFSETS_TOPIC, coordinating_partition
from harness.core.kafka.membership import SESSIONS, Membership
from harness.journals.clients import client_settings, read_clients
from harness.journals.run_dir import RunDir
from verifiers.facts.causes.leaders import elections, isr_changes
from verifiers.facts.causes.replicas import led_by_victims, replicas_of
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import (
    END_NS,
    CauseWindow,
    S,
    at,
    fault_window,
    later,
    node_faults,
    states_during,
    tested_partitions,
    unknown_window,
)
from verifiers.oracle.causes import Cause
from verifiers.run_folder.folder import RunInput, TopicPartition, partition_name

_RETRANSMITTED_SESSIONS = 5
"""TCP may deliver a request this many sessions after the heal of a partitioned link."""


def membership_of(run: RunInput) -> Membership | None:
    """Return the timeouts of the run's consumer group. Under KIP-848 the brokers set them."""
    if run.group is None or (membership := run.group.membership) is None:
        return None
    config = run.info.cluster.config
    session_s = int(config.get("group.consumer.session.timeout.ms", 10**9)) / 1000
    heartbeat_s = int(config.get("group.consumer.heartbeat.interval.ms", 0)) / 1000
    return replace(
        membership,
        session_s=min(session_s, membership.session_s),
        heartbeat_s=max(heartbeat_s, membership.heartbeat_s),
    )


def session_ns(run: RunInput) -> int:
    """Return the session timeout of the run's group; 0 if it records none."""
    if membership := membership_of(run):
        return round(membership.session_s * S)
    return round(run.group.share.session_s * S) if run.group and run.group.share else 0


def offsets_partitions(events: RunEvents) -> list[TopicPartition]:
    """Return the partitions of `__consumer_offsets` that may hold the groups of the run."""
    known = sorted(tp for tp in events.timeline.states if tp[0] == OFFSETS_TOPIC)
    configs = [each.get("config") for each in client_settings(RunDir(events.run.path)).values()]
    names = {str(c["group.id"]) for c in configs if isinstance(c, dict) and "group.id" in c}
    if events.run.group is not None:
        names.add(events.run.group.name)
    # A transactional client names the group whose offsets it commits in another place.
    has_others = any(isinstance(c, dict) and "transactional.id" in c for c in configs)
    if not known or not names or has_others:
        return known
    return [(OFFSETS_TOPIC, n) for n in {coordinating_partition(g, len(known)) for g in names}]


def coordinator_faults(events: RunEvents) -> Iterator[CauseWindow]:
    """Yield the windows of faults and state changes in the offsets partition of the run's group."""
    group, session = events.run.group, session_ns(events.run)
    if group is None:
        return
    count = sum(topic == OFFSETS_TOPIC for topic, _ in events.timeline.states)
    tp = OFFSETS_TOPIC, coordinating_partition(group.name, count or 1)
    states = events.timeline.states.get(tp, ())
    for fault in node_faults(events):
        during = states_during(states, fault.decided_ns, fault.end_ns)
        if states and all(fault.victims.isdisjoint(replicas_of(state)) for state in during):
            continue
        window = fault_window(events, Cause.GROUP_OUTAGE, fault, SESSIONS * session)
        window = replace(window, is_certain=bool(states))
        yield window
        if fault.traits.delays_threads:
            continue
        if not fault.traits.is_crash and led_by_victims(states, fault):
            is_cut = fault.traits.cuts_links or fault.traits.cuts_clients
            sessions = _RETRANSMITTED_SESSIONS if is_cut else SESSIONS
            settled_ns = later(fault.end_ns, sessions * session)
            yield replace(window, cause=Cause.COORDINATOR_FAULT, settled_ns=settled_ns, attempts=1)
        # A member may still be connected to a coordinator that has just been replaced.
        elif led_by_victims(states, replace(fault, decided_ns=fault.decided_ns - session)):
            yield replace(window, cause=Cause.COORDINATOR_LOSS)
    yield from _coordinator_changes(events, tp, session) if states else ()


def _coordinator_changes(
    events: RunEvents, tp: TopicPartition, session: int
) -> Iterator[CauseWindow]:
    for change in (*elections(events, tp), *isr_changes(events, tp)):
        window = replace(change, tp=None, to_ns=later(change.to_ns, session))
        if change.cause is Cause.DEPOSED_LEADER:
            yield replace(window, cause=Cause.COORDINATOR_FAULT)
        elif change.cause is not Cause.PARTITION_START:
            yield replace(window, cause=Cause.GROUP_OUTAGE)
        if change.cause is Cause.ELECTION:
            yield replace(window, cause=Cause.COORDINATOR_LOSS)


def resets_to_end(events: RunEvents) -> Iterator[CauseWindow]:
    """Yield until when each partition had no commit, if the group then starts at its end."""
    group = events.run.info.group
    if group is None or group.reset != "latest":
        return
    firsts = {
        (commit["topic"], commit["partition"]): commit
        for commit in reversed(events.events_of("committed"))
    }
    for tp in tested_partitions(events):
        first = firsts.get(tp)
        until = f"until {at(events, first['time_ns'])}" if first else "at any time"
        yield CauseWindow(
            cause=Cause.NO_COMMIT,
            text=f"the group had no commit in {partition_name(tp)} {until}",
            at_ns=0,
            from_ns=0,
            to_ns=first["time_ns"] if first else END_NS,
            end_offset=first["offset"] if first else None,
            tp=tp,
        )


def member_changes(events: RunEvents) -> Iterator[CauseWindow]:
    """Yield the windows of members that were frozen, exited or lost a partition."""
    run = events.run
    for move in run.group.moves if run.group else ():
        if move.kind == "join" or move.made_at_s is None:
            continue
        made_ns = run.origin_ns + round(move.made_at_s * S)
        text = f"member {move.process} was told to {move.kind} at {at(events, made_ns)}"
        # A member that exits never returns its last fetch to the application.
        window = replace(_exit(text, made_ns, move.process), attempts=1)
        yield window
        if move.kind == "freeze":
            frozen_s = move.evidence.get("frozen_s")
            thawed_ns = END_NS if frozen_s is None else made_ns + round(frozen_s * S)
            yield replace(
                window,
                cause=Cause.MEMBER_FREEZE,
                text=f"member {move.process} was frozen at {at(events, made_ns)}",
                to_ns=later(thawed_ns, SESSIONS * session_ns(run)),
            )
    clients = [client for client in read_clients(run.path) if client.role != "producer"]
    if not clients or any(client.ended_ns is None for client in clients):
        yield unknown_window(Cause.MEMBER_EXIT, "when every client exited")
    for client in clients:
        if client.ended_ns is not None:
            verb = "was killed" if client.killed else "exited"
            text = f"client {client.process} {verb} at {at(events, client.ended_ns)}"
            yield _exit(text, client.ended_ns, client.process)
    for event in events.client_events:
        if event["f"] == "rebalance" and event["detail"] != "assigned" and event["topic"]:
            tp, time_ns = (event["topic"], event["partition"]), event["time_ns"]
            text = (
                f"member {event['process']} gave up {partition_name(tp)} at {at(events, time_ns)}"
            )
            yield replace(_exit(text, time_ns, event["process"]), tp=tp)


def _exit(text: str, at_ns: int, process: int | None) -> CauseWindow:
    """The harness and the member record an exit up to a second apart."""
    return CauseWindow(
        cause=Cause.MEMBER_EXIT,
        text=text,
        at_ns=at_ns - S,
        from_ns=at_ns - S,
        to_ns=at_ns + S,
        process=process,
    )
