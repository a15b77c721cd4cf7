"""Reads a run folder into a `RunRecord`."""

import math
from contextlib import suppress
from dataclasses import replace
from itertools import pairwise
from operator import attrgetter, itemgetter
from pathlib import Path

from harness.app_records.templates import ID_FORMS, placeholders_in
from harness.core.errors import HistoryUnreadable, UsageError
from harness.core.fault import recorded_traits
from harness.core.verdict import Verdict
from harness.journals.app import APP_EVENTS
from harness.journals.claim import CLAIM
from harness.journals.effective_config import effective_config_files, read_effective_config
from harness.journals.faults import FAULT_EVENTS, RecordedFault, combined
from harness.journals.plan import PLAN, read_plan_document
from harness.journals.run_dir import read_object
from harness.journals.run_info import RunInfo, salvage_info
from harness.journals.samples import SAMPLES
from harness.journals.throughput import THROUGHPUT
from harness.journals.timeline import TIMELINE
from harness.journals.verdict import VERDICT, AnomalyFinding, Report, VerifiedFault
from verifiers.report import chart_reading, log_lines
from verifiers.report.cleanup import read_cleanup
from verifiers.report.lag_reading import lags
from verifiers.report.model import (
    ClaimRecord,
    FaultRecord,
    Gap,
    Leadership,
    Partition,
    Phase,
    RunRecord,
    Throughput,
)
from verifiers.report.units import visible
from verifiers.run_folder.app import AppRecord

_NOT_VERIFIED = "This run was never verified: run `kafka-chaos verify RUN`."
_MAX_TEXT_CHARS = 4000


def read_record(run_dir: Path, *, report: Report | None = None) -> RunRecord:
    """Read a run folder. Missing optional files are listed in the record's `missing`.

    Raises:
        UsageError: the path is not a run folder, or its verdict.json is unreadable.
        HistoryUnreadable: run.json is unreadable.
    """
    if not run_dir.is_dir():
        raise UsageError(f"{run_dir} is not a run folder: name one such as runs/latest.")
    if not (run_dir / "run.json").is_file():
        raise UsageError(f"{run_dir} has no run.json: name a run folder such as runs/latest.")
    document = read_object(run_dir / "run.json")
    run, invalid_keys = salvage_info(document)
    missing = [f"run.json: `{key}` is invalid and was skipped." for key in invalid_keys]
    origin_ns = run.origin_ns or 0
    report = report or _read_report(run_dir)
    verified = report is not None
    if report is None:
        missing.append("verdict.json: this run was never verified.")
        report = Report(verdict=Verdict.UNKNOWN, reasons=(_NOT_VERIFIED,))
    phases = _phases(run, origin_ns)
    final_s = min((phase.from_s for phase in phases if phase.name == "final"), default=math.inf)
    app = AppRecord.of(run.app, APP_EVENTS.salvage(run_dir, missing)) if run.app else None
    faults = _faults(run_dir, report, origin_ns, app, missing)
    timeline = _timeline(run_dir, origin_ns, missing)
    samples = SAMPLES.salvage(run_dir)
    clock_offset_ns = log_lines.clock_offset_ns(samples)
    return RunRecord(
        folder=run_dir,
        run=_shown(run.run or run_dir.resolve().name),
        scenario=_shown(run.scenario or "?"),
        seed="?" if run.seed is None else str(run.seed),
        kafka=_shown(run.kafka or "?"),
        command=_shown(run.command),
        started_utc=_shown(run.started_utc),
        origin_ns=origin_ns,
        contract=dict(run.contract or {}),
        cluster=run.cluster,
        settings={name: document.get(name) or {} for name in ("contract", "cluster")},
        provokes=tuple(map(_shown, run.provokes)),
        phases=phases,
        versions=_versions(run),
        state=_shown(run.state or "?"),
        run_reasons=tuple(map(_shown, run.reasons)),
        report=replace(
            report,
            anomalies=dict(sorted(report.anomalies.items(), key=_rank)),
            checkers=dict(sorted(report.checkers.items())),
        ),
        verified=verified,
        faults=faults,
        timeline=timeline,
        throughput=_throughput(run_dir, origin_ns, missing),
        logs=chart_reading.logs(samples, origin_ns),
        pauses=chart_reading.pauses(run_dir, origin_ns),
        group=chart_reading.group(run_dir, origin_ns),
        lags=lags(run_dir, run, samples, origin_ns, until_s=final_s),
        logged=log_lines.around(run_dir, samples, origin_ns, faults, timeline),
        script=chart_reading.script(run_dir, origin_ns),
        cleanup=read_cleanup(run_dir, run, origin_ns, clock_offset_ns),
        effective=_effective(run_dir),
        given=_given(run_dir),
        plan=_plan(run_dir, missing),
        claim=_claim(run_dir),
        app=app,
        run_id=_shown(run.run_id or ""),
        id_forms=_id_forms(document.get("settings")),
        missing=tuple(missing),
        client=_shown(run.client or ""),
        broker_origin_ns=None if clock_offset_ns is None else origin_ns + clock_offset_ns,
    )


