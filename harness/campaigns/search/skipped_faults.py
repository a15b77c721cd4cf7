"""The faults that a search's runs had to skip, and that it therefore stops choosing."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from harness.campaigns.search.sampled_settings import Flags
from harness.campaigns.shared.scenario_result import ScenarioResult
from harness.configuration.descriptions import parse_fault, split_calls
from harness.core.fault import describe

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


def fault_names(flags: Flags) -> set[str]:
    """Return the names of the faults that the flags list."""
    return {_name(fault) for flag in _FAULT_LISTS for fault in _listed(flags, flag)}


def without_faults(flags: Flags, names: Collection[str]) -> Flags:
    """Return the user's flags without these faults, unless a list would become empty."""
    kept = dict(flags)
    for flag in _FAULT_LISTS if names else ():
        faults = _listed(flags, flag)
        others = [fault for fault in faults if _name(fault) not in names]
        if 0 < len(others) < len(faults):
            kept[flag] = ",".join(others) if isinstance(flags[flag], str) else others
    return kept


def _listed(flags: Flags, flag: str) -> Sequence[Any]:
    """Return the faults of a flag: texts from the command line, or also mappings from a file."""
    given = flags.get(flag) or ()
    return split_calls(given) if isinstance(given, str) else given


def _name(fault: str | Mapping[str, Any]) -> str:
    return str(describe(parse_fault(fault))["name"])
