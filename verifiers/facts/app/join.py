"""One row per input id, with its send, its copies in the input topic, and its outputs."""

from collections.abc import Sequence

from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F

from harness.core.app import DUMP, FEED, KEY_BURST, KEYS
from verifiers.facts.history.recorded import History, readable, sequence_of
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, in_columns, struct

_OUTPUTS_SCHEMA = struct(topic=TEXT, input_topic=TEXT, output=INT, is_dump=BOOL)
_EVIDENCE_SCHEMA = struct(
    topic=TEXT, value=LONG, output=INT, outcome=INT, partition=INT, invoke_ns=LONG,
    complete_ns=LONG, offset=LONG, is_final=BOOL, seen_ns=LONG, in_topic_ns=LONG,
)  # fmt: skip
_TYPES = ("ok", "info", "fail")


def recorded_outputs(spark: SparkSession, history: History, members: Sequence[JobRun]) -> DataFrame:
    """Return the dataset `output` with `input_topic`, `is_dump` and `output`, an index from 0."""
    rows = [
        (member.named(name), member.named(spec.input), number, name == DUMP)
        for member in members
        if (spec := member.run.info.app)
        for number, name in enumerate(spec.outputs)
    ]
    assert history.outputs is not None  # noqa: S101 (the history of a run folder has it)
    return history.outputs.join(F.broadcast(frame_of(spark, rows, _OUTPUTS_SCHEMA)), "topic")


def joined(history: History, outputs: DataFrame, inputs: Sequence[str]) -> DataFrame:
    """Return one row per id that was sent to one of the `inputs` or is in an output. One shuffle.

    Columns:
        topic, value, key: the input topic or feed, the id as a number, and the input's key.
        type, invoke_ns, complete_ns: of its send: ok, info or fail; null if it was never sent.
        partition, offset: its first place in the final read of the input topic, if any.
        copies: how often that read has it. A confirmed input of a feed has 1.
        position: orders the inputs of a key; null if it has no copy.
        outputs: the number of records with the id in the final read of all outputs.
        repeats, repeated_in: the most records in one output, and that output's index.
        first_ns: when it was first seen at any output during the run, and `in_topic_ns` in a topic.
    """
    sends = history.sends if history.fed is None else history.sends.unionByName(history.fed)
    own = {name: F.col(name) for name in ("topic", "value", "partition")}
    live_ns = F.when(~F.col("is_final"), F.col("time_ns"))
    parts = (
        (sends.where(F.col("topic").isin(*inputs)), own | _send_columns()),
        (
            readable(history.final).where(F.col("topic").isin(*inputs)),
            own | {"offset": F.col("offset")},
        ),
        (
            outputs.withColumn("value", F.explode("ids")),
            {
                "topic": F.col("input_topic"), "value": F.col("value"), "output": F.col("output"),
                "is_final": F.col("is_final"), "seen_ns": live_ns,
                "in_topic_ns": F.when(~F.col("is_dump"), live_ns),
            },
        ),
    )  # fmt: skip
    sent, logged, arrived = (in_columns(rows, _EVIDENCE_SCHEMA, given) for rows, given in parts)
    lowest = [
        "outcome",
        "partition",
        "invoke_ns",
        "complete_ns",
        "offset",
        "seen_ns",
        "in_topic_ns",
    ]
    # Ids are almost unique within a file: aggregating before the shuffle would only widen the rows.
    by_output = (
        sent.unionByName(logged)
        .unionByName(arrived)
        .repartition("value")
        .groupBy("topic", "value", "output")
        .agg(
            *(F.min(name).alias(name) for name in lowest),
            F.count("offset").alias("copies"),
            F.count_if("is_final").alias("outputs"),
        )
    )
    by_id = by_output.groupBy("topic", "value").agg(
        *(F.min(name).alias(name) for name in lowest),
        F.sum("copies").alias("copies"),
        F.sum("outputs").alias("outputs"),
        F.max("outputs").alias("repeats"),
        F.max_by("output", "outputs").alias("repeated_in"),
    )
    is_fed = F.col("topic").endswith(FEED) & F.col("outcome").eqNullSafe(_TYPES.index("ok"))
    derived = {
        "key": (F.floor(sequence_of(F.col("value")) / KEY_BURST) % KEYS).cast("int"),
        "type": F.get(F.array(*map(F.lit, _TYPES)), F.col("outcome")),
        "copies": F.when(is_fed, 1).otherwise(F.col("copies")),
        "position": F.when(is_fed, F.col("value")).otherwise(F.col("offset")),
    }
    return by_id.withColumns(derived).withColumnRenamed("seen_ns", "first_ns").drop("outcome")


def _send_columns() -> dict[str, Column]:
    outcome = F.array_position(F.array(*map(F.lit, _TYPES)), F.col("type")) - 1
    return {
        "outcome": outcome,
        # The send of a killed producer may have no start.
        "invoke_ns": F.coalesce("invoke_ns", "complete_ns"),
        "complete_ns": F.col("complete_ns"),
    }
