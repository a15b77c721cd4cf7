"""The rule `checkers-ran`."""

from collections.abc import Mapping, Sequence

from harness.core.support.grouping import by_key
from verifiers.checks.selection import COULD_NOT_RUN, CRASHED, NOT_CHECKED, RAN, SKIPPED, Decision
from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, rule, rule_result


@rule("checkers-ran")
def checkers_ran(evidence: RunEvidence) -> RuleResult:
    """Every checker that this run needs has run.

    A checker is skipped if the run has nothing for it to check, such as transactions, or if its
    condition rules out its anomaly. It "could not run" if evidence that it needs is missing. It
    is "not checked" if a user's cluster has that evidence in a form that cannot be read. Both break
    the rule, unless `--skip` names the checker, which is then "left out".
    """
    return result_of(evidence.found.decisions, evidence.found.crashes)


def result_of(decisions: Mapping[str, Decision], crashes: Sequence[str]) -> RuleResult:
    """Return the rule's result for a run or an op history."""

    def whys(state: str) -> dict[str, str]:
        return {name: each.why for name, each in decisions.items() if each.state == state}

    could_not = whys(COULD_NOT_RUN)
    lacking = could_not | whys(NOT_CHECKED)
    reasons = [
        f"The checker{'s' * (len(names) > 1)} {', '.join(names)} could not run: {why}. To leave "
        f"{'them' if names[1:] else 'it'} out, add --skip {','.join(names)}."
        for why, names in by_key(lacking, lacking.__getitem__).items()
    ]
    return rule_result(
        [*reasons, *crashes],
        ran=len(whys(RAN)),
        skipped=whys(SKIPPED),
        ruled_out=[name for name in whys(SKIPPED) if decisions[name].is_checked],
        could_not_run=could_not,
        crashed=list(whys(CRASHED)),
    )
