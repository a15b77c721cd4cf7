"""Seeded choices that use every value before they repeat one."""

from collections.abc import Iterable
from random import Random
from typing import TypeVar

T = TypeVar("T")


def cycled(choices: Iterable[T], stream: str, index: int) -> T:
    """Return the index-th value of a cycle through `choices` that is shuffled for each round."""
    values = list(choices)
    cycle, place = divmod(index, len(values))
    Random(f"{stream}/{cycle}").shuffle(values)  # noqa: S311 (seeded on purpose, not a secret)
    return values[place]
