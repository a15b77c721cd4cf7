"""Converts op histories to the DataFrames that checkers use for runs, with Jepsen's semantics.

Each key becomes a topic named `run/key`, which keeps the histories apart. Log positions are dense
indices, so empty offsets leave no gaps. The differences from a run folder are:

- The polls of OK ops act as the final read. Polls of other ops only show which value is where.
- An op of unknown outcome took effect if an OK op read one of its values. Its sends count as ok.
- A key was read up to the highest value that OK ops read, taking each value at its lowest index. An
  unread value below that is lost. Every unread value is unseen, whether lost or not.
- A value is also lost if later evidence shows that it is gone, even if it was read (vanished.py).
- A process's steps start from its last OK op (for sends, also an INFO op), unless it released the
  key in between. Within an op, the keys in its rebalance-log are exempt.

Where a checker joins on `process`, that column holds the history's number, because an op history's
process numbers may not fit it. The fields shown in an example are in `facts`.

Source: jepsen.tests.kafka.
"""

from collections.abc import Collection, Mapping

from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import MapType, StructType

from verifiers.checks.details import columns
from verifiers.checks.frames.op_histories import STEPS_SCHEMA
from verifiers.facts.history.records import lost
from verifiers.facts.replicas.batches import BATCH_SCHEMA
from verifiers.facts.replicas.locations import LOCATION_SCHEMA
from verifiers.facts.scanning.offsets import SLOTS_SCHEMA
from verifiers.facts.timeline.builder import SCHEMAS as TIMELINE_SCHEMAS
from verifiers.op_history.frame_cache import FrameCache
from verifiers.op_history.order_steps import while_assigned
from verifiers.op_history.reading import OpHistories
from verifiers.op_history.schema import NAMED_ANOMALY_SCHEMA
from verifiers.op_history.vanished import absent_ranges, vanished
from verifiers.op_history.version_order import VersionFrames
from verifiers.run_folder.schema import ABORTED_READS_SCHEMA, HISTORY_SCHEMAS
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, in_columns, struct

MAX_SKIPPED = 8
"""Maximum number of skipped values listed in an example."""

_SEPARATOR = "/"
_FACTS = MapType(TEXT, TEXT)
_SLOTS = StructType([*SLOTS_SCHEMA.fields, *struct(facts=_FACTS).fields])
_VALUES = struct(
    topic=TEXT,
    value=LONG,
    **dict.fromkeys(("process", "partition"), INT),
    **dict.fromkeys(("offset", "invoke_ns", "complete_ns"), LONG),
    type=TEXT,
    **dict.fromkeys(("polls", "finals"), LONG),
    **dict.fromkeys(("poll_first", "poll_last", "final_first", "final_last"), LONG),
    **dict.fromkeys(("poll_partition", "final_partition", "final_partition_high"), INT),
    polled_ns=LONG,
    reader=INT,
    **dict.fromkeys(("first", "last"), LONG),
    partitions=INT,
    sends=LONG,
    **dict.fromkeys(("searched", "deleted", "unsought"), BOOL),
    reused_ns=LONG,
    facts=_FACTS,
)
_READS = struct(
    process=INT,
    txn=LONG,
    sent_by=INT,
    sent_in=LONG,
    topic=TEXT,
    partition=INT,
    offset=LONG,
    value=LONG,
    time_ns=LONG,
)


def frames_of(
    histories: OpHistories, shared: VersionFrames, suspicious: DataFrame, kept: FrameCache
) -> Mapping[str, DataFrame]:
    """Return the frames that are declared for op histories, by name.

    `shared` covers the keys being checked, and `suspicious` is the result of `suspicious_steps`.
    """
    ops, spark = histories.ops, histories.ops.sparkSession
    tool_logs = [run for run, file in enumerate(histories.described) if file.origin.is_tool_logs]
    gone = kept.keep(vanished(shared, ops, absent_ranges(spark, histories.described)))
    values = kept.keep(values_of_topics(shared.values, shared.committed, gone, tool_logs))
    steps = while_assigned(suspicious.where(F.col("delta") != 1), ops)
    checker_steps = kept.keep(_as_checker_steps(_without_rebalanced(steps, ops), shared.log))
    is_back, is_send = F.col("delta") < 1, F.col("step") == "send"
    in_effect = F.col("internal") | F.col("type").isin("ok", "info")
    of_txns = columns("type", "invoke_ns", "complete_ns", "error", process="run", txn="op")
    return {
        "ops": ops,
        "mops": histories.mops,
        "suspect_records": values,
        "missing_records": lost(values),
        "conflicting_offsets": _slots(shared.log, shared.values),
        "txns": in_columns(ops, HISTORY_SCHEMAS["txn"], of_txns),
        "txn_reads": _own_reads(suspicious),
        "poll_jumps": checker_steps.where(~is_send),
        "reordered_sends": checker_steps.where(is_send & is_back & in_effect),
        "interleaved_sends": checker_steps.where(is_send & F.col("internal") & ~is_back),
        "txn_processes": frame_of(spark, [], struct(process=INT)),
        "aborted_reads": frame_of(spark, [], ABORTED_READS_SCHEMA),
        **no_brokers(spark),
    }


