"""The sections of verdict.json that `Report` offers as mappings.

docs/reference/run-folder.md has the keys.

The verdicts of earlier releases, and that of a run that was never verified, lack some keys.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NotRequired

# pydantic needs this TypedDict before Python 3.12.
from typing_extensions import TypedDict


class _Section(TypedDict):
    pass


# Reading a verdict keeps the keys that only another release writes.
_Section.__pydantic_config__ = {"extra": "allow"}  # type: ignore[attr-defined]


class RuleEntry(_Section, total=False):
    """The result of an evidence rule. `figures` are its own counts."""

    state: str
    reasons: Sequence[str]
    figures: Mapping[str, Any]


class SituationEntry(_Section, total=False):
    count: int
    faults: Sequence[str]
    first_s: float | None
    where: str | None


class ReplicaEntry(_Section, total=False):
    """One replica on a broker's disk. `epochs` has each leader epoch with its start offset."""

    leo: int | None
    high_watermark: int | None
    recovery_point: int | None
    log_start: int | None
    batches: int
    size_bytes: int
    epochs: Sequence[Sequence[int]]
    in_sync: bool | None
    leader: bool
    problem: str | None


class LostRange(_Section, total=False):
    """Lost records with one location and cause. Brokers and cuts are comma-separated lists."""

    topic: str
    partition: int | None
    first: int | None
    last: int | None
    count: int
    held_by: str | None
    lacking: str | None
    cut_by: str | None
    cut_to: str | None
    cut_at_utc: str | None
    cut_epoch: str | None
    lost_by: str | None
    cause_id: int | None


class LocatedRecords(_Section, total=False):
    """Of the `lost` records, `held` are on some disk, `gone` on none; `unplaced` have no offset."""

    lost: int
    held: int
    gone: int
    unplaced: int
    causes: Mapping[str, int]
    stretches: Sequence[LostRange]


class ReplicasSection(_Section, total=False):
    """`brokers` has the replicas by node id and partition name."""

    compared: bool
    cuts: int
    brokers: Mapping[str, Mapping[str, ReplicaEntry]]
    located: LocatedRecords


class ReactionTimes(_Section, total=False):
    """Seconds until a fault's victims left their ISRs, were replaced as leaders, and rejoined."""

    shrink_s: float | None
    elect_s: float | None
    recover_s: float | None


class ControllerEntry(_Section):
    at_utc: str
    node: int
    epoch: int


class RecoveryEntry(_Section):
    bound_s: float
    took_s: float
    whole: bool


class ReplicaLag(_Section, total=False):
    records: int
    broker: int
    topic: str
    partition: int
    at_ns: int


class ClockStepEntry(_Section):
    at_s: float
    by_s: float


class MachineEntry(_Section):
    stalled_s: float
    overloaded_s: float
    clock_steps: Sequence[ClockStepEntry]


class TimelineSection(_Section, total=False):
    source: str
    samples: int
    changes: int
    judged_s: Mapping[str, float]
    recovery: RecoveryEntry | None
    controllers: Sequence[ControllerEntry]
    faults: Mapping[str, ReactionTimes]
    widest_lag: ReplicaLag | None
    machine: MachineEntry


class LongestGap(_Section, total=False):
    """The longest time without an acknowledgement on a partition."""

    topic: str
    partition: int
    gap_s: float
    from_s: float


class LivenessSection(_Section, total=False):
    verdict: str
    bound_s: float | None
    judged_s: float
    widest: LongestGap | None
    outages: dict[str, list[LongestGap]]


class UnknownCause(_Section):
    """How many sends and transactions an error left without a known outcome."""

    error: str | None
    sends: int
    txns: int


class UnknownCauses(_Section, total=False):
    """The number of `distinct` errors, and the most frequent ones."""

    distinct: int
    causes: Sequence[UnknownCause]


MetricsSection = TypedDict("MetricsSection", {"info-txn-causes": UnknownCauses}, total=False)


class GroupSection(_Section, total=False):
    """`moves` counts the planned membership changes, and `seen` the confirmed ones by kind."""

    name: str
    assignor: str
    commits: str
    seen: Mapping[str, int]
    moves: int
    rebalances: int
    processed: int
    caught_up: bool


