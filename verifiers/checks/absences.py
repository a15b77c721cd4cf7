"""Explains why a run has no data for a frame: nothing to check, or missing evidence."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from harness.core.version import numbers
from harness.journals.clients import STUCK_CLIENTS, acks_all_processes
from harness.journals.quorum import QUORUM
from harness.journals.refusals import REFUSALS
from harness.journals.run_dir import RunDir
from harness.journals.samples import IsrCountSample
from harness.journals.threads import THREADS
from verifiers.facts.brokers.log_entries import TRANSITION
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import CauseWindow
from verifiers.facts.replicas.comparison import ReplicaVerdict
from verifiers.facts.timeline.builder import MONOTONE_SINCE, TimelineRows
from verifiers.oracle.causes import Cause
from verifiers.run_folder.broker_logs import broker_logs
from verifiers.run_folder.first_layout import NOT_CHECKED, is_first_layout
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.sealed import SealedHistory

_SAMPLED_WITHIN_NS = 10_000_000_000
"""If a healthy leader's ISR is too small for this long, the monitor (twice a second) sees it and
the sampler (once a second) queries the leader, even on a busy machine."""


@dataclass(frozen=True, slots=True)
class Absence:
    """Why a run has no data for a frame.

    Attributes:
        is_missing: it should have, so its checkers could not run, and the run is not VALID.
        exists: False if the frame says nothing about the run, so that no checker may use it.
        is_unreadable: its checkers apply, but the run or the user's cluster gave them too little to
            check. The run is not VALID either.
    """

    why: str
    is_missing: bool = False
    exists: bool = True
    is_unreadable: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class RunFacts:
    """What is known about a run before its checkers are executed."""

    run: RunInput
    history: SealedHistory
    timeline: TimelineRows
    events: RunEvents
    windows: Sequence[CauseWindow]
    replicas: ReplicaVerdict


def missing(why: str) -> Absence:
    return Absence(why, is_missing=True, exists=False)


def _unrecorded(facts: RunFacts, why: str) -> Absence:
    """Explain evidence that is absent as a whole. Built-in clusters lack it only in older runs."""
    cluster = facts.run.info.cluster
    if not cluster.backend.sees_nodes:
        why = "the nodes are out of reach with --bootstrap"
    return Absence(why, is_unreadable=not cluster.is_built_in)


def _without_jvms(facts: RunFacts, why: str) -> Absence:
    is_out_of_reach = bool(_without_agent(facts))
    return _unrecorded(
        facts, "the JVMs are out of reach without --agent-image" if is_out_of_reach else why
    )


def of_rejected_batches(facts: RunFacts) -> Absence:
    why = "no broker reported its count of rejected batches"
    counts = [each for sample in REFUSALS.read(facts.run.path) for each in sample.brokers]
    if any(each.batches is None and not each.why for each in counts):
        return Absence("brokers before 2.4 do not count rejected batches")
    return Absence(why, is_unreadable=True) if counts else _without_jvms(facts, why)


def of_voter_logs(facts: RunFacts) -> Absence | None:
    quorum, cluster = QUORUM.read(facts.run.path), facts.run.info.cluster
    unread = [voter for voter in (quorum.voters if quorum else ()) if voter.why]
    # On a built-in cluster, the checker reports such a voter itself.
    if unread and (cluster.has_compose_brokers or cluster.image):
        return Absence(f"voter {unread[0].node} was not read ({unread[0].why})", is_unreadable=True)
    why = "the run did not record the high watermarks of several KRaft voters"
    if facts.timeline.rows["voter_logs"]:
        return None
    has_several = not cluster.uses_zookeeper and len(cluster.voter_ids) > 1
    return _unrecorded(facts, why) if has_several else Absence(why)


def unless_first_layout(facts: RunFacts, absence: Absence) -> Absence:
    """Excuse missing evidence that the first layout of run folders never had."""
    return Absence(NOT_CHECKED, exists=False) if is_first_layout(facts.run.info) else absence


def of_progress_watch(facts: RunFacts) -> Absence | None:
    is_watched = (facts.run.path / STUCK_CLIENTS.name).is_file()
    return None if is_watched else Absence("the run did not watch the progress of its clients")


def of_processed_records(facts: RunFacts) -> Absence | None:
    if facts.run.group is not None and facts.run.group.share is None:
        if facts.run.group.processed:
            return None
        return Absence("the group processed nothing", is_missing=True)
    # A claim's script may run its own groups, and transactions may commit a group's offsets.
    if facts.run.info.claim is not None or facts.history.files["txn"]:
        return None
    return Absence("the run has no group that processes records")


def of_ownerships(facts: RunFacts) -> Absence | None:
    if facts.run.group is not None and facts.run.group.commits == "auto-polled":
        why = "members without a rebalance listener see a revocation only after it has happened"
        return Absence(why, exists=False)
    return None


def of_txns(facts: RunFacts) -> Absence | None:
    return None if facts.history.files["txn"] else Absence("there were no transactions")


def _before_kip_207(facts: RunFacts) -> Absence | None:
    known = numbers(facts.run.kafka)
    if known and known < MONOTONE_SINCE:
        return Absence("brokers before 2.2 may lower the high watermark (KIP-207)")
    return None


def of_watermarks(facts: RunFacts) -> Absence:
    return _before_kip_207(facts) or missing("no high watermark was sampled")


def of_read_limits(facts: RunFacts) -> Absence:
    if any(cut.cause for _, cut in facts.events.cuts):
        return Absence("a leader whose data was destroyed may restart with a lower high watermark")
    if any(window.cause is Cause.UNCLEAN_ELECTION for window in facts.windows):
        return Absence("a leader deposed by an unclean election may serve what its successor lacks")
    if facts.replicas.reasons:
        # Those reasons already make the run UNKNOWN.
        return Absence("leader epoch offsets are unknown, because not all replicas were compared")
    return _before_kip_207(facts) or missing(
        "no high watermark sample could be matched to a leader epoch"
    )


def of_small_isr_windows(facts: RunFacts) -> Absence:
    if not acks_all_processes(facts.run.path):
        return Absence("no producer used acks=all")
    timeline = facts.timeline.timeline
    counted = any(isinstance(sample, IsrCountSample) for sample in timeline.samples)
    if not timeline.states:
        return missing("the committed ISRs are not known")
    if not counted and _isr_was_small(facts.events):
        return missing("no leader's ISR size was sampled" + _without_agent(facts))
    return Absence("no leader reported an ISR below min.insync.replicas")


def _without_agent(facts: RunFacts) -> str:
    backend = facts.run.info.cluster.backend
    return ", which needs --agent-image" * (backend.manages_pods and not backend.has_agent)


def _isr_was_small(events: RunEvents) -> bool:
    """Return whether a healthy leader's ISR was too small for long enough to be sampled."""
    return any(
        len(state.isr) < events.run.contract.min_isr
        and state.leader is not None
        and state.to_ns - state.from_ns > _SAMPLED_WITHIN_NS
        and events.fault_on(state.leader, state.from_ns) is None
        for _, states in events.states()
        for state in states
    )


