"""The short summaries of a run: plain text for the console, and Markdown for CI."""

import shlex
from collections.abc import Iterator
from dataclasses import replace

from harness.core.app.model import is_app_anomaly
from harness.core.app.queries import RESULT
from harness.core.support.grouping import by_key
from harness.core.verdict import Verdict
from harness.journals.app import program_folder, stacks_name
from harness.journals.verdict import AnomalyFinding, ViolationExample
from harness.markdown import code, escape
from verifiers.report import (
    app_checklist,
    app_sentences,
    app_stages,
    mirror_sentences,
    sentences,
    units,
)
from verifiers.report.error_table import error_line
from verifiers.report.hits import preceding_hit
from verifiers.report.invariants import invariants_line
from verifiers.report.model import FaultRecord, RunRecord
from verifiers.report.recovery_times import machine_line, outage_rows
from verifiers.run_folder.large_files import LargeFiles
from verifiers.spark import storage
from verifiers.verdict.findings import other_counts

_MIN_PHASE_S = 1.0
_LONGEST_LINE = 400


def console_lines(record: RunRecord) -> list[str]:
    """Return the summary of a run in at most 25 lines of plain text, plus its failed cases."""
    report, is_invalid = record.report, record.report.verdict is Verdict.INVALID
    lines = [
        f"{sentences.SYMBOLS[report.verdict]} {report.verdict.name}  {sentences.lead(record)}",
        *(
            [f"  {note}"]
            if (note := sentences.control_note(record)) and report.verdict is Verdict.VALID
            else []
        ),
        *(f"  {line}" for line in sentences.not_checked(record)),
        *(f"  {line}" for line in mirror_sentences.notes(record)),
        *(f"  {box.line}" for box in app_stages.boxes(record)),
        *(f"  {line}" for reason in app_sentences.causes(record) for line in reason.lines),
        *(
            f"  {line}"
            for line in (*app_checklist.by_state(record), *app_checklist.imitated(record))
        ),
        *(f"  {line}" for line in (*app_sentences.notes(record), *_about(record))),
        *(f"  {line}" for line in error_line(report.error_table)),
    ]
    # For UNKNOWN, the reasons cover nearly the same as `missing_evidence`, which is omitted.
    if report.verdict is not Verdict.VALID:
        lines += _truncated([f"  - {reason}" for reason in sentences.reasons(record)], 5, "reasons")
    lines += _truncated(
        [f"  {line}" for line in _fault_lines(record)], 3 if is_invalid else 6, "faults"
    )
    # The first line counts the wrong rows. Each of them may differ in several cases.
    listed = (e for e in report.anomalies.items() if not (e[0] == RESULT and e[1].forbidden))
    anomalies = [_anomaly_line(record, *named) for named in listed]
    lines += _truncated(anomalies, 4, "anomalies") if report.anomalies else [_nothing_found(record)]
    lines += [f"  {line}" for line in _stacks(record)]
    lines += _truncated([f"    {cause}" for cause in sentences.loss_causes(record)], 2, "causes")
    if report.verdict is Verdict.VALID and not record.app and (checks := invariants_line(record)):
        lines.append(f"  {checks}")
    timing = "; ".join(filter(None, (_timing(record), machine_line(record))))
    lines += [f"  {line}" for line in (_unavailable(record), *_outages(record), timing) if line]
    home = LargeFiles.of(record.folder).home
    lines.append(f"  report: {storage.join(home, 'report.html')}")
    if report.verdict is not Verdict.VALID and record.command:
        lines.append(f"  again: {record.command}")
    possible = [f"  {line}" for line in sentences.possible_defects(record)]
    lines += [*_defect_lines(record), *possible, *_next_steps(record)]
    return [
        units.visible(line, _limit(line, is_long=not n or record.app is not None))
        for n, line in enumerate(lines)
    ]


def _anomaly_line(record: RunRecord, name: str, anomaly: AnomalyFinding) -> str:
    """Describe the violations of an anomaly's worst ruling, and count the others."""
    worst = anomaly.by_ruling()[0]
    ruling = worst.ruling if worst.permitted else worst.ruling.upper()
    reasons = (each for each in record.report.reason_details if each.anomaly == name and each.kafka)
    version = next((f", on Kafka {each.kafka}" for each in reasons), "")
    return (
        f"  {name} ×{units.count(worst.count)}  {ruling}: {sentences.finding(name, worst)}"
        f"{other_counts(anomaly)}{_first_place(worst)}{_first_hit(record, worst)}{version}"
    )


