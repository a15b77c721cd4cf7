"""How often each invariant of the replication protocol was checked, as text."""

from harness.core.support.grouping import by_key
from verifiers.facts.features.invariants import NOT_CHECKED
from verifiers.facts.invariants.findings import Invariant
from verifiers.report import units
from verifiers.report.model import RunRecord

_LABELS = {
    Invariant.WATERMARK: "high watermark",
    Invariant.COMPLETENESS: "complete replicas",
    Invariant.MEMBERSHIP: "elections and ISRs",
    Invariant.TRUNCATION: "truncations",
    Invariant.REMOVAL: "removals",
    Invariant.QUORUM: "quorum",
    Invariant.DERIVED_STATE: "derived state",
}


def invariants_line(record: RunRecord) -> str:
    """Return one line; empty for a run that has not recorded its replicas."""
    figures = record.report.adequacy.get("invariants-checked", {}).get("figures") or {}
    checked = [f"{text} {units.count(n)}" for i, text in _LABELS.items() if (n := figures.get(i))]
    others = by_key(
        (each for each in _LABELS if not figures.get(each)),
        lambda each: figures.get(NOT_CHECKED, {}).get(each),
    )
    not_checked = [
        ", ".join(_LABELS[each] for each in group) + (f" ({reason})" if reason else "")
        for reason, group in others.items()
    ]
    line = f"invariants, by transitions checked: {', '.join(checked) or 'none'}"
    return (line + f"; not checked: {', '.join(not_checked)}" * bool(others)) * bool(figures)


def is_history(name: str, value: str) -> bool:
    """Return whether a detail of a violation has the steps that broke an invariant."""
    return name == "steps" and value.startswith("[[")
