"""SVG box plots of one metric on both sides of a comparison."""

from collections.abc import Callable

from markupsafe import Markup

from kafka_chaos.campaigns.compare.statistics import Spread
from verifiers.report.svg import join, num

_WIDTH, _ROW, _MARGIN = 260.0, 14.0, 6.0


def box_plot(
    sides: tuple[tuple[str, Spread | None], ...],
    *,
    label: str,
    format_value: Callable[[float], str],
) -> Markup:
    """Return a quartile bar and median dot per side, on a shared scale that starts at zero."""
    measured = [(row, name, each) for row, (name, each) in enumerate(sides) if each is not None]
    maximum = max((each.high for _, _, each in measured), default=0.0) or 1.0

    def at(value: float) -> str:
        return num(_MARGIN + (_WIDTH - 2 * _MARGIN) * value / maximum)

    def bar(row: int, name: str, spread: Spread) -> Markup:
        y = num((row + 0.5) * _ROW)
        median, low, high = map(format_value, (spread.median, spread.low, spread.high))
        tooltip = f"{name}: {median} ({low} to {high})"
        return Markup(
            '<path class="range" d="M{} {}H{}"/>'
            '<circle class="middle" cx="{}" cy="{}" r="4"><title>{}</title></circle>'
        ).format(at(spread.low), y, at(spread.high), at(spread.median), y, tooltip)

    height = num(_ROW * len(sides))
    return Markup(
        '<svg class="ranges" viewBox="0 0 {} {}" role="img" aria-label="{}">'
        '<path class="zero" d="M{} 0V{}"/>{}</svg>'
    ).format(num(_WIDTH), height, label, at(0), height, join(bar(*each) for each in measured))
