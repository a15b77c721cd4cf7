"""Formats numbers, times and durations for display."""

import math
from collections.abc import Sequence

from harness.core.support.text import visible as visible

THIN = "\u202f"
"""Narrow no-break space, between a number and its unit."""


def count(number: float) -> str:
    """Return a whole number with commas between thousands: 62,500."""
    return f"{round(number):,}"


def counted(number: float, noun: str) -> str:
    """Return a count with its noun: 1 record, 3 records."""
    return f"{count(number)} {noun}{'' if round(number) == 1 else 's'}"


def instant(seconds: float) -> str:
    """Return a time since the start of the load, with three decimals."""
    sign = "−" if seconds < 0 and float(f"{seconds:.3f}") != 0 else ""
    return f"{sign}{abs(seconds):,.3f}{THIN}s"


def span(seconds: float) -> str:
    """Return a duration: 850 ms, 4.1 s, 12 min 5 s."""
    if seconds < 0.9995:
        return f"{max(0.0, seconds) * 1000:.0f}{THIN}ms"
    if seconds < 99.95:
        return f"{seconds:.1f}{THIN}s"
    minutes, rest = divmod(round(seconds), 60)
    if minutes < 100:
        return f"{minutes}{THIN}min {rest}{THIN}s"
    hours, minutes = divmod(minutes, 60)
    return f"{hours}{THIN}h {minutes}{THIN}min"


def milliseconds(number: float) -> str:
    """Return a latency: 0.42 ms, 12 ms, 3.1 s."""
    if number >= 1000:
        return f"{number / 1000:.3g}{THIN}s"
    return f"{number:.2g}{THIN}ms" if number < 10 else f"{number:.0f}{THIN}ms"


def nice_ceiling(number: float, steps: Sequence[float] = (1, 2, 5, 10)) -> float:
    """Round up to the next of 1, 2, 5, 10, 20, …; return 1 if the number is not positive."""
    if number <= 0:
        return 1.0
    scale = 10.0 ** math.floor(math.log10(number))
    return next(step * scale for step in steps if step * scale >= number * (1 - 1e-9))


def shortened(text: str, longest: int) -> str:
    """Shorten text to `longest` characters by replacing its middle with an ellipsis."""
    if len(text) <= longest:
        return text
    head = (longest - 1) // 2
    return f"{text[:head]}…{text[head + 1 - longest :]}"
