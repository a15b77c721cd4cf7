"""Extracts the rows of selected offset blocks or values from a history.

Each dataset takes one scan (scan.py), and the selection is sent to the workers.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql.types import BinaryType

from verifiers.facts.history.recorded import History
from verifiers.facts.scanning.block_digests import BLOCK_BITS
from verifiers.facts.scanning.scan import Flags, Numbers, codes, numbers, scan
from verifiers.run_folder.schema import HISTORY_SCHEMAS
from verifiers.spark.arrow import BatchFunction
from verifiers.spark.columns import TEXT, struct
from verifiers.spark.plans import union

_BLOCK_SHIFT = 40
"""Packs a partition and a block into one number. A partition has fewer than 2^40 blocks."""

_PLACED = ("topic", "partition", "offset", "value")
_PACKED = struct(topic=TEXT, packed=BinaryType())


@dataclass(frozen=True, slots=True, kw_only=True)
class RowSelection:
    """Selects the rows that match any of three sorted arrays per topic.

    `blocks` are blocks of 64 offsets (see `block_numbers`), and `value_blocks` are blocks of 64
    values.
    """

    blocks: Mapping[str, Numbers] = field(default_factory=dict)
    value_blocks: Mapping[str, Numbers] = field(default_factory=dict)
    values: Mapping[str, Numbers] = field(default_factory=dict)


def block_numbers(partition: Numbers, block: Numbers) -> Numbers:
    """Pack each partition and block into one number."""
    return (partition << _BLOCK_SHIFT) | block


def by_topic(frame: DataFrame, *columns: str) -> dict[str, list[Numbers]]:
    """Collect integer columns of a small DataFrame, by topic."""
    table = frame.select("topic", *columns).toArrow()
    return {
        topic: [rows.column(name).to_numpy().astype(np.int64, copy=False) for name in columns]
        for topic in pc.unique(table.column("topic")).to_pylist()
        for rows in (table.filter(pc.equal(table.column("topic"), topic)),)
    }


def values_of(history: History, wanted: RowSelection) -> dict[str, Numbers]:
    """Return the values of the wanted rows, sorted, by topic."""
    found = union(
        [
            scan(history, dataset, _PLACED, _packed_values(wanted), _PACKED)
            for dataset in ("send", "poll", "final")
        ]
    ).toArrow()
    by_topic: dict[str, list[Numbers]] = {}
    for topic, packed in zip(found["topic"].to_pylist(), found["packed"], strict=True):
        by_topic.setdefault(topic, []).append(np.frombuffer(packed.as_buffer(), np.int64))
    return {topic: np.unique(np.concatenate(parts)) for topic, parts in by_topic.items()}


def _packed_values(wanted: RowSelection) -> BatchFunction:
    """Pack a task's values into one row per topic. Millions of single rows are far slower."""

    def pack(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        by_topic: dict[str, list[Numbers]] = {}
        for batch in _rows(wanted)(batches):
            topic, names = codes(batch, "topic")
            value, has_value = numbers(batch, "value")
            for number, name in enumerate(names.to_pylist()):
                by_topic.setdefault(name, []).append(value[has_value & (topic == number)])
        packed = [np.unique(np.concatenate(parts)).tobytes() for parts in by_topic.values()]
        yield pa.RecordBatch.from_arrays(
            [pa.array(list(by_topic), pa.string()), pa.array(packed, pa.binary())],
            names=_PACKED.names,
        )

    return pack


def excerpt(history: History, wanted: RowSelection) -> History:
    """Return a history that holds only the wanted sends, polls and final reads."""

    def of(dataset: str) -> DataFrame:
        columns = {field.name: field.dataType for field in HISTORY_SCHEMAS[dataset].fields}
        return scan(history, dataset, list(columns), _rows(wanted), struct(**columns))

    return replace(history, sends=of("send"), polls=of("poll"), final=of("final"), files={})


def _rows(wanted: RowSelection) -> BatchFunction:
    def pick(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for batch in batches:
            rows = _wanted_of(batch, wanted)
            if rows.any():
                yield batch.filter(pa.array(rows))

    return pick


def _wanted_of(batch: pa.RecordBatch, wanted: RowSelection) -> Flags:
    topic, names = codes(batch, "topic")
    value, has_value = numbers(batch, "value")
    partition, has_partition = numbers(batch, "partition")
    offset, has_offset = numbers(batch, "offset")
    placed = has_partition & has_offset
    chosen = np.zeros(batch.num_rows, dtype=np.bool_)
    for number, name in enumerate(names.to_pylist()):
        if not any(
            name in selected for selected in (wanted.blocks, wanted.value_blocks, wanted.values)
        ):
            continue
        rows = np.flatnonzero(topic == number)
        of, matches = value[rows], np.zeros(len(rows), dtype=np.bool_)
        if name in wanted.blocks:
            block = block_numbers(partition[rows], offset[rows] >> BLOCK_BITS)
            matches |= placed[rows] & _is_in(block, wanted.blocks[name])
        if name in wanted.value_blocks:
            matches |= has_value[rows] & _is_in(of >> BLOCK_BITS, wanted.value_blocks[name])
        if name in wanted.values:
            matches |= has_value[rows] & _is_in(of, wanted.values[name])
        chosen[rows[matches]] = True
    return chosen


def _is_in(candidates: Numbers, known: Numbers) -> Flags:
    """Flag the numbers that occur in the sorted array `known`."""
    if not len(known):
        return np.zeros(len(candidates), dtype=np.bool_)
    at = np.minimum(np.searchsorted(known, candidates), len(known) - 1)
    found: Flags = known[at] == candidates
    return found
