"""The placeholders with seeded values: `{int:LOW..HIGH}` and `{choice:A|B}`."""

import re
from hashlib import blake2b

from harness.core.errors import UsageError

DRAW = r"(?:int|choice):[^{}\"\n]*?"
"""The text between the braces."""

_RANGE = re.compile(r" *(-?\d{1,18}) *\.\. *(-?\d{1,18}) *")


def drawn(placeholder: str, seed: str) -> str:
    """Return the value of a DRAW, or raise UsageError."""
    kind, _, options = placeholder.partition(":")
    number = int.from_bytes(blake2b(f"{seed} {placeholder}".encode(), digest_size=16).digest())
    if kind == "choice":
        choices = options.split("|")
        if len(choices) < 2:
            raise UsageError(f"{{{placeholder}}} needs several values, as in {{choice:new|paid}}.")
        return choices[number % len(choices)]
    bounds = _RANGE.fullmatch(options)
    if not bounds or int(bounds[1]) > int(bounds[2]):
        raise UsageError(f"{{{placeholder}}} needs a range from low to high, as in {{int:1..500}}.")
    return str(int(bounds[1]) + number % (int(bounds[2]) - int(bounds[1]) + 1))
