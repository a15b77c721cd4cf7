"""Renders the report as one HTML file that is readable offline and without scripts."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from markupsafe import Markup

from harness.core.app.model import is_app_anomaly
from harness.core.app.queries import RESULT
from harness.core.op import producer_of, sequence_of
from harness.core.support.registry import first_sentence
from harness.core.support.text import LONGEST_TEXT
from harness.journals.verdict import RULINGS, AnomalyFinding
from harness.journals.verdict_sections import SituationEntry
from verifiers.facts.situations.situation import SITUATIONS
from verifiers.report import (
    app_checklist,
    app_sentences,
    app_stages,
    disks,
    interval_charts,
    log_plots,
    mirror_sentences,
    quantity_charts,
    recovery_times,
    sentences,
    units,
)
from verifiers.report.app_charts import app_charts, case_charts
from verifiers.report.cleanup import cleanup_chart
from verifiers.report.error_table import error_line, error_rows
from verifiers.report.hits import hits_chart
from verifiers.report.invariants import invariants_line
from verifiers.report.model import Partition, RunRecord
from verifiers.report.record_history import MAX_ROWS, input_history, record_history
from verifiers.report.svg import LEFT, RIGHT, TimeAxis
from verifiers.report.templates import page_template
from verifiers.verdict.adequacy.rule import RULES

_HERE = Path(__file__).parent
_PARTITIONS_FIRST = 4
_CHARTS_BUDGET_BYTES = 1_000_000
_EXAMPLES_OPEN = 5
_MAX_CAUSES = 100
_DIVERGENCE = "replica-divergence"


def render(record: RunRecord) -> str:
    reasons, doubts = sentences.split_reasons(record)
    causes = app_sentences.causes(record, has_rows=False)
    template = page_template(
        _HERE / "page.html.j2",
        instant=units.instant,
        span=units.span,
        evidence=sentences.fault_evidence,
        key_values=sentences.key_values,
        called=sentences.called,
        producer=producer_of,
        sequence=sequence_of,
    )
    axis = axis_of(record)
    partitions = by_impact(record, axis)
    charts = _charts(record, axis, partitions)
    cards = {
        ruling: [_card(record, name, anomaly) for name, anomaly in record.ruled(ruling)]
        for ruling in RULINGS
    }
    missing_evidence = sentences.missing_evidence(record)
    configuration = record.effective or record.given
    return template.render(
        record=record,
        report=record.report,
        mark=sentences.SYMBOLS[record.report.verdict],
        headline=sentences.headline(record),
        fault_summary=sentences.fault_summary(record),
        app_causes=causes[:_MAX_CAUSES],
        wrong_rows=app_checklist.wrong_rows(record),
        cases=[(case, app_checklist.detail(record, case)) for case in app_checklist.cases(record)],
        errors=error_rows(record.report.error_table),
        error_line=error_line(record.report.error_table),
        stages=app_stages.boxes(record),
        app_notes=[*app_sentences.notes(record), *mirror_sentences.notes(record)],
        reasons=reasons,
        doubts=doubts,
        unconfirmed_cases=app_checklist.unconfirmed(record),
        contract=sentences.contract(record),
        counts=sentences.counts(record),
        missing_evidence=missing_evidence,
        not_checked=sentences.not_checked(record),
        unchecked=sentences.unchecked(record),
        charts=charts,
        **cards,
        shortcoming=sentences.shortcoming,
        # For UNKNOWN, `missing_evidence` already lists them.
        unconfirmed=[] if missing_evidence else [f for f in record.faults if not f.result.proven],
        configuration=_configuration(configuration),
        nodes=list(configuration),
        steps=_steps(record.plan),
        plan_origin_s=next((p.from_s for p in record.phases if p.name == "faults"), None),
        plan_text=_pretty(record.plan),
        settings=_pretty(record.settings),
        logs=disks.table(record.report.replicas),
        on_disk=disks.sentences(record.report.replicas, record.broker_time),
        disk_plots=log_plots.on_disk(record.report.replicas, _divergent_ranges(record)),
        recovery_rows=recovery_times.rows(record),
        outage_rows=recovery_times.outage_rows(record),
        recovery_notes=recovery_times.notes(record),
        causes=sentences.unknown_causes(record),
        situations=[] if record.app else _situations(record),
        rules=_rules(record),
        invariants=invariants_line(record),
        brokers=record.node_ids,
        style=Markup((_HERE / "page.css").read_text(encoding="utf-8")),  # noqa: S704 - ours
        timing=sentences.timing(record),
        script=Markup((_HERE / "page.js").read_text(encoding="utf-8")),  # noqa: S704 - ours
        data=_data(record, axis, partitions[: len(charts["partitions"])]),
    )


def _rules(record: RunRecord) -> list[tuple[str, str, str, str]]:
    """Return the name, requirement, state and reasons of each adequacy rule."""
    return [
        (
            name,
            first_sentence(RULES[name]) if name in RULES else "",
            str(entry.get("state", "?")),
            " ".join(map(str, entry.get("reasons", ()))),
        )
        for name, entry in record.report.adequacy.items()
    ]


def _situations(record: RunRecord) -> list[tuple[str, str, SituationEntry]]:
    """Return the situation table's rows, with reached situations first."""
    rows = [
        (name, first_sentence(SITUATIONS[name]) if name in SITUATIONS else "", entry)
        for name, entry in record.report.situations.items()
    ]
    return sorted(rows, key=lambda row: (not row[2].get("count"), row[0]))


