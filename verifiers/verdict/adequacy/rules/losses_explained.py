"""The rule `losses-explained`."""

from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, not_applicable, rule, rule_result


@rule("losses-explained")
def losses_explained(evidence: RunEvidence) -> RuleResult:
    """Every lost record is attributed to an event on its partition that can have lost it.

    After the record was sent, a new leader's log continued at or below it or held another record at
    its offset, or a log was truncated there. Under acks=0, any fault on one of its replicas counts.
    A loss without such a cause, or of a record that is still on every disk, is permitted by no
    contract. No loss can be explained if the leadership history is unknown.
    """
    kinds = {k: n for (name, k), n in evidence.found.counts.items() if name == "lost-write"}
    lost = sum(kinds.values())
    if not lost:
        return not_applicable("No acknowledged record was lost.")
    unexplained = kinds.get("unexplained", 0) + kinds.get("unread", 0)
    is_known = bool(evidence.events.timeline.states)
    reasons = (
        []
        if is_known
        else [
            f"{lost:,} acknowledged records were lost, and the cause cannot "
            "be determined because the "
            "leadership history of their partitions is unknown."
        ]
    )
    if unexplained and is_known:
        reasons.append(
            f"{unexplained:,} of {lost:,} lost records have no known cause, which no contract "
            "permits."
        )
    return rule_result(reasons, lost=lost, explained=lost - unexplained if is_known else 0)