def no_brokers(spark: SparkSession) -> Mapping[str, DataFrame]:
    """Return empty DataFrames for the evidence from brokers and faults, which op histories lack."""
    return {
        "bumped_batches": frame_of(spark, [], BATCH_SCHEMA),
        "loss_locations": frame_of(spark, [], LOCATION_SCHEMA),
        "loss_causes": frame_of(spark, [], TIMELINE_SCHEMAS["loss_causes"]),
        "late_requests": frame_of(spark, [], TIMELINE_SCHEMAS["late_requests"]),
    }


def as_op_anomalies(anomaly: str, found: DataFrame) -> DataFrame:
    """Convert a checker's result to NAMED_ANOMALY_SCHEMA.

    `op` is taken from the detail's `op` or `txn` entry.
    """
    separator = F.locate(_SEPARATOR, "topic")
    op = F.coalesce(F.col("detail")["op"], F.col("detail")["txn"])
    facts = F.map_filter("detail", lambda name, _: ~name.isin("op", "txn"))
    given = {
        "anomaly": F.lit(anomaly),
        "run": F.coalesce(F.substr("topic", F.lit(1), separator - 1).cast("int"), "process"),
        "key": F.substr("topic", separator + 1),
        **columns("value", "kind"),
        "op": op,
        "detail": F.to_json(facts),
    }
    return in_columns(found, NAMED_ANOMALY_SCHEMA, given)


def topic_of_key() -> Column:
    return F.concat("run", F.lit(_SEPARATOR), "key")


def _facts(**facts: Column | str) -> Column:
    pairs: list[Column] = []
    for name, fact in facts.items():
        column = F.col(fact) if isinstance(fact, str) else fact
        pairs += [F.lit(name.replace("_", "-")), column.cast("string")]
    return F.create_map(*pairs)


def values_of_topics(
    values: DataFrame, committed: DataFrame, gone: DataFrame, tool_logs: Collection[int] = ()
) -> DataFrame:
    """Convert the `values` and `committed` of VersionFrames to the frame `suspect_records`.

    `gone` is the result of `vanished`. In the runs listed in `tool_logs`, the converter has
    decided: an unread value is lost if it has an offset, and unseen otherwise.
    """
    read = values.where(F.col("reader").isNotNull() & F.col("first").isNotNull())
    bounds = read.groupBy("run", "key").agg(
        F.max("first").alias("bound"),
        F.max_by("reader", F.struct("first", -F.col("reader"))).alias("max_read_op"),
    )
    confirmed = committed.select("run", F.col("op").alias("writer"), F.lit(True).alias("proven"))
    known = values.join(bounds, ["run", "key"], "left").join(confirmed, ["run", "writer"], "left")
    known = known.join(gone.withColumn("gone", F.lit(True)), ["run", "key", "value"], "left")
    is_converted = F.col("run").isin(*tool_logs)
    outcome = F.col("writer_type")
    happened = (outcome == "ok") | ((outcome == "info") & F.col("proven"))
    unread = F.col("reader").isNull()
    is_below = F.coalesce(F.col("latest") <= F.col("bound"), F.lit(False))
    is_gone = happened & F.when(is_converted, unread & F.col("latest").isNotNull()).otherwise(
        F.col("gone")
    )
    is_gone = F.coalesce(is_gone, F.lit(False))
    several = F.col("places") > 1
    # For a value from a failed op, the violation is attributed to its reader.
    shown_by = F.when(outcome == "fail", F.coalesce("reader", "writer"))
    facts = _facts(
        op=F.coalesce(shown_by, F.col("writer"), F.col("reader")),
        index="first",
        writer="writer",
        writer_type="writer_type",
        reader="reader",
        max_read_index=F.when(unread & is_below, F.col("bound")),
        max_read_op=F.when(unread & is_below, F.col("max_read_op")),
        count=F.when(several, F.col("places")),
        offsets=F.when(several, F.to_json(F.array("lowest_offset", "highest_offset"))),
    )
    given = {
        **columns("value", "first", "sends", last="latest"),
        **columns(final_first="first", final_last="latest"),
        "topic": topic_of_key(),
        "type": F.when(happened, "ok").otherwise(outcome),
        "finals": F.when(unread | is_gone, 0).otherwise(1),
        "partitions": F.lit(1),
        "searched": is_below | is_gone,
        "deleted": F.lit(False),
        "unsought": F.col("acked") & unread & ~(is_gone & is_converted),
        "facts": facts,
    }
    return in_columns(known, _VALUES, given)


