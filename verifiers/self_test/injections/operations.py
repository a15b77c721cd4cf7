"""Injected failures of operations: a change that never completes, and one that is lost."""

from dataclasses import asdict
from typing import Any

from harness.core.changes import Change, Reading
from harness.journals.operations import OPERATIONS_JOURNAL, Check
from harness.operations.change_checks import HEALTHY_BOUND_S
from verifiers.facts.features.operations import OPERATIONS
from verifiers.self_test.injection import InjectedChange, injected, injection
from verifiers.self_test.run_contents import AnomalyRow, first_of
from verifiers.self_test.run_copy import RunCopy

_SETTING = "made.up.setting"


@injection("operation-stuck", feature=OPERATIONS)
def never_applied(copy: RunCopy) -> InjectedChange:
    """Record an acknowledged topic setting that a healthy cluster never showed."""
    return _setting(copy, "operation-stuck", "not-applied", seen=(None,))


@injection("operation-lost", feature=OPERATIONS)
def reverted(copy: RunCopy) -> InjectedChange:
    """Record a topic setting that was read back once, and was gone at the end."""
    return _setting(copy, "operation-lost", "reverted", seen=("1", None))


@injection("operation-lost", "unchecked", feature=OPERATIONS)
def not_read_back(copy: RunCopy) -> InjectedChange:
    """Record a completed topic setting that was not read back at the end."""
    return _setting(copy, "operation-lost", "unchecked", seen=("1",))


def _setting(
    copy: RunCopy, anomaly: str, kind: str, *, seen: tuple[str | None, ...]
) -> InjectedChange:
    run, at_ns = copy.contents.run, copy.contents.after_ns
    topic = first_of(run.info.topic_names, "the run has no topic")
    change = Change(kind="topic_config", topic=topic, name=_SETTING, value="1")
    common = {"change": max(each.number for each in run.changes) + 1, "time_ns": at_ns}
    lines: list[dict[str, Any]] = [
        {
            **common,
            "event": "requested",
            "fault": run.changes[-1].fault_id,
            "state": asdict(change),
        },
        {**common, "event": "acknowledged", "attempts": 1},
    ]
    for place, value in enumerate(seen, start=1):
        check = Check(
            time_ns=at_ns + place,
            reading=Reading(value=value),
            healthy_s=0.0 if value else HEALTHY_BOUND_S,
            is_final=value is None,
        )
        lines.append({**common, "event": "checked", **asdict(check)})
    copy.add_lines(OPERATIONS_JOURNAL, lines)
    return injected(
        f"the acknowledged {change.what} was {kind}",
        AnomalyRow(anomaly=anomaly, topic=topic, kind=kind, detail={"what": change.what}),
    )
