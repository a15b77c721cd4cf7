"""The report's charts of intervals: phases, faults, leaders and ISRs, gaps, anomalies."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from itertools import groupby
from operator import attrgetter
from typing import TypeVar

from markupsafe import Markup

from harness.core.support.grouping import by_key
from harness.journals.verdict import AnomalyFinding
from verifiers.report import units
from verifiers.report.model import (
    FaultRecord,
    Gap,
    GroupState,
    Leadership,
    Partition,
    Pause,
    RunRecord,
    ScriptStep,
)
from verifiers.report.svg import (
    MAX_NAME_CHARS,
    RIGHT,
    Drawing,
    Label,
    TimeAxis,
    box,
    colour,
    level,
    num,
    path,
    text_width,
    tiers,
)

T = TypeVar("T")
_Span = TypeVar("_Span", Leadership, GroupState)

_MAX_HIDDEN_LABELS = 150
"""With more intervals in a chart, labels that do not fit are omitted instead of hidden."""

_GAPS_SHOWN = 4
_STABLE = "STABLE"
_MARK_ROOM = 30.0
_NUMBERED = 12.0


def phases_chart(record: RunRecord, axis: TimeAxis) -> Drawing:
    chart = Drawing(name="phase", height=16, described="phases of the run")
    shown = [p for p in record.phases if axis.shows(p.from_s, p.to_s)]
    for number, phase in enumerate(shown):
        x0, x1 = axis.x(phase.from_s), axis.x(phase.to_s)
        if x1 - x0 < 0.5:
            continue
        title = f"{phase.name}: {units.instant(phase.from_s)} to {units.instant(phase.to_s)}"
        chart.stretched.append(path(f"phase p{number % 2}", [box(x0, x1, 0, 16)], title))
        chart.placed.append(Label(text=phase.name, x0=x0, x1=x1, y=12).markup(keep_hidden=True))
    return chart


def fault_charts(record: RunRecord, axis: TimeAxis) -> list[Drawing]:
    """Return one chart for each kind of fault, in the order of their first appearance."""
    timed = [fault for fault in record.faults if fault.from_s is not None]
    by_name = by_key(timed, attrgetter("result.name"))
    return [_fault_chart(name, faults, axis) for name, faults in by_name.items()]


def _fault_chart(name: str, faults: list[FaultRecord], axis: TimeAxis) -> Drawing:
    spans = [(axis.x(f.from_s or 0.0), _fault_end(f, axis)) for f in faults]
    rows = tiers(spans)
    proven = sum(f.result.proven for f in faults)
    chart = Drawing(
        name=units.shortened(units.visible(name), MAX_NAME_CHARS),
        note=f"{proven} of {len(faults)} confirmed",
        height=max(30.0, 6.0 + 22 * (max(rows) + 1)),
        described=f"fault {units.visible(name)}: {proven} of {len(faults)} confirmed",
    )
    for number, (fault, (x0, x1), row) in enumerate(zip(faults, spans, rows, strict=True)):
        y = 5 + 22.0 * row
        state = "confirmed" if fault.result.proven else "not confirmed"
        title = (
            f"fault {fault.result.id}: {fault.title}, {state}; active from "
            f"{units.instant(fault.from_s or 0.0)}"
            + (f" to {units.instant(fault.healed_s)}" if fault.healed_s is not None else "")
        )
        kind = "fault proven" if fault.result.proven else "fault unproven"
        chart.stretched.append(path(kind, [box(x0, x1, y, 15)], title))
        height = 4 / max(1, len(fault.result.victims))
        for place, victim in enumerate(fault.result.victims):
            strip = box(x0, x1, y + 15 + place * height, height)
            chart.stretched.append(path(f"b{colour(victim)}", [strip]))
        following = zip(spans[number + 1 :], rows[number + 1 :], strict=True)
        next_x0 = next((span[0] for span, other_row in following if other_row == row), RIGHT)
        text = fault.victims_text + ("" if fault.result.proven else " not confirmed")
        label = Label(
            text=text.strip(),
            x0=x0,
            x1=x1,
            limit=next_x0 - 2,
            y=y + 11.5,
            inside=fault.result.proven,
            before=row not in rows[:number],
            kind="onink",
        )
        chart.placed.append(label.markup(keep_hidden=len(faults) < _MAX_HIDDEN_LABELS))
    return chart


def _fault_end(fault: FaultRecord, axis: TimeAxis) -> float:
    if fault.healed_s is not None:
        return axis.x(fault.healed_s)
    if fault.result.error is not None and fault.injected_s is None:
        # The fault was never active: draw a mark at its decision time.
        return axis.x(fault.from_s or 0.0) + 3
    return axis.x(axis.to_s)


def partition_chart(
    key: Partition, spans: tuple[Leadership, ...], min_isr: int | None, axis: TimeAxis
) -> Drawing:
    """Return a partition's leader over time, and below it its ISR, stacked by member."""
    shown = [span for span in spans if axis.shows(span.from_s, span.to_s)]
    most = max([len(s.isr) for s in shown] + [min_isr or 1])
    unit = max(4.0, min(12.0, 36.0 / most))
    # Numbered members need a wider gap for the dashed min.insync.replicas line.
    gap = 2.0 if unit >= _NUMBERED else 1.0
    base = 19 + unit * most
    name = f"{units.visible(key[0])}/{key[1]}"
    chart = Drawing(
        name=units.shortened(name, MAX_NAME_CHARS),
        note="leader, ISR below",
        height=base + 3,
        described=f"leader and in-sync replicas of {name}",
    )
    shapes: dict[str, list[str]] = defaultdict(list)
    keep = len(shown) < _MAX_HIDDEN_LABELS
    for from_s, to_s, leader in _merged(shown, lambda s: s.leader):
        x0, x1 = axis.x(from_s), axis.x(to_s)
        kind = "none" if leader is None else f"b{colour(leader)}"
        shapes[kind].append(box(x0, x1, 0, 15))
        text = "none" if leader is None else str(leader)
        label = Label(text=text, x0=x0, x1=x1, y=11.5, kind=f"on{kind[1:]}")
        chart.placed.append(label.markup(keep_hidden=keep))
    for from_s, to_s, isr in _merged(shown, lambda s: s.isr):
        x0, x1 = axis.x(from_s), axis.x(to_s)
        for place, member in enumerate(isr):
            y = base - unit * (place + 1)
            shapes[f"isr b{colour(member)}"].append(box(x0, x1, y + gap / 2, unit - gap))
            if unit >= _NUMBERED:
                label = Label(
                    text=str(member), x0=x0, x1=x1, y=y + 9.5, kind=f"small on{colour(member)}"
                )
                chart.placed.append(label.markup(keep_hidden=keep))
    chart.stretched += [path(kind, boxes) for kind, boxes in shapes.items()]
    if min_isr is not None:
        chart.fixed.append(level("min-isr", base - unit * min_isr))
    return chart