def _slots(log: DataFrame, values: DataFrame) -> DataFrame:
    """Return the offsets that hold several values (SLOTS_SCHEMA).

    A value counts as read if an OK op polled it at any offset. An acknowledged value that was then
    lost does not.
    """
    read = values.select("run", "key", "value", F.col("reader").isNotNull().alias("was_read"))
    conflicting = log.where(F.col("lowest") != F.col("highest")).join(read, ["run", "key", "value"])
    read_value = F.when(F.col("was_read"), F.col("value"))
    rows = conflicting.groupBy("run", "key", "offset", "index").agg(
        F.sort_array(F.collect_set("value")).alias("values"),
        F.min(read_value).alias("read_low"),
        F.max(read_value).alias("read_high"),
    )
    given = {
        "facts": _facts(offset="offset", index="index", values=F.to_json("values")),
        "topic": topic_of_key(),
        "low": F.element_at("values", 1),
        "high": F.element_at("values", -1),
        **columns("offset", "read_low", "read_high"),
    }
    return in_columns(rows, _SLOTS, given)


def _own_reads(suspicious: DataFrame) -> DataFrame:
    is_own = (F.col("kind") == "poll") & (F.col("writer") == F.col("op"))
    own = suspicious.where(is_own).select("run", "key", "value", "op").distinct()
    given = columns("value", process="run", txn="op", sent_by="run", sent_in="op")
    return in_columns(own, _READS, {**given, "topic": topic_of_key()})


def _without_rebalanced(steps: DataFrame, ops: DataFrame) -> DataFrame:
    """Drop the poll steps within an op whose key was rebalanced during that op."""
    rebalanced = ops.where(F.col("rebalanced").isNotNull()).select(
        F.col("run").alias("moved_run"),
        F.col("op").alias("moved_op"),
        F.explode("rebalanced").alias("moved_key"),
    )
    is_rebalanced = (
        F.col("internal")
        & (F.col("kind") == "poll")
        & (F.col("run") == F.col("moved_run"))
        & (F.col("op") == F.col("moved_op"))
        & (F.col("key") == F.col("moved_key"))
    )
    return steps.join(rebalanced, is_rebalanced, "left_anti")


def _as_checker_steps(steps: DataFrame, log: DataFrame) -> DataFrame:
    """Return steps with the columns of both `poll_jumps` and `reordered_sends`."""
    before = F.col("place") - F.col("delta")
    is_skip = F.col("delta") > 1
    facts = _facts(
        op="op",
        values=F.to_json(F.array("before", "value")),
        delta="delta",
        ops=F.to_json(F.array("before_op", "op")),
        process="process",
        mop="mop",
        skipped=F.to_json("passed"),
    )
    given = {
        **columns("op", "value", "internal", "type", "delta", step="kind"),
        **columns(offset="place", position="place", prev_op="before_op", prev_value="before"),
        "topic": topic_of_key(),
        "prev_offset": before,
        "prev_position": before,
        "due": before + 1,
        "skipped": F.when(is_skip, F.col("delta") - 1).otherwise(0),
        # The oracle treats this kind separately: the lost record's log was truncated.
        "kind": F.when((F.col("kind") == "send") & F.col("unread"), "lost"),
        "facts": facts,
    }
    rows = _with_skipped(steps.where(is_skip), log).unionByName(
        steps.where(~is_skip), allowMissingColumns=True
    )
    return in_columns(rows, STEPS_SCHEMA, given)


def _with_skipped(rows: DataFrame, log: DataFrame) -> DataFrame:
    before = F.col("place") - F.col("delta")
    last = F.least(F.col("place") - 1, before + MAX_SKIPPED)
    wanted = rows.withColumn("between", F.explode(F.sequence(before + 1, last)))
    order = log.where(F.col("value") == F.col("lowest")).select(
        "run", "key", F.col("index").alias("between"), F.col("value").alias("passed_value")
    )
    return (
        wanted.join(order, ["run", "key", "between"])
        .groupBy(*rows.columns)
        .agg(F.sort_array(F.collect_list(F.struct("between", "passed_value"))).alias("pairs"))
        .withColumn("passed", F.col("pairs.passed_value"))
        .drop("pairs")
    )
