"""Removed functions that have no successor with the same parameters."""

import importlib
from collections.abc import Callable, Iterable, Mapping
from typing import Any

DataFrame = Any
"""Only the verifier may import PySpark."""

_LEGACY_CHECKERS = "verifiers.op_history.legacy_checkers"


def session_timeout(kafka: str, seconds: float) -> dict[str, str]:
    spec = importlib.import_module("harness.core.deployment.spec").ClusterSpec(kafka=kafka)
    return dict(
        importlib.import_module("harness.core.kafka.time_limits").session_timeout(spec, seconds)
    )


def op_checker(anomaly: str) -> Callable[[Callable[..., DataFrame]], Callable[..., DataFrame]]:
    return importlib.import_module(_LEGACY_CHECKERS).op_checker(anomaly)  # type: ignore[no-any-return]  # imported lazily


def op_offences(frame: DataFrame, **columns: object) -> DataFrame:
    return importlib.import_module(_LEGACY_CHECKERS).op_offences(frame, **columns)


def unexcused(turns: DataFrame, events: DataFrame) -> DataFrame:  # noqa: ARG001 (the released signature)
    """Return `turns`, which no longer holds the rows that a seek or a rebalance excuses."""
    return turns


def passed_over(turns: DataFrame, log: DataFrame) -> DataFrame:  # noqa: ARG001 (the released signature)
    """Return the turns that skipped known records; `turns` now has the column `skipped`."""
    return turns.where("skipped > 0")


def fatal_cause(error: object) -> object:
    return importlib.import_module("workloads.clients.errors").underlying_error(None, error)


def parse_faults(
    lines: Iterable[Mapping[str, Any]], *, source: str = "faults.jsonl", skip_invalid: bool = False
) -> tuple[object, ...]:
    faults = importlib.import_module("harness.journals.faults")
    parsing = importlib.import_module("harness.journals.parsing")
    events = []
    for number, line in enumerate(lines, start=1):
        try:
            with parsing.as_unreadable(f"{source}, line {number} is not a fault event"):
                events.append(parsing.parse(faults.FaultEvent, line))
        except importlib.import_module("harness.core.errors").HistoryUnreadable:
            if not skip_invalid:
                raise
    return tuple(faults.combined(events))
