"""Draws one key around its violations, with a row per op and a column per offset."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise, takewhile
from operator import attrgetter

from markupsafe import Markup

from harness.core.support.grouping import by_key
from verifiers.op_history.plots.orders import OffsetCell, OpRow, Order
from verifiers.op_history.plots.plane import fit_text, svg_document, vertical_text
from verifiers.report import units
from verifiers.report.svg import num, path, text, text_width

_LEFT, _ROW, _CELL = 272.0, 20.0, 30.0
_TOP = 102.0
_GAP = 14.0
_CHAR_WIDTH = 7.0
"""Character width of the monospace font, rounded up."""
_MAX_CHARS = 9
_MAX_LINES = 16
_NARROWEST = 900.0
_ColumnBounds = dict[int | None, tuple[float, float]]
"""Left and right x coordinate of each column."""
_UNPLACED = "unknown"
"""Column heading for values whose offset is unknown."""


def order_plot(order: Order) -> str:
    labels = _ValueLabels(order)
    bounds, right = _column_bounds(order, labels.width)
    chars = max([len(_UNPLACED), *(len(str(offset)) for offset in order.offsets.values())])
    head = _TOP + chars * _CHAR_WIDTH - 20
    parts = [text("heading", 12, 22, f"Key {fit_text(order.key, 500)}")]
    found = (f"{units.counted(n, 'value')} with {name}" for name, n in order.counts.items())
    parts.append(text("note", 12, 40, ", ".join(found)))
    parts += _legend()
    parts += _columns(order, bounds, head)
    y = head + 6
    for row in order.rows:
        parts += _row(row, y, bounds, labels)
        y += _ROW
    parts.append(_gaps(bounds, head, y))
    y += 18
    for line in _lines(order, labels):
        parts.append(text("note", 12, y, line))
        y += 17
    description = f"Sends and polls of key {fit_text(order.key, 500)} around its violations"
    return svg_document(max(right + 16, _NARROWEST), y, description, parts)


class _ValueLabels:
    """Formats values for cells. Long values lose their common prefix."""

    def __init__(self, order: Order) -> None:
        texts = [*{str(cell.value) for row in order.rows for cell in row.cells}]
        longest = max(map(len, texts), default=0)
        common = _common_prefix(texts) if longest > _MAX_CHARS and len(texts) > 1 else ""
        self.prefix = common if len(common) > 3 and common not in texts else ""
        shown = max((len(self.of(int(text_of_value))) for text_of_value in texts), default=0)
        self.width = max(_CELL, shown * _CHAR_WIDTH + 8)

    def of(self, value: int) -> str:
        return units.shortened(str(value).removeprefix(self.prefix), _MAX_CHARS)


def _common_prefix(texts: Sequence[str]) -> str:
    """Return the common prefix, which is that of the lowest and the highest string."""
    pairs = zip(min(texts), max(texts), strict=False)
    return "".join(char for char, _ in takewhile(lambda pair: pair[0] == pair[1], pairs))


def _column_bounds(order: Order, width: float) -> tuple[_ColumnBounds, float]:
    """Return the bounds of each column, and the right edge of the last one.

    Omitted offsets leave a gap. Values without an offset come last.
    """
    bounds: _ColumnBounds = {}
    x, last = _LEFT, None
    columns: list[int | None] = [*sorted(order.offsets)]
    if any(cell.column is None for row in order.rows for cell in row.cells):
        columns.append(None)
    for column in columns:
        apart = column is None or (last is not None and column != last + 1)
        x += _GAP if apart and bounds else 0
        bounds[column] = (x, x + width)
        x, last = x + width, column
    return bounds, x


def _legend() -> list[Markup]:
    parts: list[Markup] = []
    x = 12.0
    for kind, state, caption in (
        ("send", "ok", "sent"),
        ("poll", "ok", "polled"),
        ("send", "info", "by an op of unknown outcome"),
        ("send", "fail", "by an op that failed"),
    ):
        parts.append(_box(kind, f"cell {state}", (x, x + 26), 56, 15))
        parts.append(text("legend", x + 32, 68, caption))
        x += 32 + text_width(caption) + 22
    parts.append(_box("send", "ring", (x, x + 26), 56, 15))
    parts.append(text("legend", x + 32, 68, "anomalous value"))
    return parts


def _columns(order: Order, bounds: _ColumnBounds, head: float) -> list[Markup]:
    suspects = {c.column for row in order.rows for c in row.cells if c.suspect}
    parts = [text("unit end", _LEFT - 10, head - 4, "offset")]
    for column, (x0, x1) in bounds.items():
        caption = _UNPLACED if column is None else str(order.offsets[column])
        kind = "mono suspect" if column in suspects else "mono"
        parts.append(vertical_text(kind, (x0 + x1) / 2 + 4, head - 2, caption))
    for x, caption in ((12, "op"), (78, "process"), (150, "type"), (190, "f")):
        parts.append(text("unit", x, head - 4, caption))
    return parts


def _row(row: OpRow, y: float, bounds: _ColumnBounds, labels: _ValueLabels) -> list[Markup]:
    fields = ((12, row.op, 62), (78, row.process, 66), (150, row.type, 40), (190, row.f, 40))
    parts = [text("mono", x, y + 13, fit_text(str(label), width)) for x, label, width in fields]
    for column, cells in by_key(row.cells, attrgetter("column")).items():
        if column in bounds:
            parts += _cells(cells, row, bounds[column], y, labels)
    return parts


def _cells(
    cells: Sequence[OffsetCell],
    row: OpRow,
    place: tuple[float, float],
    y: float,
    labels: _ValueLabels,
) -> Iterator[Markup]:
    """Draw an op's values at one offset. Several values share the cell."""
    x0, x1 = place
    shown = cells if len(cells) <= 3 else cells[:2]
    share = (x1 - x0) / (len(shown) + (len(cells) > len(shown)))
    for number, cell in enumerate(shown):
        part = (x0 + number * share + 1, x0 + (number + 1) * share - 1)
        title = (
            f"op {row.op} of process {row.process}, {row.type}: {cell.kind} of value {cell.value}"
        )
        yield _box(cell.kind, f"cell {row.type}", part, y, _ROW - 4, title)
        caption = units.shortened(labels.of(cell.value), max(1, int(share / _CHAR_WIDTH)))
        kind = "mono middle onfail" if row.type == "fail" else "mono middle"
        yield text(kind, (part[0] + part[1]) / 2, y + 12, caption)
        if cell.suspect:
            yield _box(cell.kind, "ring", part, y, _ROW - 4)
    if len(cells) > len(shown):
        caption = f"+{len(cells) - len(shown)}"
        yield text("mono middle", x1 - share / 2, y + 12, caption)