def _shown(text: str) -> str:
    return visible(text, _MAX_TEXT_CHARS)


def _rank(named: tuple[str, AnomalyFinding]) -> tuple[bool, bool, int, str]:
    name, anomaly = named
    return anomaly.permitted, anomaly.undecided, anomaly.severity, name


def _versions(run: RunInfo) -> dict[str, str]:
    """Return the versions of the harness's packages, and of those that its clients have loaded."""
    named = dict(run.versions)
    loaded = run.client_versions
    named |= {f"{name} of the clients": version for name, version in loaded.items()}
    return {visible(name): visible(str(version)) for name, version in named.items()}


def _claim(run_dir: Path) -> ClaimRecord | None:
    claim = CLAIM.read(run_dir)
    if claim is None:
        return None
    return ClaimRecord(
        number=claim.number,
        sentence=_shown(claim.sentence),
        expected=_shown(claim.expected or "nothing"),
        outcome=claim.outcome,
        words=_shown(claim.words),
    )


def _phases(run: RunInfo, origin_ns: int) -> tuple[Phase, ...]:
    """Return the phases that ended; a phase that an abort cut short has no end and is left out."""
    phases = [
        Phase(name=_shown(name), from_s=(from_ns - origin_ns) / 1e9, to_s=(to_ns - origin_ns) / 1e9)
        for name, from_ns, to_ns in run.finished_phases
        if to_ns >= from_ns
    ]
    return tuple(sorted(phases, key=attrgetter("from_s")))


def _read_report(run_dir: Path) -> Report | None:
    try:
        path = run_dir / VERDICT
        return Report.read(read_object(path)) if path.is_file() else None
    except HistoryUnreadable as error:
        raise UsageError(
            f"{VERDICT} cannot be read ({error}): verify the run again with `kafka-chaos verify`."
        ) from error


def _faults(
    run_dir: Path, report: Report, origin_ns: int, app: AppRecord | None, missing: list[str]
) -> tuple[FaultRecord, ...]:
    """Merge the faults of the journal and the verdict. The verdict's entry takes precedence."""
    journal = {fault.id: fault for fault in combined(FAULT_EVENTS.salvage(run_dir, missing))}
    entries = {fault_id: fault.verdict_entry(origin_ns) for fault_id, fault in journal.items()}
    entries |= {fault.id: fault for fault in report.faults}
    faults = [_fault(entry, journal.get(entry.id), origin_ns, app) for entry in entries.values()]
    return tuple(sorted(faults, key=lambda f: (f.from_s is None, f.from_s or 0.0)))


def _fault(
    entry: VerifiedFault, recorded: RecordedFault | None, origin_ns: int, app: AppRecord | None
) -> FaultRecord:
    fault = FaultRecord(
        result=replace(entry, id=visible(entry.id), name=visible(entry.name)),
        parameters={},
        decided_s=None,
        injected_s=entry.injected_at_s,
        healed_s=entry.healed_at_s,
        proof=recorded_traits(entry.name).proof,
    )
    if recorded is None:
        return fault

    def at_s(time_ns: int | None, default_s: float | None = None) -> float | None:
        return default_s if time_ns is None else (time_ns - origin_ns) / 1e9

    # The injection of a fault on the program may end long after it has taken effect.
    change = app.first_change(recorded) if app else None
    return FaultRecord(
        # The journal keeps the evidence in its original order; verdict.json sorts the keys.
        result=replace(fault.result, evidence=recorded.evidence),
        parameters={
            name: value
            for name, value in recorded.parameters.items()
            if value not in (None, False, "", [])
        },
        decided_s=at_s(recorded.decided_ns) if recorded.is_decided else None,
        injected_s=at_s(change.time_ns if change else recorded.injected_ns, fault.injected_s),
        healed_s=at_s(recorded.healed_ns, fault.healed_s),
        proof=recorded.traits.proof,
        hits=recorded.hits,
        instances=recorded.instances if recorded.traits.hits_app else None,
    )


