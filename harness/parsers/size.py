"""Parse and format sizes such as 500MB, 20GB and 2GiB."""

import re

from harness.core.errors import UsageError
from harness.core.support.input_limits import MAX_SIZE_BYTES
from harness.parsers.spellings import matching_choice

_UNIT_BYTES: dict[str, int] = {
    "B": 1,
    **{f"{prefix}B": 1000**n for n, prefix in enumerate("kMGT", start=1)},
    **{f"{prefix}iB": 1024**n for n, prefix in enumerate("KMGT", start=1)},
}
_FORM = re.compile(r"(\d+(?:\.\d+)?)\s*([a-zA-Z]+)")


def parse_size_bytes(text: str) -> int:
    """Parse a number with a unit (B, kB to TB, KiB to TiB), or raise UsageError."""
    match = _FORM.fullmatch(text.strip())
    unit = matching_choice(match[2], _UNIT_BYTES) if match else ""
    if match is None or unit not in _UNIT_BYTES:
        raise UsageError(f"{text!r} is not a size: write a number and a unit, as in 500MB or 20GB.")
    size_bytes = float(match[1]) * _UNIT_BYTES[unit]
    if size_bytes > MAX_SIZE_BYTES:
        largest_tb = MAX_SIZE_BYTES // _UNIT_BYTES["TB"]
        raise UsageError(f"{text!r} is larger than the limit of {largest_tb}TB.")
    return round(size_bytes)


def size_text(size_bytes: int) -> str:
    """Format a size, such as "12 MB" or "3.4 GB"."""
    unit, size = "B", float(size_bytes)
    for larger in ("kB", "MB", "GB", "TB"):
        if size < 1000:
            break
        unit, size = larger, size / 1000
    return f"{size:.0f} {unit}" if unit == "B" or size >= 10 else f"{size:.1f} {unit}"
