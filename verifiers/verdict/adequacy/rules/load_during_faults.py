"""The rule `load-met-damage`."""

from collections.abc import Iterator

from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, named, rule, rule_result

FEWEST_ACKED = 100
"""The default minimum of acknowledged sends. No loss in 100 records still allows a loss rate of 3 %
at 95 % confidence (the rule of three)."""
LEAST_KEPT = 0.1
"""The minimum share of sends that must be acknowledged, or rejected as the contract requires."""


@rule("load-met-damage")
def load_met_damage(evidence: RunEvidence) -> RuleResult:
    """Sends were in flight during each fault, and acknowledged after the last one was healed.

    At least 100 sends were acknowledged, and at least a tenth of all sends were acknowledged or
    rejected for too few in-sync replicas. For a claim, only the minimum count applies.
    """
    counts = evidence.counts
    reasons = list(_too_few(evidence))
    attempted = dict(evidence.events.sends.attempted)
    figures = {
        "acked": counts.acked,
        "sends": counts.sends,
        "refused": evidence.events.sends.refused,
        "attempted": attempted,
        "acked_after_healing": evidence.events.sends.acked_after_healing,
    }
    faults = (*evidence.events.faults, *evidence.run.operations, *evidence.run.app_faults)
    if evidence.is_claim or not faults:
        return rule_result(reasons, **figures)
    # A request fault is confirmed only if it hit a request, and that request is its load.
    idle = [f for f in faults if not attempted.get(f.id) and not f.traits.hits_requests]
    if idle:
        reasons.append(
            f"Nothing was sent while {named(f'{f.name} ({f.id})' for f in idle)} was active, so "
            "the fault was not tested under load. Send faster, or hold faults longer."
        )
    if counts.acked and not evidence.events.sends.acked_after_healing:
        reasons.append(
            "Nothing was acknowledged after the last fault was healed, so recovery was not "
            "observed. Let the run last longer after its faults."
        )
    return rule_result(reasons, **figures)


def _too_few(evidence: RunEvidence) -> Iterator[str]:
    counts = evidence.counts
    recorded = evidence.run.info.fewest_acked
    fewest = FEWEST_ACKED if recorded is None else recorded
    if counts.acked == 0:
        yield "No record was acknowledged, so none could be lost."
    elif counts.acked < fewest:
        yield (
            f"Only {counts.acked:,} records were acknowledged, and a run needs at least "
            f"{fewest:,}. Run for longer, or send faster."
        )
    refused = evidence.events.sends.refused
    kept = counts.acked + refused
    if not evidence.is_claim and counts.acked and kept < LEAST_KEPT * counts.sends:
        yield (
            f"Of {counts.sends:,} sends only {counts.acked:,} were acknowledged and {refused:,} "
            "rejected, which barely tests the contract. Keep more brokers available, or leave more "
            "time between faults."
        )
