"""The rule `invariants-checked`."""

from harness.journals.replica_states import REPLICA_STATES
from verifiers.facts.features.invariants import INVARIANTS, NOT_RECORDED
from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, not_applicable, rule, rule_result


@rule("invariants-checked")
def invariants_checked(evidence: RunEvidence) -> RuleResult:
    """If a run recorded the states of its replicas, it has those of every node, and its log.

    The figures count the transitions on which each invariant was checked. An invariant with a count
    of 0 is not checked, for the reason in `not_checked`. The other checkers still find the
    consequences of a violation.
    """
    if INVARIANTS not in evidence.figures:
        return not_applicable(f"{NOT_RECORDED.capitalize()}.")
    reasons = [
        f"The states of the replicas on {log.parent.name} are missing ({REPLICA_STATES})."
        for log in sorted(evidence.run.path.glob("cluster/*/server.log"))
        if not log.with_name(REPLICA_STATES).is_file()
    ]
    reasons += [
        f"The log of {states.parent.name} is missing (server.log), so its truncations are unknown."
        for states in sorted(evidence.run.path.glob(f"cluster/*/{REPLICA_STATES}"))
        if not states.with_name("server.log").is_file()
    ]
    return rule_result(reasons, **evidence.figures[INVARIANTS])