class AppCause(_Section):
    """The violations of one anomaly and kind that are nearest to one fault, or near none.

    `group` has committed past them, and `was_committed` means that it had when the fault hit.
    `missing_from` and `pending_in` are the details of `app-missing`. `own_stop`, `is_partial`,
    `is_calm`, `is_overwritten` and `is_reset` are as in `harness.core.app.advice.Symptom`. In a
    pipeline, `stage` has caused them.
    """

    anomaly: str
    kind: str
    count: int
    fault_id: str | None
    fault: str | None
    group: str | None
    was_committed: bool
    missing_from: NotRequired[str | None]
    pending_in: NotRequired[str | None]
    own_stop: NotRequired[str | None]
    is_partial: NotRequired[bool]
    is_calm: NotRequired[bool]
    is_overwritten: NotRequired[bool]
    is_reset: NotRequired[bool]
    stage: NotRequired[str]


class CaseResult(_Section):
    """A case of the checklist. `violations` counts the forbidden ones in its time by anomaly.

    `state` is passed, failed, not reached, not tried, left out or not applicable. A case whose
    fault on the brokers was imitated has `imitation`, with the number of the program's records that
    the gateway has acknowledged and `dropped`. `lane` has tried it, if any has. In a pipeline, it
    was tried on one `stage`, or else once for all.
    """

    name: str
    what: str
    state: str
    reason: str
    faults: Sequence[str]
    violations: Mapping[str, int]
    imitation: NotRequired[Mapping[str, int]]
    lane: NotRequired[int]
    stage: NotRequired[str]


class LaneTotals(_Section):
    """The inputs and the confirmed faults of the lanes, which the other figures leave out."""

    inputs: int
    arrived: int
    faults: int


class DifferentRow(_Section):
    """A row in which two results differ, for display. `kind` is that of `app-result`."""

    row: str
    kind: str
    expected: str
    actual: str
    difference: str


class OutputCheck(_Section):
    """Which damage to the baseline's `records` of an `output` the queries have `noticed`.

    A damage is "emptied", "removed" for one record, "removed-earlier" for the first one,
    "repeated", or "changed" and the name of a field. An output is damaged only if it has records,
    and `is_read` by a query.
    """

    output: str
    records: int
    is_read: bool
    noticed: Sequence[str]
    unnoticed: Sequence[str]


class ResultSection(_Section):
    """What the `queries` gave in a number of `comparisons`.

    The last one `expected` that many rows. Of all rows, `wrong` had a difference that the guarantee
    does not permit, and `left` still had it at the end. `wrong_at_ns` are the comparisons that
    found new ones, and `rows` are some from the first case or comparison that had any.
    """

    queries: Mapping[str, str]
    comparisons: int
    expected: int
    wrong: int
    left: NotRequired[int]
    wrong_at_ns: NotRequired[Sequence[int]]
    rows: Sequence[DifferentRow]
    outputs: NotRequired[Sequence[OutputCheck]]


class AppSection(_Section, total=False):
    """Of the `inputs` that the program had to process, `arrived` are in the `required` outputs.

    A row of `latencies` is the start and width of a bin in seconds, and the p50, p95 and p99 of the
    time from a send to its first output in milliseconds. `stages` counts by name the inputs that
    `entered` and `left` each stage of a pipeline, and those that it has `lost` and `repeated`.
    """

    guarantee: str
    ordered: bool
    inputs: int
    arrived: int
    required: Sequence[Sequence[str]]
    reads_from_start: bool
    by_output: Mapping[str, int]
    repeated: int
    not_due: int
    lost_by_kafka: int
    causes: Sequence[AppCause]
    cases: Sequence[CaseResult]
    lanes: LaneTotals
    stages: Mapping[str, Mapping[str, int]]
    result: ResultSection
    settings: Mapping[str, Any]
    latencies: Sequence[Sequence[float]]


class MirrorSection(_Section, total=False):
    """When the source was lost, `copied` of its committed records had a copy, and `uncopied` none.

    `groups` has by name how many records each has `skipped` on the target, and has `read_again`,
    and in how many `untranslated` partitions it got no offset. The user's file has `untested` flows
    and keys.
    `synced_offsets` are the commits of MirrorMaker there. It was restarted for its `failed_tasks`.
    """

    release: str
    is_exactly_once: bool
    copied: int
    uncopied: int
    groups: Mapping[str, Mapping[str, int]]
    syncs: int
    checkpoints: int
    synced_offsets: int
    failed_tasks: int
    untested: Sequence[str]
