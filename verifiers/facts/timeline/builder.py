"""The rows of the timeline frames, which `verifiers/checks/frames/timeline.py` describes.

All are small: at most one row per second and partition. Rows about the whole cluster have an empty
topic (see `verifiers.run_folder.shared_job`).
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from pyspark.sql.types import ArrayType

from harness.core.version import numbers
from harness.journals.clients import acks_all_processes, read_clients
from harness.journals.commits import PROBED_COMMITS
from harness.journals.parsing import as_unreadable
from harness.journals.run_dir import RunDir
from harness.journals.topic_settings import TOPIC_SETTINGS
from harness.journals.verdict_sections import TimelineSection
from verifiers.facts.brokers.deadlocks import read_deadlocks
from verifiers.facts.brokers.failures import broker_failures
from verifiers.facts.brokers.leaderless import leaderless_quorums
from verifiers.facts.brokers.log_entries import NodeLogs, read_node_logs
from verifiers.facts.brokers.rejected_commits import rejected_commits
from verifiers.facts.replicas.copied import Replica, epoch_starts
from verifiers.facts.timeline.elections import read_elections
from verifiers.facts.timeline.explanations import clients_of, explanations
from verifiers.facts.timeline.late_requests import late_requests, stalls
from verifiers.facts.timeline.machine import forward_steps, machine_entry
from verifiers.facts.timeline.metrics import reaction_times
from verifiers.facts.timeline.partition_states import Timeline, read_timeline, write_states
from verifiers.facts.timeline.probed_commits import probes_behind
from verifiers.facts.timeline.processes import read_processes
from verifiers.facts.timeline.recovery import recoveries, recovery_in
from verifiers.facts.timeline.rejected_batches import read_refusals
from verifiers.facts.timeline.returned_errors import errors_of
from verifiers.facts.timeline.stuck_clients import stuck_clients
from verifiers.facts.timeline.transactions import read_transactions
from verifiers.facts.timeline.truncation_loops import looping_replicas
from verifiers.facts.timeline.voter_logs import read_voter_logs
from verifiers.facts.timeline.windows import (
    EpochStarts,
    ceilings,
    demands,
    high_watermarks,
    shortages,
)
from verifiers.run_folder.broker_logs import broker_logs
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.group import GroupRecord
from verifiers.run_folder.replica_holders import replica_holders
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark.columns import BOOL, DOUBLE, INT, LONG, TEXT, struct

_RETURNED = ArrayType(struct(error=TEXT, from_ns=LONG, to_ns=LONG, stop_ns=LONG, cause=TEXT))
SCHEMAS = {
    "watermarks": struct(
        topic=TEXT, partition=INT, leader_epoch=INT, asked_ns=LONG, answered_ns=LONG, offset=LONG
    ),
    "read_limits": struct(
        topic=TEXT,
        partition=INT,
        leader_epoch=INT,
        epoch_start=LONG,
        from_ns=LONG,
        to_ns=LONG,
        high_watermark=LONG,
        asked_ns=LONG,
    ),
    "small_isr_windows": struct(
        topic=TEXT,
        partition=INT,
        from_ns=LONG,
        to_ns=LONG,
        leader=INT,
        isr=TEXT,
        producers=ArrayType(INT),
    ),
    "availability_windows": struct(
        topic=TEXT, from_ns=LONG, to_ns=LONG, bound_ns=LONG, is_open=BOOL
    ),
    "recoveries": struct(
        topic=TEXT,
        partition=INT,
        kind=TEXT,
        missing=INT,
        leader=INT,
        isr=TEXT,
        caught_up_ns=LONG,
        from_ns=LONG,
        to_ns=LONG,
        bound_ns=LONG,
    ),
    "node_exits": struct(
        topic=TEXT,
        node=INT,
        service=TEXT,
        kind=TEXT,
        status=INT,
        from_ns=LONG,
        to_ns=LONG,
        said=TEXT,
    ),
    "rejected_batches": struct(topic=TEXT, node=INT, kind=TEXT, at_ns=LONG, batches=LONG),
    "elections": struct(topic=TEXT, epoch=INT, node=INT, told_by=TEXT, at_utc=TEXT),
    "voter_logs": struct(
        topic=TEXT,
        node=INT,
        kind=TEXT,
        offset=LONG,
        epoch=INT,
        crc=LONG,
        high_watermark=LONG,
        time_ns=LONG,
        why=TEXT,
    ),
    "broker_failures": struct(
        topic=TEXT,
        anomaly=TEXT,
        kind=TEXT,
        node=INT,
        subject=TEXT,
        from_ns=LONG,
        to_ns=LONG,
        said=TEXT,
        exception=TEXT,
        frames=TEXT,
        effect=TEXT,
    ),
    "deadlocks": struct(
        topic=TEXT,
        kind=TEXT,
        node=INT,
        from_ns=LONG,
        to_ns=LONG,
        threads=TEXT,
        stacks=TEXT,
        dump=TEXT,
    ),
    "leaderless_quorums": struct(
        topic=TEXT,
        from_ns=LONG,
        to_ns=LONG,
        bound_s=DOUBLE,
        was_elected=BOOL,
        voters=TEXT,
        campaigns=INT,
    ),
    "coordinators": struct(topic=TEXT, asked_ns=LONG),
    "transactional_ids": struct(
        topic=TEXT,
        producer_id=LONG,
        producer_epoch=INT,
        transactional_id=TEXT,
        state=TEXT,
        partitions=ArrayType(INT),
        due_ns=LONG,
    ),
    "loss_causes": struct(
        topic=TEXT,
        partition=INT,
        at_ns=LONG,
        since_ns=LONG,
        until_ns=LONG,
        cut_to=LONG,
        cut_end=LONG,
        words=TEXT,
        takes_a_copy=BOOL,
        leads_no_more=BOOL,
        destroys=BOOL,
        is_reset=BOOL,
        is_last_known=BOOL,
        is_lead=BOOL,
        is_cut_later=BOOL,
        is_of_coordinator=BOOL,
        cause_id=INT,
        producer=INT,
        cut_by=TEXT,
        cut_at_utc=TEXT,
    ),
    "commit_truncations": struct(topic=TEXT, taken_ns=ArrayType(LONG)),
    "probes_behind": struct(
        topic=TEXT,
        partition=INT,
        time_ns=LONG,
        fetched=LONG,
        asked_ns=LONG,
        group=TEXT,
        offset=LONG,
        committed_ns=LONG,
    ),
    "stuck_clients": struct(
        topic=TEXT,
        partition=INT,
        process=INT,
        kind=TEXT,
        task=TEXT,
        partitions=TEXT,
        time_ns=LONG,
        since_ns=LONG,
        waited_s=DOUBLE,
        limit_s=DOUBLE,
        stacks=TEXT,
        had_working_peers=BOOL,
    ),
    "group_ends": struct(
        topic=TEXT,
        partition=INT,
        group=TEXT,
        committed=LONG,
        end=LONG,
        time_ns=LONG,
        still_s=DOUBLE,
        bound_s=DOUBLE,
        why=TEXT,
        members=TEXT,
        strangers=TEXT,
        state=TEXT,
    ),
    "error_windows": struct(
        process=INT,
        family=TEXT,
        begins_ns=ArrayType(LONG),
        ends_ns=ArrayType(LONG),
        returned=_RETURNED,
    ),
    "late_requests": struct(
        process=INT,
        api=TEXT,
        held_ns=LONG,
        delivered_ns=LONG,
        answered_ns=LONG,
        cause=TEXT,
        held_by_ns=LONG,
    ),
    "clients": struct(
        process=INT,
        role=TEXT,
        txn_timeout_s=DOUBLE,
        exit_code=INT,
        asked_to_stop=BOOL,
        killed=BOOL,
        ended_ns=LONG,
        copy_taken_ns=LONG,
        all_taken_ns=LONG,
        shift_begins_ns=ArrayType(LONG),
        shift_ends_ns=ArrayType(LONG),
        shifts_ns=ArrayType(LONG),
        stall_begins_ns=ArrayType(LONG),
        stall_ends_ns=ArrayType(LONG),
        deposed_ns=ArrayType(LONG),
        aborted_ns=ArrayType(LONG),
        returned=_RETURNED,
    ),
}

MONOTONE_SINCE = (2, 2)
"""From this version on, a leader never reports a high watermark that may decrease (KIP-207)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TimelineRows:
    """A run's timeline, its `rows` by frame name, and its `document` for verdict.json."""

    rows: Mapping[str, Sequence[Mapping[str, Any]]]
    document: TimelineSection
    timeline: Timeline
    logs: NodeLogs = field(default_factory=NodeLogs)


