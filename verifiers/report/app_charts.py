"""The report's charts of a user's application."""

from collections.abc import Iterator
from itertools import pairwise

from harness.core.support.grouping import by_key
from harness.journals.throughput import TimeBin
from verifiers.report import units
from verifiers.report.app_checklist import cases, detail, label
from verifiers.report.model import Lag, RunRecord, Throughput
from verifiers.report.quantity_charts import lag_chart, latency_chart
from verifiers.report.svg import RIGHT, Drawing, Label, TimeAxis, box, path, text_width, tiers
from verifiers.run_folder.app import AppRecord

_ROW = 15.0
_MAX_TITLES = 300
_STATES = {"started": "running", "resumed": "running", "paused": "frozen"}


def app_charts(record: RunRecord, axis: TimeAxis) -> list[Drawing]:
    """Return the instances, the program's lag, and the time from a send to its output."""
    if record.app is None:
        return []
    lag = lag_chart(list(_lags(record, record.app)), axis)
    lag.name, lag.described = "program's lag", "inputs that the program had yet to process"
    charts = [_instances_chart(record, record.app, axis), lag]
    if rows := record.report.app.get("latencies"):
        bins = tuple(TimeBin(row[0], 0, 0, 0, row[2], row[3], row[4]) for row in rows)
        latency = latency_chart(Throughput(bin_s=rows[0][1], bins=bins, gaps=()), axis)
        latency.name, latency.described = "end to end", "time from a send to its first output"
        charts.append(latency)
    return charts


def case_charts(record: RunRecord, axis: TimeAxis) -> list[Drawing]:
    """Return the cases that were tried, and the comparisons of the queries."""
    app = record.app
    charts = [_cases_chart(record, app, axis)] if app and cases(record) else []
    return charts + ([_comparisons_chart(record, app, axis)] if app and app.comparisons else [])


def _cases_chart(record: RunRecord, app: AppRecord, axis: TimeAxis) -> Drawing:
    """A failed case has a row of its own, in which its name always fits."""
    began_s = {fault.result.id: fault.from_s for fault in record.faults}
    spans = []
    for case, result in zip(app.cases, cases(record), strict=False):
        from_s = began_s.get(case.faults[0]) if case.faults else None
        to_s = record.at_s(app.calm_ns[0] if case is app.first_case else case.time_ns)
        if from_s is not None and to_s is not None:
            spans.append((axis.x(from_s), axis.x(max(from_s, to_s)), result))
    failed = [span for span in spans if span[2]["state"] == "failed"]
    widths = [text_width(f"{label(result)} failed") for _, _, result in failed]
    rows = tiers([(x0 - w, x1 + w) for (x0, x1, _), w in zip(failed, widths, strict=True)])
    chart = Drawing(
        name="cases",
        note=f"{len(failed)} of {len(spans)} failed",
        height=max(28.0, 22.0 + _ROW * (max(rows, default=-1) + 1)),
        described="the cases in turn",
    )
    for x0, x1, result in spans:
        title = " ".join([f"{label(result)}: {result['state']}.", detail(record, result)])
        kind = "extent forbidden" if result["state"] == "failed" else "phase p1"
        chart.stretched.append(path(kind, [box(x0, x1, 2, 16)], units.visible(title.strip())))
        if result["state"] != "failed":
            name = Label(text=label(result), x0=x0, x1=x1, y=13.5, kind="small")
            chart.placed.append(name.markup(keep_hidden=True))
    for (x0, x1, result), row in zip(failed, rows, strict=True):
        y = 20 + _ROW * row
        chart.stretched.append(path("extent forbidden", [box(x0, x1, y + 4, 4)]))
        name = Label(
            text=f"{label(result)} failed",
            x0=x0,
            x1=x1,
            y=y + 10,
            limit=RIGHT - 2,
            inside=False,
            before=True,
        )
        chart.placed.append(name.markup(keep_hidden=True))
    return chart


def _comparisons_chart(record: RunRecord, app: AppRecord, axis: TimeAxis) -> Drawing:
    wrong_at_ns = record.report.app.get("result", {}).get("wrong_at_ns", ())
    chart = Drawing(
        name="comparisons",
        note="red: new wrong rows",
        height=28,
        described="when the results were compared, with the input paused",
    )
    for number, each in enumerate(app.comparisons):
        to_s, is_wrong = record.at_s(each.time_ns) or 0.0, each.time_ns in wrong_at_ns
        x1 = axis.x(to_s)
        what = f"new wrong rows, unchanged for {each.still_s:g} s" if is_wrong else "nothing new"
        title = f"{'comparison' if number else 'baseline'} at {units.instant(to_s)}: "
        title += "incomplete" if each.problems else what
        shape = box(min(x1 - 2, axis.x(to_s - each.still_s)), x1, 6, 16)
        chart.stretched.append(path("extent forbidden" if is_wrong else "member", [shape], title))
    return chart


def _instances_chart(record: RunRecord, app: AppRecord, axis: TimeAxis) -> Drawing:
    by_instance = by_key(app.changes, lambda each: f"{each.stage or ''} {each.instance}".strip())
    chart = Drawing(
        name="instances",
        note="a gap means that it is down",
        height=max(28.0, 4.0 + _ROW * len(by_instance)),
        described="when each instance of the program was running or frozen",
    )
    for row, number in enumerate(by_instance):
        changes, y = by_instance[number], 3 + _ROW * row
        times_s = [record.at_s(change.time_ns) or 0.0 for change in changes]
        for change, (from_s, to_s) in zip(changes, pairwise([*times_s, axis.to_s]), strict=True):
            if state := _STATES.get(change.event):
                x0, x1 = axis.x(from_s), axis.x(to_s)
                title = f"instance {number}: {state} from {units.instant(from_s)}"
                kind = "member" if state == "running" else "member idle"
                is_few = len(changes) < _MAX_TITLES
                chart.stretched.append(path(kind, [box(x0, x1, y, 12)], title if is_few else ""))
                text = number if state == "running" else f"{number} {state}"
                name = Label(text=text, x0=x0, x1=x1, y=y + 9.5, kind="small")
                chart.placed.append(name.markup(keep_hidden=is_few))
    return chart


def _lags(record: RunRecord, app: AppRecord) -> Iterator[Lag]:
    waiting = ((record.at_s(line.time_ns) or 0.0, line.waiting) for line in app.progress)
    yield Lag(
        reader="not processed" if app.spec.queries else "not in the output", records=tuple(waiting)
    )
    if app.commits:
        yield Lag(reader="not committed", records=tuple(_uncommitted(record, app)))


def _uncommitted(record: RunRecord, app: AppRecord) -> Iterator[tuple[float, int]]:
    """Yield the group's lag at each sample of a high watermark or of its committed offsets."""
    changes = [
        (sample.at_s, True, {number: sample.high_watermark})
        for (topic, number), by_broker in record.logs.items()
        if topic == app.spec.input
        for samples in by_broker.values()
        for sample in samples
    ]
    changes += [
        (record.at_s(c.time_ns) or 0.0, False, dict(c.offsets))
        for c in app.commits_of(app.spec.input)
    ]
    ends, committed, last_s = dict[int, int](), dict[int, int](), float("-inf")
    for at_s, is_end, offsets in sorted(changes, key=lambda change: change[0]):
        if at_s >= last_s + 1:
            last_s = at_s
            yield at_s, sum(max(0, end - committed.get(n, 0)) for n, end in ends.items())
        if is_end:
            # A follower reports an older high watermark.
            ends |= {number: max(end, ends.get(number, 0)) for number, end in offsets.items()}
        else:
            committed |= offsets