def _stacks(record: RunRecord) -> list[str]:
    """Name the files with the stacks of stuck clients, or of a stuck program."""
    stuck = record.report.anomalies.get("client-stuck")
    files = [example.detail["stacks"] for example in stuck.examples] if stuck else []
    hangs = enumerate(record.app.hangs if record.app else (), 1)
    names = (str(program_folder(hang.stage) / stacks_name(number)) for number, hang in hangs)
    files += [name for name in names if (record.folder / name).is_file()]
    return [f"stacks: {', '.join(_truncated(files, 4, 'files', ''))}"] if files else []


def _defect_lines(record: RunRecord) -> list[str]:
    lines = [f"  {line}" for line in sentences.known_defects(record)]
    if len(lines) <= 2:
        return lines
    _, *others = dict.fromkeys(match.id for match in record.report.known_defects)
    return [lines[0], f"  also matches {', '.join(others)}; the report has the advice"]


def _next_steps(record: RunRecord) -> list[str]:
    """Return the commands that follow `again`, unless known defects explain everything."""
    unmatched = [
        name for name in record.report.anomalies if sentences.unmatched_kinds(record, name)
    ]
    if not unmatched:
        return []
    run, cluster = str(record.folder), record.cluster
    # Neither command takes the consent for a cluster on Kubernetes from the run's folder.
    context = ["--context", cluster.kube_context] if cluster.kube_context else []
    allowed = ["--allow-other-topics", "on"] if cluster.allow_other_topics else []
    to_shrink = shlex.join([run, *context, *allowed])
    shrink = [] if record.claim else [f"  shrink: kafka-chaos shrink {to_shrink}"]
    is_local = not storage.is_uri(LargeFiles.of(record.folder).home)
    # The draft is for Kafka's and the client libraries' trackers.
    is_upstream = not any(map(is_app_anomaly, unmatched))
    to_report = shlex.join([run, "--bug-report", *context])
    draft = [f"  bug report: kafka-chaos report {to_report}"] if is_upstream else []
    return [*shrink, *draft] if is_local else []


def _limit(line: str, *, is_long: bool) -> int:
    # A truncated command, path or link is useless.
    if (
        line.startswith(
            ("  again:", "  report:", "  shrink:", "  bug report:", "  this case", "  these cases")
        )
        or " add --skip " in line
    ):
        return 4000
    long_starts = ("  matches ", "  may be ", "  invariants", "  Not checked: ")
    return 400 if is_long or line.startswith(long_starts) else 200


def markdown(record: RunRecord) -> str:
    """Return the summary of a run as Markdown of at most 15 lines, plus its failed cases."""
    report = record.report
    head = f"{sentences.SYMBOLS[report.verdict]} {report.verdict.name}"
    what, *items = _about(record)
    lead = sentences.lead(record)
    rest = f"{sentences.headline(record).removeprefix(lead)} {sentences.fault_summary(record)}"
    items[:0] = [
        *sentences.not_checked(record),
        *mirror_sentences.notes(record),
        *(box.line for box in app_stages.boxes(record)),
        *app_checklist.imitated(record),
        *error_line(report.error_table),
        " ".join([*app_sentences.notes(record), rest.strip()]),
    ]
    if report.verdict is not Verdict.VALID:
        items += _truncated(list(sentences.reasons(record)), 3, "reasons", "")
    anomalies = sentences.anomaly_list(record.findings, limit=8)
    items.append(f"anomalies: {anomalies}" if anomalies else _nothing_found(record).strip())
    items += _stacks(record)
    if defects := [*sentences.known_defects(record), *sentences.possible_defects(record)]:
        items.append("; ".join(defects))
    items += _truncated(list(sentences.loss_causes(record)), 2, "causes", "")
    if unconfirmed := [fault.title for fault in record.faults if not fault.result.proven]:
        items.append(f"faults not confirmed: {', '.join(unconfirmed[:8])}")
    if unavailable := "; ".join(filter(None, (_unavailable(record), machine_line(record)))):
        items.append(unavailable)
    lines = [
        f"### {head}: {escape(lead, _LONGEST_LINE)}",
        "",
        escape(what, _LONGEST_LINE)
        + (f" · {code(record.program, 2000)}" if record.program else ""),
        "",
        *_failures(record),
        *(f"- {escape(item, _LONGEST_LINE)}" for item in items),
    ]
    if record.command:
        lines.append(f"- again: {code(record.command, 2000)}")
    return "\n".join(lines) + "\n"


def _failures(record: RunRecord) -> Iterator[str]:
    """Yield the items that explain a program's violations. Each failed case has its own command."""
    failed = [case for case in app_checklist.cases(record) if case["state"] == "failed"]
    own = [app_checklist.explain(record, case) for case in failed]
    others = [each for each in app_sentences.causes(record, has_rows=False) if not each.case]
    unconfirmed = map(app_checklist.Reason, app_checklist.unconfirmed(record))
    reasons = [*own, *(replace(each, again=None) for each in others), *unconfirmed]
    for reason in app_checklist.with_rows(record, reasons):
        yield f"- {escape(reason.text.strip(), 2000)}"
        yield from (f"  - {escape(line.strip(), 2000)}" for line in reason.details)
        if reason.again:
            yield f"  - {reason.again[0]}: {code(reason.again[1], 4000)}"


