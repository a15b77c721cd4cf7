"""The frame `operation_changes`: whether each acknowledged change completed, and lasted."""

from dataclasses import asdict, dataclass, replace

from harness.core.changes import format_value
from harness.journals.operations import Check, RequestedChange
from harness.operations.change_checks import HEALTHY_BOUND_S
from verifiers.facts.features.feature import FeatureFrames, FeatureInputs, feature
from verifiers.run_folder.folder import RunInput
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import DOUBLE, INT, LONG, TEXT, struct

OPERATIONS = "operations"

CHANGES_SCHEMA = struct(
    topic=TEXT,
    partition=INT,
    fault=TEXT,
    what=TEXT,
    requested=TEXT,
    stuck=TEXT,
    lost=TEXT,
    time_ns=LONG,
    seen=TEXT,
    healthy_s=DOUBLE,
)
"""One row per acknowledged change. `topic` is empty for a broker or a feature."""

_AFTERMATH_NS = 30_000_000_000
"""How long after its heal a fault can still move leadership, as old sessions expire."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The kind of `operation-stuck` or `operation-lost`, if any, and the check that shows it."""

    stuck: str | None = None
    lost: str | None = None
    time_ns: int | None = None
    seen: str | None = None
    healthy_s: float | None = None


@feature(
    OPERATIONS,
    applies=lambda run: any(each.is_acknowledged for each in run.changes),
    absent="no operation changed the cluster",
)
def operations(inputs: FeatureInputs) -> FeatureFrames:
    """The changes that operations requested, and what was read back."""
    rows = []
    for member in inputs.members:
        for requested in (each for each in member.run.changes if each.is_acknowledged):
            change = requested.change
            row = {
                "topic": member.named(change.topic),
                "partition": change.partition,
                "fault": requested.fault_id,
                "what": change.what,
                "requested": format_value(change.value),
                **asdict(outcome_of(requested, member.run)),
            }
            rows.append(tuple(row[name] for name in CHANGES_SCHEMA.names))
    return FeatureFrames(
        by_name={"operation_changes": frame_of(inputs.spark, rows, CHANGES_SCHEMA)}
    )


def outcome_of(requested: RequestedChange, run: RunInput) -> Outcome:
    """Return what the checks of an acknowledged change show."""
    completed_ns = requested.completed_ns
    if completed_ns is None:
        stuck, check = _stuck(requested, run)
        outcome = Outcome(stuck=stuck)
    else:
        lost, check = _lost(requested, run, completed_ns)
        outcome = Outcome(lost=lost)
    if check is None:
        return replace(outcome, time_ns=requested.responded_ns)
    seen = format_value(check.reading.value) if check.reading else None
    return replace(outcome, time_ns=check.time_ns, seen=seen, healthy_s=check.healthy_s)


def _stuck(requested: RequestedChange, run: RunInput) -> tuple[str | None, Check | None]:
    # A late attempt of an earlier request may have replaced the value before it was read.
    checks = [
        check
        for check in requested.checks
        if not (
            check.reading and any(late.is_met_by(check.reading.value) for late in requested.late)
        )
    ]
    for check in checks:
        if check.reading and _is_conclusive(check) and not _was_disturbed(requested, run, check):
            return ("in-progress" if check.reading.is_pending else "not-applied"), check
    # A cancelled reassignment is never checked, and an election that was missed is repeated.
    is_replaced = requested.is_superseded and not (checks and requested.change.is_durable)
    if is_replaced or (requested.checks and not checks) or run.info.state != "complete":
        return None, None
    last = checks[-1] if checks else None
    return (
        "catching-up" if last and last.reading and last.reading.is_copying else "unchecked"
    ), last


def _lost(
    requested: RequestedChange, run: RunInput, completed_ns: int
) -> tuple[str | None, Check | None]:
    later = [check for check in requested.checks if check.time_ns > completed_ns]
    wrong = [c for c in later if c.reading is None or not requested.allows(c.reading.value)]
    if conclusive := [check for check in wrong if check.reading and _is_conclusive(check)]:
        return "reverted", conclusive[0]
    if later and later[-1] in wrong:
        return "unchecked", later[-1]
    must_last = requested.change.is_durable and not requested.is_superseded
    if must_last and run.info.state == "complete" and not requested.checks[-1].is_final:
        return "unchecked", None
    return None, None


def _is_conclusive(check: Check) -> bool:
    return check.healthy_s >= HEALTHY_BOUND_S


def _was_disturbed(requested: RequestedChange, run: RunInput, check: Check) -> bool:
    """Return whether a fault can have deposed an elected leader before the metadata was read."""
    return not requested.change.is_durable and any(
        fault.victims
        and fault.decided_ns <= check.time_ns
        and requested.requested_ns - _AFTERMATH_NS <= fault.end_ns
        for fault in run.decided_faults
    )