def _timeline(
    run_dir: Path, origin_ns: int, missing: list[str]
) -> dict[Partition, tuple[Leadership, ...]]:
    changes: dict[Partition, list[tuple[float, int | None, tuple[int, ...]]]] = {}
    for line in TIMELINE.salvage(run_dir, missing):
        change = ((line.time_ns - origin_ns) / 1e9, line.leader, tuple(sorted(line.isr)))
        earlier = changes.setdefault(line.topic_partition, [])
        # A line may record another change, or that nothing changed until the end.
        if not earlier or earlier[-1][1:] != change[1:]:
            earlier.append(change)
    timeline = {}
    for key in sorted(changes):
        ordered = sorted(changes[key], key=itemgetter(0))
        timeline[key] = tuple(
            Leadership(from_s=from_s, to_s=to_s, leader=leader, isr=isr)
            for (from_s, leader, isr), (to_s, *_) in pairwise([*ordered, (math.inf, None, ())])
        )
    return timeline


def _throughput(run_dir: Path, origin_ns: int, missing: list[str]) -> Throughput | None:
    try:
        throughput = THROUGHPUT.read(run_dir)
    except HistoryUnreadable as error:
        missing.append(str(error))
        return None
    if throughput is None:
        missing.append("lanes.json: there are no charts of throughput, latency and unavailability.")
        return None
    # Both origins are on the same monotonic clock.
    shift = (throughput.origin_ns - origin_ns) / 1e9
    bins = [row._replace(t_s=row.t_s + shift) for row in throughput.rows]
    gaps = [
        Gap(
            topic=_shown(gap.topic),
            partition=gap.partition,
            from_s=(gap.gap_from_ns - origin_ns) / 1e9,
            to_s=(gap.gap_to_ns - origin_ns) / 1e9,
        )
        for gap in throughput.partitions
    ]
    return Throughput(
        bin_s=throughput.bin_ns / 1e9 or 1.0,
        bins=tuple(sorted(bins, key=attrgetter("t_s"))),
        gaps=tuple(sorted(gaps, key=lambda gap: -gap.width_s)),
    )


def _given(run_dir: Path) -> dict[str, dict[str, str]]:
    """Return the properties that each node was started with."""
    by_node = {}
    for path in sorted(run_dir.glob("cluster/*/server.properties")):
        lines = path.read_text(encoding="utf-8", errors="replace").splitlines()
        pairs = [line.partition("=") for line in lines if "=" in line and line[0] not in "#!"]
        by_node[path.parent.name] = {
            visible(key.strip()): visible(v) for key, _, v in sorted(pairs)
        }
    return by_node


def _effective(run_dir: Path) -> dict[str, dict[str, str]]:
    """Return the configuration of each node whose file can be read."""
    by_node = {}
    for path in effective_config_files(run_dir):
        with suppress(HistoryUnreadable):
            by_node[path.parent.name] = read_effective_config(path)
    return by_node


def _plan(run_dir: Path, missing: list[str]) -> object:
    try:
        return read_plan_document(run_dir)
    except HistoryUnreadable as error:
        problem = f" cannot be read ({error.__cause__})" if (run_dir / PLAN).is_file() else ""
        missing.append(f"{PLAN}{problem}: the schedule is not shown.")
        return None


def _id_forms(settings: object) -> tuple[str, ...]:
    """Return the forms in which a program's templates have the id."""
    used = placeholders_in(str(settings))
    return tuple(form for form in ID_FORMS if form in used) or ("id",)
