"""The stages of a pipeline, as text."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from harness.core.app.outputs import output_text
from harness.journals.verdict_sections import AppCause
from verifiers.report import units
from verifiers.report.model import RunRecord
from verifiers.verdict.app_cases import ruled


@dataclass(frozen=True, slots=True, kw_only=True)
class StageBox:
    """One stage of the drawing. `counts` are by label, and `settings` are those of its clients."""

    name: str
    inputs: str
    outputs: str
    guarantee: str
    settings: str
    counts: dict[str, int]
    is_blamed: bool

    @property
    def line(self) -> str:
        counts = ", ".join(f"{units.count(n)} {label}" for label, n in self.counts.items())
        return f"stage {self.name} ({self.inputs} → {self.outputs}, {self.guarantee}): {counts}"


def boxes(record: RunRecord) -> list[StageBox]:
    app, section = record.app, record.report.app
    blamed = {cause.get("stage") for cause in ruled(section, record.report.anomalies, "forbidden")}
    return [
        StageBox(
            name=name,
            inputs=", ".join(output_text([each]) for each in own.spec.inputs),
            outputs=", ".join(output_text([each]) for each in own.spec.outputs),
            guarantee=own.spec.guarantee,
            settings=str(own.profile),
            counts=dict(counts),
            is_blamed=name in blamed,
        )
        for name, counts in section.get("stages", {}).items()
        for own in ([app.of_stage(name)] if app else [])
    ]


def blame(causes: Sequence[AppCause]) -> str:
    """Return a sentence that names the stages of some violations; empty without any."""
    counts = Counter[str]()
    for cause in causes:
        counts[cause.get("stage") or ""] += cause["count"]
    if not any(counts):
        return ""
    if len(counts) == 1:
        return f" Caused by the stage {next(iter(counts))}."
    listed = (f"{name or 'an unknown stage'} ({units.count(n)})" for name, n in counts.items())
    return f" Caused by {', '.join(listed)}."
