"""Recognises, during a scan, the gaps that compaction leaves between polled records.

Nearly every record of a reread follows such a gap, so Spark would otherwise sort all of them. A gap
that is not recognised here is decided by `removed_blocks.without_compacted_gaps`.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import pairwise

import numpy as np
import pyarrow as pa
from pyspark.sql import DataFrame

from verifiers.facts.scanning.block_digests import BLOCK_BITS
from verifiers.facts.scanning.scan import Flags, Numbers, codes, numbers, starts_of

_BITS_BELOW = np.array([(1 << n) - 1 for n in range(65)], dtype=np.uint64).view(np.int64)
_COLUMNS = ("block", "required_bits", "removable_ns")


@dataclass(frozen=True, slots=True)
class CompactedGaps:
    """The `_COLUMNS` of `removed_blocks.key_blocks` by topic and partition, sorted by block."""

    blocks: Mapping[tuple[str, int], tuple[Numbers, ...]]

    @classmethod
    def of(cls, key_blocks: DataFrame) -> "CompactedGaps":
        """Collect the frame, which has one row for 64 offsets."""
        table = key_blocks.select("topic", "partition", *_COLUMNS).fillna(0).toArrow()
        lists = (
            table.sort_by("block")
            .group_by(["topic", "partition"], use_threads=False)
            .aggregate([(name, "list") for name in _COLUMNS])
        )
        partitions = zip(lists["topic"].to_pylist(), lists["partition"].to_pylist(), strict=True)
        return cls(
            {
                tp: tuple(lists[f"{name}_list"][row].values.to_numpy() for name in _COLUMNS)
                for row, tp in enumerate(partitions)
            }
        )

    def between(self, polls: pa.RecordBatch, order: Numbers) -> Flags:
        """Flag each row, in `order`, from which the next one skips only removable records."""
        topic, names = codes(polls, "topic")
        topic = topic[order]
        partition, offset, time_ns = (
            numbers(polls, name)[0][order] for name in ("partition", "offset", "time_ns")
        )
        flags = np.zeros(len(order) - 1, dtype=np.bool_)
        for start, end in pairwise([*starts_of([topic, partition]), len(order)]):
            if blocks := self.blocks.get((names[topic[start]].as_py(), int(partition[start]))):
                at = start + np.flatnonzero(np.diff(offset[start:end]) > 1)
                flags[at] = _are_removable(blocks, offset[at] + 1, offset[at + 1], time_ns[at + 1])
        return flags


def _are_removable(
    blocks: tuple[Numbers, ...], begin: Numbers, end: Numbers, time_ns: Numbers
) -> Flags:
    """Flag the ranges [begin, end) that span at most two blocks, and were removable at a time."""
    known, required_bits, removable_ns = blocks
    first, last = begin >> BLOCK_BITS, (end - 1) >> BLOCK_BITS
    flags: Flags = last - first <= 1
    for block in (first, last):
        row = np.minimum(np.searchsorted(known, block), len(known) - 1)
        below_begin, below_end = (
            _BITS_BELOW.take(offset - (block << BLOCK_BITS), mode="clip") for offset in (begin, end)
        )
        skips_required = (required_bits[row] & below_end & ~below_begin) != 0
        flags &= (known[row] == block) & ~skips_required & (time_ns >= removable_ns[row])
    return flags