def axis_of(record: RunRecord) -> TimeAxis:
    """Return the time axis: from the steady phase to the final read, plus any outlying events."""
    drawn = [p for p in record.phases if p.name not in ("start", "lanes", "stop", "verify")]
    times = [t for p in drawn for t in (p.from_s, p.to_s)]
    for fault in record.faults:
        times += [t for t in (fault.decided_s, fault.injected_s, fault.healed_s) if t is not None]
    for anomaly in record.report.anomalies.values():
        times_ns = (anomaly.first_ns, anomaly.last_ns, *(e.time_ns for e in anomaly.examples))
        times += [at_s for t in times_ns if (at_s := record.at_s(t)) is not None]
    if record.throughput is not None:
        busy = [b.t_s for b in record.throughput.bins if b.ok or b.info or b.fail or b.polled]
        times += [t for at in busy for t in (at, at + record.throughput.bin_s)]
    if not times:
        times = [span.from_s for spans in record.timeline.values() for span in spans]
    low, high = min(times, default=0.0), max(times, default=1.0)
    return TimeAxis(from_s=low, to_s=max(high, low + 0.001))


def _charts(record: RunRecord, axis: TimeAxis, order: list[Partition]) -> dict[str, Any]:
    """Return the charts by page position, and the number of omitted partitions.

    Partitions get charts in `order` until the size budget is spent. Only the first few are open.
    """
    above = [interval_charts.phases_chart(record, axis)] if record.phases else []
    if record.script:
        above.append(interval_charts.script_chart(record.script, axis))
    faults = [
        *interval_charts.fault_charts(record, axis),
        *filter(None, [hits_chart(record, axis)]),
    ]
    # A case has its own name for its faults, and shows its failure.
    has_cases = bool(app_checklist.cases(record))
    above += [*case_charts(record, axis), *([] if has_cases else faults), *app_charts(record, axis)]
    pauses = [interval_charts.pauses_chart(record.pauses, axis)] if record.pauses else []
    above += [] if record.app else pauses
    partitions: list[Markup] = []
    left = _CHARTS_BUDGET_BYTES
    for key in order:
        chart = _partition_charts(record, key, axis)
        if len(chart) > left:
            break
        left -= len(chart)
        partitions.append(chart)
    below = faults * has_cases + pauses * bool(record.app)
    below += [interval_charts.group_chart(record.group, axis)] if record.group else []
    if record.throughput is not None:
        below += [
            quantity_charts.sends_chart(record.throughput, axis),
            quantity_charts.latency_chart(record.throughput, axis),
        ]
        if record.app is None or record.report.counts.read:
            below.append(quantity_charts.reads_chart(record.throughput, record.phases, axis))
        if record.lags:
            below.append(quantity_charts.lag_chart(record.lags, axis))
        if sentences.widest_gap(record) is not None:
            below.append(interval_charts.gaps_chart(record.throughput.gaps, axis))
    marks = [
        interval_charts.anomaly_chart(record, name, anomaly, axis)
        for name, anomaly in record.findings
        if name != RESULT
    ]
    return {
        "scale": quantity_charts.scale(axis),
        "above": [chart.markup(axis) for chart in above],
        "partitions": partitions[:_PARTITIONS_FIRST],
        "folded": partitions[_PARTITIONS_FIRST:],
        "left_out": len(order) - len(partitions),
        "below": [chart.markup(axis) for chart in below],
        "anomalies": [chart.markup(axis) for chart in marks if chart is not None],
    }


def _partition_charts(record: RunRecord, key: Partition, axis: TimeAxis) -> Markup:
    charts = [interval_charts.partition_chart(key, record.timeline[key], record.min_isr, axis)]
    if key in record.logs:
        charts.append(log_plots.log_chart(key, record.logs[key], axis))
    if key in record.cleanup:
        charts.append(cleanup_chart(key, record.cleanup[key], axis))
    return Markup().join(chart.markup(axis) for chart in charts)


