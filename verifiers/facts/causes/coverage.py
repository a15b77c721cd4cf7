"""How much of the load lies outside a set of windows."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from operator import attrgetter
from statistics import fmean
from typing import NamedTuple

from harness.core.support.grouping import by_key
from verifiers.run_folder.folder import TopicPartition

Interval = tuple[int, int]


class Covered(NamedTuple):
    """An interval in which an event excuses a partition or a client; None stands for all."""

    tp: TopicPartition | None
    process: int | None
    from_ns: int
    to_ns: int


def uncovered_share(
    covered: Sequence[Covered],
    load_ns: Interval,
    partitions: Collection[TopicPartition],
    peers_of: Callable[[int], int],
) -> float:
    """Return the share of the load outside some intervals, averaged over partitions and clients.

    `peers_of` gives the number of clients that do the same work as a process, including itself.
    """
    by_partition = by_key(covered, attrgetter("tp"))

    def share(tp: TopicPartition | None) -> float:
        own = (*by_partition.get(None, ()), *by_partition.get(tp, ()))
        return 1 - _covered_ns(own, load_ns, peers_of) / (load_ns[1] - load_ns[0])

    return fmean(map(share, partitions)) if partitions else share(None)


def _covered_ns(
    intervals: Iterable[Covered], within: Interval, peers_of: Callable[[int], int]
) -> float:
    """Return the covered time, in which an interval of one client counts for its part."""
    edges = [
        (min(max(at_ns, within[0]), within[1]), step, each.process)
        for each in intervals
        if each.from_ns < each.to_ns
        for at_ns, step in ((each.from_ns, 1), (each.to_ns, -1))
    ]
    length_ns, reached_ns = 0.0, within[0]
    open_intervals = Counter[int | None]()
    for at_ns, step, process in sorted(edges, key=lambda edge: edge[0]):
        parts = (1.0 if each is None else 1 / peers_of(each) for each in +open_intervals)
        length_ns += (at_ns - reached_ns) * min(1.0, sum(parts))
        open_intervals[process] += step
        reached_ns = at_ns
    return length_ns