def _merged(spans: Sequence[_Span], what: Callable[[_Span], T]) -> list[tuple[float, float, T]]:
    """Merge consecutive intervals that have the same value."""
    runs = [(value, list(same)) for value, same in groupby(spans, what)]
    return [(same[0].from_s, same[-1].to_s, value) for value, same in runs]


def gaps_chart(gaps: tuple[Gap, ...], axis: TimeAxis) -> Drawing:
    """Return the chart of the longest intervals without an acknowledgement, one per partition."""
    shown = sorted(gaps[:_GAPS_SHOWN], key=lambda gap: gap.from_s)
    chart = Drawing(
        name="unavailable",
        note="longest gaps",
        height=max(28.0, 4.0 + 18 * len(shown)),
        described="longest intervals without an acknowledgement",
    )
    for row, gap in enumerate(shown):
        x0, x1, y = axis.x(gap.from_s), axis.x(gap.to_s), 3 + 18.0 * row
        topic = units.shortened(units.visible(gap.topic), MAX_NAME_CHARS)
        text = f"{units.span(gap.width_s)} · {topic}/{gap.partition}"
        title = (
            f"{text}: no acknowledgement from {units.instant(gap.from_s)} "
            f"to {units.instant(gap.to_s)}"
        )
        chart.stretched.append(path("gap", [box(x0, x1, y, 15)], title))
        label = Label(
            text=text, x0=x0, x1=x1, limit=RIGHT - 2, before=True, y=y + 11.5, kind="onink"
        )
        chart.placed.append(label.markup(keep_hidden=True))
    return chart


