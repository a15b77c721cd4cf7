"""Selects the sends and polls around a key's violations, for the order plots."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from operator import itemgetter

from pyspark.sql import DataFrame, Row, Window
from pyspark.sql import functions as F

from harness.core.support.grouping import by_key
from verifiers.checks.checker import CHECKERS
from verifiers.checks.frame import Frames
from verifiers.op_history.conversion import as_op_anomalies, no_brokers, values_of_topics
from verifiers.op_history.frame_cache import FrameCache
from verifiers.op_history.screening import KEY_SCHEMA
from verifiers.op_history.version_order import VersionFrames
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import INT, LONG, TEXT, declared
from verifiers.spark.plans import union

ANOMALIES = ("inconsistent-offsets", "duplicate", "lost-write", "G1a", "unseen")
"""Keys with one of these anomalies get a plot. Earlier entries have priority."""

MAX_KEYS = 32
"""Maximum keys plotted per history. Those with the most violations come first."""

MAX_VALUES = 16
"""Maximum anomalous values drawn per key. The lowest offsets of each anomaly come first."""

AROUND = 2
"""Offsets shown on each side of an anomalous value."""

MAX_COLUMNS, MAX_ROWS = 60, 100
"""Maximum offsets and ops per plot."""

_KEY = ["run", "key"]
_VALUE = ["run", "key", "value"]
_FOUND_SCHEMA = declared(run=INT, key=TEXT, value=LONG, rank=INT)


@dataclass(frozen=True, slots=True, kw_only=True)
class OffsetCell:
    """A value that an op sent to or polled from an offset (`kind` is send or poll).

    `column` is the offset's 0-based rank within the key; None if the offset is unknown. A `suspect`
    value has an anomaly, and the others are context.
    """

    column: int | None
    kind: str
    value: int
    suspect: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class OpRow:
    """One op, identified by its completion index, with its cells from left to right."""

    op: int
    process: int
    type: str
    f: str
    cells: tuple[OffsetCell, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Suspect:
    value: int
    anomalies: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Order:
    """Plot data for one key.

    Attributes:
        counts: anomalous values by anomaly. G1a counts values of failed ops that an OK op read.
        suspects: the anomalous values, ascending.
        offsets: the offset of each column shown.
        rows: ops in history order.
        all_offsets: number of offsets that any op sent to or polled.
        all_rows: number of ops that touched a shown offset or an anomalous value.
    """

    key: str
    counts: Mapping[str, int]
    suspects: tuple[Suspect, ...]
    offsets: Mapping[int, int]
    rows: tuple[OpRow, ...]
    all_offsets: int
    all_rows: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Orders:
    """The plotted keys of one history. `keys` counts all keys with a violation."""

    orders: tuple[Order, ...] = ()
    keys: int = 0


def order_series(mops: DataFrame, shared: VersionFrames, gone: DataFrame) -> Mapping[int, Orders]:
    """Return the plot data of each history (MOPS_SCHEMA) that has one of ANOMALIES, by run.

    `gone` is the result of `vanished`.
    """
    spark = mops.sparkSession
    # Truncate the lineage: otherwise the derived plans would grow with every step.
    anomalous = _anomalous_values(mops, shared, gone).localCheckpoint()
    counted = _counted(anomalous).collect()
    keys = frame_of(spark, sorted({(row["run"], row["key"]) for row in counted}), KEY_SCHEMA)
    found = _suspects(mops, anomalous, keys).collect()
    of_found = itemgetter(*_FOUND_SCHEMA.names)
    known = frame_of(spark, [of_found(row) for row in found], _FOUND_SCHEMA)
    with FrameCache() as kept:
        touched = kept.keep(mops.join(F.broadcast(keys), _KEY, "left_semi"))
        return _orders_by_run(found, counted, _cells(touched, known).collect())


def _anomalous_values(mops: DataFrame, shared: VersionFrames, gone: DataFrame) -> DataFrame:
    """Return the distinct anomalous values: run, key, value, priority (index in ANOMALIES)."""
    values, log = shared.values, shared.log
    known = values_of_topics(values, shared.committed, gone)
    frames = Frames(mops.sparkSession, {"suspect_records": known, **no_brokers(mops.sparkSession)})
    about_values = {
        "duplicate": CHECKERS["duplicate"](suspect_records=known),
        "lost-write": CHECKERS["lost-write"](losses=frames["losses"]),
        "unseen": CHECKERS["unseen"](suspect_records=known),
    }
    written = values.where(F.col("writer_type") == "fail").select(*_VALUE)
    read = mops.where((F.col("type") == "ok") & (F.col("kind") == "poll"))
    found = {
        "inconsistent-offsets": log.where(F.col("lowest") != F.col("highest")),
        "G1a": read.join(written, _VALUE, "left_semi"),
        **{name: as_op_anomalies(name, rows) for name, rows in about_values.items()},
    }
    graded = [
        found[name].select(*_VALUE, F.lit(priority).alias("priority"))
        for priority, name in enumerate(ANOMALIES)
    ]
    return union(graded).distinct()


def _counted(anomalous: DataFrame) -> DataFrame:
    """Count the anomalous values: run, key, priority, values, keys (affected keys in the run)."""
    by_kind = anomalous.groupBy(*_KEY, "priority").agg(F.count("*").alias("values"))
    in_run = Window.partitionBy("run")
    most = in_run.orderBy(F.desc("total"), "key")
    return (
        by_kind.withColumn("total", F.sum("values").over(Window.partitionBy(*_KEY)))
        .withColumn("rank", F.dense_rank().over(most))
        .withColumn("keys", F.max("rank").over(in_run))
        .where(F.col("rank") <= MAX_KEYS)
    )


def _suspects(mops: DataFrame, anomalous: DataFrame, keys: DataFrame) -> DataFrame:
    """Return the anomalous values to draw: run, key, value, priorities, rank."""
    lowest = (
        mops.join(anomalous.select(*_VALUE).distinct(), _VALUE, "left_semi")
        .groupBy(*_VALUE)
        .agg(F.min("offset").alias("lowest"))
    )
    of_kind = Window.partitionBy(*_KEY, "priority").orderBy(F.asc_nulls_last("lowest"), "value")
    in_turn = Window.partitionBy(*_KEY).orderBy("turn", "top_priority", "value")
    return (
        anomalous.join(F.broadcast(keys), _KEY)
        .join(lowest, _VALUE)
        .withColumn("turn", F.row_number().over(of_kind))
        .groupBy(*_VALUE)
        .agg(
            F.min("turn").alias("turn"),
            F.min("priority").alias("top_priority"),
            F.sort_array(F.collect_set("priority")).alias("priorities"),
        )
        .withColumn("rank", F.row_number().over(in_turn))
        .where(F.col("rank") <= MAX_VALUES)
        .select(*_VALUE, "priorities", "rank")
    )


def _cells(touched: DataFrame, suspects: DataFrame) -> DataFrame:
    """Return the cells to draw.

    Columns: run, key, op, process, type, f, kind, offset, column, value, suspect, and the key's
    total numbers of offsets and rows.
    """
    known = F.broadcast(suspects)
    of_keys = touched.select(*_KEY, "op", "process", "type", "f", "kind", "offset", "value")
    along = Window.partitionBy(*_KEY).orderBy("offset")
    columns = (
        of_keys.where(F.col("offset").isNotNull())
        .select(*_KEY, "offset")
        .distinct()
        .withColumn("column", (F.row_number().over(along) - 1).cast("long"))
        .withColumn("offsets", F.count("*").over(Window.partitionBy(*_KEY)))
    )
    marked = (
        of_keys.join(known, _VALUE, "left")
        .join(columns, [*_KEY, "offset"], "left")
        .withColumn("suspect", F.col("rank").isNotNull())
    )
    near = F.explode(F.sequence(F.col("column") - AROUND, F.col("column") + AROUND))
    wanted = (
        marked.where(F.col("suspect") & F.col("column").isNotNull())
        .select(*_KEY, "rank", F.col("column").alias("middle"), near.alias("column"))
        .groupBy(*_KEY, "column")
        .agg(F.min(F.struct(F.abs(F.col("middle") - F.col("column")) > 0, "rank")).alias("first"))
        .withColumn("n", F.row_number().over(Window.partitionBy(*_KEY).orderBy("first", "column")))
        .where(F.col("n") <= MAX_COLUMNS)
        .select(*_KEY, "column", F.lit(True).alias("wanted"))
    )
    unplaced = F.col("suspect") & F.col("column").isNull()
    by_op = Window.partitionBy(*_KEY, "op")
    order = Window.partitionBy(*_KEY).orderBy(F.desc("has_suspect"), "op")
    return (
        marked.join(F.broadcast(wanted), [*_KEY, "column"], "left")
        .where(F.col("wanted") | unplaced)
        .withColumn("has_suspect", F.max("suspect").over(by_op))
        .withColumn("place", F.dense_rank().over(order))
        .withColumn("rows", F.max("place").over(Window.partitionBy(*_KEY)))
        .withColumn("offsets", F.max("offsets").over(Window.partitionBy(*_KEY)))
        .where(F.col("place") <= MAX_ROWS)
        .drop("rank", "wanted", "has_suspect", "place")
        .distinct()
    )


def _orders_by_run(
    suspects: Sequence[Row], counted: Sequence[Row], cells: Sequence[Row]
) -> Mapping[int, Orders]:
    key_of = itemgetter(*_KEY)
    suspects_by_key, shown = by_key(suspects, key_of), by_key(cells, key_of)
    in_order = sorted(counted, key=itemgetter("rank", "priority"))
    return {
        run: Orders(
            orders=tuple(
                _order(key, rows, suspects_by_key[run, key], shown[run, key])
                for key, rows in by_key(of_run, itemgetter("key")).items()
            ),
            keys=of_run[0]["keys"],
        )
        for run, of_run in by_key(in_order, itemgetter("run")).items()
    }


def _order(
    key: str, counted: Sequence[Row], suspects: Sequence[Row], cells: Sequence[Row]
) -> Order:
    by_op = by_key(cells, itemgetter("op"))
    return Order(
        key=key,
        counts={ANOMALIES[row["priority"]]: row["values"] for row in counted},
        suspects=tuple(
            Suspect(value=row["value"], anomalies=tuple(ANOMALIES[g] for g in row["priorities"]))
            for row in sorted(suspects, key=lambda row: int(row["value"]))
        ),
        offsets={row["column"]: row["offset"] for row in cells if row["column"] is not None},
        rows=tuple(_op_row(by_op[op]) for op in sorted(by_op)),
        all_offsets=max((row["offsets"] or 0 for row in cells), default=0),
        all_rows=max((row["rows"] for row in cells), default=0),
    )


def _op_row(rows: Sequence[Row]) -> OpRow:
    first = rows[0]
    cells = [
        OffsetCell(**{name: row[name] for name in ("column", "kind", "value", "suspect")})
        for row in rows
    ]
    last = 1 << 63
    cells.sort(key=lambda c: (last if c.column is None else c.column, c.kind != "send", c.value))
    op = {name: first[name] for name in ("op", "process", "type", "f")}
    return OpRow(**op, cells=tuple(cells))
