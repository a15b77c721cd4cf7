"""Counts for the adequacy rules, taken from a history in one Spark job."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, fields
from functools import reduce

from pyspark.sql import DataFrame, Row
from pyspark.sql import functions as F

from verifiers.facts.history.recorded import History
from verifiers.facts.scanning import offsets
from verifiers.run_folder.folder import TopicPartition
from verifiers.run_folder.shared_job import JobRun, number_of
from verifiers.spark.columns import next_value

_POSITION_BITS = 20
"""A poll returns fewer than 2**20 records."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReadCount:
    """Reads of one partition: the number of records, the first offset read and the highest."""

    rows: int
    first: int
    last: int


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordOutcomes:
    """The outcome of the acknowledged records that the digests could not clear.

    Attributes:
        doubtful: their number, which the next four fields divide up.
        found: in the final read.
        lost: absent from the range that the final read covered.
        unseen: beyond that range, and not polled by any consumer.
        deleted: below the log start offset.
        twice: the number of values that were sent more than once.
    """

    doubtful: int = 0
    found: int = 0
    lost: int = 0
    unseen: int = 0
    deleted: int = 0
    twice: int = 0


_FATES = tuple(fate.name for fate in fields(RecordOutcomes))


@dataclass(frozen=True, slots=True, kw_only=True)
class Counted:
    """The counts of one run.

    Attributes:
        polls: by process and partition.
        final: the final read, by partition; `first` is the lowest offset.
        gaps: the numbers of control records and of aborted records, by broker and partition.
    """

    polls: Mapping[tuple[int, TopicPartition], ReadCount] = field(default_factory=dict)
    final: Mapping[TopicPartition, ReadCount] = field(default_factory=dict)
    fates: RecordOutcomes = field(default_factory=RecordOutcomes)
    gaps: Mapping[tuple[int, TopicPartition], tuple[int, int]] = field(default_factory=dict)


def count(
    history: History,
    values: DataFrame,
    log: DataFrame,
    batches: DataFrame,
    members: Sequence[JobRun],
    *,
    transactional: Collection[int],
) -> dict[int, Counted]:
    """Return the counts of each run in the job, by member number.

    `values` is `suspect_records`, `log` is `known_offsets`, and `batches` has BATCH_SCHEMA.
    `transactional` has the numbers of the members whose clients recorded transactions.
    """
    parts = [_polls(history.polls), _final(log), _fates(values)]
    with_gaps = {*transactional, *(m.number for m in members if m.run.app and m.run.app.bad_inputs)}
    if with_gaps:
        parts.append(_gaps(batches, history.ends))
    rows = reduce(lambda left, right: left.unionByName(right, allowMissingColumns=True), parts)
    of_member: dict[int, list[Row]] = {member.number: [] for member in members}
    for row in rows.collect():
        # A run's counts must not depend on the other runs of its job.
        if (number := number_of(row["topic"])) in with_gaps or row["what"] != "gap":
            of_member[number].append(row)
    return {member.number: _counted(of_member[member.number], member) for member in members}


def _polls(polls: DataFrame) -> DataFrame:
    place = F.shiftleft("op", _POSITION_BITS) + F.col("position")
    return polls.groupBy("topic", "partition", "process").agg(
        F.lit("poll").alias("what"),
        F.count("*").alias("rows"),
        F.min_by("offset", place).alias("first"),
        F.max("offset").alias("last"),
    )


def _final(log: DataFrame) -> DataFrame:
    block = F.struct("block", F.col("final_bits").alias("bits"))
    return (
        log.where(F.col("final_reads") > 0)
        .groupBy("topic", "partition")
        .agg(
            F.lit("final").alias("what"),
            F.sum("final_reads").alias("rows"),
            F.min(block).alias("low"),
            F.max(block).alias("high"),
        )
    )


def _fates(values: DataFrame) -> DataFrame:
    acked = F.col("type") == "ok"
    absent = acked & (F.col("finals") == 0) & ~F.col("deleted")
    return values.groupBy("topic").agg(
        F.lit("value").alias("what"),
        F.count_if(acked).alias("doubtful"),
        F.count_if(acked & (F.col("finals") > 0)).alias("found"),
        F.count_if(absent & F.col("searched")).alias("lost"),
        F.count_if(absent & ~F.col("searched") & (F.col("polls") == 0)).alias("unseen"),
        F.count_if(acked & (F.col("finals") == 0) & F.col("deleted")).alias("deleted"),
        F.count_if(F.col("sends") > 1).alias("twice"),
    )


def _gaps(batches: DataFrame, ends: DataFrame) -> DataFrame:
    """Count the offsets of each replica that a read_committed consumer never receives.

    Only the range of the final read counts, because coordinators may end transactions after it.
    """
    producer = ("broker", "topic", "partition", "producer_id")
    marker = next_value(F.col("marker"), within=producer, order="base_offset")
    size = F.col("last_offset") - F.col("base_offset") + 1
    aborted = F.col("is_transactional") & ~F.col("is_control") & (F.col("ends_by") == "abort")
    covered = F.broadcast(ends.select("topic", "partition", "low", "reached"))
    return (
        batches.where(F.col("problem").isNull() & F.col("is_transactional"))
        .withColumn("ends_by", marker)
        .join(covered, ["topic", "partition"])
        .where(F.col("base_offset").between(F.col("low"), F.col("reached") - 1))
        .groupBy("topic", "partition", "broker")
        .agg(
            F.lit("gap").alias("what"),
            F.sum(F.when(F.col("is_control"), size).otherwise(0)).alias("control"),
            F.sum(F.when(aborted, size).otherwise(0)).alias("aborted"),
        )
    )


def _counted(rows: Sequence[Row], member: JobRun) -> Counted:
    polls, final, gaps = {}, {}, {}
    fates = Counter(dict.fromkeys(_FATES, 0))
    for row in rows:
        place = member.own(row["topic"]), row["partition"]
        match row["what"]:
            case "poll":
                read = ReadCount(rows=row["rows"], first=row["first"], last=row["last"])
                polls[row["process"] - member.base, place] = read
            case "final":
                first, _ = offsets.bounds(*row["low"])
                _, last = offsets.bounds(*row["high"])
                final[place] = ReadCount(rows=row["rows"], first=first, last=last)
            case "value":
                fates.update({fate: row[fate] for fate in _FATES})
            case "gap":
                gaps[row["broker"], place] = row["control"], row["aborted"]
    return Counted(polls=polls, final=final, fates=RecordOutcomes(**fates), gaps=gaps)
