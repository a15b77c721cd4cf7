"""Quartiles, confidence intervals and a significance test for comparing two sets of runs."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from math import comb, prod
from statistics import median

import numpy as np
import numpy.typing as npt

MIN_RUNS = 5
"""The minimum number of runs on each side for a difference to be tested."""

SIGNIFICANCE_LEVEL = 0.01
"""The significance level. With five metrics, at most 5% of comparisons have a false positive."""

_PERMUTATIONS = 9999
_MAX_BATCH_ELEMENTS = 2_000_000
_TAIL = 0.025
"""Each tail of a 95% interval."""

Stratum = str
"""A group of runs that agree in everything that is not under comparison."""

Values = Mapping[Stratum, Sequence[Sequence[float]]]
"""One side's measurements by stratum, as one non-empty sequence per run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Spread:
    """The median and quartiles of `n` values from `runs` runs.

    Each stratum has the same weight on both sides. Quartiles are used because the minimum and
    maximum move apart with the sample size, which differs between the sides.
    """

    n: int
    runs: int
    median: float
    low: float
    high: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Share:
    """`count` out of `of` runs."""

    count: int
    of: int

    @property
    def interval(self) -> tuple[float, float]:
        """The 95% Clopper-Pearson interval for the true share; (0, 1) without runs.

        It is conservative for small samples: 0 of 12 is compatible with a quarter of all runs.
        """
        from scipy.special import betaincinv

        missing = self.of - self.count
        low = betaincinv(self.count, missing + 1, _TAIL) if self.count else 0.0
        high = betaincinv(self.count + 1, missing, 1 - _TAIL) if missing else 1.0
        return float(low), float(high)

    def __str__(self) -> str:
        if not self.of:
            return "no comparable runs"
        low, high = self.interval
        return f"{self.count:,} of {self.of:,} ({low:.0%} to {high:.0%})"


def spreads(a: Values, b: Values) -> tuple[Spread | None, Spread | None]:
    """Return each side's spread over the shared strata, or (None, None) if there are none."""
    shared = sorted(a.keys() & b.keys())
    if not shared:
        return None, None
    weights = {s: min(sum(map(len, a[s])), sum(map(len, b[s]))) for s in shared}
    return _spread(a, weights), _spread(b, weights)


def _spread(side: Values, weights: Mapping[Stratum, int]) -> Spread:
    pairs = []
    for stratum, weight in weights.items():
        values = [value for run in side[stratum] for value in run]
        pairs += [(value, weight / len(values)) for value in values]
    ordered, value_weights = np.array(sorted(pairs)).T
    # Centre each value in its weight, so that equal weights give the usual median.
    places = (np.cumsum(value_weights) - value_weights / 2) / value_weights.sum()
    low, middle, high = np.interp([0.25, 0.5, 0.75], places, ordered)
    return Spread(
        n=len(pairs),
        runs=sum(len(side[stratum]) for stratum in weights),
        median=float(middle),
        low=float(low),
        high=float(high),
    )


def permutation_test(a: Values, b: Values) -> tuple[float, int] | None:
    """Return the two-sided p-value of the difference, and the sign of B minus A.

    This is a stratified permutation test on ranks, with a fixed seed and no assumed distribution.
    Each run contributes only its median, because its values are correlated. Returns None if a side
    has fewer than `MIN_RUNS` runs, or the strata are too small for a significant result.

    Source: P. van Elteren, "On the combination of independent two-sample tests of Wilcoxon" (1960).
    """
    strata = [
        ([median(run) for run in a[s]], [median(run) for run in b[s]])
        for s in sorted(a.keys() & b.keys())
    ]
    sizes = [(len(of_a), len(of_b)) for of_a, of_b in strata]
    if min((sum(side) for side in zip(*sizes, strict=True)), default=0) < MIN_RUNS:
        return None
    if 2 / prod(comb(n + m, m) for n, m in sizes) >= SIGNIFICANCE_LEVEL:
        return None
    random = np.random.default_rng(0)
    observed, permuted = 0.0, np.zeros(_PERMUTATIONS)
    for of_a, of_b in strata:
        count = len(of_a) + len(of_b)
        # Centre and scale the ranks, so that those of large strata do not dominate.
        ranks = (_ranks(of_a + of_b) - (count + 1) / 2) / (count + 1)
        observed += ranks[len(of_a) :].sum()
        permuted += _permutation_sums(ranks, len(of_b), random)
    extreme = int((abs(permuted) >= abs(observed) - 1e-9).sum())
    return (1 + extreme) / (1 + _PERMUTATIONS), int(np.sign(round(observed, 9)))


def _ranks(values: Sequence[float]) -> npt.NDArray[np.float64]:
    """Return ranks from 1; ties share their average rank."""
    _, place, count = np.unique(values, return_inverse=True, return_counts=True)
    middles: npt.NDArray[np.float64] = np.cumsum(count) - (count - 1) / 2
    return middles[place]


def _permutation_sums(
    ranks: npt.NDArray[np.float64], count: int, random: np.random.Generator
) -> npt.NDArray[np.float64]:
    """Return the sum of `count` randomly chosen ranks for each permutation."""
    batch_size = max(1, _MAX_BATCH_ELEMENTS // len(ranks))
    sums = [
        random.permuted(np.tile(ranks, (min(batch_size, _PERMUTATIONS - done), 1)), axis=1)[
            :, :count
        ].sum(1)
        for done in range(0, _PERMUTATIONS, batch_size)
    ]
    return np.concatenate(sums)