def read_rows(run: RunInput, replicas: Sequence[Replica]) -> TimelineRows:
    """Read a run's timeline and write `spells.jsonl`, or raise `HistoryUnreadable`."""
    timeline = read_timeline(run.path)
    write_states(timeline, run.info.topic_names, run.path)
    logs = read_node_logs(run, timeline.clock)
    failures = broker_failures(logs, run.origin_ns)
    rows = _rows(timeline, run, epoch_starts(replicas), logs) | {
        "broker_failures": failures,
        "stuck_clients": stuck_clients(run, failures),
        "deadlocks": read_deadlocks(run),
        "probes_behind": list(probes_behind(PROBED_COMMITS.read(run.path))),
        "leaderless_quorums": leaderless_quorums(run, logs, timeline),
    }
    document: TimelineSection = {
        "source": timeline.source,
        "samples": len(timeline.samples),
        "judged_s": {
            "ceilings": _seconds(rows["read_limits"]),
            "shortages": _seconds(rows["small_isr_windows"]),
            "demands": _seconds(rows["availability_windows"]),
        },
        "recovery": recovery_in(run.info.recovery),
        **reaction_times(timeline, run.decided_faults, run.info.topics),
    }
    if timeline.machine:
        document["machine"] = machine_entry(timeline.machine, run.origin_ns)
    return TimelineRows(rows=rows, document=document, timeline=timeline, logs=logs)