def pauses_chart(pauses: tuple[Pause, ...], axis: TimeAxis) -> Drawing:
    """Return the chart of GC pauses, with one row per node."""
    shown = [pause for pause in pauses if axis.shows(pause.from_s, pause.to_s)]
    rows = {node: row for row, node in enumerate(sorted({pause.node for pause in shown}))}
    chart = Drawing(
        name="GC pauses",
        note="one row per node",
        height=max(28.0, 4.0 + 11 * len(rows)),
        described="garbage collector pauses of each node",
    )
    shapes: dict[int, list[str]] = defaultdict(list)
    for pause in shown:
        at = box(axis.x(pause.from_s), axis.x(pause.to_s), 3 + 11.0 * rows[pause.node], 8)
        shapes[pause.node].append(at)
    chart.stretched += [path(f"b{colour(node)}", boxes) for node, boxes in shapes.items()]
    if shown:
        longest = max(shown, key=lambda pause: pause.to_s - pause.from_s)
        label = Label(
            text=f"longest {units.span(longest.to_s - longest.from_s)}",
            x0=axis.x(longest.from_s),
            x1=axis.x(longest.to_s),
            limit=RIGHT - 2,
            inside=False,
            before=True,
            y=11.0 + 11 * rows[longest.node],
            kind="small burst",
        )
        chart.placed.append(label.markup(keep_hidden=True))
    return chart


def script_chart(script: tuple[ScriptStep, ...], axis: TimeAxis) -> Drawing:
    """Return the chart of a claim's script: batches, waits and observed facts."""
    placed = [(step, _extent_with_label(step, axis)) for step in script]
    placed = [entry for entry in placed if axis.shows(entry[0].from_s, entry[0].to_s)]
    placed.sort(key=lambda entry: entry[1])
    shown = [step for step, _ in placed]
    rows = tiers([span for _, span in placed])
    chart = Drawing(
        name="script",
        note="batches, waits, facts",
        height=max(28.0, 6.0 + 17 * (max(rows, default=0) + 1)),
        described="steps of the claim's script",
    )
    for step, row in zip(shown, rows, strict=True):
        x0, x1, y = axis.x(step.from_s), axis.x(step.to_s), 4 + 17.0 * row
        chart.stretched.append(path(f"step {step.kind}", [box(x0, x1, y, 13)], step.title))
        label = Label(
            text=step.words, x0=x0, x1=x1, limit=RIGHT - 2, y=y + 10, kind="small", before=True
        )
        chart.placed.append(label.markup(keep_hidden=len(shown) < _MAX_HIDDEN_LABELS))
    return chart


def _extent_with_label(step: ScriptStep, axis: TimeAxis) -> tuple[float, float]:
    """Return the x range of a step and its label, which is inside, after or before it."""
    x0, x1, width = axis.x(step.from_s), axis.x(step.to_s), text_width(step.words)
    if width <= x1 - x0:
        return x0, x1
    return (x0, x1 + width) if x1 + width <= RIGHT - 2 else (x0 - width, x1)


