"""The batches of all replicas in one frame, and a summary of each replica."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import reduce
from itertools import pairwise
from operator import attrgetter, itemgetter, xor
from pathlib import Path
from typing import Any

import pyarrow as pa
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.pandas.types import from_arrow_schema, to_arrow_schema
from pyspark.sql.types import StructType

from harness.core.support.grouping import by_key
from verifiers.facts.replicas.copied import CopiedReplicas, Replica
from verifiers.facts.replicas.segments import HEADERS, read_headers
from verifiers.run_folder.folder import TopicPartition
from verifiers.run_folder.shared_job import name_in
from verifiers.spark import storage
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import INT, LONG, TEXT, declared

_KEY = declared(broker=INT, topic=TEXT, partition=INT, segment=TEXT)
BATCH_SCHEMA = StructType([*_KEY.fields, *from_arrow_schema(HEADERS).fields])
"""One row per batch of a replica. `segments.HEADERS` describes the columns.

`segment` is the file's path within the run folder, and `position` a byte offset in that file.
"""

_BOUND_SCHEMA = declared(topic=TEXT, partition=INT, bound=LONG)

_File = tuple[int, tuple[int, str, int, str], str]
"""A segment's size in bytes, its _KEY columns, and its storage name."""

_DRIVER_MAX_BYTES = 64 * 1024**2
"""The driver reads up to this many bytes itself, which is faster than starting a worker."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EpochRange:
    """Consecutive batches of one leader epoch in a replica. `epoch` is None before format v2."""

    epoch: int | None
    first: int
    last: int
    batches: int


@dataclass(frozen=True, slots=True, kw_only=True)
class InvalidTail:
    """Bytes at the end of a segment that cannot be parsed. `offset` is the expected next offset."""

    segment: str
    position: int
    size_bytes: int
    offset: int
    problem: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaSummary:
    """A summary of one replica's batches.

    Attributes:
        bound: the partition's final high watermark, up to which replicas are compared.
        runs: the offset range of each epoch, ordered by first offset.
        compared: the number of batches below `bound`.
        digest: a hash of the compared batches.
        damaged: the number of compared batches with an invalid checksum.
        transactional: the number of transactional batches, including markers.
        broken: the batches have gaps or overlaps.
        garbage: the unparsable bytes, by segment.
        end: the log end offset.
    """

    replica: Replica
    bound: int
    runs: tuple[EpochRange, ...]
    size_bytes: int
    compared: int
    digest: int
    damaged: int
    transactional: int
    broken: bool
    garbage: tuple[InvalidTail, ...]
    end: int

    @property
    def problem(self) -> str | None:
        """A description of the first unparsable bytes, if any."""
        if not self.garbage:
            return None
        tail = self.garbage[0]
        return (
            f"{tail.problem} at byte {tail.position:,} of {Path(tail.segment).name}, "
            f"{tail.size_bytes:,} bytes before its end"
        )

    @property
    def batches(self) -> int:
        return sum(run.batches for run in self.runs)

    @property
    def start(self) -> int:
        """The first offset that is both in a segment and at or above the log start offset."""
        return max(self.replica.log_start, self.replica.first_segment)

    @property
    def disordered(self) -> bool:
        """Whether epochs decrease or differ from the checkpoint."""
        runs = [(run.epoch, run) for run in self.runs if run.epoch is not None]
        rising = all(
            epoch <= next_epoch and run.last < next_run.first
            for (epoch, run), (next_epoch, next_run) in pairwise(runs)
        )
        return not rising or not all(self._matches_checkpoint(run) for _, run in runs)

    def _matches_checkpoint(self, run: EpochRange) -> bool:
        """Return whether the part of a range above the log start matches the checkpoint."""
        if run.last < self.start or run.epoch == -1 or not self.replica.epochs:
            return True
        return any(
            epoch == run.epoch and since <= max(run.first, self.start) and run.last < until
            for epoch, since, until in self.replica.epoch_offsets
        )


def batches_of(
    spark: SparkSession, replicas: Iterable[Replica], homes: Mapping[str, str], target: str
) -> DataFrame:
    """Return the batch headers of replicas, stored as Parquet in `target`, which is replaced."""
    return read_segments(spark, replicas, homes, target, SegmentReader(read_headers, HEADERS))


@dataclass(frozen=True, slots=True)
class SegmentReader:
    """A function that yields the rows of a segment file, and their columns."""

    read: Callable[[Path], Iterable[pa.RecordBatch]]
    columns: pa.Schema

    @property
    def schema(self) -> StructType:
        return StructType([*_KEY.fields, *from_arrow_schema(self.columns).fields])


def read_segments(
    spark: SparkSession,
    replicas: Iterable[Replica],
    homes: Mapping[str, str],
    target: str,
    reader: SegmentReader,
) -> DataFrame:
    """Return the rows of all segments, with their replica and `segment`, stored in `target`."""
    storage.remove(target)
    files = [
        (size_bytes, (*replica.key, str(segment)), name_in(homes, str(segment)))
        for replica in replicas
        for segment, size_bytes in zip(replica.segments, replica.sizes_bytes, strict=True)
        if size_bytes
    ]
    if not files:
        return frame_of(spark, [], reader.schema)
    storage.make_folder(target)
    if sum(size_bytes for size_bytes, _, _ in files) <= _DRIVER_MAX_BYTES:
        drafts = _index(target, files, 0, reader)
    else:
        # Each task writes its own file: returning rows one by one would cost more.
        tasks = min(len(files), 4 * spark.sparkContext.defaultParallelism)
        shares = spark.sparkContext.parallelize(files, tasks)
        indexed = shares.mapPartitionsWithIndex(
            lambda task, share: _index(target, share, task, reader)
        )
        drafts = indexed.collect()
    parts = [storage.join(target, f"part-{number}.parquet") for number in range(len(drafts))]
    for draft, part in zip(drafts, parts, strict=True):
        storage.move_file(draft, part)
    return spark.read.schema(reader.schema).parquet(*map(storage.spark_name, parts))


def _index(target: str, files: Iterable[_File], number: int, reader: SegmentReader) -> list[str]:
    """Write the rows of some segments to a temporary Parquet file, and return its name.

    Another attempt of the same task may be running, so only the driver moves the file into place.
    """
    schema = to_arrow_schema(reader.schema)
    draft = storage.unused(target, f".part-{number}", ".draft")
    with storage.parquet_writer(draft, schema, compression="zstd") as writer:
        for _, key, name in files:
            with storage.local_copy(name) as segment:
                for rows in reader.read(segment):
                    keys = [
                        pa.repeat(pa.scalar(value, field.type), rows.num_rows)
                        for value, field in zip(key, schema, strict=False)
                    ]
                    columns = [*keys, *rows.columns]
                    writer.write_batch(pa.RecordBatch.from_arrays(columns, schema=schema))
    return [draft]


def known_bounds(
    copied: CopiedReplicas, ends: Mapping[TopicPartition, int]
) -> dict[TopicPartition, int]:
    """Return the high watermark of each partition after the run.

    That is the end of the final read (`ends`). Without one, it is the highest checkpointed high
    watermark in the ISR, or on any replica if the ISR is unknown.
    """
    bounds = {}
    for tp, replicas in copied.by_partition().items():
        in_sync = [replica for replica in replicas if replica.in_sync] or replicas
        bounds[tp] = ends.get(tp, max(replica.high_watermark or 0 for replica in in_sync))
    return bounds


def summarise(
    batches: DataFrame, copied: CopiedReplicas, bounds: Mapping[TopicPartition, int]
) -> tuple[ReplicaSummary, ...]:
    """Return a summary of each replica's batches; runs one job."""
    rows = [(*tp, bound) for tp, bound in bounds.items()]
    bounded = batches.join(
        F.broadcast(frame_of(batches.sparkSession, rows, _BOUND_SCHEMA)),
        ["topic", "partition"],
        "left",
    )
    below = F.col("base_offset") < F.col("bound")
    names = ("base_offset", "last_offset", "crc", "leader_epoch")
    groups = (
        bounded.groupBy("broker", "topic", "partition", "segment", "leader_epoch", "problem")
        .agg(
            F.count("*").alias("batches"),
            F.sum("size").alias("size"),
            F.min("position").alias("position"),
            F.max("position").alias("last_position"),
            F.min("base_offset").alias("first"),
            F.max("last_offset").alias("last"),
            F.min_by("base_offset", "position").alias("head"),
            F.max_by("last_offset", "position").alias("tail"),
            F.count_if(F.col("jump") != 0).alias("jumps"),
            F.count_if("is_transactional").alias("transactional"),
            F.count_if(below).alias("compared"),
            F.count_if(below & ~F.col("intact")).alias("damaged"),
            F.bit_xor(F.when(below, F.xxhash64(*names))).alias("digest"),
        )
        .collect()
    )
    by_replica = by_key(groups, itemgetter("broker", "topic", "partition"))
    return tuple(
        _summary(replica, bounds[replica.topic_partition], by_replica.get(replica.key, []))
        for replica in copied.replicas
    )


