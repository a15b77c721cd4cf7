"""Finds the faults, states or other intervals around a time, without scanning the whole run."""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator
from itertools import accumulate
from operator import itemgetter
from typing import Generic, TypeVar

from harness.journals.clock import Span

T = TypeVar("T")


class Intervals(Generic[T]):
    """Items that each last from one time to another, both included.

    A lookup takes time for every item that began after the first one that it finds.
    """

    def __init__(self, items: Iterable[T], span_of: Callable[[T], Span]) -> None:
        self._items = list(items)
        numbered = ((*span_of(item), number) for number, item in enumerate(self._items))
        spans = sorted(numbered, key=itemgetter(0))
        self._begins = [from_ns for from_ns, _, _ in spans]
        self._ends = [(to_ns, number) for _, to_ns, number in spans]
        self._latest_ends = list(accumulate((to_ns for to_ns, _ in self._ends), max))

    def during(self, from_ns: int, to_ns: int) -> list[T]:
        """Return the items that overlap an interval, in their given order."""
        first, end = bisect_left(self._latest_ends, from_ns), bisect_right(self._begins, to_ns)
        near = self._ends[first:end]
        return [self._items[n] for n in sorted(n for end_ns, n in near if end_ns >= from_ns)]

    def since(self, time_ns: int) -> Iterator[T]:
        """Yield the items that end at or after a time, in the order of their beginnings."""
        for place in range(bisect_left(self._latest_ends, time_ns), len(self._ends)):
            end_ns, number = self._ends[place]
            if end_ns >= time_ns:
                yield self._items[number]

    def at(self, time_ns: int) -> list[T]:
        return self.during(time_ns, time_ns)
