"""Narrows a short history to the records that need a check, in one Spark task.

It serves the purpose of digests.py, whose several jobs pay off only for a long history. The task
holds every record, so it compares the records themselves. A value is *clear* if it was sent once,
and either was acknowledged at the place of all its reads, of which one is final, or was neither
acknowledged nor read.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

import numpy as np
import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.types import StructType

from verifiers.facts.history.recorded import History
from verifiers.facts.scanning import block_digests, presorted
from verifiers.facts.scanning.scan import (
    Flags,
    Numbers,
    Part,
    codes,
    is_one_of,
    numbers,
    row_groups,
    rows_of,
)
from verifiers.run_folder.schema import HISTORY_SCHEMAS
from verifiers.spark.arrow import collect_results, frame_of_batch
from verifiers.spark.columns import struct

DATASETS = ("send", "poll", "final")
MAX_ROWS = 50_000
"""Passing more rows through the driver takes longer than checking the whole history."""

_SCHEMAS: Mapping[str, StructType] = {
    **{
        dataset: struct(**{field.name: field.dataType for field in HISTORY_SCHEMAS[dataset]})
        for dataset in DATASETS
    },
    "blocks": block_digests.BLOCK_SCHEMA,
    "kept_polls": presorted.KEPT_POLLS,
    "kept_sends": presorted.KEPT_SENDS,
}
_OFFSET_BITS = 44


@dataclass(frozen=True, slots=True, kw_only=True)
class Screened:
    """What remains of a history.

    Attributes:
        history: all records of each value that is not clear, or that may share an offset.
        blocks: the rows of `block_digests.blocks`.
        polls, sends: the rows that the order checks need (presorted.py).
    """

    history: History
    blocks: DataFrame
    polls: DataFrame
    sends: DataFrame


def can_screen(history: History) -> bool:
    """Return False if a task cannot read the history, or if its topics remove records."""
    return set(DATASETS) <= history.files.keys() and not history.removals.topics


def screen(history: History) -> Screened | None:
    """Return None if too many records need a check. Runs one job."""
    spark, limit = history.sends.sparkSession, MAX_ROWS
    parts = {name: [part for part, *_ in row_groups(history.files[name])] for name in DATASETS}
    (batches,) = collect_results(spark.range(0, 1, 1, 1), lambda _: _narrowed(parts, limit))
    if batches is None:
        return None
    frames = {
        name: frame_of_batch(spark, batch, _SCHEMAS[name]).coalesce(1)
        for name, batch in batches.items()
    }
    return Screened(
        history=replace(
            history, sends=frames["send"], polls=frames["poll"], final=frames["final"], files={}
        ),
        blocks=frames["blocks"],
        polls=frames["kept_polls"],
        sends=frames["kept_sends"],
    )


def _narrowed(parts: Mapping[str, Sequence[Part]], limit: int) -> dict[str, pa.RecordBatch] | None:
    sends, polls, final = whole = [_read(name, parts[name]) for name in DATASETS]
    batches = dict(zip(DATASETS, _excerpt(whole), strict=True))
    suspicious = np.unique(numbers(batches["send"], "value")[0])
    batches["kept_polls"] = presorted.polls_in(polls)
    batches["kept_sends"] = presorted.sends_in(sends, suspicious)
    if sum(batch.num_rows for batch in batches.values()) > limit:
        return None
    batches["blocks"] = block_digests.blocks_in(sends, polls, final)
    return {name: batch.cast(to_arrow_schema(_SCHEMAS[name])) for name, batch in batches.items()}


def _read(dataset: str, parts: Sequence[Part]) -> pa.RecordBatch:
    schema = to_arrow_schema(_SCHEMAS[dataset])
    batches = [batch.cast(schema) for part in parts for batch in rows_of(part, schema)]
    whole = pa.Table.from_batches(batches, schema).combine_chunks().to_batches()
    return whole[0] if whole else pa.RecordBatch.from_pylist([], schema)


@dataclass(frozen=True, slots=True)
class _Records:
    """One dataset's records of one topic.

    Attributes:
        rows: their row numbers in the dataset.
        place: the partition and offset as one number; -1 if they are unknown or do not fit.
        is_ok: a send was acknowledged, or a read has a value and no problem.
    """

    rows: Numbers
    value: Numbers
    place: Numbers
    is_ok: Flags


def _by_topic(batch: pa.RecordBatch) -> dict[str, _Records]:
    value, has_value = numbers(batch, "value")
    partition, has_partition = numbers(batch, "partition")
    offset, has_offset = numbers(batch, "offset")
    is_placed = has_partition & has_offset & (offset >> _OFFSET_BITS == 0)
    place = np.where(is_placed, partition << _OFFSET_BITS | offset, -1)
    if "type" in batch.schema.names:
        is_ok = is_one_of(batch, "type", ("ok",))
    else:
        is_ok = has_value & (codes(batch, "problem")[0] < 0)
    topic, names = codes(batch, "topic")
    rows = {name: np.flatnonzero(topic == code) for code, name in enumerate(names.to_pylist())}
    return {name: _Records(own, value[own], place[own], is_ok[own]) for name, own in rows.items()}


def _excerpt(whole: Sequence[pa.RecordBatch]) -> list[pa.RecordBatch]:
    by_topic, none = list(map(_by_topic, whole)), np.zeros(0, np.int64)
    wanted = [np.zeros(batch.num_rows, np.bool_) for batch in whole]
    for topic in {name for dataset in by_topic for name in dataset}:
        own = [each.get(topic, _Records(none, none, none, none > 0)) for each in by_topic]
        values = _with_neighbours(_unclear_values(*own), own)
        for flags, records in zip(wanted, own, strict=True):
            flags[records.rows] = np.isin(records.value, values)
    return [batch.filter(pa.array(flags)) for batch, flags in zip(whole, wanted, strict=True)]


def _unclear_values(sends: _Records, polls: _Records, final: _Records) -> Numbers:
    if not len(sends.rows):
        return np.concatenate([polls.value, final.value])
    order = np.argsort(sends.value, kind="stable")
    value, place, is_acked = sends.value[order], sends.place[order], sends.is_ok[order]

    def matched(reads: _Records) -> tuple[Numbers, Flags]:
        at = np.searchsorted(value, reads.value).clip(max=len(value) - 1)
        is_same = (value[at] == reads.value) & (place[at] == reads.place) & (reads.place >= 0)
        return at, is_same & is_acked[at] & reads.is_ok

    at, agrees = matched(final)
    finals = np.bincount(at[agrees], minlength=len(value))
    return np.concatenate(
        [
            _repeated(value),
            value[is_acked & (finals != 1)],
            final.value[~agrees],
            polls.value[~matched(polls)[1]],
        ]
    )


def _with_neighbours(unclear: Numbers, datasets: Sequence[_Records]) -> Numbers:
    """Add the values at the places of unclear ones, and at those with two final reads."""
    *_, final = datasets
    places = [each.place[np.isin(each.value, unclear)] for each in datasets]
    shared = np.concatenate([*places, _repeated(np.sort(final.place))])
    neighbours = (each.value[np.isin(each.place, shared[shared >= 0])] for each in datasets)
    return np.unique(np.concatenate([unclear, *neighbours]))


def _repeated(ascending: Numbers) -> Numbers:
    repeats: Numbers = ascending[1:][ascending[1:] == ascending[:-1]]
    return repeats
