"""Decides the verdict of an op history from its anomalies and adequacy."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from harness.core.contract import Contract
from harness.core.verdict import Verdict
from harness.journals.run_dir import SCHEMA
from harness.journals.verdict import AnomalyResult
from verifiers.checks.checker import CHECKERS
from verifiers.checks.execution import MAX_EXAMPLES
from verifiers.op_history.adequacy import LOSSES, answers
from verifiers.op_history.checking import BatchResults, HistoryResults, OpExample
from verifiers.op_history.cycles import EMPTY
from verifiers.op_history.file_summary import FileSummary
from verifiers.op_history.formats.origin import Origin
from verifiers.op_history.metric_summary import HistoryMetrics
from verifiers.oracle.circumstances import Circumstances
from verifiers.oracle.table import rule
from verifiers.verdict.adequacy.rule import RuleResult, reasons_of

_ALWAYS = dict.fromkeys(
    (
        "int-send-skip",
        "G0",
        "G0-process",
        "G0-realtime",
        "PL-1-cycle-exists",
        "strong-PL-1-cycle-exists",
    ),
    "Kafka's transactions do not isolate their writes from each other",
)
_SUBSCRIBED = dict.fromkeys(
    ("poll-skip", "nonmonotonic-poll"), "under --subscribe a rebalance may move a consumer"
)
_LOG_ORDER = dict.fromkeys(
    ("G1c", "G1c-process", "G1c-realtime", "PL-2-cycle-exists", "strong-PL-2-cycle-exists"),
    "with --ww-deps, interleaved writes create such cycles",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class OpOptions:
    """Options that permit additional anomalies.

    Attributes:
        subscribe: rebalances may have moved consumers between ops.
        ww_deps: each write depends on the previous write in the log.
        contract: permits what it would permit on the newest Kafka, with no data destroyed on disk.
    """

    subscribe: bool = False
    ww_deps: bool = False
    contract: Contract | None = None

    def permits(self, name: str, kinds: Iterable[str | None] = (None,)) -> str | None:
        """Return why an anomaly with these subtypes is permitted; None if it is not."""
        permitted = _ALWAYS | (_SUBSCRIBED if self.subscribe else {})
        permitted |= _LOG_ORDER if self.ww_deps else {}
        if name in permitted or self.contract is None:
            return permitted.get(name)
        circumstances = Circumstances.planned(self.contract, "", destroys=False)
        decisions = (
            [rule(LOSSES[0], None, circumstances)]
            if name in LOSSES
            else [rule(name, kind, circumstances) for kind in kinds]
        )
        return str(decisions[0].why) if all(decision.permitted for decision in decisions) else None


@dataclass(frozen=True, slots=True, kw_only=True)
class OpFinding(AnomalyResult):
    """The violations of one anomaly in a history, with at most 32 examples.

    If the contract forbids only some kinds, `permitted_kinds` counts the others, and their examples
    come last. `why_permitted` is their reason.
    """

    examples: tuple[OpExample, ...] = ()
    permitted_kinds: Mapping[str | None, int] = field(default_factory=dict)
    why_permitted: str = ""

    def by_ruling(self) -> tuple["OpFinding", ...]:
        if not self.permitted_kinds:
            return (self,)
        return self._only(permitted=False), self._only(permitted=True)

    def _only(self, *, permitted: bool) -> "OpFinding":
        kinds = {
            kind: count
            for kind, count in self.kinds.items()
            if ((kind or None) in self.permitted_kinds) == permitted
        }
        return replace(
            self,
            count=sum(kinds.values()),
            kinds=kinds,
            permitted=permitted,
            why=self.why_permitted if permitted else self.why,
            examples=tuple(each for each in self.examples if (each.kind or "") in kinds),
            permitted_kinds={},
        )

    @property
    def not_counted(self) -> str:
        """What follows `forbidden_count` in a message: " (not counting 3 permitted)"."""
        permitted = sum(self.permitted_kinds.values())
        return f" (not counting {permitted:,} permitted)" if permitted else ""

    def naming(self, record_of: Callable[[int], str | None]) -> "OpFinding":
        """Return a copy whose examples include the user's name for each value, as `record`."""
        named = tuple(
            example
            if example.value is None or (record := record_of(example.value)) is None
            else replace(example, detail={**example.detail, "record": record})
            for example in self.examples
        )
        return replace(self, examples=named)

    def to_json(self) -> dict[str, Any]:
        names = ("count", "forbidden_count", "permitted", "why")
        examples = [
            each.to_json() | ({"permitted": True} if each.kind in self.permitted_kinds else {})
            for each in self.examples
        ]
        return {name: getattr(self, name) for name in names} | {"examples": examples}