def of_availability_windows(facts: RunFacts) -> Absence:
    if facts.run.info.available_within_s is None:
        return Absence("the scenario sets no bound (available_within_s)")
    why = "the faults never left enough brokers available during the load; raise --gap"
    return Absence(why, is_unreadable=True)


def of_coordinators(facts: RunFacts) -> Absence:
    why = "the logs of the transaction coordinators were not copied"
    return of_txns(facts) or unless_first_layout(facts, missing(why))


def of_clients(facts: RunFacts) -> Absence | None:
    if any(client["exit_code"] is not None for client in facts.timeline.rows["clients"]):
        return None
    why = "the clients' exit codes were not recorded"
    return unless_first_layout(facts, Absence(why, is_missing=True))


def of_broker_logs(facts: RunFacts) -> Absence | None:
    # Only the releases that dump threads require the logs, so older runs keep their verdicts.
    expected = {dump.node for dump in THREADS.read(facts.run.path) if dump.pid}
    if pods := facts.run.info.cluster.pods:
        expected |= {*pods.broker_ids, *pods.voter_ids}
    saved = {node for node, _ in broker_logs(RunDir(facts.run.path))}
    if unsaved := expected - saved:
        return _unreadable(facts, f"the log of node {min(unsaved)} was not saved")
    if not facts.timeline.timeline.clock.readings:
        why = "the brokers' clock was not sampled"
        return Absence(why, is_missing=True) if expected else _unrecorded(facts, why)
    unsaved_logs = None if facts.timeline.logs.nodes else _unrecorded(facts, "no log was saved")
    return _unread_logs(facts) or unsaved_logs


