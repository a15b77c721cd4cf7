"""One row per input id, with its send, its copies in the input topic, and its outputs."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import astuple, replace
from functools import partial
from typing import TypeVar

import pyarrow as pa
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.types import ArrayType, BinaryType

from harness.core.app.outputs import bits_of
from verifiers.facts.app import arrays, copies, stages
from verifiers.facts.causes.window import END_NS
from verifiers.facts.history.recorded import History, producer_of
from verifiers.facts.scanning.scan import Flags, Numbers, scan
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark.arrow import collect_results, frame_of, map_in_arrow
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, struct
from verifiers.spark.plans import union

_OUTPUTS_SCHEMA = struct(
    topic=TEXT,
    input_topic=TEXT,
    output=INT,
    is_dump=BOOL,
    bit=LONG,
    is_checked=BOOL,
    awaited_ns=LONG,
    input_topics=ArrayType(TEXT),
)
_PACKED_SCHEMA = struct(task=INT, topic=TEXT, packed=BinaryType())
_IDS_SCHEMA = struct(
    topic=TEXT,
    value=LONG,
    partition=INT,
    invoke_ns=LONG,
    complete_ns=LONG,
    offset=LONG,
    in_topic_ns=LONG,
    final_in=LONG,
    seen_in=LONG,
    first_ns=LONG,
    last_ns=LONG,
    copies=LONG,
    outputs=LONG,
    key=INT,
    type=TEXT,
    repeats=LONG,
    repeated_in=INT,
    position=LONG,
    entered=LONG,
    left=LONG,
    passed=LONG,
    repeated_by=LONG,
    repeat_kind=INT,
    read_at=ArrayType(LONG),
)
ROWS_PER_TASK = 1_000_000
"""A task holds its evidence in memory."""

T = TypeVar("T")


def _outputs_of(members: Sequence[JobRun]) -> list[arrays.Output]:
    return [
        arrays.Output(
            topic=member.named(name),
            input_topic=member.named(app.spec.input),
            output=number,
            is_dump=name not in app.spec.written_topics,
            bit=bits_of({name} - {*app.spec.links}, app.spec.outputs),
            is_checked=app.spec.is_checked(name),
            awaited_ns=app.awaited.time_ns if app.awaited else END_NS,
            input_topics=[
                member.named(topic) for topic in app.spec.inputs for _ in range(app.spec.producers)
            ],
        )
        for member in members
        if (app := member.run.app)
        for number, name in enumerate(stages.places_of(app.spec))
    ]


def recorded_outputs(spark: SparkSession, history: History, members: Sequence[JobRun]) -> DataFrame:
    """Return the dataset `output` with the fields of `arrays.Output`."""
    rows = list(map(astuple, _outputs_of(members)))
    assert history.outputs is not None  # noqa: S101 (the history of a run folder has it)
    return history.outputs.join(F.broadcast(frame_of(spark, rows, _OUTPUTS_SCHEMA)), "topic")


def topic_of_id() -> Column:
    """Return the input topic of `value`, one of the ids in a row of `recorded_outputs`."""
    return F.coalesce(F.get("input_topics", producer_of(F.col("value")).cast("int")), "input_topic")


def packed_ids(history: History, members: Sequence[JobRun], *, rows: int) -> DataFrame:
    """Join the ids of all programs with one shuffle. `rows` is the size of the history.

    `joined` and `each_part` read the result.
    """
    if history.fed is not None:
        history = replace(history, sends=history.sends.unionByName(history.fed))
    outputs = {output.topic: output for output in _outputs_of(members)}
    topics = [m.named(topic) for m in members if m.run.app for topic in m.run.app.spec.inputs]
    deleted = {topic: list[tuple[int, int, int]]() for topic in topics} | {
        m.named(app.spec.input): app.deleted_after_commit() for m in members if (app := m.run.app)
    }
    paths = {
        m.named(topic): stages.path_of(app.spec, topic)
        for m in members
        if (app := m.run.app) and app.spec.stages
        for topic in app.spec.inputs
    }
    tasks, place = 1 + rows // ROWS_PER_TASK, ("topic", "value", "partition")
    sources = {
        "send": (
            (*place, "offset", "type", "invoke_ns", "complete_ns"),
            partial(arrays.sent, topics=deleted),
        ),
        "final": ((*place, "offset", "problem"), partial(arrays.logged, topics=topics)),
        "output": (
            ("topic", "ids", "is_final", "time_ns", *(("partition", "offset") if paths else ())),
            partial(arrays.arrived, outputs=outputs),
        ),
    }
    parts = [
        scan(history, dataset, columns, arrays.scattering(evidence, tasks), _PACKED_SCHEMA)
        for dataset, (columns, evidence) in sources.items()
    ]
    shuffled = union(parts).repartitionById(tasks, "task")
    return map_in_arrow(shuffled, partial(arrays.join, paths=paths), _PACKED_SCHEMA)


def with_repeaters(
    packed: DataFrame, baselines: Mapping[str, tuple[stages.Path, Numbers]]
) -> DataFrame:
    """Add the columns of `copies.attributed`. `baselines` has the input topics of pipelines."""
    updates = {
        topic: partial(copies.attributed, path=path, baseline=baseline)
        for topic, (path, baseline) in baselines.items()
    }
    if not updates:
        return packed
    return map_in_arrow(packed, partial(arrays.updated, updates=updates), _PACKED_SCHEMA)


def each_part(
    packed: DataFrame, function: Callable[[str, arrays.Columns], T]
) -> list[tuple[str, T]]:
    """Apply a function to each task's ids of each topic; return the results with their topics."""

    def apply(row: pa.RecordBatch) -> tuple[str, T]:
        ((topic, ids),) = arrays.unpacked(row)
        return topic, function(topic, ids)

    return collect_results(packed, apply)


def joined(
    packed: DataFrame, only: Callable[[str, arrays.Columns], Flags] | None = None
) -> DataFrame:
    """Return one row per id that was sent to a program or is in an output, or `only` some.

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
    schema = to_arrow_schema(_IDS_SCHEMA)

    def unpack(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for topic, ids in (part for batch in batches for part in arrays.unpacked(batch)):
            yield arrays.as_rows(
                topic, arrays.taken(ids, only(topic, ids)) if only else ids, schema
            )

    return map_in_arrow(packed, unpack, _IDS_SCHEMA)