def by_impact(record: RunRecord, axis: TimeAxis) -> list[Partition]:
    """Sort partitions by worst ruling, then time without a leader, then with a shrunken ISR."""
    worst = {
        (example.topic, example.partition): RULINGS.index(anomaly.ruling)
        for _, anomaly in reversed(record.findings)
        for example in anomaly.examples
    }

    def impact(key: Partition) -> tuple[int, float, float, Partition]:
        spans = record.timeline[key]
        most = max((len(span.isr) for span in spans), default=0)
        lengths = [
            (s, max(0.0, min(s.to_s, axis.to_s) - max(s.from_s, axis.from_s))) for s in spans
        ]
        leaderless = sum(length for s, length in lengths if s.leader is None)
        shrunk = sum(length * (most - len(s.isr)) for s, length in lengths)
        return (worst.get(key, len(RULINGS)), -leaderless, -shrunk, key)

    return sorted(record.timeline, key=impact)


def _divergent_ranges(record: RunRecord) -> list[dict[str, Any]]:
    """Return the offset ranges of the replica-divergence examples."""
    return [
        {
            "topic": e.topic,
            "partition": e.partition,
            "first": e.offset,
            "last": int(e.detail.get("last_offset") or e.offset),
            "brokers": [int(e.detail[name]) for name in ("broker", "other_broker")],
            "ruling": part.ruling,
        }
        for name, part in record.findings
        if name == _DIVERGENCE
        for e in part.examples
        if e.offset is not None and {"broker", "other_broker"} <= e.detail.keys()
    ]


def _card(record: RunRecord, name: str, anomaly: AnomalyFinding) -> dict[str, Any]:
    examples = [
        (e, record.at_s(e.time_ns), sentences.circumstances(record, e), sentences.facts(record, e))
        for e in anomaly.examples
    ]
    first, rest = examples[:_EXAMPLES_OPEN], examples[_EXAMPLES_OPEN:]
    summary = sentences.finding(name, anomaly)
    first, rest = ([], []) if name == RESULT else (first, rest)
    # A permitted anomaly is no violation, and searching the history takes time.
    is_traced = anomaly.examples and not anomaly.permitted
    trace = input_history if is_app_anomaly(name) else record_history
    history = trace(record, anomaly.examples[0]) if is_traced else []
    defects = {each.id: each for each in record.report.known_defects if each.anomaly == name}
    return {
        "name": name,
        "anomaly": anomaly,
        "summary": summary,
        "first": first,
        "rest": rest,
        "rows": app_checklist.example_rows(record, anomaly) if name == RESULT else [],
        "anchor": interval_charts.card_anchor(record, name, anomaly),
        "defects": list(defects.values()) if anomaly.forbidden else [],
        "possible": [each for each in record.report.possible_defects if each.anomaly == name],
        "upgrades": sentences.client_upgrades(record, name),
        "unmatched": sentences.unmatched_kinds(record, name),
        "history": history[:MAX_ROWS],
        "omitted": len(history[MAX_ROWS:]),
    }


def _configuration(effective: Mapping[str, Mapping[str, str]]) -> list[tuple[str, list[str]]]:
    """Return each setting with one value if all nodes agree, otherwise one value per node."""
    keys = sorted({key for settings in effective.values() for key in settings})
    rows = []
    for key in keys:
        values = [settings.get(key, "—") for settings in effective.values()]
        rows.append((key, values[:1] if len(set(values)) == 1 else values))
    return rows


def _steps(plan: object) -> list[Mapping[str, Any]]:
    steps = plan.get("steps") if isinstance(plan, Mapping) else None
    return [step for step in steps if isinstance(step, Mapping)] if isinstance(steps, list) else []


def _pretty(document: object) -> str:
    if document is None:
        return ""
    text = json.dumps(document, indent=2, ensure_ascii=False, default=str)
    return text if len(text) <= LONGEST_TEXT else text[:LONGEST_TEXT] + "\n… truncated"


def _data(record: RunRecord, axis: TimeAxis, shown: list[Partition]) -> Markup:
    """Return the data for the page's script, as JSON that cannot end its script element."""
    throughput = record.throughput
    document = {
        "left": LEFT,
        "right": RIGHT,
        "from": axis.from_s,
        "to": axis.to_s,
        "phases": [[p.name, p.from_s, p.to_s] for p in record.phases],
        "faults": [
            [
                units.visible(fault.title),
                fault.from_s,
                axis.to_s if fault.healed_s is None else fault.healed_s,
                fault.result.proven,
            ]
            for fault in record.faults
            if fault.from_s is not None
        ],
        "bin": throughput.bin_s if throughput else 0,
        "bins": [
            [round(b.t_s, 3), b.ok, b.info, b.fail, b.p50_ms, b.p99_ms, b.polled]
            for b in (throughput.bins if throughput else ())
        ],
        "partitions": [
            [
                f"{units.visible(topic)}/{partition}",
                [[round(s.from_s, 3), s.leader, s.isr] for s in record.timeline[topic, partition]],
            ]
            for topic, partition in shown
        ],
    }
    text = json.dumps(document, separators=(",", ":"), ensure_ascii=True)
    for character in "<>&":
        text = text.replace(character, f"\\u{ord(character):04x}")
    return Markup(text)  # noqa: S704 - JSON with markup characters escaped