def group_chart(group: tuple[GroupState, ...], axis: TimeAxis) -> Drawing:
    """Return the chart of a consumer group: its state above its members and their partitions."""
    shown = [state for state in group if axis.shows(state.from_s, state.to_s)]
    memberships = [
        (member, state.from_s, state.to_s, numbers)
        for state in shown
        for member, numbers in state.members.items()
    ]
    names = list(dict.fromkeys(member for member, *_ in memberships))
    lifetimes = {
        name: (
            min(from_s for member, from_s, _, _ in memberships if member == name),
            max(to_s for member, _, to_s, _ in memberships if member == name),
        )
        for name in names
    }
    # A new member reuses the row of one that has left.
    rows = dict(zip(names, tiers([lifetimes[name] for name in names]), strict=True))
    chart = Drawing(
        name="group",
        note="state, members below",
        height=24.0 + 13 * (max(rows.values(), default=0) + 1),
        described="states and members of the consumer group",
    )
    for from_s, to_s, state in _merged(shown, attrgetter("state")):
        x0, x1 = axis.x(from_s), axis.x(to_s)
        kind = "phase p0" if state == _STABLE else "group restless"
        state_label = state.lower().replace("_", " ")
        chart.stretched.append(path(kind, [box(x0, x1, 0, 15)], state_label))
        label = Label(text=state_label, x0=x0, x1=x1, y=11.5, kind="small")
        chart.placed.append(label.markup(keep_hidden=len(shown) < _MAX_HIDDEN_LABELS))
    for member, from_s, to_s, numbers in memberships:
        x0, x1, y = axis.x(from_s), axis.x(to_s), 19 + 13.0 * rows[member]
        has = ", ".join(map(str, numbers)) or "no partition"
        title = f"{member}: {has}"
        chart.stretched.append(
            path("member" if numbers else "member idle", [box(x0, x1, y, 11)], title)
        )
        label = Label(text=", ".join(map(str, numbers)), x0=x0, x1=x1, y=y + 8.5, kind="small")
        chart.placed.append(label.markup(keep_hidden=len(memberships) < _MAX_HIDDEN_LABELS))
    return chart


def anomaly_chart(
    record: RunRecord, name: str, anomaly: AnomalyFinding, axis: TimeAxis
) -> Drawing | None:
    """Return marks for the examples of one ruling, linked to their card; None without times.

    Only a few examples are kept, so a line also spans the first to the last occurrence.
    """
    times = [record.at_s(example.time_ns) for example in anomaly.examples]
    places = sorted(axis.x(at_s) for at_s in times if at_s is not None)
    if not places:
        return None
    state = anomaly.ruling
    marked = f"first {len(places)} of " if len(places) < anomaly.count else ""
    chart = Drawing(
        name=units.shortened(units.visible(name), MAX_NAME_CHARS),
        note=f"{state}, {marked}{units.count(anomaly.count)}",
        height=28,
        described=f"when {units.visible(name)} occurred",
    )
    from_s, to_s = record.at_s(anomaly.first_ns), record.at_s(anomaly.last_ns)
    if from_s is not None and to_s is not None:
        title = f"{units.visible(name)}: from {units.instant(from_s)} to {units.instant(to_s)}"
        bar = box(axis.x(from_s), axis.x(to_s), 21, 3)
        chart.stretched.append(path(f"extent {state}", [bar], title))
    groups: list[list[float]] = []
    for x in places:
        if groups and x - groups[-1][0] < _MARK_ROOM:
            groups[-1].append(x)
        else:
            groups.append([x])
    for group in groups:
        text = str(len(group)) if len(group) > 1 else ""
        # Near the right edge, put the number before the mark to avoid clipping.
        left = group[0] > RIGHT - _MARK_ROOM
        chart.placed.append(
            Markup(
                '<a href="#anomaly-{}"><g class="mark {}" data-a="{}" transform="translate({} 0)">'
                '<path d="M-6 7h12l-6 12z"/><text class="{}" x="{}" y="17">{}</text></g></a>'
            ).format(
                card_anchor(record, name, anomaly),
                state,
                num(group[0]),
                num(group[0]),
                "end" if left else "",
                -9 if left else 9,
                text,
            )
        )
    return chart


def card_anchor(record: RunRecord, name: str, part: AnomalyFinding) -> str:
    """Return the URL fragment of a card. The card of an anomaly's worst ruling has no suffix."""
    is_worst = record.report.anomalies[name].ruling == part.ruling
    return anchor(name if is_worst else f"{name}--{part.ruling}")


def anchor(name: str) -> str:
    """Return a name in a form that is safe as a URL fragment."""
    return "".join(
        character if character.isascii() and character.isalnum() else "-" for character in name
    )
