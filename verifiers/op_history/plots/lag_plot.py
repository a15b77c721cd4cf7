"""Draws poll lag with one panel per member, all on the same scale."""

from collections.abc import Sequence
from dataclasses import replace

from markupsafe import Markup

from verifiers.op_history.plots.axes import Axis
from verifiers.op_history.plots.lag_series import (
    KEY,
    THREAD,
    THREAD_KEY,
    LagInterval,
    Lags,
    MemberLag,
)
from verifiers.op_history.plots.plane import (
    FINE_STEPS,
    Plane,
    Scale,
    fit_text,
    format_duration,
    svg_document,
    unit_of_time,
)
from verifiers.report import units
from verifiers.report.svg import num, path, text, text_width

_WIDTH, _MARGIN, _GUTTER = 1200.0, 16.0, 62.0
_TOP, _PANEL, _HEIGHT = 64.0, 178.0, 104.0
_MARK = 4.0

TITLES = {
    THREAD: "Realtime lag by thread",
    KEY: "Realtime lag by key",
    THREAD_KEY: "Realtime lag by thread and key",
}
_MEANING = "how long a newer record had been known to exist when the process polled"


def lag_plot(grouping: str, lags: Lags | None, axis: Axis | None) -> str:
    """Return the SVG for one grouping. `lags` is None without data, and `axis` without times."""
    parts = [text("heading", 12, 22, TITLES[grouping])]
    if lags is None or axis is None:
        message = "No process polled a key that it held, or the history has no times."
        parts.append(text("empty", _WIDTH / 2, 80, message))
        return svg_document(_WIDTH, 120, f"{TITLES[grouping]}: nothing could be measured", parts)
    worst = [member.worst.lag_ns for member in lags.members if member.worst is not None]
    highest = max(worst, default=0)
    scale = "" if len(lags.members) == 1 else "; all panels use the same scale"
    parts.append(text("note", 12, 40, f"{_MEANING}{scale}"))
    columns = 1 if len(lags.members) == 1 else 2 if len(lags.members) <= 4 else 3
    unit, across = unit_of_time(highest), Scale.across(axis, 0, 0)
    top_lag = units.nice_ceiling(highest / unit.size, FINE_STEPS)
    for number, member in enumerate(lags.members):
        row, column = divmod(number, columns)
        width = (_WIDTH - _MARGIN) / columns
        left, top = column * width + _GUTTER, _TOP + row * _PANEL + 22
        plane = Plane(
            x=replace(across, begin=left, end=(column + 1) * width - 6),
            y=Scale(low=0, high=top_lag, begin=top + _HEIGHT, end=top, unit=unit),
        )
        parts += _panel(grouping, member, plane, lags)
    bottom = _TOP + -(-len(lags.members) // columns) * _PANEL
    parts.append(text("unit", 12, bottom + 8, f"x: {across.title}; y: lag, {unit.name}"))
    bottom += 26
    for message in _notes(grouping, lags):
        parts.append(text("note", 12, bottom, message))
        bottom += 18
    description = f"{TITLES[grouping]}: maximum {format_duration(highest)}"
    return svg_document(_WIDTH, bottom, description, parts)


def _panel(grouping: str, member: MemberLag, plane: Plane, lags: Lags) -> list[Markup]:
    panel_width = plane.x.end - plane.x.begin
    parts = [plane.frame(most_x=max(3, int(panel_width / 55)), most_y=3)]
    worst, stats = member.worst, "never behind"
    if worst is not None:
        when = format_duration(worst.to_ns - plane.x.zero)
        stats = f"worst {format_duration(worst.lag_ns)} at {when}"
        stats += f", key {fit_text(worst.key, 90)}" if grouping == THREAD else ""
        stats += f", process {worst.process}" if grouping == KEY or lags.replaced else ""
    name = fit_text(_label(grouping, member, lags), panel_width - text_width(stats) - 8)
    parts.append(text("name", plane.x.begin, plane.y.end - 7, name))
    parts.append(text("note end", plane.x.end, plane.y.end - 7, stats))
    parts.append(path("lag", [_shape(interval, plane) for interval in member.intervals]))
    if worst is not None:
        x, y = plane.x.at_value(worst.to_ns), plane.y.at_value(worst.lag_ns)
        title = f"{stats}: op {worst.op}"
        parts.append(
            Markup(
                '<circle class="worst" cx="{}" cy="{}" r="{}"><title>{}</title></circle>'
            ).format(num(x), num(y), num(_MARK), title)
        )
    return parts


def _shape(interval: LagInterval, plane: Plane) -> str:
    """Return the area under an interval. The lag grows with time until the last poll."""
    x0, x1 = map(plane.x.at_value, (interval.from_ns, interval.to_ns))
    before = max(0, interval.lag_ns - (interval.to_ns - interval.from_ns))
    y0, y1 = map(plane.y.at_value, (before, interval.lag_ns))
    base = num(plane.y.begin)
    return f"M{num(x0)} {base}V{num(y0)}L{num(x1)} {num(y1)}V{base}z"


def _label(grouping: str, member: MemberLag, lags: Lags) -> str:
    noun = "thread" if lags.replaced else "process"
    if grouping == THREAD:
        return f"{noun} {member.thread}"
    return f"key {member.key}" if grouping == KEY else f"{noun} {member.thread}, key {member.key}"


def _notes(grouping: str, lags: Lags) -> Sequence[str]:
    notes = []
    if lags.count > len(lags.members):
        more = lags.count - len(lags.members)
        notes.append(f"{units.count(more)} more are not shown: none of them was further behind.")
    if lags.replaced and grouping != KEY:
        notes.append(
            "A thread is a process and those that replaced it after an op of unknown outcome. "
            "Their numbers increase by the number of threads."
        )
    return notes
