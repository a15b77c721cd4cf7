"""Limits the thread delays of a scenario to some of the points that they hit."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Any

from harness.core.hit import POINT_HITS
from harness.core.scenario import Scenario, Step
from harness.core.schedule import explicit_steps, schedule_of
from harness.core.support.input_limits import MAX_VALUE_CHARS
from harness.journals.verdict import Report


def points_hit(report: Report) -> tuple[str, ...]:
    """Return the points at which a run delayed threads, sorted by name."""
    heals = (fault.evidence.get("heal", {}).get("details", {}) for fault in report.faults)
    return tuple(sorted({point for details in heals for point in details.get(POINT_HITS, ())}))


def classes_of(points: Sequence[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(point.partition(".")[0] for point in points))


def points_in(classes: Collection[str], points: Sequence[str]) -> tuple[str, ...]:
    return tuple(point for point in points if point.partition(".")[0] in classes)


def with_only(scenario: Scenario, names: Sequence[str]) -> Scenario | None:
    """Return None if the scenario delays no thread, or a scenario file cannot hold the names."""
    steps, only = explicit_steps(scenario.schedule) or (), "+".join(names)
    if len(only) > MAX_VALUE_CHARS // 2 or not any(map(_can_be_limited, steps)):
        return None
    narrowed = [_limited(step, only) if _can_be_limited(step) else step for step in steps]
    return replace(scenario, schedule=schedule_of(narrowed))


def _can_be_limited(step: Step) -> bool:
    return step.track == "delays" and hasattr(step.fault, "only")


def _limited(step: Step, only: str) -> Step:
    fault: Any = step.fault
    return replace(step, fault=replace(fault, only=only))