def merged_rows(
    timelines: Iterable[tuple[JobRun, TimelineRows]],
) -> dict[str, list[Mapping[str, Any]]]:
    """Merge the rows of several runs, with the topic and process names of the shared job."""
    rows: dict[str, list[Mapping[str, Any]]] = {name: [] for name in SCHEMAS}
    for member, timeline in timelines:
        for name, frame_rows in timeline.rows.items():
            rows[name] += [_in_shared_job(row, member) for row in frame_rows]
    return rows


def _in_shared_job(row: Mapping[str, Any], member: JobRun) -> dict[str, Any]:
    renamed = dict(row)
    for name in ("topic", "group"):
        if name in row:
            renamed[name] = member.named(row[name])
    if "process" in row:
        renamed["process"] = member.numbered(row["process"])
    if "producers" in row:
        renamed["producers"] = [member.numbered(process) for process in row["producers"]]
    return renamed


def _rows(
    timeline: Timeline, run: RunInput, starts: EpochStarts, logs: NodeLogs
) -> dict[str, Sequence[Mapping[str, Any]]]:
    version = numbers(run.kafka)
    is_monotone = not version or version >= MONOTONE_SINCE
    producers, processes = acks_all_processes(run.path), clients_of(run.path)
    bound_s, load_ns, faults = run.info.available_within_s, run.info.load_ns, run.decided_faults
    spans = demands(faults, run.info.cluster, run.contract, load_ns) if bound_s and load_ns else []
    rejected, holders = rejected_commits(run, logs), _holders(timeline, run)
    is_tiered = any(topic.cleanup.is_tiered for topic in run.info.topics)
    return {
        "watermarks": list(map(asdict, high_watermarks(timeline))) if is_monotone else [],
        "read_limits": ceilings(timeline, starts) if is_monotone else [],
        "small_isr_windows": [
            {**shortage, "producers": producers}
            for shortage in (shortages(timeline, _least_isr(run)) if producers else ())
        ],
        "availability_windows": [
            {
                "topic": topic,
                "from_ns": begin,
                "to_ns": end,
                "bound_ns": round(float(bound_s or 0) * 1e9),
                "is_open": end == (load_ns or (0, 0))[1],
            }
            for topic in filter(run.info.is_loaded, run.info.topic_names)
            for begin, end in spans
        ],
        "group_ends": list(_group_ends(run.group)) if run.group else [],
        "clients": [
            asdict(client)
            | _shifts(timeline)
            | stalls(faults)
            | rejected.get(client.process, {})
            | {"returned": errors_of(faults, client.process)}
            for client in read_clients(run.path)
        ],
        "error_windows": list(explanations(faults, processes, holders, is_tiered=is_tiered)),
        "late_requests": list(late_requests(faults, processes, run.origin_ns)),
        **_rows_of_cluster(timeline, run),
    }