def _unreadable(facts: RunFacts, why: str) -> Absence:
    """A user's cluster may log as it likes, but the built-in one must provide its evidence."""
    is_required = facts.run.info.cluster.is_built_in and bool(THREADS.read(facts.run.path))
    return Absence(why, is_missing=is_required, is_unreadable=not is_required)


def _unread_logs(facts: RunFacts) -> Absence | None:
    cluster, logs = facts.run.info.cluster, facts.timeline.logs
    layouts = "Kafka's default layout, Strimzi's or JSON"
    saved = {node for node, _ in broker_logs(RunDir(facts.run.path))}
    if (empty := saved - logs.nodes - logs.unreadable.keys()) and not cluster.is_built_in:
        # The log of a pod is saved without the lines that are in another layout.
        layout = f" in {layouts}" * cluster.backend.manages_pods
        return _unreadable(facts, f"{_nodes(empty)} logged nothing to the console{layout}")
    if not logs.unreadable:
        return None
    lines = sum(logs.unreadable.values())
    why = f"the log layout of {_nodes(logs.unreadable)} is unknown ({lines:,} lines)"
    return _unreadable(facts, f"{why}; use {layouts}")


def _nodes(ids: Collection[int]) -> str:
    return f"node{'s' * (len(ids) > 1)} {', '.join(map(str, sorted(ids)))}"


def of_elections(facts: RunFacts) -> Absence:
    why = "no broker log shows a controller election"
    # A running cluster need not elect a controller, but one that the run has started must.
    if facts.run.info.cluster.backend.manages_pods:
        return _unread_logs(facts) or Absence(why)
    return _unread_logs(facts) or _unrecorded(facts, f"{why}; log the controller at INFO")


def of_thread_dumps(facts: RunFacts) -> Absence | None:
    dumps = THREADS.read(facts.run.path)
    for last in {dump.node: dump for dump in dumps}.values():
        if last.why:
            why = f"the last thread dump of node {last.node} failed ({last.why.rstrip('.')})"
            return _unreadable(facts, why)
    if any(dump.pid for dump in dumps):
        return None
    if dumps:
        return _unreadable(facts, "no node's JVM gave a thread dump")
    return _without_jvms(facts, "the run has no thread dump")


def of_quorum_states(facts: RunFacts) -> Absence | None:
    cluster, logs = facts.run.info.cluster, facts.timeline.logs
    if not cluster.uses_zookeeper and (unread := _unread_logs(facts)):
        return unread
    if any(TRANSITION in entry.message for entry in logs.entries):
        return None
    why = "no broker log shows the state of a KRaft voter"
    if logs.nodes and not (cluster.uses_zookeeper or cluster.is_built_in):
        return _unreadable(facts, f"{why}; set the level of org.apache.kafka.raft to INFO")
    return Absence(why) if cluster.uses_zookeeper else _unrecorded(facts, why)
