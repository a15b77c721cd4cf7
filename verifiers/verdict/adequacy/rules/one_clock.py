"""The rule `one-clock`."""

from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, named, not_applicable, rule, rule_result


@rule("one-clock")
def one_clock(evidence: RunEvidence) -> RuleResult:
    """All clients and the harness use the same clock.

    A clock is identified by the kernel's boot id, which is recorded in raw histories and run.json.
    Real-time order, the load during faults and the timeline all compare times across processes.
    """
    own = evidence.run.info.clock
    inventory = evidence.history.inventory or {}
    clocks = {str(entry["process"]): entry["clock"] for entry in inventory.values()}
    if own is None or not clocks:
        return not_applicable("The history does not record clock ids.")
    foreign = sorted(process for process, clock in clocks.items() if clock != own)
    reasons = (
        [
            f"The times of client {named(foreign)} come from another clock "
            "than those of the faults, "
            "so they cannot be compared. Run all clients on one machine."
        ]
        if foreign
        else []
    )
    return rule_result(reasons, clocks=len({own, *clocks.values()}))
