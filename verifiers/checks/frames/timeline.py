"""The timeline of the cluster and its faults."""

from collections.abc import Callable

from pyspark.sql import DataFrame

from verifiers.checks import absences
from verifiers.checks.absences import Absence, RunFacts, missing, unless_first_layout
from verifiers.checks.frame import FrameSources, Input, declare
from verifiers.facts.causes.matching import WINDOWS_SCHEMA, windows_frame
from verifiers.facts.timeline.builder import SCHEMAS
from verifiers.spark.arrow import frame_of


def _declare(
    name: str,
    meaning: str,
    *,
    inputs: Input = Input.RUN_FOLDER,
    without_rows: Callable[[RunFacts], Absence] | Absence | None = None,
    why_empty: Callable[[RunFacts], Absence | None] | None = None,
) -> None:
    """Declare a frame of `TimelineRows`."""
    schema = SCHEMAS[name]

    def build(sources: FrameSources) -> DataFrame | None:
        rows = [tuple(map(row.get, schema.names)) for row in sources.timeline[name]]
        return frame_of(sources.spark, rows, schema) if rows else None

    def why_no_rows(facts: RunFacts) -> Absence | None:
        if facts.timeline.rows[name]:
            return None
        return without_rows(facts) if callable(without_rows) else without_rows

    declare(name, meaning, schema, inputs=inputs, build=build, why_empty=why_empty or why_no_rows)


def _unrecorded(what: str) -> Callable[[RunFacts], Absence]:
    return lambda facts: unless_first_layout(facts, missing(f"{what} was not recorded"))