@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryVerdict:
    """The verdict on one op history, with its evidence.

    For a malformed file, `checkers` and `adequacy` are empty and `measured` is None.

    Attributes:
        history: the file name as given.
        reasons: why the verdict is not VALID, starting with one for each name in `forbidden`.
        described: the file's counts and format errors.
        timing_s: seconds per phase, for the whole batch of histories.
        checkers: "ran", "skipped" or "crashed", by name.
        measured: metrics, which do not affect the verdict.
        adequacy: the result of each adequacy rule.
    """

    history: str
    verdict: Verdict
    reasons: tuple[str, ...]
    described: FileSummary
    options: OpOptions
    timing_s: Mapping[str, float]
    anomalies: Mapping[str, OpFinding] = field(default_factory=dict)
    checkers: Mapping[str, str] = field(default_factory=dict)
    measured: HistoryMetrics | None = None
    adequacy: Mapping[str, RuleResult] = field(default_factory=dict)
    forbidden: tuple[str, ...] = ()

    @property
    def malformed(self) -> bool:
        return bool(self.described.problems)

    @property
    def values(self) -> frozenset[int]:
        examples = (e for finding in self.anomalies.values() for e in finding.examples)
        return frozenset(e.value for e in examples if e.value is not None)

    def naming(self, record_of: Callable[[int], str | None]) -> "HistoryVerdict":
        """Return a copy whose examples include the user's name for each value, as `record`.

        `record_of` maps a value to that name, or to None if the value identifies itself.
        """
        named = {name: finding.naming(record_of) for name, finding in self.anomalies.items()}
        return replace(self, anomalies=named)

    def to_json(self) -> dict[str, Any]:
        """Return the JSON document described in docs/reference/op-history.md."""
        anomalies = {name: self.anomalies[name].to_json() for name in sorted(self.anomalies)}
        return {
            "schema": SCHEMA,
            "history": self.history,
            "run": self.described.path.stem,
            "scenario": None,
            "seed": None,
            "kafka": None,
            "verdict": self.verdict.name,
            "reasons": list(self.reasons),
            "anomalies": anomalies,
            "error-types": sorted(self.anomalies),
            "bad-error-types": [n for n in sorted(anomalies) if not self.anomalies[n].permitted],
            "problems": [problem.to_json() for problem in self.described.problems],
            "notes": list(self.described.origin.notes),
            "counts": _counts(self.described),
            "faults": [],
            "metrics": {} if self.measured is None else self.measured.to_json(),
            "checkers": dict(self.checkers),
            "adequacy": {name: answer.to_json() for name, answer in self.adequacy.items()},
            "options": {
                "subscribe": self.options.subscribe,
                "ww-deps": self.options.ww_deps,
                "contract": None if (given := self.options.contract) is None else asdict(given),
            },
            "replicas": {},
            "timing_s": dict(self.timing_s),
        }


