"""The links that each shape of a partition cuts.

Source: jepsen.nemesis (bridge, majorities-ring).
"""

from collections.abc import Sequence
from itertools import combinations, product
from typing import Literal

from harness.core.cluster import Broker

Shape = Literal["bridge", "ring", "majority"]
Pairs = list[tuple[Broker, Broker]]

MIN_BROKERS: dict[Shape, int] = {"bridge": 3, "ring": 4, "majority": 3}


def shaped_pairs(
    shape: Shape, brokers: Sequence[Broker], nodes: Sequence[Broker], victims: Sequence[Broker]
) -> Pairs:
    """Return the links to cut. The victims come first, then the brokers that follow them by id."""
    first = brokers.index(victims[0]) if victims[0] in brokers else 0
    ordered = sorted([*brokers[first:], *brokers[:first]], key=lambda broker: broker not in victims)
    count = len(ordered)
    below_half = (count - 1) // 2
    if shape == "bridge":
        return list(product(ordered[:below_half], ordered[below_half + 1 :]))
    if shape == "ring":
        # The fewest neighbours on each side that make a majority with the broker itself.
        reach = (count // 2 + 1) // 2
        return [
            (ordered[left], ordered[right])
            for left, right in combinations(range(count), 2)
            if reach < right - left < count - reach
        ]
    minority = [*ordered[:below_half], *(victim for victim in victims if victim not in brokers)]
    return list(product(minority, (node for node in nodes if node not in minority)))