declare(
    "cause_windows",
    "The recorded events that can explain a violation, one row per partition. Partition -1 has "
    "those of a whole topic, and the empty topic those of the run.",
    WINDOWS_SCHEMA,
    build=lambda sources: windows_frame(sources.spark, sources.windows),
)
_declare(
    "watermarks",
    "One row per sample: the high watermark at some time between the request and the response.",
    without_rows=absences.of_watermarks,
)
_declare(
    "read_limits",
    "One row per interval in which no consumer may receive a record of that leader epoch (which "
    "starts at offset `epoch_start`) at or above `high_watermark`.",
    without_rows=absences.of_read_limits,
)
_declare(
    "small_isr_windows",
    "One row per interval in which the leader knew that its ISR was too small. `producers` are "
    "the processes known to use acks=all; claims may use other settings than the run's contract.",
    without_rows=absences.of_small_isr_windows,
)
_declare(
    "availability_windows",
    "One row per topic and interval in which its partitions must accept writes within the bound. "
    "One that `is_open` lasts until the end of the faults, and applies to later sends too.",
    without_rows=absences.of_availability_windows,
)
_declare(
    "recoveries",
    "The wait for recovery after the last heal: one row with a null `kind` for the wait itself, "
    "and one per problem at its end. `missing` is the broker that was unregistered or not in the "
    "ISR, and `caught_up_ns` how long its replica had been caught up (null if it was not).",
    without_rows=_unrecorded("the cluster's final recovery"),
)
_declare(
    "node_exits",
    "One row per node with a null `kind`, and one per exit under load that no fault explains. "
    "`status` is the exit status (128 + the signal number); `said` is the last error in its log.",
    without_rows=_unrecorded("the state of the broker processes"),
)
_declare(
    "rejected_batches",
    "One row per broker whose count of batches rejected for a bad checksum is known at the start "
    "and later (cluster/refusals.jsonl): the increase, and when the last one was reported. `kind` "
    "is `damaged` if a fault may have corrupted bytes.",
    without_rows=absences.of_rejected_batches,
)
_declare(
    "elections",
    "One row per claim of a node to be the active controller in an epoch. `told_by` is the "
    "source, a server log or a copy of the metadata log, whose clock `at_utc` uses.",
    without_rows=absences.of_elections,
)
_declare(
    "voter_logs",
    "One row with a null `kind` per batch of each KRaft voter's metadata log, with that voter's "
    "high watermark. One row of the kind `truncation` per logged refusal to truncate to `offset`, "
    "and one of the kind `unread` per running voter that cannot be compared, which says `why`.",
    why_empty=absences.of_voter_logs,
)
_declare(
    "broker_failures",
    "One row per dead thread, failed load of a coordinator and offline log directory that a "
    "running node logged between `from_ns` and `to_ns`. `subject` names the thread, partition or "
    "directory, `said` is the log line, and `exception` and `frames` describe its root cause. "
    "`effect` is `storage-error`, `programming-error` or `other-error`.",
    why_empty=absences.of_broker_logs,
)
_declare(
    "deadlocks",
    "One row per JVM with deadlocked threads, which thread dumps showed from `from_ns` to `to_ns`. "
    "`dump` is the file with the text of the last one.",
    why_empty=absences.of_thread_dumps,
)
_declare(
    "leaderless_quorums",
    "One row per interval longer than `bound_s` in which a majority of the KRaft voters ran and "
    "was connected, and no node was the leader. `campaigns` counts the attempts at an election.",
    why_empty=absences.of_quorum_states,
)
_declare(
    "coordinators",
    "One row per topic, if all transaction coordinators' logs were copied. They were copied after "
    "`asked_ns` and before the replicas.",
    without_rows=absences.of_coordinators,
)
_declare(
    "transactional_ids",
    "The coordinators' final state, one row per transactional id and topic: the partitions in its "
    "transaction, and the deadline for that to end (null if there is none or it is unknown).",
)
_declare(
    "loss_causes",
    "One row per event that can lose acknowledged records. It applies to records acknowledged "
    "from `since_ns`, invoked by `until_ns`, and at or above `cut_to` if that is known. Partition "
    "-1 means the whole topic.\n"
    "\n- cut_end: the log end offset before a fault truncated the log."
    "\n- cut_by, cut_at_utc: the broker and the time of a truncation; null for other events."
    "\n- words, cause_id: the text and id of its `LossCause`; null if the leaders are unknown."
    "\n- producer: it applies only to the records of this process; null for all."
    "\n- takes_a_copy: a fault destroyed data of one replica."
    "\n- leads_no_more: that replica certainly never led again, so no follower truncated to match "
    "it."
    "\n- destroys: faults had destroyed every copy that acks=all guarantees."
    "\n- is_reset: a follower truncated to its leader's log end without an epoch lookup."
    "\n- is_last_known: the leader was neither in the ISR nor eligible (KIP-966)."
    "\n- is_lead: another broker became the leader, and its log continues at `cut_to`."
    "\n- is_cut_later: it may have continued above that, because a fault truncated it afterwards."
    "\n- is_of_coordinator: it can lose the outcomes of transactions rather than records.",
    inputs=Input.ANY,
)
_declare(
    "commit_truncations",
    "One row per topic under test: when faults truncated any replica of the offsets topic.",
)
_declare(
    "group_ends",
    "The consumer group's position after the last heal, one row per partition. `partition` is "
    "null if the offsets were not fetched. `members` and `strangers` are separated by spaces, and "
    "null if there are none.",
    without_rows=Absence("the run has no consumer group with changing membership"),
)
_declare(
    "stuck_clients",
    "One row per client that made no progress on a healthy cluster. `kind` is that of "
    "`client-stuck`.",
    why_empty=absences.of_progress_watch,
)
_declare(
    "probes_behind",
    "One row per acknowledged commit of `age_coordinators`, at `offset`, for which a later read "
    "returned the lower offset `fetched`, or none.",
)
_declare(
    "error_windows",
    "One row per client and family of unexpected errors: the intervals in which faults explain it. "
    "`returned` is as in `clients`.",
    without_rows=missing("no client has a history"),
)
_declare(
    "late_requests",
    "One row per request of a client that a fault held and then delivered. The broker handled it "
    "between `delivered_ns` and `answered_ns`, which is far in the future if there was no "
    "response. It was held between `held_ns` and `held_by_ns`, which differ if the engine has its "
    "own clock. `cause` names it, for display.",
    inputs=Input.ANY,
)
_declare(
    "clients",
    "One row per client, with its exit. `copy_taken_ns` and `all_taken_ns` are when faults first "
    "truncated one replica, and all replicas, of the transaction log. The arrays are the "
    "intervals in which a node's clock was shifted, and by how much either way; then those in "
    "which a broker was silent. `deposed_ns` is when a coordinator that another had replaced "
    "rejected the client's EndTxn request, and `aborted_ns` when one that had aborted the "
    "transaction did. `returned` has the errors that `error_sweep` returned to it, each with the "
    "time until which it may report that error and, if the error is fatal, stop.",
    why_empty=absences.of_clients,
)
