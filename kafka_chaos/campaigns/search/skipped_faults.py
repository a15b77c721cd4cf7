"""The faults that a search's runs had to skip, and that it therefore stops choosing."""

from collections.abc import Collection
from dataclasses import dataclass

from harness.core.settings.record import RunSettings
from harness.core.support.registry import registered_name
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult

_FAULT_LISTS = ("faults", "dense_faults")


@dataclass(frozen=True, slots=True, kw_only=True)
class SkippedFault:
    """A kind of fault that `runs` runs skipped; `reason` is that of the first.

    `never_injected` is false if some run confirmed it, so that the cause is not the machine.
    """

    name: str
    runs: int
    reason: str
    never_injected: bool

    def __str__(self) -> str:
        remark = " and never injected" if self.never_injected else ""
        runs = f"{self.runs:,} run{'s' * (self.runs != 1)}"
        return f"{self.name} was skipped in {runs}{remark}: {self.reason}"


def skipped_faults(results: Collection[ScenarioResult]) -> list[SkippedFault]:
    reasons: dict[str, list[str]] = {}
    for result in results:
        for name, reason in result.skipped.items():
            reasons.setdefault(name, []).append(reason)
    confirmed = {
        name for result in results for name, each in result.measured.faults.items() if each.proven
    }
    return [
        SkippedFault(
            name=name, runs=len(texts), reason=texts[0], never_injected=name not in confirmed
        )
        for name, texts in sorted(reasons.items())
    ]


def fault_names(settings: RunSettings) -> set[str]:
    return {registered_name(fault) for name in _FAULT_LISTS for fault in settings.get(name) or ()}


def without_faults(settings: RunSettings, names: Collection[str]) -> RunSettings:
    """Return the user's settings without these faults, unless a list would become empty."""
    for name in _FAULT_LISTS:
        if others := [f for f in settings.get(name) or () if registered_name(f) not in names]:
            settings = settings.replace(**{name: tuple(others)})
    return settings
