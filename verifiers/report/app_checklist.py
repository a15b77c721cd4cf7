"""The checklist of a run with a user's application, as text."""

from collections import Counter
from collections.abc import Sequence

from harness.core.grouping import by_key
from harness.journals.verdict_sections import CaseResult
from verifiers.report import units
from verifiers.report.app_advice import ADVICE, Advice, advice_for
from verifiers.report.model import RunRecord

STATES = ("failed", "not reached", "passed", "not tried", "not applicable")

_EFFECTS = {
    "app-missing": "lost",
    "app-stuck": "never processed",
    "app-duplicate": "repeated",
    "app-disorder": "out of order",
    "app-phantom": "passed on although never committed",
}


def cases(record: RunRecord) -> Sequence[CaseResult]:
    return record.report.app.get("cases", ())


def tally(record: RunRecord) -> str:
    """Return the end of the headline, which counts the cases that apply; empty without any."""
    counts = Counter(case["state"] for case in cases(record))
    listed = ", ".join(f"{counts[state]} {state}" for state in STATES[:-1] if counts[state])
    return f" Cases: {listed}." if listed else ""


def detail(case: CaseResult) -> str:
    """Return the violations of a case, or else why it has no result."""
    counts = case["violations"].items()
    effects = (f"{units.counted(n, 'input')} {_EFFECTS.get(name, name)}" for name, n in counts)
    return ", ".join(effects) or case["reason"]


def explanation(record: RunRecord) -> list[str]:
    """Return the most telling failed case, its cause, the usual fix, and how to repeat it."""
    failed = [(case, _advice(record, case)) for case in cases(record) if case["state"] == "failed"]
    if not failed:
        return []
    case, _ = min(failed, key=lambda each: ADVICE.index(each[1]) if each[1] else len(ADVICE))
    return explain(record, case)


def explain(record: RunRecord, case: CaseResult) -> list[str]:
    lines = [f"Case {case['name']} failed: {detail(case)} when {case['what']}."]
    if record.app and (advice := _advice(record, case)):
        lines += [
            f"likely cause: {advice.cause}",
            f"usual fix: {advice.fix_for(record.app.profile)} ({advice.source})",
        ]
    if record.command:
        lines.append(f"this case alone: {record.command} --app-cases {case['name']}")
    return lines


def _advice(record: RunRecord, case: CaseResult) -> Advice | None:
    """Give none if the violations also happen without a fault, or are Kafka's or a dual write's."""
    advice = advice_for(case, record.app.profile) if record.app else None
    section = record.report.app
    own = [c for c in section.get("causes", ()) if advice and c["anomaly"] == advice.anomaly]
    is_doubtful = any(
        cause["fault_id"] is None
        or cause["kind"] in ("output-lost", "vanished")
        or (cause.get("missing_from") and case["name"].startswith("kill-"))
        for cause in own
    )
    return None if is_doubtful else advice


def by_state(record: RunRecord) -> list[str]:
    """Return a line for each state, with the reason for the cases that should have had a result."""

    def label(case: CaseResult) -> str:
        has_reason = case["state"] in ("not reached", "not tried")
        return f"{case['state']} ({case['reason']})" if has_reason else case["state"]

    ordered = sorted(cases(record), key=lambda case: STATES.index(case["state"]))
    groups = by_key(ordered, label).items()
    return [f"{text}: {', '.join(case['name'] for case in own)}" for text, own in groups]
