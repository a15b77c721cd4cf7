"""The rule `flush-exercised`."""

from verifiers.facts.features.flushes import FLUSHES, workload_setting
from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, not_applicable, rule, rule_result


@rule("flush-exercised")
def flush_exercised(evidence: RunEvidence) -> RuleResult:
    """With `--flush-every` a flush returned, and with `--split-batches` a batch was split."""
    figures = evidence.figures.get(FLUSHES)
    if figures is None:
        return not_applicable("No producer calls flush.")
    reasons = []
    if not figures["flushes"]:
        reasons.append("No flush returned. Lower --flush-every, or run for longer.")
    elif workload_setting(evidence.run, "split_batches") and not figures["splits"]:
        reasons.append(
            "No producer split a batch. Raise --rate or --flush-every, or run for longer."
        )
    return rule_result(reasons, **figures)