def evaluate_history(
    history: str,
    run: int,
    described: FileSummary,
    checked: BatchResults,
    options: OpOptions,
    timing_s: Mapping[str, float],
) -> HistoryVerdict:
    """Return the verdict on the history named `history`, at position `run` in the batch."""
    if described.problems:
        return HistoryVerdict(
            history=history,
            verdict=Verdict.UNKNOWN,
            reasons=_format_errors(history, described),
            described=described,
            options=options,
            timing_s=timing_s,
        )
    found = checked.found_in(run)
    origin = described.origin
    if origin.is_tool_logs:
        # The ops are the converter's, so their dependencies say nothing about the logs.
        found = replace(found, counts={n: c for n, c in found.counts.items() if n != EMPTY})
    if origin.subscribed:
        options = replace(options, subscribe=True)
    permits = {name: options.permits(name, found.kinds.get(name, (None,))) for name in found.counts}
    if origin.is_tool_logs:
        # Unlike an op history, tool logs need not end with a read of everything.
        permits["unseen"] = "no consumer read these offsets, so the records may still exist"
    anomalies = {
        name: _finding(name, found, permits[name], options, origin) for name in found.counts
    }
    forbidden = [name for name in sorted(anomalies) if anomalies[name].forbidden]
    reasons = tuple(
        f"{name}: {anomalies[name].forbidden_count:,} found{anomalies[name].not_counted}."
        for name in forbidden
    )
    adequacy = answers(described, found, checked, contract=options.contract is not None)
    reasons += tuple(reasons_of(adequacy))
    verdict = Verdict.INVALID if forbidden else Verdict.UNKNOWN if reasons else Verdict.VALID
    return HistoryVerdict(
        history=history,
        verdict=verdict,
        reasons=reasons,
        anomalies=anomalies,
        described=described,
        checkers=checked.checkers,
        adequacy=adequacy,
        forbidden=tuple(forbidden),
        options=options,
        timing_s=timing_s,
        measured=HistoryMetrics(records=found.measured, crashes=checked.unmeasured),
    )


def _finding(
    name: str, found: HistoryResults, why_permitted: str | None, options: OpOptions, origin: Origin
) -> OpFinding:
    permitted_kinds = {
        kind: count
        for kind, count in found.kinds.get(name, {}).items()
        if why_permitted is None and options.permits(name, (kind,))
    }
    examples = sorted(found.examples.get(name, ()), key=lambda each: each.kind in permitted_kinds)
    kinds = found.kinds.get(name, {None: found.counts[name]})
    finding = OpFinding(
        kinds={kind or "": count for kind, count in kinds.items()},
        undecided=name == EMPTY and why_permitted is None,
        count=found.counts[name],
        permitted=why_permitted is not None,
        why=why_permitted or _why_not_permitted(name, options),
        examples=tuple(_explained(example, origin) for example in examples[:MAX_EXAMPLES]),
        permitted_kinds=permitted_kinds,
        why_permitted=(options.permits(name, permitted_kinds) or "") if permitted_kinds else "",
    )
    if name not in CHECKERS:
        return finding
    check = CHECKERS[name]
    return replace(
        finding,
        severity=check.severity.value,
        phrase=check.phrase(finding.count, kinds),
        means=check.chapter.means,
    )


def _explained(example: OpExample, origin: Origin) -> OpExample:
    if origin.explain is None or example.value is None:
        return example
    return replace(example, value=None, op=None, detail=origin.explain(example.to_json()))


def _why_not_permitted(name: str, options: OpOptions) -> str:
    if name == EMPTY:
        return "no op depends on another, so nothing was tested"
    return "never permitted" if options.contract is None else "not permitted by the contract"


def _format_errors(history: str, described: FileSummary) -> tuple[str, ...]:
    messages = [
        f"{problem.file or history}: {problem.words}."
        if problem.line is None
        else f"{problem.file or history}, line {problem.line}, {problem.words}."
        for problem in described.problems
    ]
    more = described.problem_count - len(messages)
    if more > 0:
        messages.append(f"{more:,} more lines of {history} have problems.")
    return tuple(messages)


def _counts(described: FileSummary) -> dict[str, int]:
    counts = described.counts
    ops, sends, polls = (
        {kind: counts.get((what, kind), 0) for kind in ("ok", "fail", "info")}
        for what in ("op", "send", "poll")
    )
    return {
        "lines": described.lines,
        "ops": sum(ops.values()) + described.open,
        "ok": ops["ok"],
        "fail": ops["fail"],
        "info": ops["info"] + described.open,
        "sends": sum(sends.values()) + described.pending - described.origin.assumed_sends,
        "acked": sends["ok"],
        "failed": sends["fail"],
        "indeterminate": described.indeterminate - described.origin.assumed_sends,
        "reserved": 0,
        "read": sum(polls.values()),
        "final": 0,
    }
