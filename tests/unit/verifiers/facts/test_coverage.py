"""The share of the load that a set of windows leaves."""

import pytest

from verifiers.facts.causes.coverage import Covered, uncovered_share

A, B = ("t", 0), ("t", 1)


@pytest.mark.parametrize(
    ("covered", "expected"),
    [
        pytest.param([], 1.0, id="no window"),
        pytest.param([(None, None, -50, 30), (None, None, 20, 40)], 0.6, id="overlapping"),
        pytest.param([(A, None, 0, 500)], 0.5, id="one of two partitions"),
        pytest.param([(None, 1, 0, 100), (None, 1, 0, 50)], 0.75, id="one of four clients"),
        pytest.param([(None, n, 0, 100) for n in range(6)], 0.0, id="every client"),
        pytest.param([(None, 1, 0, 100), (None, None, 0, 60)], 0.3, id="a client, and all"),
    ],
)
def test_a_window_counts_for_the_partitions_and_clients_that_it_excuses(covered, expected):
    windows = [Covered(*each) for each in covered]

    assert uncovered_share(windows, (0, 100), [A, B], lambda _: 4) == pytest.approx(expected)