def _box(
    kind: str, style: str, place: tuple[float, float], y: float, height: float, title: str = ""
) -> Markup:
    """Return the shape of a cell, or the ring around one: square for a send, round for a poll."""
    tooltip = Markup("<title>{}</title>").format(title) if title else ""
    left, right = place
    radius = 1 if kind == "send" else 8
    return Markup('<rect class="{}" x="{}" y="{}" width="{}" height="{}" rx="{}">{}</rect>').format(
        style, num(left), num(y), num(right - left), num(height), radius, tooltip
    )


def _gaps(bounds: _ColumnBounds, top: float, bottom: float) -> Markup:
    lines = [
        f"M{num((end + begin) / 2)} {num(top)}V{num(bottom)}"
        for (_, end), (begin, _) in pairwise(bounds.values())
        if begin > end
    ]
    return path("gap", lines)


def _lines(order: Order, labels: _ValueLabels) -> Iterator[str]:
    """Yield the captions: the anomalous values, and what was omitted."""
    by_value = defaultdict(set)
    for row in order.rows:
        for cell in row.cells:
            if cell.suspect and cell.column is not None:
                by_value[cell.value].add(order.offsets[cell.column])
    for suspect in order.suspects[:_MAX_LINES]:
        offsets = sorted(by_value[suspect.value])
        where = f"offset {', '.join(map(str, offsets[:6]))}" if offsets else "offset unknown"
        yield f"value {suspect.value} ({where}): {', '.join(suspect.anomalies)}"
    if labels.prefix:
        yield f"Values are shown without their common prefix, {labels.prefix}."
    if order.all_offsets > len(order.offsets) or order.all_rows > len(order.rows):
        yield (
            f"Showing {units.count(len(order.offsets))} of {units.count(order.all_offsets)} "
            f"offsets (around the first anomalous values) and {len(order.rows)} of "
            f"{units.count(order.all_rows)} ops that touched them."
        )
