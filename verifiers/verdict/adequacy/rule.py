"""The registry of adequacy rules, and their results."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from harness.core.support.registry import Registry
from harness.journals.verdict_sections import RuleEntry
from verifiers.verdict.adequacy.evidence import RunEvidence

MAX_NAMED = 5
"""The most partitions, clients or faults that one sentence lists."""


class RuleState(StrEnum):
    """Whether a run's evidence satisfies a rule."""

    HELD = "held"
    BROKEN = "broken"
    NOT_APPLICABLE = "not applicable"


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleResult:
    """The result of one rule.

    `reasons` explain why it is broken or not applicable. `figures` are its counts, as JSON values.
    """

    state: RuleState
    reasons: tuple[str, ...] = ()
    figures: Mapping[str, Any] = field(default_factory=dict)

    def to_json(self) -> RuleEntry:
        """Return the rule's entry in verdict.json."""
        return {
            "state": str(self.state),
            "reasons": list(self.reasons),
            "figures": dict(self.figures),
        }


def rule_result(reasons: Iterable[str], **figures: Any) -> RuleResult:  # noqa: ANN401  (JSON values)
    """Return a result that is broken if there are any reasons, and held otherwise."""
    why = tuple(reasons)
    return RuleResult(
        state=RuleState.BROKEN if why else RuleState.HELD, reasons=why, figures=figures
    )


def not_applicable(why: str) -> RuleResult:
    """Return the result of a rule that does not apply to this run."""
    return RuleResult(state=RuleState.NOT_APPLICABLE, reasons=(why,))


Rule = Callable[[RunEvidence], RuleResult]
"""A condition that a run's evidence must meet for a VALID verdict.

`kafka-chaos list rules` prints the first sentence of its docstring.
"""

RULES: Registry[Rule] = Registry("rule", "verifiers.verdict.adequacy.rules")
rule = RULES.register


def apply_rules(evidence: RunEvidence) -> dict[str, RuleResult]:
    return {name: RULES[name](evidence) for name in RULES}


def reasons_of(results: Mapping[str, RuleResult]) -> list[str]:
    return [
        reason
        for result in results.values()
        if result.state is RuleState.BROKEN
        for reason in result.reasons
    ]


def named(names: Iterable[object]) -> str:
    """List the first few names, as in "orders-0, orders-1 and 3 more"."""
    every = [str(name) for name in names]
    more = len(every) - MAX_NAMED
    shown = ", ".join(every[:MAX_NAMED])
    return f"{shown} and {more} more" if more > 0 else shown
