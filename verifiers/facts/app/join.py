"""One row per input id, with its send, its copies in the input topic, and its outputs."""

from collections.abc import Mapping, Sequence

from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType

from harness.core.app import FEED, KEY_BURST, KEYS, AppSpec
from harness.core.app_outputs import bits_of
from verifiers.facts.causes.window import END_NS
from verifiers.facts.history.recorded import History, producer_of, readable, sequence_of
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, in_columns, struct

_OUTPUTS_SCHEMA = struct(
    topic=TEXT,
    input_topic=TEXT,
    output=INT,
    is_dump=BOOL,
    bit=LONG,
    awaited_ns=LONG,
    input_topics=ArrayType(TEXT),
)
_EVIDENCE_SCHEMA = struct(
    topic=TEXT, value=LONG, output=INT, outcome=INT, partition=INT, invoke_ns=LONG,
    complete_ns=LONG, offset=LONG, is_final=BOOL, seen_ns=LONG, in_topic_ns=LONG, final_in=LONG,
    seen_in=LONG,
)  # fmt: skip
_TYPES = ("ok", "info", "fail")
_ROWS_PER_TASK = 500_000
"""The aggregation of a larger part spills to disk, and takes several times as long."""


def recorded_outputs(spark: SparkSession, history: History, members: Sequence[JobRun]) -> DataFrame:
    """Return the dataset `output` with `input_topic`, `is_dump` and `output`, an index from 0.

    `bit` is the output as a bit set, and `awaited_ns` the end of the wait for the program.
    `input_topic` is the first input, and `input_topics` has that of each producer.
    """
    rows = [
        (
            member.named(name),
            member.named(app.spec.input),
            number,
            name not in app.spec.output_topics,
            bits_of([name], app.spec.outputs),
            app.awaited.time_ns if app.awaited else END_NS,
            [member.named(topic) for topic in app.spec.inputs for _ in range(app.spec.producers)],
        )
        for member in members
        if (app := member.run.app)
        for number, name in enumerate(app.spec.outputs)
    ]
    assert history.outputs is not None  # noqa: S101 (the history of a run folder has it)
    return history.outputs.join(F.broadcast(frame_of(spark, rows, _OUTPUTS_SCHEMA)), "topic")


def topic_of_id() -> Column:
    """Return the input topic of `value`, one of the ids in a row of `recorded_outputs`."""
    return F.coalesce(F.get("input_topics", producer_of(F.col("value")).cast("int")), "input_topic")


def joined(
    history: History, outputs: DataFrame, specs: Mapping[str, AppSpec], *, rows: int
) -> DataFrame:
    """Return one row per id that was sent to a program or is in an output, with one shuffle.

    `specs` are by the job's name for their input, and `rows` is the size of the history.

    Columns:
        topic, value, key: the input topic or feed, the id as a number, and the input's key.
        type, invoke_ns, complete_ns: of its send: ok, info or fail; null if it was never sent.
        partition, offset: its first place in the final read of the input topic, if any.
        copies: how often that read has it. A confirmed input of a feed has 1.
        position: orders the inputs of a key; null if it has no copy.
        outputs: the number of records with the id in the final read of all outputs.
        final_in: the outputs whose final read has it, as a bit set.
        seen_in: those that had it before the wait ended. A later record may miss the final read.
        repeats, repeated_in: the most records in one output, and that output's index.
        first_ns: when it was first seen at any output during the run, and `in_topic_ns` in a topic.
        last_ns: when it was last seen. A dump shows each of its lines once.
    """
    sends = history.sends if history.fed is None else history.sends.unionByName(history.fed)
    own = {name: F.col(name) for name in ("topic", "value", "partition")}
    live_ns = F.when(~F.col("is_final"), F.col("time_ns"))
    parts = (
        (sends.where(F.col("topic").isin(*specs)), own | _send_columns()),
        (
            readable(history.final).where(F.col("topic").isin(*specs)),
            own | {"offset": F.col("offset")},
        ),
        (
            outputs.withColumn("value", F.explode("ids")),
            {
                "topic": topic_of_id(), "value": F.col("value"), "output": F.col("output"),
                "is_final": F.col("is_final"), "seen_ns": live_ns,
                "in_topic_ns": F.when(~F.col("is_dump"), live_ns),
                "final_in": F.when(F.col("is_final"), F.col("bit")),
                "seen_in": F.when(live_ns < F.col("awaited_ns"), F.col("bit")),
            },
        ),
    )  # fmt: skip
    sent, logged, arrived = (in_columns(part, _EVIDENCE_SCHEMA, given) for part, given in parts)
    lowest = ("outcome", "partition", "invoke_ns", "complete_ns", "offset", "in_topic_ns")
    numbers = range(max(len(spec.outputs) for spec in specs.values()))
    counts = {f"in_{n}": F.count_if(F.col("is_final") & (F.col("output") == n)) for n in numbers}
    # Ids are almost unique within a file: aggregating before the shuffle would only widen the rows.
    by_id = (
        sent.unionByName(logged)
        .unionByName(arrived)
        .repartition(1 + rows // _ROWS_PER_TASK, "value")
        .groupBy("topic", "value")
        .agg(
            *(F.min(name).alias(name) for name in lowest),
            *(F.coalesce(F.bit_or(name), F.lit(0)).alias(name) for name in ("final_in", "seen_in")),
            F.min("seen_ns").alias("first_ns"),
            F.max("seen_ns").alias("last_ns"),
            F.count("offset").alias("copies"),
            F.count_if("is_final").alias("outputs"),
            *(count.alias(name) for name, count in counts.items()),
        )
    )
    repeats = F.greatest(F.lit(0), *counts)
    is_fed = F.col("topic").endswith(FEED) & F.col("outcome").eqNullSafe(_TYPES.index("ok"))
    derived = {
        "key": (F.floor(sequence_of(F.col("value")) / KEY_BURST) % KEYS).cast("int"),
        "type": F.get(F.array(*map(F.lit, _TYPES)), F.col("outcome")),
        "copies": F.when(is_fed, 1).otherwise(F.col("copies")),
        "repeats": repeats,
        "repeated_in": F.coalesce(*(F.when(F.col(f"in_{n}") == repeats, n) for n in numbers)),
        "position": F.when(is_fed, F.col("value")).otherwise(F.col("offset")),
    }
    return by_id.withColumns(derived).drop("outcome", *counts)


def _send_columns() -> dict[str, Column]:
    outcome = F.array_position(F.array(*map(F.lit, _TYPES)), F.col("type")) - 1
    return {
        "outcome": outcome,
        # The send of a killed producer may have no start.
        "invoke_ns": F.coalesce("invoke_ns", "complete_ns"),
        "complete_ns": F.col("complete_ns"),
    }
