"""The report's time scale and its charts of quantities: sends, reads, lag and latency."""

import math
from collections.abc import Callable, Sequence

from markupsafe import Markup

from harness.core.support.grouping import by_key
from harness.journals.throughput import TimeBin
from verifiers.report import units
from verifiers.report.model import Lag, Phase, Throughput
from verifiers.report.svg import (
    LEFT,
    RIGHT,
    Drawing,
    Label,
    TimeAxis,
    box,
    join,
    level,
    num,
    path,
    staircase,
    text,
    vertical_scale,
)

_HEIGHT = 64
_TOP = 8
_COLUMNS = 250
_HEADROOM = 2.0
"""The top of the scale, as a multiple of the median column."""

_LINES = ("p50", "p95", "p99")
"""CSS classes of lines, the most prominent first."""

_Heights = Sequence[tuple[float, int]]
_PERCENTILES: tuple[tuple[str, Callable[[TimeBin], float | None]], ...] = (
    ("p99", lambda b: b.p99_ms),
    ("p95", lambda b: b.p95_ms),
    ("p50", lambda b: b.p50_ms),
)


def scale(axis: TimeAxis) -> Markup:
    """Return the chart with the time axis's tick labels."""
    texts = [
        text("tick", axis.x(tick), 13, f"{tick:,g}".replace("-", "−"))
        for tick in axis.ticks()
        # The first and the last number must stay within the plot.
        if LEFT + 4 <= axis.x(tick) <= RIGHT - 12
    ]
    return Markup(
        '<svg class="chart scale" viewBox="0 0 1200 18" aria-hidden="true">'
        '<text class="note" x="0" y="13">seconds since load start</text>'
        '<g class="ticks">{}</g></svg>'
    ).format(join(texts))


def sends_chart(throughput: Throughput, axis: TimeAxis) -> Drawing:
    """Return the completed sends per second, stacked by outcome."""
    width_s, columns = _columns(throughput, axis)
    totals = [(b.t_s, b.ok + b.info + b.fail) for b in columns]
    chart, most = _quantity("sends", _HEIGHT, totals, width_s, "completed sends per second")
    stacks = [(b.t_s, 0, b.ok, b.ok + b.info, b.ok + b.info + b.fail) for b in columns]
    for place, kind in enumerate(("ok", "info", "fail"), 1):
        heights = [(stack[0], stack[place], stack[place + 1]) for stack in stacks]
        chart.stretched.append(path(f"sends {kind}", _area(heights, width_s, axis, most, _HEIGHT)))
    _mark_clipped(chart, totals, width_s, most, axis)
    for row, (kind, word) in enumerate((("fail", "failed"), ("info", "unknown"), ("ok", "acked"))):
        swatch = Markup('<rect class="sends {}" x="0" y="{}" width="12" height="10"/>')
        chart.fixed.append(swatch.format(kind, 22 + 15 * row))
        chart.fixed.append(text("key", 18, 31 + 15 * row, word))
    return chart


def reads_chart(throughput: Throughput, phases: Sequence[Phase], axis: TimeAxis) -> Drawing:
    """Return the records polled per second. The scale ignores the unthrottled final read."""
    width_s, columns = _columns(throughput, axis)
    final_s = min((p.from_s for p in phases if p.name == "final"), default=math.inf)
    # The column in which the final reads begin is left out.
    polled = [(b.t_s, b.polled) for b in columns]
    before = [(t, number) for t, number in polled if t + width_s <= final_s]
    scaled = before if any(number for _, number in before) else polled
    chart, most = _quantity("reads", 44, scaled, width_s, "records polled per second")
    if any(number > most for t, number in polled if t + width_s > final_s):
        chart.note = "off scale at the end"
    heights = [(t, 0, number) for t, number in polled]
    chart.stretched.append(path("reads", _area(heights, width_s, axis, most, 44)))
    _mark_clipped(chart, scaled, width_s, most, axis)
    return chart


def lag_chart(lags: Sequence[Lag], axis: TimeAxis) -> Drawing:
    """Return how many records each reader was behind the high watermarks."""
    shown = sorted(lags, key=lambda lag: -max((n for _, n in lag.records), default=0))
    drawn, left_out = shown[: len(_LINES)], shown[len(_LINES) :]
    most = max((n for lag in drawn for at_s, n in lag.records if axis.shows(at_s)), default=0)
    top = units.nice_ceiling(most)
    chart = Drawing(
        name="lag",
        note="" if not left_out else f"{len(left_out)} more with less lag",
        height=_HEIGHT + 4,
        described="records that consumers were behind the high watermarks",
    )
    bottom = _HEIGHT + 4.0

    def y(records: int) -> float:
        return bottom - min(records, top) / top * (bottom - _TOP)

    chart.fixed += vertical_scale(_TOP, bottom, units.count(top))
    for row, (kind, lag) in enumerate(zip(_LINES, drawn, strict=False)):
        points = ((axis.x(at_s), y(n)) for at_s, n in lag.records if axis.shows(at_s))
        chart.stretched.append(path(f"line {kind}", staircase(points)))
        where = (40 if left_out else 31) + 15 * row
        chart.fixed.append(path(f"line {kind}", [f"M0 {where - 4}H24"]))
        chart.fixed.append(text("key", 32, where, lag.reader))
    return chart


