"""How much of the load lies outside a set of windows."""

from collections.abc import Collection, Iterable, Sequence
from operator import itemgetter
from statistics import fmean

from harness.core.grouping import by_key
from verifiers.run_folder.folder import TopicPartition

Interval = tuple[int, int]


def uncovered_share(
    covered: Sequence[tuple[TopicPartition | None, int, int]],
    load_ns: Interval,
    partitions: Collection[TopicPartition],
) -> float:
    """Return the share of the load outside some intervals, averaged over the partitions.

    Each interval comes with its partition, or None for all. One that affects a single client counts
    for all, since that client may have any partition.
    """
    by_partition = by_key(covered, itemgetter(0))

    def share(tp: TopicPartition | None) -> float:
        own = (*by_partition.get(None, ()), *by_partition.get(tp, ()))
        return 1 - _length_ns((each[1:] for each in own), load_ns) / (load_ns[1] - load_ns[0])

    return fmean(map(share, partitions)) if partitions else share(None)


def _length_ns(intervals: Iterable[Interval], within: Interval) -> int:
    """Return the length of the union of intervals within another."""
    length_ns, reached_ns = 0, within[0]
    for from_ns, to_ns in sorted(intervals):
        begin_ns, end_ns = max(from_ns, reached_ns), min(to_ns, within[1])
        if begin_ns < end_ns:
            length_ns, reached_ns = length_ns + end_ns - begin_ns, end_ns
    return length_ns
