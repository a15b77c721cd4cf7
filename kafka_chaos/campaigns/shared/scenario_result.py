"""The result of one scenario run in a campaign."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from itertools import zip_longest
from typing import Any

from harness.core.contract import Contract
from harness.core.errors import HistoryUnreadable, UsageError
from harness.core.fault import fault_traits
from harness.core.scenario import Scenario
from harness.core.schedule import Checklist, with_all_cases
from harness.core.settings.record import FORMAT
from harness.core.verdict import Verdict
from harness.core.workload import WORKLOADS
from harness.journals.faults import read_faults
from harness.journals.old_sentences import old_reasons
from harness.journals.plan import patterns_by_fault
from harness.journals.reasons import ReasonCode
from harness.journals.run_dir import SCHEMA, RunDir
from harness.journals.run_info import read_info
from harness.journals.timeline import TIMELINE
from harness.journals.verdict import BrokerException, Report, read_verdict
from harness.run.kinds import run_of
from harness.run.nemesis import plan
from kafka_chaos.campaigns.shared.campaign import Cell, RunFailure, key_of
from kafka_chaos.campaigns.shared.measurements import Measured, measure
from kafka_chaos.campaigns.shared.pages import tally
from kafka_chaos.campaigns.shared.preceding_step import PrecedingStep, preceding_steps
from kafka_chaos.campaigns.shared.single_run import RunResult
from kafka_chaos.configuration.field_values import read_dataclass
from kafka_chaos.configuration.upgrade import upgrade_result
from verifiers.oracle.circumstances import Circumstances
from verifiers.oracle.table import may_occur
from verifiers.run_folder.first_layout import requested_contract
from verifiers.verdict.fingerprint import Fingerprint, fingerprints

HEADLINES = {"lost": "lost-write", "duplicated": "duplicate", "reordered": "nonmonotonic-send"}
"""The anomaly that each column of the contract matrix counts."""
_NOT_GIVEN = -1
_NAMED_RUNS = 3
_ONE_POLL_NS = 100_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class AnomalyCount:
    """How often an anomaly was found, and whether the contract permits every occurrence.

    If the count is 0, `permitted` is whether the contract would permit any occurrence.
    `forbidden_count` and `undecided_count` are parts of `count`. Earlier releases did not store
    them, so by default every occurrence has the worst ruling.
    """

    count: int
    permitted: bool
    undecided: bool = False
    forbidden_count: int = _NOT_GIVEN
    undecided_count: int = _NOT_GIVEN

    def __post_init__(self) -> None:
        if self.forbidden_count == _NOT_GIVEN:
            is_forbidden = not (self.permitted or self.undecided)
            object.__setattr__(self, "forbidden_count", self.count if is_forbidden else 0)
        if self.undecided_count == _NOT_GIVEN:
            object.__setattr__(self, "undecided_count", self.count if self.undecided else 0)

    @property
    def by_ruling(self) -> dict[str, int]:
        """The counts that are not 0, by "forbidden", "undecided" and "permitted", in that order."""
        counts = {"forbidden": self.forbidden_count, "undecided": self.undecided_count}
        counts["permitted"] = self.count - sum(counts.values())
        return {ruling: count for ruling, count in counts.items() if count}

    def describe(self, name: str) -> str:
        """Return a text such as "G1a ×69 (forbidden) and ×422 (permitted)"."""
        counts = [f"×{count:,} ({ruling})" for ruling, count in self.by_ruling.items()]
        return f"{name} {' and '.join(counts) or '×0'}"

    def __str__(self) -> str:
        if self.count:
            return ", ".join(
                f"{count:,} {ruling.upper() if ruling == 'forbidden' else ruling}"
                for ruling, count in self.by_ruling.items()
            )
        return "0, permitted" if self.permitted else "0"


@dataclass(frozen=True, slots=True, kw_only=True)
class ScenarioResult:
    """The result of one cell; one line of runs.jsonl.

    Attributes:
        verdict: UNKNOWN if the run could not start.
        reason_codes: the code of each of `reasons`, in the same order.
        headlines: by column of the contract matrix.
        unavailable_s: the longest gap between acknowledgements on any partition; None if nothing
            was acknowledged.
        proven: the number of confirmed faults.
        felt: the number of confirmed faults that had a visible effect.
        faults: the number of planned faults.
        skipped: by name, why a fault could not be injected.
        situations: occurrences by name, including zeros.
        reached_under: by situation, the names of the faults during which it occurred.
        reached_by: by situation, the names of those faults' patterns.
        control: whether the faults must cause an anomaly.
        run: the name of the run folder; empty if there was no run.
        by_machine: whether the machine prevented the run (no container engine, image or disk
            space), which says nothing about Kafka.
        seconds: duration, including verification.
        stopped: whether the run was interrupted because its campaign ended.
        leader_changes: the number of moments at which leaders of the run's topics changed.
        preceding_steps: by the id of one of the `broker_exceptions`, the step before it.
        own_client_defects: by undecided anomaly, the known defects of the run's own client that
            explain it.
    """

    settings: Mapping[str, Any]
    verdict: Verdict
    reasons: tuple[str, ...]
    reason_codes: tuple[ReasonCode, ...] = ()
    headlines: Mapping[str, AnomalyCount] = field(default_factory=dict)
    anomalies: Mapping[str, AnomalyCount] = field(default_factory=dict)
    unavailable_s: float | None = None
    acked: int = 0
    proven: int = 0
    felt: int = 0
    faults: int = 0
    skipped: Mapping[str, str] = field(default_factory=dict)
    situations: Mapping[str, int] = field(default_factory=dict)
    reached_under: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    reached_by: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    fingerprints: tuple[Fingerprint, ...] = ()
    kafka: str = ""
    workload: str = ""
    contract: Contract = field(default_factory=Contract)
    control: bool = False
    measured: Measured = field(default_factory=Measured)
    run: str = ""
    by_machine: bool = False
    seconds: float = 0.0
    stopped: bool = False
    broker_exceptions: tuple[BrokerException, ...] = ()
    kafka_by_anomaly: Mapping[str, str] = field(default_factory=dict)
    preceding_steps: Mapping[str, PrecedingStep] = field(default_factory=dict)
    leader_changes: int = 0
    upgrade_to: str = ""
    own_client_defects: Mapping[str, tuple[str, ...]] = field(default_factory=dict)

    def __str__(self) -> str:
        matches = f" · matches {', '.join(self.defects)}" if self.defects else ""
        skipped = f" · skipped {', '.join(self.skipped)}" if self.skipped else ""
        return f"{self.ended}: {self.found}{matches}{skipped}"

    @property
    def defects(self) -> list[str]:
        """The ids of the known defects that its violations match."""
        matches = (*(each.defects for each in self.fingerprints), *self.own_client_defects.values())
        return sorted({name for names in matches for name in names})

    @property
    def ended(self) -> str:
        """The verdict for display, or "NOT RUN"."""
        if self.by_machine:
            return "NOT RUN"
        return f"{self.verdict.name} (stopped)" if self.stopped else self.verdict.name

    @property
    def is_inconclusive_stop(self) -> bool:
        """Whether it was stopped before it found anything forbidden."""
        return self.stopped and self.verdict is not Verdict.INVALID

    @property
    def undecided(self) -> list[str]:
        """The anomalies that may be violations, which no other run can rule out."""
        return [
            name
            for name, each in self.anomalies.items()
            if each.undecided_count and name not in self.own_client_defects
        ]

    @property
    def doubts(self) -> tuple[str, ...]:
        """The reasons that would remain if no forbidden anomaly had been found."""
        return tuple(
            reason
            for reason, code in zip_longest(self.reasons, self.reason_codes[: len(self.reasons)])
            if code is not ReasonCode.FORBIDDEN_ANOMALY
        )

    @property
    def found(self) -> str:
        """The anomalies with their rulings, and the first reason for an UNKNOWN verdict."""
        reasons = self.reasons[:1] if self.verdict is Verdict.UNKNOWN else ()
        text = " · ".join(filter(None, (", ".join(self.anomaly_texts), *reasons))) or "no anomalies"
        return f"control run · {text}" if self.control else text

    @property
    def anomaly_texts(self) -> list[str]:
        """Each anomaly with its count and ruling."""
        return [anomaly.describe(name) for name, anomaly in self.anomalies.items()]

    @property
    def forbidden_counts(self) -> dict[str, int]:
        """The number of forbidden violations of each anomaly that has any."""
        return {name: n for name, each in self.anomalies.items() if (n := each.forbidden_count)}

    def document(self) -> dict[str, Any]:
        return {
            "schema": SCHEMA,
            "format": FORMAT,
            **asdict(self),
            "verdict": self.verdict.name,
            "fingerprints": [each.document() for each in self.fingerprints],
        }

    def in_summary(self) -> dict[str, Any]:
        """Return this run's entry in a campaign's JSON summary."""
        return {
            **self.settings,
            "verdict": self.verdict.name,
            "reasons": list(self.reasons),
            "anomalies": {name: each.count for name, each in self.anomalies.items()},
            "forbidden": [
                name
                for name, each in self.anomalies.items()
                if not (each.permitted or each.undecided)
            ],
            "forbidden_counts": self.forbidden_counts,
            "control": self.control,
            "faults": self.faults,
            "proven": self.proven,
            "felt": self.felt,
            "skipped": dict(self.skipped),
            "fingerprints": [each.id for each in self.fingerprints],
            "run": self.run or None,
            "by_machine": self.by_machine,
            "seconds": self.seconds,
            "stopped": self.stopped,
        }

    @classmethod
    def read(cls, document: Mapping[str, Any]) -> "ScenarioResult":
        """Parse a line of runs.jsonl or nights.jsonl, or raise `HistoryUnreadable`."""
        verdict = Verdict.__members__.get(str(document.get("verdict")))
        result = read_dataclass(cls, {**upgrade_result(document), "verdict": verdict})
        if "reason_codes" in document:
            return result
        forbidden = {fingerprint.anomaly for fingerprint in result.fingerprints}
        codes = tuple(reason.code for reason in old_reasons(result.reasons, forbidden))
        return replace(result, reason_codes=codes)


def stored_result(run_dir: RunDir) -> ScenarioResult:
    """Return the result of a verified run, from its run.json and verdict.json.

    Raises:
        UsageError: the run has no verdict yet, or belongs to a claim.
        HistoryUnreadable: one of the files is corrupt.
    """
    info = read_info(run_dir)
    if info.claim is not None:
        raise UsageError(
            f"{run_dir.path} is the run of a claim, which injects faults from its own script. "
            "Give the runs of scenarios instead."
        )
    report = read_verdict(run_dir)
    contract = requested_contract(info)
    if contract is None or not info.workload:
        raise HistoryUnreadable(
            f"{run_dir.path / 'run.json'} does not say what was run: it has no contract or no "
            "workload. Restore it, or run again."
        )
    facts = _ScenarioFacts(
        contract=read_dataclass(Contract, contract),
        workload=info.workload,
        control=info.scenario if info.provokes else "",
    )
    result = RunResult(run_dir=run_dir, report=report)
    seconds = measure(result).made_s + report.timing_s.get("verify", 0.0)
    return _result_of_run({"scenario": info.scenario, "seed": info.seed}, facts, result, seconds)


def tally_of(results: Sequence[ScenarioResult]) -> str:
    """Return the number of runs by verdict, and the number that this machine could not run."""
    verdicts = [result.verdict for result in results if not result.by_machine]
    controls = sum(result.control for result in results if not result.by_machine)
    remark = f" ({controls:,} control run{'s' * (controls != 1)})" if controls else ""
    text = tally("run", verdicts, Verdict, remark=remark)
    not_run = len(results) - len(verdicts)
    return f"{text}, {not_run:,} NOT RUN" if not_run else text


def undecided_gaps(results: Sequence[ScenarioResult]) -> list[str]:
    """Return a sentence if runs have undecided anomalies, which make any campaign UNKNOWN.

    A stopped run counts too, because a hang may have made it overdue, until a resume replaces it.
    """
    ended = {key_of(each.settings) for each in results if not each.stopped}
    runs = [
        f"{', '.join(each.undecided)} in {each.run}"
        for each in results
        if each.undecided and not (each.stopped and key_of(each.settings) in ended)
    ]
    more = f", and {len(runs) - _NAMED_RUNS:,} more runs" * (len(runs) > _NAMED_RUNS)
    return [f"Undecided anomalies: {'; '.join(runs[:_NAMED_RUNS])}{more}."] if runs else []


def scenario_cell(
    scenario: Scenario,
    *,
    settings: Mapping[str, Any],
    title: str,
    seed: int,
    shares_cluster: bool,
    again: Callable[[int], Cell[ScenarioResult]] | None = None,
) -> Cell[ScenarioResult]:
    """Return the campaign cell that runs a scenario."""
    scenario = with_all_cases(scenario)
    return Cell(
        settings=settings,
        title=title,
        run=run_of(scenario),
        seed=seed,
        shares_cluster=shares_cluster,
        interpret=partial(_result_of_run, settings, _ScenarioFacts.of(scenario)),
        without_run=partial(_without_run, settings, scenario, seed),
        again=again,
        may_shorten=not isinstance(scenario.schedule, Checklist),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class _ScenarioFacts:
    """The part of a scenario that is sent to the verifying process.

    `control` is the scenario's name if its faults must cause an anomaly, else empty.
    """

    contract: Contract
    workload: str
    control: str

    @classmethod
    def of(cls, scenario: Scenario) -> "_ScenarioFacts":
        return cls(
            contract=scenario.contract,
            workload=WORKLOADS.name_of(scenario.workload),
            control=scenario.name if scenario.provokes(scenario.contract) else "",
        )


def _result_of_run(
    settings: Mapping[str, Any], facts: _ScenarioFacts, result: RunResult, seconds: float
) -> ScenarioResult:
    report, info = result.report, read_info(result.run_dir)
    anomalies = {
        name: AnomalyCount(
            count=finding.count,
            permitted=finding.permitted,
            undecided=finding.undecided,
            forbidden_count=finding.forbidden_count,
            undecided_count=finding.undecided_count,
        )
        for name, finding in report.anomalies.items()
    }
    injected = [fault for fault in report.faults if fault.injected_at_s is not None]
    destroyed = any(fault.destroys_data for fault in injected)
    widest = report.liveness.get("widest")
    return ScenarioResult(
        settings=settings,
        verdict=report.verdict,
        reasons=report.reasons,
        reason_codes=tuple(reason.code for reason in report.reason_details),
        headlines=_headlines(facts.contract, report.kafka, anomalies, destroyed=destroyed),
        anomalies=anomalies,
        unavailable_s=widest["gap_s"] if widest else None,
        acked=report.counts.acked,
        proven=sum(fault.proven for fault in report.faults),
        felt=sum(fault.felt == "felt" for fault in report.faults),
        faults=len(report.faults),
        skipped=_skipped(result.run_dir),
        situations={name: entry["count"] for name, entry in report.situations.items()},
        reached_under=_names_by_situation(
            report, {fault.id: fault.name for fault in report.faults}
        ),
        reached_by=_names_by_situation(report, _patterns(result.run_dir)),
        fingerprints=fingerprints(
            report,
            contract=facts.contract,
            workload=facts.workload,
            control=facts.control,
            origin_ns=info.origin_ns,
        ),
        kafka=report.kafka,
        upgrade_to=info.cluster.upgrade_to or "",
        workload=facts.workload,
        contract=facts.contract,
        control=bool(facts.control),
        measured=measure(result),
        run=result.run_dir.name,
        seconds=round(seconds, 1),
        stopped=info.stopped,
        broker_exceptions=report.broker_exceptions,
        preceding_steps=preceding_steps(
            result.run_dir.path, report.broker_exceptions, info.origin_ns or 0
        ),
        own_client_defects={
            reason.anomaly: tuple(
                dict.fromkeys(m.id for m in report.known_defects if m.anomaly == reason.anomaly)
            )
            for reason in report.reason_details
            if reason.code is ReasonCode.OWN_CLIENT_DEFECT and reason.anomaly
        },
        leader_changes=_leader_changes(result.run_dir),
        kafka_by_anomaly={
            r.anomaly: r.kafka for r in report.reason_details if r.anomaly and r.kafka
        },
    )


def _names_by_situation(report: Report, names: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    """Return, for each situation that occurred, the `names` (by fault id) of its faults."""
    return {
        name: tuple(sorted({names[fault_id] for fault_id in entry["faults"] if fault_id in names}))
        for name, entry in report.situations.items()
        if entry["count"]
    }


def _skipped(run_dir: RunDir) -> dict[str, str]:
    """Return why each kind of fault was skipped. The report flags an unreadable journal."""
    try:
        faults = read_faults(run_dir.path)
    except HistoryUnreadable:
        return {}
    return {fault.name: fault.skip_reason for fault in faults if fault.skip_reason is not None}


def _leader_changes(run_dir: RunDir) -> int:
    """Count the polls that saw a new leader. The report flags an unreadable timeline."""
    try:
        states = TIMELINE.read(run_dir.path)
    except HistoryUnreadable:
        return 0
    leaders: dict[tuple[str, int], int] = {}
    count, counted_ns = 0, 0
    for state in states:
        if state.leader is not None:
            is_new = leaders.get(state.topic_partition, state.leader) != state.leader
            leaders[state.topic_partition] = state.leader
            if is_new and state.time_ns - counted_ns > _ONE_POLL_NS:
                count, counted_ns = count + 1, state.time_ns
    return count


def _patterns(run_dir: RunDir) -> dict[str, str]:
    """Return the pattern of each fault by fault id. The report flags an unreadable plan."""
    try:
        return patterns_by_fault(run_dir.path)
    except HistoryUnreadable:
        return {}


def _without_run(
    settings: Mapping[str, Any], scenario: Scenario, seed: int, unmade: RunFailure
) -> ScenarioResult:
    steps = plan(scenario, seed)
    destroyed = any(fault_traits(step.fault).destroys_data for step in steps)
    contract, kafka = scenario.contract, scenario.cluster.kafka
    return ScenarioResult(
        settings=settings,
        verdict=Verdict.UNKNOWN,
        reasons=(unmade.reason,),
        reason_codes=(ReasonCode.RUN_INCOMPLETE,),
        headlines=_headlines(contract, kafka, {}, destroyed=destroyed),
        faults=len(steps),
        kafka=kafka,
        workload=WORKLOADS.name_of(scenario.workload),
        contract=contract,
        control=bool(scenario.provokes(contract)),
        by_machine=unmade.by_machine,
        seconds=unmade.seconds,
        stopped=unmade.stopped,
    )


def _headlines(
    contract: Contract, kafka: str, anomalies: Mapping[str, AnomalyCount], *, destroyed: bool
) -> dict[str, AnomalyCount]:
    at = Circumstances.planned(contract, kafka, destroys=destroyed)
    return {
        column: anomalies.get(name) or AnomalyCount(count=0, permitted=may_occur(name, at))
        for column, name in HEADLINES.items()
    }
