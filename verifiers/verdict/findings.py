"""Combines the rules for an anomaly's violations into one finding, keeping the rulings apart."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from harness.journals.reasons import LossCause
from harness.journals.verdict import (
    RULINGS,
    AnomalyFinding,
    FindingPart,
    ViolationExample,
    ViolationGroup,
)
from verifiers.checks.checker import CHECKERS
from verifiers.checks.execution import CheckResults, Group
from verifiers.oracle.rules import ContractRule

_MAX_CAUSES_LISTED = 3


def finding_of(
    name: str,
    rules: Mapping[Group, ContractRule],
    found: CheckResults,
    loss_causes: Sequence[LossCause],
) -> AnomalyFinding:
    """Return the finding of an anomaly, given the rule for each of its groups."""
    checker = CHECKERS[name]
    counts = {kind or "": found.counts[name, kind] for kind, _ in rules}
    count = sum(counts.values())
    worst, *others = [
        _part(name, ruling, same, found)
        for ruling in RULINGS
        if (same := {key: rule for key, rule in rules.items() if rule.ruling.lower() == ruling})
    ]
    if sentences := _loss_sentences(loss_causes):
        # Causes are counted without regard to rulings.
        scope = [f"Causes, for all {count:,} lost records:"] if others else []
        worst = replace(worst, why=" ".join([worst.why, *scope, *sentences]))

    def rank(example: ViolationExample) -> list[bool]:
        return [not part.has(example.kind, example.cause_code) for part in (worst, *others)]

    first_ns, last_ns = found.times.get(name, (None, None))
    return AnomalyFinding(
        count=count,
        permitted=worst.ruling == "permitted",
        undecided=worst.ruling == "unknown",
        why=worst.why,
        permits=worst.permits,
        kinds=counts,
        examples=tuple(sorted(found.examples.get(name, ()), key=rank)),
        severity=checker.severity.value,
        phrase=checker.phrase(count, [kind for kind, _ in rules]),
        means=checker.chapter.means,
        first_ns=first_ns,
        last_ns=last_ns,
        forbidden_kinds=tuple(worst.kinds) if worst.ruling == "forbidden" else (),
        parts=(worst, *others) if others else (),
    )


def other_counts(finding: AnomalyFinding) -> str:
    """Return what follows the count of the worst ruling: " (not counting 422 permitted)"."""
    counts = [
        f"{part.count:,} {'permitted' if part.permitted else 'undecided'}"
        for part in finding.by_ruling()[1:]
    ]
    return f" (not counting {' and '.join(counts)})" if counts else ""


def _part(
    name: str, ruling: str, rules: Mapping[Group, ContractRule], found: CheckResults
) -> FindingPart:
    of_anomaly = found.groups_of(name)
    groups = {group: of_anomaly[group] for group in rules}
    count = sum(each.count for each in groups.values())
    return FindingPart(
        ruling=ruling,
        groups=tuple(
            ViolationGroup(kind=kind or "", cause_code=cause_code, count=each.count)
            for (kind, cause_code), each in groups.items()
        ),
        why=" ".join(dict.fromkeys(str(rule.why) for rule in rules.values())),
        permits=" and ".join(dict.fromkeys(r.permits for r in rules.values() if r.permits)),
        phrase=CHECKERS[name].phrase(count, [kind for kind, _ in rules]),
        first_ns=min((g.first_ns for g in groups.values() if g.first_ns is not None), default=None),
        last_ns=max((g.last_ns for g in groups.values() if g.last_ns is not None), default=None),
    )


def _loss_sentences(causes: Sequence[LossCause]) -> list[str]:
    sentences = [cause.summary for cause in causes[:_MAX_CAUSES_LISTED]]
    more = sum(cause.count for cause in causes[_MAX_CAUSES_LISTED:])
    return [*sentences, f"{more:,} more lost to other causes."] if more else sentences