def latency_chart(throughput: Throughput, axis: TimeAxis) -> Drawing:
    """Return three percentiles of the latency of acknowledged sends, on a logarithmic scale."""
    latencies = [
        v
        for b in throughput.bins
        for v in (b.p50_ms, b.p95_ms, b.p99_ms)
        if v is not None and v > 0 and axis.shows(b.t_s)
    ]
    low = math.floor(math.log10(min(latencies, default=1.0)))
    high = max(low + 1, math.ceil(math.log10(max(latencies, default=10.0))))
    chart = Drawing(name="latency", height=_HEIGHT + 12, described="latency percentiles")
    bottom = _HEIGHT + 8.0

    def y(value: float) -> float:
        share = (math.log10(max(value, 10.0**low)) - low) / (high - low)
        return bottom - share * (bottom - _TOP)

    for decade in range(low, high + 1):
        place = y(10.0**decade)
        chart.fixed.append(level("rule", place))
        # The numbers of many decades would overlap.
        if (decade - low) % math.ceil((high - low + 1) / 5) == 0:
            value = units.milliseconds(10.0**decade)
            chart.fixed.append(text("value", LEFT - 4, min(bottom, place + 3.5), value))
    for row, (name, pick) in enumerate(_PERCENTILES):
        chart.stretched.append(path(f"line {name}", _steps(throughput, pick, axis, y)))
        where = 31 + 15 * row
        chart.fixed.append(path(f"line {name}", [f"M0 {where - 4}H24"]))
        chart.fixed.append(text("key", 32, where, name))
    return chart


def _quantity(
    name: str, height: float, heights: _Heights, width_s: float, described: str
) -> tuple[Drawing, float]:
    """Return a chart with its scale, and the operation count of a full-height column.

    After an outage, pending operations complete in one burst. The scale follows the median column,
    so such bursts are clipped and the other columns stay visible.
    """
    busy = sorted(number for _, number in heights if number)
    most = busy[-1] if busy else 0
    median = busy[len(busy) // 2] if busy else 0
    top = units.nice_ceiling(min(most, _HEADROOM * median) / width_s)
    chart = Drawing(name=name, height=height + 4, described=described)
    chart.fixed += vertical_scale(_TOP, height + 4, f"{units.count(top)}/s")
    return chart, top * width_s


def _mark_clipped(
    chart: Drawing, heights: _Heights, width_s: float, most: float, axis: TimeAxis
) -> None:
    """Mark the clipped columns, and label the highest one."""
    over = [(t, number) for t, number in heights if number > most]
    if not over:
        return
    bars = [box(axis.x(t), axis.x(t + width_s), _TOP - 6, 4) for t, _ in over]
    chart.stretched.append(path("over", bars))
    at_s, highest = max(over, key=lambda burst: burst[1])
    label = Label(
        text=f"{units.count(highest / width_s)}/s, clipped",
        x0=axis.x(at_s),
        x1=axis.x(at_s + width_s),
        limit=RIGHT - 2,
        inside=False,
        before=True,
        y=_TOP - 1.0,
        kind="small burst",
    )
    chart.placed.append(label.markup(keep_hidden=True))


def _columns(throughput: Throughput, axis: TimeAxis) -> tuple[float, list[TimeBin]]:
    """Merge bins into columns that are wide enough to see; return the width and the columns."""
    wanted_s = max(throughput.bin_s, (axis.to_s - axis.from_s) / _COLUMNS)
    together = max(1, round(wanted_s / throughput.bin_s))
    width_s = together * throughput.bin_s
    shown = [b for b in throughput.bins if axis.shows(b.t_s, b.t_s + throughput.bin_s)]
    columns = by_key(shown, lambda b: math.floor((b.t_s - axis.from_s) / width_s + 1e-6))
    return width_s, [
        TimeBin(
            t_s=axis.from_s + n * width_s,
            ok=sum(b.ok for b in bins),
            info=sum(b.info for b in bins),
            fail=sum(b.fail for b in bins),
            polled=sum(b.polled for b in bins),
        )
        for n, bins in sorted(columns.items())
    ]


def _area(
    heights: Sequence[tuple[float, float, float]],
    width_s: float,
    axis: TimeAxis,
    top: float,
    height: float,
) -> list[str]:
    """Return a rectangle for each (time, low, high), clipped at `top`."""
    bottom = height + 4

    def y(value: float) -> str:
        return num(bottom - min(value, top) / top * (bottom - _TOP))

    return [
        f"M{num(axis.x(t))} {y(low)}V{y(high)}H{num(axis.x(t + width_s))}V{y(low)}z"
        for t, low, high in heights
        if min(high, top) > min(low, top)
    ]


def _steps(
    throughput: Throughput,
    pick: Callable[[TimeBin], float | None],
    axis: TimeAxis,
    y: Callable[[float], float],
) -> list[str]:
    """Return a step line; it is broken where nothing was acknowledged."""
    parts: list[str] = []
    pen_at = ""
    for b in throughput.bins:
        value = pick(b)
        if value is None or not axis.shows(b.t_s, b.t_s + throughput.bin_s):
            pen_at = ""
            continue
        x0, x1, height = num(axis.x(b.t_s)), num(axis.x(b.t_s + throughput.bin_s)), num(y(value))
        parts.append(f"V{height}H{x1}" if pen_at == x0 else f"M{x0} {height}H{x1}")
        pen_at = x1
    return parts
