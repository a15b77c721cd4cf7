"""The checklist of a run with a user's application, as text."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from harness.core.app.advice import Advice, Symptom, advice_lines
from harness.core.app.case import CASES
from harness.core.app.needs import DROPPED
from harness.core.app.queries import RESULT, WRONG_SUMS
from harness.core.fault import describe
from harness.core.support.grouping import by_key
from harness.core.verdict import Verdict
from harness.journals.app import STOPPED, AppHang, case_label
from harness.journals.comparison import row_lines
from harness.journals.verdict import AnomalyFinding
from harness.journals.verdict_sections import AppCause, CaseResult, DifferentRow
from verifiers.report import units
from verifiers.report.model import RunRecord
from verifiers.verdict.app_cases import ruled

STATES = ("failed", "not reached", "passed", "not tried", "left out", "not applicable")

_EFFECTS = {
    "app-missing": "lost",
    "vanished": "removed from the dump",
    "app-stuck": "never processed",
    "app-duplicate": "repeated",
    "app-disorder": "out of order",
    "app-phantom": "passed on although never committed",
    RESULT: "wrong",
}
KINDS_OF_ROWS = {
    "too-high": "too high", "too-low": "too low", "different": "with other values",
    "missing": "missing", "unexpected": "not expected", "repeated": "repeated",
    "unreadable": "unreadable", "rounding": "rounded",
}  # fmt: skip
_OWN_STOPS = {
    "heal": "when the run ended the case by sending SIGTERM to the added instance",
    "restart": "when the run killed the program to end its hang",
}


@dataclass(frozen=True, slots=True)
class Reason:
    """One reason for a verdict, with the advice that follows it.

    Attributes:
        case: the case whose failure it states.
        again: the label and the command that repeat the cases up to this one.
    """

    text: str
    details: tuple[str, ...] = ()
    case: str = ""
    again: tuple[str, str] | None = None

    @property
    def lines(self) -> list[str]:
        again = [": ".join(self.again)] if self.again else []
        return [units.visible(line, 4000) for line in (self.text, *self.details, *again)]


def cases(record: RunRecord) -> Sequence[CaseResult]:
    return record.report.app.get("cases", ())


def label(case: CaseResult) -> str:
    return case_label(case["name"], case.get("stage"))


def tally(record: RunRecord) -> str:
    """Return the end of the headline, which counts the cases that apply; empty without any."""
    counts = Counter(case["state"] for case in cases(record))
    listed = ", ".join(f"{counts[state]} {state}" for state in STATES[:-1] if counts[state])
    return f" Cases: {listed}." if listed else ""


def detail(record: RunRecord, case: CaseResult) -> str:
    """Return the violations of a case, or else why it has no result."""
    text = _effects(record, _causes_in(record, case), label(case)) or case["reason"]
    imitation = f"imitated{_dropped(case)}" if "imitation" in case else ""
    lane = f"in lane {case['lane']}" if "lane" in case and not (text or case["faults"]) else ""
    return "; ".join(filter(None, (text, imitation, lane)))


def imitated(record: RunRecord) -> list[str]:
    """Return a sentence that names the cases whose fault on the brokers was imitated, if any."""
    names = [label(case) + _dropped(case) for case in cases(record) if "imitation" in case]
    return [f"Imitated by the gateway, without touching a broker: {', '.join(names)}."] * bool(
        names
    )


def _dropped(case: CaseResult) -> str:
    count = case["imitation"][DROPPED]
    return f" (it dropped {units.counted(count, 'acknowledged record')})" * bool(count)


def _forbidden(record: RunRecord) -> list[AppCause]:
    return ruled(record.report.app, record.report.anomalies, "forbidden")


def _causes_in(record: RunRecord, case: CaseResult) -> list[AppCause]:
    own = (cause for cause in _forbidden(record) if cause["fault_id"] in case["faults"])
    return [cause for cause in own if cause["anomaly"] in case["violations"]]


def _effects(record: RunRecord, causes: Sequence[AppCause], case: str = "") -> str:
    """A stage is named unless the label of the case has it."""
    return ", ".join(
        _effects_of(record, own, case)
        + f" by the stage {stage}" * (stage not in ("", case.rpartition("/")[0]))
        for stage, own in by_key(causes, lambda cause: cause.get("stage", "")).items()
    )


def _effects_of(record: RunRecord, causes: Sequence[AppCause], case: str) -> str:
    counts = Counter[str]()
    for cause in causes:
        has_own_text = cause["anomaly"] == RESULT or cause["kind"] in ("hung", "vanished")
        counts[cause["kind"] if has_own_text else cause["anomaly"]] += cause["count"]
    hangs = _hangs_since(record, case)[:1] if counts.pop("hung", 0) else []
    stills = (f"{hang} without exiting" for hang in hangs)
    return ", ".join([*stills, *(_effect(name, count) for name, count in counts.items())])


def _hangs_since(record: RunRecord, case: str) -> list[AppHang]:
    """Return the hangs that ended after a case had begun, or all of them."""
    if record.app is None:
        return []
    from_ns = next((each.from_ns for each in record.app.cases if each.label == case), 0)
    return [hang for hang in record.app.hangs if hang.time_ns > from_ns]


def _effect(name: str, count: int) -> str:
    if name == "app-crash":
        return f"{units.count(count)} {'crash' if count == 1 else 'crashes'}"
    noun = "row" if name == RESULT or name in KINDS_OF_ROWS else "input"
    return f"{units.counted(count, noun)} {(_EFFECTS | KINDS_OF_ROWS).get(name, name)}"


def explanation(record: RunRecord, *, has_rows: bool = True) -> list[Reason]:
    """Return each failure with its cause and fix, the first wrong rows, and how to repeat it.

    Cases with the same advice share it. The page, without `has_rows`, shows the rows and the
    unconfirmed cases elsewhere.
    """
    calm = [cause for cause in _forbidden(record) if cause.get("is_calm")]
    reasons = []
    if calm:
        reasons.append(
            Reason(f"Without any fault: {_effects(record, calm)}.", _advice(record, calm))
        )
    failed = [case for case in cases(record) if case["state"] == "failed"]
    for advice, own in by_key(failed, lambda case: _advice_in(record, case)).items():
        reasons += [_failure(record, case, advice * (case is own[-1])) for case in own]
    if rest := unexplained(record, [c for c in _forbidden(record) if c["anomaly"] == RESULT]):
        text = f"After the random faults: {_effects(record, rest)}."
        reasons.append(Reason(text, general_advice(record, rest)))
    if has_rows:
        reasons = [*with_rows(record, reasons), *map(Reason, unconfirmed(record))]
    again = _again(record, [*map(label, failed), *dict(_unconfirmed(record))])
    return [*reasons[:-1], *(replace(last, again=again) for last in reasons[-1:])]


def with_rows(record: RunRecord, reasons: Sequence[Reason]) -> list[Reason]:
    """Add the first wrong rows to the first reason. Undecided rows may have none."""
    rows = tuple(f"  {line}." for line in row_lines(wrong_rows(record)))
    if not reasons:
        return list(map(Reason, rows))
    first, *others = reasons
    return [replace(first, details=rows + first.details), *others]


def unconfirmed(record: RunRecord) -> list[str]:
    return [f"Case {name} is unconfirmed: {text}." for name, text in _unconfirmed(record)]


def wrong_rows(record: RunRecord) -> Sequence[DifferentRow]:
    """Return the first rows of the first case or comparison that failed."""
    result = record.report.app.get("result")
    return result["rows"] if result and record.report.verdict is not Verdict.VALID else ()


def example_rows(record: RunRecord, finding: AnomalyFinding) -> list[dict[str, str]]:
    """Return the examples of `app-result` as rows, each with the name of its `case`."""
    names = {fault_id: label(case) for case in cases(record) for fault_id in case["faults"]}
    return [
        {
            **each.detail,
            "kind": each.kind or "",
            "case": names.get(each.detail.get("fault_id", ""), ""),
        }
        for each in finding.examples
    ]


def explain(record: RunRecord, case: CaseResult) -> Reason:
    """Return the explanation of one failed case."""
    failure = _failure(record, case, _advice_in(record, case))
    return replace(failure, again=_again(record, [label(case)]))


def unexplained(record: RunRecord, causes: Sequence[AppCause]) -> list[AppCause]:
    """Return the causes that belong to neither a case nor the baseline."""
    of_cases = {fault_id for case in cases(record) for fault_id in case["faults"]}
    return [c for c in causes if c["fault_id"] not in of_cases and not c.get("is_calm")]


def general_advice(record: RunRecord, causes: Sequence[AppCause]) -> tuple[str, ...]:
    """Return the advice for violations outside a case: that of the cases with the nearest fault."""
    largest = max(causes, key=lambda cause: cause["count"], default=None)
    names = {f.name for f in record.report.faults if largest and f.id == largest["fault_id"]}
    similar = [
        case
        for case in sorted(CASES.values(), key=lambda case: case.position)
        if describe(case.fault)["name"] in names and not (case.is_first or case.is_on_request)
    ]
    return _advice(record, causes, [advice for case in similar for advice in case.advice])


def _failure(record: RunRecord, case: CaseResult, advice: tuple[str, ...]) -> Reason:
    causes = _causes_in(record, case)
    stops = (
        f"{units.count(count)} of the lost inputs were still in progress {when}."
        for stop, when in _OWN_STOPS.items()
        if (count := sum(cause["count"] for cause in causes if cause.get("own_stop") == stop))
    )
    text = f"Case {label(case)} failed: {detail(record, case)} when {case['what']}."
    return Reason(text, (*stops, *advice), label(case))


def _unconfirmed(record: RunRecord) -> Iterator[tuple[str, str]]:
    """Yield the cases without a result that seemed to fail, or that an interrupt cut short."""
    for case, result in zip(record.app.cases if record.app else (), cases(record), strict=False):
        if result["state"] == "not reached" and case.suspected:
            counts = case.suspected.items()
            seen = (_effect(name, count) for name, count in counts)
            yield case.label, f"the run saw {', '.join(seen)}"
        elif result["state"] == "not reached" and case.faults and case.reason == STOPPED:
            yield case.label, case.reason


def _again(record: RunRecord, names: Sequence[str]) -> tuple[str, str] | None:
    text = "this case alone" if len(names) == 1 else "these cases alone"
    parts = [name.rpartition("/") for name in names]
    flags = f"--app-cases {','.join(dict.fromkeys(name for _, _, name in parts))}"
    if stages := dict.fromkeys(stage for stage, _, _ in parts if stage):
        flags += f" --app-stage {','.join(stages)}"
    flags += " --app-lanes 1" * bool(names[1:] and record.app and record.app.spec.lanes != 1)
    return (text, f"{record.command} {flags}") if names and record.command else None


def _advice_in(record: RunRecord, case: CaseResult) -> tuple[str, ...]:
    own = CASES[case["name"]].advice if case["name"] in CASES else ()
    return _advice(record, _causes_in(record, case), own, label(case))


def _advice(
    record: RunRecord, causes: Sequence[AppCause], of_case: Sequence[Advice] = (), case: str = ""
) -> tuple[str, ...]:
    """Return the advice for each stage. That of a case is only for a stage that it has hit."""
    aimed_at = case.rpartition("/")[0]
    return tuple(
        f"{stage}: {line}" if stage and stage != aimed_at else line
        for stage, own in by_key(causes, lambda cause: cause.get("stage", "")).items()
        for line in _advice_for(record, own, of_case if aimed_at in ("", stage) else (), case)
    )


def _advice_for(
    record: RunRecord, causes: Sequence[AppCause], of_case: Sequence[Advice], case: str
) -> tuple[str, ...]:
    """Return the advice for the largest group of each anomaly, and for the run's own stops."""
    if record.app is None:
        return ()
    calm = {cause["anomaly"] for cause in _forbidden(record) if cause.get("is_calm")}
    app = record.app.of_stage(causes[0].get("stage"))
    seen = Symptom(
        anomaly="",
        spec=app.spec,
        profile=app.profile,
        reads_from_start=record.report.app.get("reads_from_start", False),
        follows_transactions=any(
            record.app.of_stage(stage.name).profile.transactional_ids
            for stage in record.app.spec.stages
            if set(stage.outputs) & set(app.spec.upstream)
        ),
    )
    advice, hangs = [], _hangs_since(record, case)[: 1 if case else None]
    for (anomaly, stop), own in by_key(causes, lambda c: (c["anomaly"], c.get("own_stop"))).items():
        largest = max(
            own, key=lambda c: (not c.get("is_overwritten"), c["kind"] in WRONG_SUMS, c["count"])
        )
        symptom = replace(
            seen,
            anomaly=anomaly,
            own_stop=stop or "",
            kind=_kind_of(largest, own),
            is_reset=largest.get("is_reset", False),
            is_partial=largest.get("is_partial", False),
            is_calm=anomaly in calm,
            is_overwritten=all(cause.get("is_overwritten") for cause in own),
            has_hung=any(cause["anomaly"] == "app-stuck" for cause in causes),
            is_uncommitted=all(hang.is_uncommitted for hang in hangs) and bool(hangs),
            has_left=all(hang.left for hang in hangs) and bool(hangs),
        )
        advice.append(tuple(advice_lines(symptom, of_case)))
    return tuple(line for lines in dict.fromkeys(advice) for line in lines)


def _kind_of(largest: AppCause, causes: Sequence[AppCause]) -> str:
    """With negative inputs, one cause makes some sums too high and others too low."""
    others = (c for c in causes if c["kind"] in WRONG_SUMS and c["kind"] != largest["kind"])
    is_mixed = 2 * sum(cause["count"] for cause in others) > largest["count"]
    return "different" if largest["kind"] in WRONG_SUMS and is_mixed else largest["kind"]


def by_state(record: RunRecord) -> list[str]:
    """Return a line for each state, with the reason for the cases that should have had a result."""

    def state(case: CaseResult) -> str:
        has_reason = case["state"] in ("not reached", "not tried")
        return f"{case['state']} ({case['reason']})" if has_reason else case["state"]

    ordered = sorted(cases(record), key=lambda case: STATES.index(case["state"]))
    # The report lists those that do not apply to a stage.
    listed = (case for case in ordered if "stage" not in case or case["state"] != "not applicable")
    groups = by_key(listed, lambda case: (state(case), case.get("stage"))).items()
    return [
        f"{text}{f', tried on {stage}' if stage else ''}: {', '.join(case['name'] for case in own)}"
        for (text, stage), own in groups
    ]
