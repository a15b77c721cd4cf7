"""Weight a campaign towards choices that reached rare situations."""

from collections import Counter
from collections.abc import Collection, Hashable, Mapping
from typing import TypeVar

K = TypeVar("K", bound=Hashable)


def rarity_weights(
    choices_by_run: Mapping[int, Collection[K]], situations_by_run: Mapping[int, Collection[str]]
) -> dict[K, float]:
    """Return, for each choice, how rare the situations of its runs were; the mean is 1.0."""
    counts = Counter(name for names in situations_by_run.values() for name in names)
    if not counts:
        return {}
    mean = len(counts) / len(situations_by_run)
    rarity = {
        run: sum(1 / counts[name] for name in names) / mean
        for run, names in situations_by_run.items()
    }
    scores: dict[K, list[float]] = {}
    for run, choices in choices_by_run.items():
        for choice in choices:
            scores.setdefault(choice, []).append(rarity[run])
    # Add one average run, so that a choice that was seen only once does not dominate.
    return {choice: (sum(values) + 1) / (len(values) + 1) for choice, values in scores.items()}
