"""The join of an application's ids, as Spark's workers run it with NumPy.

The evidence is shuffled as packed arrays, one for each batch, input topic and task. Four rows for
each id would take several times as long. In the arrays, NULL stands for a missing number.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from harness.core.app.model import FEED, KEY_BURST, KEYS
from harness.core.op import SEQUENCE_BITS
from verifiers.facts.app import stages
from verifiers.facts.history.recorded import FOREIGN_PROBLEMS
from verifiers.facts.scanning.scan import Flags, Numbers, codes, is_one_of, numbers, starts_of
from verifiers.spark.arrow import BatchFunction
from verifiers.spark.places import OFFSET_BITS

NULL = stages.NULL
TYPES = ("ok", "info", "fail")
"""The values of `outcome`, from 0."""

Columns = dict[str, Numbers]
Evidence = Iterator[tuple[str, Columns]]
"""Some columns about the ids in `value`, with their input topic."""

_LOWEST = ("outcome", "partition", "invoke_ns", "complete_ns", "offset", "in_topic_ns", "first_ns")
_BIT_SETS = ("final_in", "seen_in")
_RANGE_BITS = 12
"""Consecutive ids stay together, so that a task's arrays are almost sorted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Output:
    """One output of a program.

    Attributes:
        output, bit: its index from 0, and the same as a bit set. A link between the stages of a
            pipeline comes after the outputs, and has no bit.
        is_checked: its repeats and its order count. Those of an optional endpoint do not.
        awaited_ns: the end of the wait for the program.
        input_topic, input_topics: the program's first input, and that of each producer.
    """

    topic: str
    input_topic: str
    output: int
    is_dump: bool
    bit: int
    is_checked: bool
    awaited_ns: int
    input_topics: list[str]


def sent(batch: pa.RecordBatch, topics: Mapping[str, Sequence[tuple[int, int, int]]]) -> Evidence:
    """`topics` has the ranges that the run has deleted, whose sends stand for their final read."""
    columns = _columns(batch, "value", "partition", "invoke_ns", "complete_ns")
    # The send of a killed producer may have no start.
    invoke_ns = columns["invoke_ns"]
    columns["invoke_ns"] = np.where(invoke_ns == NULL, columns["complete_ns"], invoke_ns)
    code, names = codes(batch, "type")
    columns["outcome"] = np.array([TYPES.index(each) for each in names.to_pylist()], np.int64)[code]
    for topic, rows in _topics(batch, list(topics)):
        yield topic, taken(columns, rows)
        for partition, start, end in topics[topic]:
            places = _columns(batch, "value", "partition", "offset")
            is_within = (start <= places["offset"]) & (places["offset"] < end)
            yield topic, taken(places, rows & is_within & (places["partition"] == partition))


def logged(batch: pa.RecordBatch, topics: Sequence[str]) -> Evidence:
    columns = _columns(batch, "value", "partition", "offset")
    is_readable = (columns["value"] != NULL) & ~is_one_of(batch, "problem", FOREIGN_PROBLEMS)
    for topic, rows in _topics(batch, topics):
        yield topic, taken(columns, rows & is_readable)


def arrived(batch: pa.RecordBatch, outputs: Mapping[str, Output]) -> Evidence:
    for name, rows in _topics(batch, list(outputs)):
        output, records = outputs[name], batch.filter(pa.array(rows))
        record = pc.list_parent_indices(records["ids"]).to_numpy()
        value = pc.list_flatten(records["ids"]).to_numpy()
        is_final = records["is_final"].to_numpy(zero_copy_only=False)[record]
        seen_ns = numbers(records, "time_ns")[0][record]
        final = {"value": value, "final_in": np.full(len(value), output.bit)}
        if output.is_checked:
            final["output"] = np.full(len(value), output.output)
        seen_in = np.where(seen_ns < output.awaited_ns, output.bit, 0)
        live = {"value": value, "first_ns": seen_ns, "seen_in": seen_in}
        if not output.is_dump:
            live["in_topic_ns"] = seen_ns
        if not output.bit:
            place = numbers(records, "partition")[0] << OFFSET_BITS | numbers(records, "offset")[0]
            final["place"], live = place[record], {"value": value, "link_ns": seen_ns}
        # The id of an unknown producer belongs to the first input.
        topics = [*output.input_topics, output.input_topic]
        producer = (value >> SEQUENCE_BITS).clip(-1, len(topics) - 1)
        for topic in set(topics):
            is_own = np.array([each == topic for each in topics])[producer]
            yield topic, taken(final, is_own & is_final)
            yield topic, taken(live, is_own & ~is_final)