def _holders(timeline: Timeline, run: RunInput) -> frozenset[int] | None:
    """Return the brokers with a replica of any topic, including the coordinators."""
    tested = replica_holders(run, run.info.topic_names)
    states = (state for own in timeline.states.values() for state in own)
    return tested and tested.union(*(state.replicas for state in states))


def _shifts(timeline: Timeline) -> dict[str, list[int]]:
    shifts = [(s.from_ns, s.to_ns, abs(s.by_ms) * 1_000_000) for s in timeline.clock.shifts]
    shifts += [(step.from_ns, step.to_ns, step.by_ns) for step in forward_steps(timeline.machine)]
    return {
        "shift_begins_ns": [from_ns for from_ns, _, _ in shifts],
        "shift_ends_ns": [to_ns for _, to_ns, _ in shifts],
        "shifts_ns": [by_ns for _, _, by_ns in shifts],
    }


def _rows_of_cluster(timeline: Timeline, run: RunInput) -> dict[str, Sequence[Mapping[str, Any]]]:
    advice = "restore its run.json and cluster/, or run again"
    with as_unreadable(f"{run.path} does not say how its cluster ended", advice):
        coordinators, transactional_ids = read_transactions(run, timeline.clock)
        looping = looping_replicas(broker_logs(RunDir(run.path)), timeline.clock, run.info.recovery)
        return {
            "recoveries": recoveries(run.info.recovery, timeline.samples, looping, timeline.states),
            "node_exits": read_processes(run, timeline.clock),
            "rejected_batches": read_refusals(run),
            "elections": read_elections(run.path / "cluster", timeline),
            "voter_logs": read_voter_logs(run, timeline.clock),
            "coordinators": coordinators,
            "transactional_ids": transactional_ids,
        }


def _group_ends(group: GroupRecord) -> Iterator[Mapping[str, Any]]:
    for end in group.ends:
        yield {
            **asdict(end),
            "group": group.name,
            "members": " ".join(map(str, end.members)) or None,
            "strangers": " ".join(end.strangers) or None,
        }


def _least_isr(run: RunInput) -> int:
    """Return the lowest min.insync.replicas that was set at any time in the run."""
    changed = [
        int(change.settings["min.insync.replicas"])
        for change in TOPIC_SETTINGS.read(run.path)
        if "min.insync.replicas" in change.settings
    ]
    return min([run.contract.min_isr, *changed])


def _seconds(rows: Sequence[Mapping[str, Any]]) -> float:
    # A demand on all topics at the same time counts once.
    spans = {
        (
            row["topic"] if "partition" in row else "",
            row.get("partition"),
            int(row["from_ns"]),
            int(row["to_ns"]),
        )
        for row in rows
    }
    return round(sum(end - begin for *_, begin, end in spans) / 1e9, 3)
