"""The scan drops a gap between polled records only if all of it was removable."""

from itertools import product

import numpy as np
import pyarrow as pa

from verifiers.facts.scanning.compacted_gaps import CompactedGaps

REQUIRED = {5, 63, 128}
REMOVABLE_NS = {0: 10, 1: 20, 2: 10, 3: 10, 5: 10}
BITS = [sum(1 << n % 64 for n in REQUIRED if n // 64 == block) for block in REMOVABLE_NS]
COLUMNS = (list(REMOVABLE_NS), BITS, list(REMOVABLE_NS.values()))
GAPS = CompactedGaps({("a", 0): tuple(np.array(c, np.uint64).view(np.int64) for c in COLUMNS)})


def is_dropped(before, after, time_ns, topic="a", partitions=(0, 0)):
    columns = {"partition": partitions, "offset": [before, after], "time_ns": [0, time_ns]}
    (flag,) = GAPS.between(pa.record_batch({"topic": [topic] * 2, **columns}), np.arange(2))
    return flag


def test_gaps_at_the_edges_of_blocks_and_of_required_records():
    offsets = (0, 4, 5, 6, 62, 63, 64, 65, 127, 128, 129, 191, 200, 256, 257, 330, 384, 400)

    for before, after, time_ns in product(offsets, offsets, (9, 10, 20)):
        skipped = range(before + 1, after)
        was_removable = all(
            offset not in REQUIRED and REMOVABLE_NS.get(offset // 64, 99) <= time_ns
            for offset in skipped
        )
        assert is_dropped(before, after, time_ns) == (bool(skipped) and was_removable)


def test_gaps_of_other_topics_and_between_partitions_are_kept():
    assert is_dropped(6, 9, 20)
    assert not is_dropped(6, 9, 20, topic="b")
    assert not is_dropped(6, 9, 20, partitions=(0, 1))
