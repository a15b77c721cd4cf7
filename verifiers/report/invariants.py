"""How often each invariant of the replication protocol was checked, as text."""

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
    """Return one line; empty for a run that has no evidence for any."""
    entry = record.report.adequacy.get("invariants-checked")
    counts = {label: entry["figures"].get(name) for name, label in _LABELS.items() if entry}
    checked = ", ".join(f"{label} {units.count(n)}" for label, n in counts.items() if n)
    others = ", ".join(label for label, n in counts.items() if not n)
    return (
        checked
        and f"invariants, by transitions checked: {checked}{others and '; not checked: '}{others}"
    )


def is_history(name: str, value: str) -> bool:
    """Return whether a detail of a violation has the steps that broke an invariant."""
    return name == "steps" and value.startswith("[[")
