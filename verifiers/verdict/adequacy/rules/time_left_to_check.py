"""The rule `time-left-to-check`."""

from verifiers.run_folder.folder import RunInput
from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, not_applicable, rule, rule_result

MIN_SHARE = 0.2

_PURPOSES = {
    "consumer_group": ("consume-skip", "consume-repeat", "lost-commit", "double-owner"),
    "share_group": (
        "share-undelivered", "share-redelivery", "share-double-lock", "share-delivery-count",
    ),
    "compacted": ("lost-last-value", "deleted-key-returned"),
    "retention": ("unjustified-deletion", "undeleted-record", "wrong-offset-reset"),
}  # fmt: skip
"""The checkers that each workload exists for."""


@rule("time-left-to-check")
def time_left_to_check(evidence: RunEvidence) -> RuleResult:
    """Each checker that the workload exists for could have failed in 20 % of the load or more.

    For the rest of the time, a fault or an election would have excused what it found.
    """
    shares = {
        name: evidence.checked_shares[name]
        for name in _purposes(evidence.run)
        if name in evidence.checked_shares
    }
    if evidence.is_claim or not shares:
        return not_applicable("No checker that this workload exists for depends on windows.")
    reasons = [
        f"The checker {name} could have failed in only {share:.0%} of the load, because faults and "
        "elections excuse the rest. Use a longer --gap, or fewer faults."
        for name, share in shares.items()
        if share < MIN_SHARE
    ]
    return rule_result(reasons, **shares)


def _purposes(run: RunInput) -> tuple[str, ...]:
    is_static = run.group and run.group.membership and run.group.membership.static
    return (*_PURPOSES.get(run.info.workload, ()), *(["static-reassignment"] if is_static else []))
