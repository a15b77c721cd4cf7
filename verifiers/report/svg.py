"""SVG elements for charts that share one time axis.

The layout is complete without scripts. On zoom, page.js stretches the groups of class `z` and
repositions the texts of class `lab` by the same rule as `Label.markup`.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from markupsafe import Markup

from verifiers.report import units

WIDTH = 1200
LEFT = 176
RIGHT = 1188
"""The plot's edges, in SVG units. Chart names are to the left of it."""

MAX_NAME_CHARS = 22

CHAR_WIDTH = 6.4
"""The width of a label character, rounded up so that labels never overlap or are clipped."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TimeAxis:
    """The time axis of all charts, in seconds since the start of the load."""

    from_s: float
    to_s: float

    def x(self, at_s: float) -> float:
        """Return the x coordinate of a time, clamped to the plot."""
        share = (at_s - self.from_s) / (self.to_s - self.from_s)
        return LEFT + min(1.0, max(0.0, share)) * (RIGHT - LEFT)

    def shows(self, from_s: float, to_s: float | None = None) -> bool:
        """Return whether any part of the interval is on the axis."""
        return from_s <= self.to_s and (from_s if to_s is None else to_s) >= self.from_s

    def ticks(self) -> list[float]:
        """Return round times, at most twelve."""
        return round_steps(self.from_s, self.to_s, most=12)

    def grid(self, height: float) -> Markup:
        """Return faint lines through a chart at the ticks."""
        lines = "".join(f"M{num(self.x(t))} 0V{num(height)}" for t in self.ticks())
        return Markup('<path class="grid" data-h="{}" d="{}"/>').format(num(height), lines)


def round_steps(low: float, high: float, *, most: int) -> list[float]:
    """Return at most `most` multiples of 1, 2, 5, 10, … between `low` and `high`."""
    step = units.nice_ceiling((high - low) / most)
    first = math.ceil(low / step - 1e-9)
    last = math.floor(high / step + 1e-9)
    return [round(n * step, 9) for n in range(first, last + 1)]


@dataclass(slots=True, kw_only=True)
class Drawing:
    """A chart under construction, labelled with its name and a smaller note.

    Attributes:
        described: the accessible name.
        stretched: shapes that scale on zoom.
        placed: texts and marks that move on zoom.
        fixed: elements that do neither, such as a vertical scale.
    """

    name: str
    note: str = ""
    height: float = 24
    described: str = ""
    stretched: list[Markup] = field(default_factory=list)
    placed: list[Markup] = field(default_factory=list)
    fixed: list[Markup] = field(default_factory=list)

    def markup(self, axis: TimeAxis) -> Markup:
        head = text("name", 0, 12, self.name)
        if self.note:
            head += text("note", 0, 24, self.note)
        height = num(self.height)
        return Markup(  # noqa: S704 - only numbers are interpolated
            f'<svg class="chart" viewBox="0 0 {WIDTH} {height}" role="img" aria-label="{{}}">'
            f'<rect class="track" x="{LEFT}" y="0" width="{RIGHT - LEFT}" height="{height}"/>{{}}'
            '<g clip-path="url(#plot)"><g class="z">{}</g>{}</g></svg>'
        ).format(
            self.described or self.name,
            join([axis.grid(self.height), head, *self.fixed]),
            join(self.stretched),
            join(self.placed),
        )


def num(value: float) -> str:
    """Return a coordinate with at most one decimal."""
    return f"{value:.1f}".removesuffix(".0")


def join(parts: Iterable[Markup]) -> Markup:
    return Markup("").join(parts)


def box(x0: float, x1: float, y: float, height: float) -> str:
    """Return the path of a rectangle, wide enough to be seen."""
    width = max(0.8, x1 - x0)
    return f"M{num(x0)} {num(y)}h{num(width)}v{num(height)}h-{num(width)}z"


def path(kind: str, shapes: Sequence[str], title: str = "") -> Markup:
    """Return a path element with a CSS class, or nothing if there are no shapes."""
    if not shapes:
        return Markup("")
    tooltip = Markup("<title>{}</title>").format(title) if title else ""
    return Markup('<path class="{}" d="{}">{}</path>').format(kind, "".join(shapes), tooltip)


def level(kind: str, y: float) -> Markup:
    """Return a horizontal line across the plot."""
    return path(kind, [f"M{LEFT} {num(y)}H{RIGHT}"])


def staircase(points: Iterable[tuple[float, float]]) -> list[str]:
    """Return the path of a step line, or an empty list without points."""
    steps = (
        f"H{num(x)}V{num(y)}" if number else f"M{num(x)} {num(y)}"
        for number, (x, y) in enumerate(points)
    )
    return [shape] if (shape := "".join(steps)) else []


def vertical_scale(top: float, bottom: float, most: str) -> list[Markup]:
    """Return the lines and the numbers of a chart from 0 at its bottom up to `most`."""
    scale = []
    for y, content in ((top, most), (bottom, "0")):
        scale.append(level("rule", y))
        scale.append(text("value", LEFT - 6, min(bottom - 0.5, y + 3.5), content))
    return scale


def colour(node_id: int) -> int:
    """Return a node's colour number. Isolated controllers reuse the brokers' nine colours."""
    return (node_id - 1) % 9 + 1


def text(kind: str, x: float, y: float, content: str) -> Markup:
    """Return a text element with a CSS class."""
    return Markup('<text class="{}" x="{}" y="{}">{}</text>').format(kind, num(x), num(y), content)


def text_width(content: str) -> float:
    return len(content) * CHAR_WIDTH + 4


@dataclass(frozen=True, slots=True, kw_only=True)
class Label:
    """The label of the interval from x0 to x1.

    Attributes:
        limit: the rightmost x for a label placed after the interval; None forbids that position.
        inside: whether it may be placed on the interval. Text on hatching is unreadable.
        before: whether it may be placed before the interval.
        kind: extra CSS classes, such as `on2` for text on broker 2's colour.
    """

    text: str
    x0: float
    x1: float
    limit: float | None = None
    inside: bool = True
    before: bool = False
    y: float
    kind: str = ""

    def markup(self, *, keep_hidden: bool) -> Markup:
        """Return the text inside its interval, after it, or hidden until the reader zooms in."""
        width = text_width(self.text)
        if self.inside and width <= self.x1 - self.x0:
            place, x = "in", (self.x0 + self.x1) / 2
        elif self.limit is not None and self.x1 + width <= self.limit:
            place, x = "out", self.x1 + 3
        elif self.before and self.x0 - width >= LEFT:
            place, x = "pre", self.x0 - 3
        elif keep_hidden:
            place, x = "no", self.x0
        else:
            return Markup("")
        limit = "" if self.limit is None else f' data-c="{num(self.limit)}"'
        limit += ' data-pre="1"' if self.before else ""
        limit += "" if self.inside else ' data-off="1"'
        return Markup(  # noqa: S704 - only numbers and class names are interpolated
            f'<text class="lab {place} {self.kind}" x="{num(x)}" y="{num(self.y)}" '
            f'data-a="{num(self.x0)}" data-b="{num(self.x1)}"{limit}>{{}}</text>'
        ).format(self.text)


def tiers(intervals: Sequence[tuple[float, float]]) -> list[int]:
    """Assign rows to intervals, which are sorted by start, so that none overlap."""
    ends: list[float] = []
    rows = []
    for start, end in intervals:
        row = next((n for n, last in enumerate(ends) if last <= start), len(ends))
        if row == len(ends):
            ends.append(end)
        else:
            ends[row] = end
        rows.append(row)
    return rows
