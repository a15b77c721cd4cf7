"""Adequacy rules for op histories: whether there is enough evidence for VALID."""

from verifiers.op_history.checking import BatchResults, HistoryResults
from verifiers.op_history.cycles import EMPTY
from verifiers.op_history.file_summary import FileSummary
from verifiers.verdict.adequacy.rule import RULES, RuleResult, not_applicable, rule_result
from verifiers.verdict.adequacy.rules.checkers_ran import result_of

MIN_POLLED = 2
"""A single polled value cannot reveal reordering, a skip or a duplicate.

For a stronger bound, use the counts: no loss among n acknowledged values bounds the loss rate at
3/n with 95% confidence (the rule of three).
"""

_NOT_APPLICABLE = {
    "files-complete": "An op history is one file; a truncated line is a format error.",
    "log-read-whole": "Values that were never polled are reported as the anomaly unseen.",
    "timeline-witnessed": "An op history does not record leaders.",
    "losses-explained": "An op history has no contract: every loss is forbidden.",
    "one-clock": "An op history does not record which clocks its times come from.",
}

LOSSES = ("lost-write", "unseen")
"""Treated alike: without a timeline, losses cannot be classified and an unseen value may be lost.
"""


def answers(
    described: FileSummary, found: HistoryResults, checked: BatchResults, *, contract: bool = False
) -> dict[str, RuleResult]:
    """Return the result of each adequacy rule for one history, by rule name.

    A `contract` may permit losses, but an op history has no faults that could explain them.
    """
    evaluated = {
        "load-met-damage": _enough_sent(described, found),
        "readers-read": _enough_polled(described),
        "checkers-ran": result_of(checked.decisions, checked.crashes),
        "one-value-one-fate": _values_unique(found),
    }
    skipped = {name: not_applicable(why) for name, why in _NOT_APPLICABLE.items()}
    if described.origin.is_tool_logs:
        evaluated["files-complete"] = rule_result(described.origin.missing_evidence)
        evaluated["log-read-whole"] = _all_read(found)
    if contract:
        evaluated["losses-explained"] = _losses_explained(found)
    results = skipped | evaluated
    return {name: results[name] for name in RULES if name in results}


def _all_read(found: HistoryResults) -> RuleResult:
    unseen = found.counts.get("unseen", 0)
    reasons = [
        f"Acknowledged records outside the offsets that the consumers read: {unseen:,}. To find "
        "out whether they are lost, add the log of a consumer that reads the whole topic."
    ]
    return rule_result(reasons if unseen else (), unseen=unseen)


def _losses_explained(found: HistoryResults) -> RuleResult:
    lost = sum(found.counts.get(name, 0) for name in LOSSES)
    reasons = [
        f"{lost:,} acknowledged values were lost or never read. The contract may permit that, "
        "but an op history records no faults that could explain it."
    ]
    return rule_result(reasons if lost else (), lost=lost)


def _enough_sent(described: FileSummary, found: HistoryResults) -> RuleResult:
    acked = described.counts.get(("send", "ok"), 0)
    reasons = []
    if not described.lines:
        reasons.append("The history is empty: nothing happened in it.")
    elif not acked:
        reasons.append("No send was acknowledged, so there was nothing to lose.")
    if EMPTY in found.counts:
        reasons.append("No op depends on another (empty-transaction-graph): nothing was tested.")
    return rule_result(reasons, acked=acked)


def _enough_polled(described: FileSummary) -> RuleResult:
    polled = described.counts.get(("poll", "ok"), 0)
    reasons = []
    if described.lines and described.counts.get(("send", "ok")) and polled < MIN_POLLED:
        reasons.append(
            "No successful op polled a value, so the sent values were never read back."
            if not polled
            else "Only one value was polled, so there is nothing to compare. Poll at least two."
        )
    return rule_result(reasons, polled=polled)


def _values_unique(found: HistoryResults) -> RuleResult:
    reasons = (
        [
            f"Values were sent more than once to one key ({found.repeated:,} "
            "of them): the anomalies "
            "are only defined for values that are unique within their key."
        ]
        if found.repeated
        else []
    )
    return rule_result(reasons, sent_more_than_once=found.repeated)
