"""SVG sparklines of one metric across nightly campaigns."""

from collections.abc import Callable, Sequence

from markupsafe import Markup

from verifiers.report import units
from verifiers.report.svg import num

_WIDTH, _HEIGHT, _MARGIN = 180.0, 34.0, 4.0

Point = tuple[str, float | None]
"""A campaign's name and its value; None if not measured."""


def sparkline(
    points: Sequence[Point], *, label: str, format_value: Callable[[float], str] = units.span
) -> Markup:
    """Return a zero-based sparkline and its latest value. `label` is for screen readers."""
    measured = [
        (index, night, value) for index, (night, value) in enumerate(points) if value is not None
    ]
    if not measured:
        return Markup('<span class="small">not measured</span>')
    maximum = max(value for _, _, value in measured) or 1.0
    step = (_WIDTH - 2 * _MARGIN) / max(1, len(points) - 1)

    def at(index: int, value: float) -> tuple[str, str]:
        height = (_HEIGHT - 2 * _MARGIN) * value / maximum
        return num(_MARGIN + index * step), num(_HEIGHT - _MARGIN - height)

    shape, previous = "", None
    for index, _, value in measured:
        command = "L" if previous == index - 1 else "M"
        shape += f"{command}{' '.join(at(index, value))}"
        previous = index
    dots = Markup("").join(
        Markup('<circle cx="{}" cy="{}" r="{}"><title>{}: {}</title></circle>').format(
            *at(index, value),
            "2.6" if index == measured[-1][0] else "1.4",
            night,
            format_value(value),
        )
        for index, night, value in measured
    )
    last = format_value(measured[-1][2])
    return Markup(
        '<svg class="sparkline" viewBox="0 0 {} {}" role="img" aria-label="{}">'
        '<path class="zero" d="M0 {}H{}"/><path class="through" d="{}"/>{}</svg> '
        '<span class="n">{}</span> <span class="small">max {}</span>'
    ).format(
        num(_WIDTH),
        num(_HEIGHT),
        f"{label}: {last}, at most {format_value(maximum)}",
        num(_HEIGHT - _MARGIN),
        num(_WIDTH),
        shape,
        dots,
        last,
        format_value(maximum),
    )