def _about(record: RunRecord) -> list[str]:
    """Return the lines for the scenario, contract, counts and claim."""
    counts, claim = " · ".join(sentences.counts(record)), record.claim
    lines = [record.what, sentences.contract(record), counts]
    return [*lines, f"{claim.outcome} claim {claim.number}: {claim.words}"] if claim else lines


def _fault_lines(record: RunRecord) -> Iterator[str]:
    """Yield one line per group of faults with the same name and the same evidence."""

    def group_key(fault: FaultRecord) -> tuple[str, bool, str]:
        lack = sentences.shortcoming(fault, in_full=False)
        return (
            fault.result.name,
            fault.result.proven,
            lack or ", ".join(sentences.confirmed_by(fault)),
        )

    # The checklist already shows what was done.
    listed = [f for f in record.faults if not (f.result.proven and app_checklist.cases(record))]
    for (name, proven, proof), faults in by_key(listed, group_key).items():
        times = f" ×{len(faults)}" if len(faults) > 1 else ""
        victims = sorted({victim for fault in faults for victim in fault.result.victims})
        nodes = f" on {'node' if len(victims) == 1 else 'nodes'} {', '.join(map(str, victims))}"
        state = "confirmed by" if proven else "NOT CONFIRMED:"
        effect = f"; {_effect(faults)}" if proven and all(f.result.felt for f in faults) else ""
        yield (
            f"{name}{times}{nodes if victims else ''}: "
            f"{state} {proof or 'evidence without details'}{effect}"
        )


def _effect(faults: list[FaultRecord]) -> str:
    felt = sum(fault.result.felt == "felt" for fault in faults)
    effect = "affected Kafka" if faults[0].instances is None else "hit the program at work"
    if felt in (0, len(faults)):
        return effect if felt else "NO VISIBLE EFFECT"
    return f"{felt} of {len(faults)} {effect}"


def _first_example(anomaly: AnomalyFinding) -> ViolationExample | None:
    return next(iter(anomaly.examples), None)


def _first_place(anomaly: AnomalyFinding) -> str:
    first = _first_example(anomaly)
    if first is None or first.topic is None or first.offset is None:
        return ""
    return f", first at {first.topic}/{first.partition} offset {units.count(first.offset)}"


def _first_hit(record: RunRecord, anomaly: AnomalyFinding) -> str:
    first = _first_example(anomaly)
    hit = preceding_hit(record, first) if first and not app_checklist.cases(record) else ""
    return f", {hit}" if hit else ""


def _nothing_found(record: RunRecord) -> str:
    ran = sum(state == "ran" for state in record.report.checkers.values())
    checked = ran + len(record.report.ruled_out)
    if not checked:
        return "  no checker has run"
    return f"  no anomaly found by {units.counted(checked, 'checker')}"


def _unavailable(record: RunRecord) -> str:
    gap = sentences.widest_gap(record)
    if gap is None or (record.app and not sentences.liveness_line(record)):
        return ""
    return sentences.liveness_line(record) or (
        f"longest time without an acknowledgement: {units.span(gap.width_s)}, "
        f"{gap.topic}/{gap.partition}, from {units.instant(gap.from_s)}"
    )


def _outages(record: RunRecord) -> list[str]:
    """On a cluster that stays, the user chose the faults to learn what each one costs."""
    if not record.cluster.backend.manages_pods:
        return []
    rows = [row for row in outage_rows(record) if "-" not in row.fault.result.id]
    rows.sort(key=lambda row: -max((gap["gap_s"] for gap in row.gaps), default=0))
    lines = [
        f"  in fault {row.fault.result.id} ({row.fault.result.name}): {row.text(3)}" for row in rows
    ]
    return _truncated(lines, 4, "faults")


def _timing(record: RunRecord) -> str:
    # Only the page shows parts of a phase, such as "verify: start Spark", and short phases.
    phases = [(name, seconds) for name, seconds in sentences.timing(record) if ":" not in name]
    longest = [(name, seconds) for name, seconds in phases if seconds >= _MIN_PHASE_S]
    if not longest:
        return ""
    parts = ", ".join(f"{name} {units.span(seconds)}" for name, seconds in longest)
    return f"took {units.span(sum(seconds for _, seconds in phases))}: {parts}"


def _truncated(lines: list[str], limit: int, noun: str, indent: str = "  ") -> list[str]:
    if len(lines) <= limit:
        return lines
    rest = len(lines) - limit + 1
    return [*lines[: limit - 1], f"{indent}… and {rest:,} more {noun}; see the report"]
