"""The recorded history of a run as DataFrames, and how to decode its values."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from harness.core.app.model import FEED
from harness.core.op import SEQUENCE_BITS
from verifiers.facts.history.removals import Removals

ANY_PARTITION = -1
"""The partition number of the row in `ends` that covers an entire topic."""

PROCESS_BITS = 20
"""Every process number fits in this many bits."""

FOREIGN_PROBLEMS = ("run", "format")
"""Problems that mean a record's value does not come from this run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class History:
    """The recorded frames of one run, columns as declared in run_folder/schema.py.

    Attributes:
        ends: how far the final read got (ENDS_SCHEMA).
        aborted_reads: read_uncommitted reads of aborted transactions, which `polls` omits.
        subscribed: the consumer processes whose partitions a group assigned.
        notified: those of them that report every rebalance.
        resetting_to_end: those of them with auto.offset.reset=latest.
        sharing: the members of share groups, which receive only some records, in any order.
        span: when several runs are verified together, an exclusive upper bound on each run's
            process numbers (run_folder/shared_job.py); 0 for a single run.
        transactional: False if the run is known to have no transactions.
        files: the Parquet files behind each dataset (send, poll, final, output). A dataset is
            absent if its frame differs from the files.
        outputs: the dataset `output`; None for a history that is not a run's.
        fed: the sends to an application's feed, if `sends` omits them.
    """

    sends: DataFrame
    txns: DataFrame
    polls: DataFrame
    final: DataFrame
    events: DataFrame
    ends: DataFrame
    aborted_reads: DataFrame
    subscribed: frozenset[int] = frozenset()
    notified: frozenset[int] = frozenset()
    resetting_to_end: frozenset[int] = frozenset()
    sharing: frozenset[int] = frozenset()
    span: int = 0
    transactional: bool = True
    files: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    removals: Removals = field(default_factory=Removals)
    outputs: DataFrame | None = None
    fed: DataFrame | None = None

    def without_feed(self) -> "History":
        """Return the history of Kafka's clients: the sends to a feed went to no topic."""
        is_fed = F.col("topic").endswith(FEED)
        files = {dataset: files for dataset, files in self.files.items() if dataset != "send"}
        return replace(
            self, sends=self.sends.where(~is_fed), fed=self.sends.where(is_fed), files=files
        )

    def recorded(self) -> Mapping[str, DataFrame]:
        names = ("sends", "txns", "polls", "final", "events", "aborted_reads")
        return {name: getattr(self, name) for name in names}


def readable(reads: DataFrame) -> DataFrame:
    """Return the reads whose value belongs to this run.

    A record from another run, or one that cannot be parsed, is no evidence. A record with a wrong
    checksum or in the wrong topic still shows that its value is in the log.
    """
    return reads.where(is_from_this_run())


def is_among(name: str, numbers: Collection[int]) -> Column:
    """Like `isin`, which makes several calls to the JVM for each number."""
    return F.expr(f"{name} in ({','.join(map(str, sorted(numbers)))})" if numbers else "false")


def is_from_this_run() -> Column:
    """Return the condition that `readable` filters on."""
    foreign = F.coalesce(F.col("problem").isin(*FOREIGN_PROBLEMS), F.lit(False))
    return F.col("value").isNotNull() & ~foreign


def with_ends(rows: DataFrame, ends: DataFrame, partition: Column) -> DataFrame:
    """Add the final read's `low`, `reached` and `complete` for each row's partition, or nulls."""
    ends = ends.withColumnsRenamed({"topic": "end_topic", "partition": "end_partition"})
    same_partition = (rows["topic"] == F.col("end_topic")) & (partition == F.col("end_partition"))
    return rows.join(F.broadcast(ends), same_partition, "left").drop("end_topic", "end_partition")


def was_searched(offset: Column) -> Column:
    """Return whether the final read definitely covered an offset. Needs `with_ends`."""
    return F.coalesce(F.col("complete") | (offset < F.col("reached")), F.lit(False))


def producer_of(value: Column) -> Column:
    return F.shiftright(value, SEQUENCE_BITS)


def sequence_of(value: Column) -> Column:
    return value.bitwiseAND((1 << SEQUENCE_BITS) - 1)
