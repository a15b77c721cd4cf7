"""Weighted rotation over combinations of settings."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import combinations as subsets

_Part = tuple[tuple[str, str], ...]


class WeightedRotation:
    """Picks the combination whose parts have been run least, relative to their weights.

    The parts are each setting, each pair of settings and the full combination. Counting all three
    keeps a version or a pair from waiting until every combination of a heavier one has run.
    """

    def __init__(
        self,
        combinations: Sequence[tuple[Mapping[str, str], float]],
        earlier_runs: Mapping[int, float],
    ) -> None:
        """Take (settings, weight) pairs, and the number of earlier runs by combination index."""
        self._parts = [_parts(settings) for settings, _ in combinations]
        self._weights: dict[_Part, float] = defaultdict(float)
        self._runs: dict[_Part, float] = defaultdict(float)
        for number, (_, weight) in enumerate(combinations):
            for part in self._parts[number]:
                self._weights[part] += weight
            self.take(number, earlier_runs.get(number, 0))

    def take(self, number: int, times: float = 1) -> None:
        """Count a combination as run."""
        for part in self._parts[number]:
            self._runs[part] += times

    def next_of(self, numbers: Sequence[int]) -> int:
        """Return the next combination among `numbers`; the first wins a tie."""
        return min(numbers, key=self._rounds)

    def _rounds(self, number: int) -> float:
        # A float sum depends on its order, so round it to make ties compare equal.
        return round(sum(self._runs[p] / self._weights[p] for p in self._parts[number]), 9)


def _parts(settings: Mapping[str, str]) -> list[_Part]:
    items = list(settings.items())
    return [*((item,) for item in items), *subsets(items, 2), tuple(items)]
