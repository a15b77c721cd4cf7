"""Lines of operations.jsonl for synthetic runs."""

from dataclasses import asdict
from typing import Any

from harness.core.changes import Change, Value

S = 1_000_000_000
MOVE = Change(kind="replicas", topic="orders", partition=0, value=(4, 2, 3))


def seen(
    at_s: float, value: Value, *, healthy_s: float = 0, final: bool = False, **reading: bool
) -> dict[str, Any]:
    """Return a check. `reading` may set `is_copying` and `is_pending`."""
    return {
        "event": "checked",
        "time_ns": round(at_s * S),
        "healthy_s": healthy_s,
        "is_final": final,
        "reading": {"value": value, "is_copying": False, "is_pending": False, **reading},
    }


def unanswered(at_s: float) -> dict[str, Any]:
    return {**seen(at_s, None, final=True), "reading": None}


def requested(
    change: Change,
    *checks: dict[str, Any],
    number: int = 1,
    at_s: float = 10,
    response: str = "acknowledged",
    attempts: int = 1,
    fault: str = "1",
) -> list[dict[str, Any]]:
    """Return the lines of one change: its request, the response, and its checks."""
    common = {"change": number, "time_ns": round(at_s * S)}
    return [
        {**common, "event": "requested", "fault": fault, "state": asdict(change)},
        {**common, "event": response, "attempts": attempts},
        *({"change": number, **check} for check in checks),
    ]