def scattering(evidence: Callable[[pa.RecordBatch], Evidence], tasks: int) -> BatchFunction:
    """Return a batch function that packs the evidence for each of `tasks` tasks."""

    def scatter(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for topic, columns in (each for batch in batches for each in evidence(batch)):
            task = (columns["value"] >> _RANGE_BITS) % tasks
            # A stable sort of small numbers is a radix sort.
            order = np.argsort(task.astype(np.min_scalar_type(tasks)), kind="stable")
            for number, rows in enumerate(np.split(order, np.cumsum(np.bincount(task)))):
                if len(rows):
                    yield _packed(number, topic, taken(columns, rows))

    return scatter


def join(
    batches: Iterator[pa.RecordBatch], paths: Mapping[str, stages.Path]
) -> Iterator[pa.RecordBatch]:
    """Yield a packed row for each topic, with the columns of `join.joined` for its ids.

    `paths` has the topics of pipelines.
    """
    by_topic: dict[str, list[Columns]] = {}
    for batch in batches:
        for topic, columns in unpacked(batch):
            by_topic.setdefault(topic, []).append(columns)
    for topic, parts in by_topic.items():
        path = paths.get(topic)
        ids, counts, positions = _by_id(parts, path)
        is_fed = (ids["outcome"] == TYPES.index("ok")) & topic.endswith(FEED)
        ids["copies"] = np.where(is_fed, 1, ids["copies"])
        ids["position"] = np.where(is_fed, ids["value"], ids["offset"])
        ids["key"] = (ids["value"] & (1 << SEQUENCE_BITS) - 1) // KEY_BURST % KEYS
        ids |= stages.traced(ids, counts, positions, path) if path else {}
        yield _packed(0, topic, ids)


def updated(
    batches: Iterator[pa.RecordBatch], updates: Mapping[str, Callable[[Columns], Columns]]
) -> Iterator[pa.RecordBatch]:
    """Add or replace some columns in the rows of `join`, by topic."""
    for topic, ids in (part for batch in batches for part in unpacked(batch)):
        yield _packed(0, topic, ids | updates[topic](ids) if topic in updates else ids)


def _by_id(parts: Sequence[Columns], path: stages.Path | None) -> tuple[Columns, Numbers, Numbers]:
    """Also return the number of records with each id and their first position, by output."""
    value = np.sort(np.concatenate([part["value"] for part in parts]))
    value = value[starts_of([value])]
    size, outputs = len(value), 1 + max(int(np.max(part.get("output", 0))) for part in parts)
    outputs = path.places if path else outputs
    positions = np.full(outputs * size if path else 0, NULL)
    ids = {name: np.full(size, NULL) for name in _LOWEST}
    ids |= {name: np.zeros(size, np.int64) for name in (*_BIT_SETS, "copies")}
    last_ns, records = np.full(size, -NULL), np.zeros(outputs * size, np.int64)
    for part in parts:
        at = np.searchsorted(value, part["value"])
        for name in part.keys() & _LOWEST:
            np.minimum.at(ids[name], at, part[name])
        for name in part.keys() & _BIT_SETS:
            # A part is from one output, so all of its bits are the same.
            ids[name][at[part[name] != 0]] |= np.bitwise_or.reduce(part[name])
        if "offset" in part:
            np.add.at(ids["copies"], at, 1)
        for name in part.keys() & {"first_ns", "link_ns"}:
            np.maximum.at(last_ns, at, part[name])
        if "place" in part:
            np.minimum.at(positions, part["output"] * size + at, part["place"])
        if "output" in part:
            np.add.at(records, part["output"] * size + at, 1)
    counts = records.reshape(outputs, size)
    by_output = counts[: path.ends] if path else counts
    ids |= {
        "value": value,
        "last_ns": np.where(last_ns == -NULL, NULL, last_ns),
        "outputs": by_output.sum(0),
        "repeats": by_output.max(0),
        "repeated_in": by_output.argmax(0),
    }
    return ids, counts, positions.reshape(-1, size)


def taken(columns: Columns, rows: Flags | Numbers) -> Columns:
    return {name: column[rows] for name, column in columns.items()}


def as_rows(topic: str, ids: Columns, schema: pa.Schema) -> pa.RecordBatch:
    columns = {name: pa.array(column, mask=column == NULL) for name, column in ids.items()}
    columns["topic"] = pa.repeat(topic, len(ids["value"]))
    columns["type"] = pa.array(TYPES).take(columns["outcome"])
    if read_at := [ids[name] for name in ids if name.startswith("read_at_")]:
        flat = np.stack(read_at, 1).ravel()
        starts = pa.array(np.arange(0, len(flat) + 1, len(read_at)), pa.int32())
        columns["read_at"] = pa.ListArray.from_arrays(starts, pa.array(flat, mask=flat == NULL))
    for field in (each for each in schema if each.name not in columns):
        columns[field.name] = pa.nulls(len(ids["value"]), field.type)
    return pa.record_batch(columns).select(schema.names).cast(schema)


def unpacked(batch: pa.RecordBatch) -> Evidence:
    for topic, packed in zip(batch["topic"].to_pylist(), batch["packed"], strict=True):
        (rows,) = pa.ipc.open_stream(packed.as_buffer())
        yield topic, {name: _widened(rows, name) for name in rows.schema.names}


def _widened(rows: pa.RecordBatch, name: str) -> Numbers:
    # A buffer within Spark's row may be unaligned, which makes NumPy slow.
    return np.require(rows[name].to_numpy(), np.int64, "A")


def _packed(task: int, topic: str, columns: Columns) -> pa.RecordBatch:
    rows = pa.record_batch({name: _narrow(column) for name, column in columns.items()})
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, rows.schema) as writer:
        writer.write_batch(rows)
    packed = [sink.getvalue().to_pybytes()]
    return pa.record_batch(
        {"task": pa.array([task], pa.int32()), "topic": [topic], "packed": packed}
    )


def _narrow(column: Numbers) -> pa.Array:
    """Return a column in its smallest type, because the JVM copies each byte several times."""
    is_small = column.min() >= 0 and (highest := column.max()) < 1 << 32
    return pa.array(column.astype(np.min_scalar_type(highest)) if is_small else column)


def _columns(batch: pa.RecordBatch, *names: str) -> Columns:
    return {name: batch[name].cast(pa.int64()).fill_null(NULL).to_numpy() for name in names}


def _topics(batch: pa.RecordBatch, wanted: Sequence[str]) -> Iterator[tuple[str, Flags]]:
    topic, names = codes(batch, "topic")
    return ((name, topic == code) for code, name in enumerate(names.to_pylist()) if name in wanted)