def _summary(replica: Replica, bound: int, rows: list[Any]) -> ReplicaSummary:
    valid = [row for row in rows if row["problem"] is None]
    runs = _epoch_ranges(valid)
    return ReplicaSummary(
        replica=replica,
        bound=bound,
        runs=runs,
        size_bytes=sum(row["size"] for row in valid),
        compared=sum(row["compared"] for row in valid),
        digest=reduce(xor, (row["digest"] or 0 for row in valid), 0),
        damaged=sum(row["damaged"] for row in valid),
        transactional=sum(row["transactional"] for row in valid),
        broken=any(row["jumps"] for row in valid) or _has_gap_between_segments(valid),
        garbage=_invalid_tails(rows, valid, replica),
        end=max([replica.last_segment, *(run.last + 1 for run in runs)]),
    )


def _epoch_ranges(rows: list[Any]) -> tuple[EpochRange, ...]:
    runs = [
        EpochRange(
            epoch=epoch,
            first=min(row["first"] for row in rows_of_epoch),
            last=max(row["last"] for row in rows_of_epoch),
            batches=sum(row["batches"] for row in rows_of_epoch),
        )
        for epoch, rows_of_epoch in by_key(rows, itemgetter("leader_epoch")).items()
    ]
    return tuple(sorted(runs, key=lambda run: run.first))


def _has_gap_between_segments(rows: list[Any]) -> bool:
    """Return whether any segment does not start where the previous one ends."""
    spans = [
        (
            min(groups, key=itemgetter("position"))["head"],
            max(groups, key=itemgetter("last_position"))["tail"],
        )
        for _, groups in sorted(by_key(rows, itemgetter("segment")).items())
    ]
    return any(head != tail + 1 for (_, tail), (head, _) in pairwise(spans))


def _invalid_tails(rows: list[Any], valid: list[Any], replica: Replica) -> tuple[InvalidTail, ...]:
    tails = []
    for row in rows:
        if row["problem"] is None:
            continue
        name = Path(row["segment"]).stem
        named = int(name) if name.isdigit() else replica.first_segment
        before = [other["last"] + 1 for other in valid if other["segment"] == row["segment"]]
        tails.append(
            InvalidTail(
                segment=row["segment"],
                position=row["position"],
                size_bytes=row["size"],
                offset=max(before, default=named),
                problem=row["problem"],
            )
        )
    return tuple(sorted(tails, key=attrgetter("segment")))
