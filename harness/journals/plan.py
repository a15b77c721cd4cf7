"""The plan of a run, plan.json."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.core.support.input_limits import decode_json
from harness.journals.parsing import as_unreadable, parse
from harness.journals.records import optional
from harness.journals.run_dir import SCHEMA

PLAN = "plan.json"


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """A run's steps, as scenario files write them, and its group's membership changes."""

    schema: int = SCHEMA
    scenario: str
    seed: int
    duration_s: float
    max_at_once: int
    steps: tuple[Mapping[str, Any], ...]
    moves: tuple[object, ...] | None = optional()


@dataclass(frozen=True, slots=True, kw_only=True)
class _Step:
    id: str
    pattern: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class _Patterns:
    steps: tuple[_Step, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class PlannedStep:
    """`fault` and `target` each have a `name` and `parameters`."""

    id: str
    fault: Mapping[str, Any]
    target: Mapping[str, Any]
    hold_s: float
    dense: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class _PlannedSteps:
    steps: tuple[PlannedStep, ...] = ()


def read_plan_document(run_dir: Path) -> object:
    """Return plan.json as JSON data, or raise HistoryUnreadable."""
    with as_unreadable(f"{PLAN} cannot be read"):
        return decode_json((run_dir / PLAN).read_text(encoding="utf-8"))


def patterns_by_fault(run_dir: Path) -> dict[str, str]:
    """Return the pattern that each fault belongs to, by fault id, or raise HistoryUnreadable."""
    with as_unreadable(f"{PLAN} cannot be read"):
        plan = parse(_Patterns, read_plan_document(run_dir))
    return {step.id: step.pattern for step in plan.steps if step.pattern}


def steps_by_fault(run_dir: Path) -> dict[str, PlannedStep]:
    """Return the steps by fault id, or raise HistoryUnreadable."""
    with as_unreadable(f"{PLAN} cannot be read"):
        return {step.id: step for step in parse(_PlannedSteps, read_plan_document(run_dir)).steps}
