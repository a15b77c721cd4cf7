"""Which records compaction or retention may have removed, so that no checker reports them."""

from dataclasses import dataclass

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F


@dataclass(frozen=True, slots=True, kw_only=True)
class Removals:
    """The topics of a job that remove records.

    Attributes:
        expiring: topics whose log start offset may advance.
        lossy: those of either kind whose run may also lose records. Once a record may have been
            removed, nothing shows whether it was lost before.
        updates: the sends to compacted topics (compaction.py); None if there is no such topic.
        key_blocks: `updates` by block of 64 offsets (scanning/removed_blocks.py).
    """

    compacted: frozenset[str] = frozenset()
    expiring: frozenset[str] = frozenset()
    lossy: frozenset[str] = frozenset()
    updates: DataFrame | None = None
    key_blocks: DataFrame | None = None

    @property
    def topics(self) -> frozenset[str]:
        return self.compacted | self.expiring

    @property
    def kept(self) -> tuple[DataFrame, ...]:
        """The persisted frames, which the caller must unpersist."""
        return tuple(frame for frame in (self.updates, self.key_blocks) if frame is not None)

    def may_have_expired(self, offset: Column) -> Column:
        """Return whether an offset, or an unknown one, can be below `low` of `with_ends`."""
        is_below = F.coalesce(offset, F.lit(0)) < F.col("low")
        return F.coalesce(in_topics(self.expiring) & is_below, F.lit(False))

    def with_compacted(self, rows: DataFrame) -> DataFrame:
        """Add `compacted` to rows with a topic and a value: the cleaner may have removed it."""
        if self.updates is None:
            return rows.withColumn("compacted", F.lit(False))
        required = self.updates.where(F.col("removable_ns").isNull()).select(
            "topic", "value", F.lit(True).alias("required")
        )
        joined = rows.join(required, ["topic", "value"], "left")
        is_removable = in_topics(self.compacted) & F.col("required").isNull()
        return joined.select(*rows.columns, is_removable.alias("compacted"))

    def with_hidden_losses(self, pairs: DataFrame) -> DataFrame:
        """Give the kind "lost" to the `turns` or `producing` rows that a loss may have caused."""
        if not self.lossy:
            return pairs
        is_unexplained = F.coalesce("kind", F.lit("order")) == "order"
        kind = F.when(in_topics(self.lossy) & is_unexplained, "lost").otherwise(F.col("kind"))
        return pairs.withColumn("kind", kind)


def in_topics(topics: frozenset[str]) -> Column:
    return F.col("topic").isin(*sorted(topics)) if topics else F.lit(False)
