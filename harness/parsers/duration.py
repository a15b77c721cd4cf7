"""Parse durations (500ms, 30s, 1m30s, 8h, 30d) and ranges of durations (2s-20s)."""

import re

from harness.core.errors import UsageError
from harness.core.support.input_limits import DAY_S, MAX_DURATION_S

_UNIT_S = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86_400.0}
UNIT_WORDS = {
    "ms": r"ms(ecs?)?|millis(econds?)?",
    "s": r"s(ec(ond)?s?)?",
    "m": r"m(in(ute)?s?)?",
    "h": r"h((ou)?rs?)?",
    "d": r"d(ays?)?",
}
_RANGE_SIGN = re.compile(r"-|–|\.\.| to ")
_PART = re.compile(r"(\d+(?:\.\d+)?)(ms|s|m|h|d)")
_FORM = re.compile(rf"(?:{_PART.pattern} ?)+")


def parse_duration_s(text: str) -> float:
    """Parse a positive duration into seconds, or raise UsageError."""
    short = _with_short_units(text)
    parts = _PART.findall(short) if _FORM.fullmatch(short) else []
    units_s = [_UNIT_S[unit] for _, unit in parts]
    is_descending = units_s == sorted(set(units_s), reverse=True)
    seconds = sum(float(count) * _UNIT_S[unit] for count, unit in parts) if is_descending else 0.0
    if seconds <= 0:
        raise UsageError(
            f"{text!r} is not a duration: write a positive number and a unit, "
            "such as 500ms, 30s, 5m, 8h or 30d."
        )
    if seconds > MAX_DURATION_S:
        raise UsageError(f"{text!r} is longer than the limit of {MAX_DURATION_S // DAY_S}d.")
    return seconds


def _with_short_units(text: str) -> str:
    """Rewrite "2 Minutes" as "2m"."""
    text = text.strip().lower()
    for unit, words in UNIT_WORDS.items():
        text = re.sub(rf"(?<=\d) ?({words})(?![a-z])", unit, text)
    return text


def parse_range_s(text: str) -> tuple[float, float]:
    """Parse a range, or a single duration, into (minimum, maximum) seconds.

    A minimum without a unit has that of the maximum, as in 5-10s.
    """
    first, *rest = _RANGE_SIGN.split(text, maxsplit=1)
    second = rest[0] if rest else first
    if (maximum := _PART.fullmatch(_with_short_units(second))) and first.strip()[-1:].isdecimal():
        first = first.strip() + maximum[2]
    shortest, longest = parse_duration_s(first), parse_duration_s(second)
    if shortest > longest:
        raise UsageError(
            f"{text!r} is not a range: write the shorter duration first, as in 2s-20s."
        )
    return shortest, longest
