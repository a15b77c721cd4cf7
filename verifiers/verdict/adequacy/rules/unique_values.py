"""The rule `one-value-one-fate`."""

from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, rule, rule_result


@rule("one-value-one-fate")
def one_value_one_fate(evidence: RunEvidence) -> RuleResult:
    """Every value was sent once, by one client, and has one outcome.

    If a value was sent or acknowledged twice, its presence in the log cannot be matched to a send.
    """
    twice = evidence.counted.fates.twice
    reasons = (
        [
            f"{twice:,} values have more than one outcome, or were sent by "
            "more than one client: the "
            "history contradicts itself. Look at history/send."
        ]
        if twice
        else []
    )
    return rule_result(reasons, sent_more_than_once=twice)
