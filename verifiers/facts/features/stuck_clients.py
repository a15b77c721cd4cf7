"""The frame `stuck_clients`: the clients that the run found to make no progress."""

from harness.journals.clients import StuckClient
from verifiers.facts.features.feature import FeatureFrames, FeatureInputs, feature
from verifiers.facts.timeline.late_requests import delivered_late
from verifiers.facts.timeline.returned_errors import errors_of
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.shared_job import JobRun, number_of
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import DOUBLE, INT, LONG, TEXT, struct

STUCK = "stuck_clients"
STUCK_SCHEMA = struct(
    topic=TEXT, partition=INT, process=INT, kind=TEXT, task=TEXT, partitions=TEXT, time_ns=LONG,
    since_ns=LONG, waited_s=DOUBLE, limit_s=DOUBLE, stacks=TEXT,
)  # fmt: skip

_STARVED_SHARE = 0.75
"""A thread that waits for a CPU for this share of the time may be unable to meet its timeouts."""


@feature(STUCK, applies=lambda run: bool(run.stuck_clients), absent="no client was stuck")
def stuck_clients(inputs: FeatureInputs) -> FeatureFrames:
    """The lines of stuck-clients.jsonl."""
    failures = inputs.frames["broker_failures"].select("topic", "from_ns").collect()

    def follows_failure(stuck: StuckClient, member: JobRun) -> bool:
        return any(number_of(t) == member.number and ns <= stuck.time_ns for t, ns in failures)

    rows = [
        (
            member.named(stuck.topic), next(iter(stuck.partitions), None),
            member.numbered(stuck.process),
            _kind(stuck, member.run, follows_failure=follows_failure(stuck, member)),
            stuck.task,
            ",".join(map(str, stuck.partitions)) or None, stuck.time_ns, stuck.since_ns,
            stuck.waited_s, stuck.limit_s, stuck.stacks,
        )
        for member in inputs.members
        for stuck in member.run.stuck_clients
    ]  # fmt: skip
    return FeatureFrames(by_name={STUCK: frame_of(inputs.spark, rows, STUCK_SCHEMA)})


def _kind(stuck: StuckClient, run: RunInput, *, follows_failure: bool) -> str:
    if stuck.waited_s < stuck.limit_s:
        return "unfinished"
    if stuck.cpu_wait_share >= _STARVED_SHARE:
        return "starved"
    if follows_failure:
        return "broker-failed"
    if any(
        error["stop_ns"] and error["from_ns"] <= stuck.time_ns and stuck.since_ns <= error["to_ns"]
        for error in errors_of(run.decided_faults, stuck.process)
    ):
        return "injected"
    earlier = (fault for fault in run.decided_faults if fault.decided_ns <= stuck.time_ns)
    if any(fault.traits.destroys_data or fault.traits.damages_data for fault in earlier):
        return "damaged"
    if stuck.task == "transaction" and any(map(delivered_late, run.decided_faults)):
        return "late"
    return stuck.task
