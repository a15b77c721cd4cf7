"""Combines the rules for an anomaly's kinds into one finding, keeping the rulings apart."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from verifiers.checks.checker import CHECKERS
from verifiers.checks.execution import CheckResults
from verifiers.oracle.rules import ContractRule
from verifiers.run_folder.causes import LossCause
from verifiers.run_folder.result import RULINGS, AnomalyFinding, FindingPart

_MAX_CAUSES_LISTED = 3


def finding_of(
    name: str,
    rules: Mapping[str | None, ContractRule],
    found: CheckResults,
    loss_causes: Sequence[LossCause],
) -> AnomalyFinding:
    """Return the finding of an anomaly, given the rule for each of its kinds that was found."""
    checker = CHECKERS[name]
    counts = {kind or "": found.counts[name, kind] for kind in rules}
    count = sum(counts.values())
    worst, *others = [
        _part(name, ruling, same, found)
        for ruling in RULINGS
        if (same := {kind: rule for kind, rule in rules.items() if rule.ruling.lower() == ruling})
    ]
    if sentences := _loss_sentences(loss_causes):
        # Causes are counted without regard to rulings.
        scope = [f"Causes, for all {count:,} lost records:"] if others else []
        worst = replace(worst, why=" ".join([worst.why, *scope, *sentences]))
    ranks = {kind: rank for rank, part in enumerate((worst, *others)) for kind in part.kinds}
    first_ns, last_ns = found.times.get(name, (None, None))
    return AnomalyFinding(
        count=count,
        permitted=worst.ruling == "permitted",
        undecided=worst.ruling == "unknown",
        why=worst.why,
        permits=worst.permits,
        kinds=counts,
        examples=tuple(
            sorted(found.examples.get(name, ()), key=lambda each: ranks.get(each.kind or "", 0))
        ),
        severity=checker.severity.value,
        phrase=checker.phrase(count, rules),
        means=checker.chapter.means,
        first_ns=first_ns,
        last_ns=last_ns,
        forbidden_kinds=worst.kinds if worst.ruling == "forbidden" else (),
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
    name: str, ruling: str, rules: Mapping[str | None, ContractRule], found: CheckResults
) -> FindingPart:
    times = [found.kind_times[name, kind] for kind in rules if (name, kind) in found.kind_times]
    return FindingPart(
        ruling=ruling,
        kinds=tuple(kind or "" for kind in rules),
        why=" ".join(dict.fromkeys(str(rule.why) for rule in rules.values())),
        permits=" and ".join(dict.fromkeys(r.permits for r in rules.values() if r.permits)),
        phrase=CHECKERS[name].phrase(sum(found.counts[name, kind] for kind in rules), rules),
        first_ns=min((first_ns for first_ns, _ in times), default=None),
        last_ns=max((last_ns for _, last_ns in times), default=None),
    )


def _loss_sentences(causes: Sequence[LossCause]) -> list[str]:
    sentences = [cause.summary for cause in causes[:_MAX_CAUSES_LISTED]]
    more = sum(cause.count for cause in causes[_MAX_CAUSES_LISTED:])
    return [*sentences, f"{more:,} more lost to other causes."] if more else sentences
