"""Finds the window that explains a row, in Spark.

`with_windows` adds the array column `windows` to a frame, and `explaining` searches it.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass

from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType

from harness.journals.verdict import CAUSE, CAUSE_CODE
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import CauseWindow, tested_partitions
from verifiers.facts.history.recorded import ANY_PARTITION
from verifiers.oracle.causes import Cause
from verifiers.oracle.internal_topics import TRANSACTION_S
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, DOUBLE, INT, LONG, TEXT, struct

_WINDOW = struct(
    cause=TEXT,
    text=TEXT,
    at_ns=LONG,
    from_ns=LONG,
    to_ns=LONG,
    settled_ns=LONG,
    process=INT,
    broker=INT,
    lowest_offset=LONG,
    end_offset=LONG,
    attempts=INT,
    is_certain=BOOL,
    lost_share=DOUBLE,
    node=INT,
    log=TEXT,
    effect=TEXT,
    kept_below=LONG,
    new_from=LONG,
)
WINDOWS_SCHEMA = struct(of_topic=TEXT, of_partition=INT, windows=ArrayType(_WINDOW))
"""The frame `cause_windows`. ANY_PARTITION has a topic's windows, and the empty topic a run's."""
MACHINE_PARTITION = ANY_PARTITION - 1
"""With the empty topic, it has the machine's delays, which explain something only in their sum."""

SPAN = "span"
"""The column of a checker's result that says when a violation's cause must have happened."""
WAIT = struct(from_ns=LONG, to_ns=LONG, needed_ns=LONG)
"""A span's `wait`: the interval of a missed time limit, and the delay that would explain it."""
_LASTED = struct(from_ns=LONG, to_ns=LONG)
"""A span's `lasted`: the interval of a state that needs its cause all the time."""

MARKER_NS = round(TRANSACTION_S * 1e9)
"""How long after a send has completed the marker of its transaction may be written."""

Time = Column | str | None
"""A time in ns, as a column or its name. None, or null, leaves the time open."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunWindows:
    """One run's windows."""

    member: JobRun
    events: RunEvents
    windows: Sequence[CauseWindow]


def windows_frame(spark: SparkSession, runs: Iterable[RunWindows]) -> DataFrame:
    """Return the frame `cause_windows`, with the topic and process names of the shared job."""
    rows = []
    for run in runs:
        member, partitions = run.member, tested_partitions(run.events)
        topics = sorted({topic for topic, _ in partitions})
        places = {
            key: list[object]() for key in (*partitions, *((t, ANY_PARTITION) for t in topics))
        }
        everything = places["", ANY_PARTITION] = []
        delays = list[object]()
        for window in run.windows:
            entry = _entry(window, member)
            if window.lost_share:
                delays.append(entry)
                continue
            if window.node is not None:
                # The violations of a node have no topic.
                everything.append(entry)
                continue
            own = () if window.tp is None else (window.tp, (window.tp[0], ANY_PARTITION))
            for place in own or places:
                places.setdefault(place, []).append(entry)
            if own:
                everything.append(entry)
        places["", MACHINE_PARTITION] = delays
        rows += [(member.named(topic), number, own) for (topic, number), own in places.items()]
    return frame_of(spark, rows, WINDOWS_SCHEMA)


def _entry(window: CauseWindow, member: JobRun) -> dict[str, object]:
    return {name: getattr(window, name) for name in _WINDOW.names} | {
        "cause": window.cause.value,
        "effect": window.effect and window.effect.value,
        "settled_ns": max(window.to_ns, window.settled_ns or 0),
        "process": None if window.process is None else member.numbered(window.process),
    }


def with_windows(rows: DataFrame, cause_windows: DataFrame, topic: Time = "topic") -> DataFrame:
    """Add `windows` to rows: those of their partition, or of their topic if they have none."""
    partition = F.col("partition") if "partition" in rows.columns else F.lit(None)
    is_own = (F.col("of_topic") == _column(topic)) & (
        F.col("of_partition") == F.coalesce(partition, F.lit(ANY_PARTITION))
    )
    return rows.join(F.broadcast(cause_windows), is_own, "left").drop("of_topic", "of_partition")


def seen(since: Time, at: Time = "time_ns") -> Column:
    """Return the span of an effect that was seen `at` a time, and had not happened `since` one."""
    return _span(since, at, at)


def written(begin: Time, end: Time) -> Column:
    """Return the span of a record that was written or read in an interval, and lost later."""
    return _span(begin, end, None)


def _span(since: Time, until: Time, seen_at: Time) -> Column:
    times = {"since_ns": since, "until_ns": until, "seen_ns": seen_at}
    fields = (_column(time).cast("long").alias(name) for name, time in times.items())
    return F.struct(
        *fields, F.lit(None).cast(WAIT).alias("wait"), F.lit(None).cast(_LASTED).alias("lasted")
    )


def lasting(span: Column, from_ns: Time, to_ns: Time) -> Column:
    """Add to a span the interval that the events of a rule with `only_throughout` must cover."""
    return span.withField("lasted", F.struct(_column(from_ns), _column(to_ns)).cast(_LASTED))


def cover(windows: Column, from_ns: Column, to_ns: Column) -> Column:
    """Return whether windows together cover an interval without a gap."""

    def extended(end_ns: Column, window: Column) -> Column:
        is_adjacent = window["from_ns"] <= end_ns
        return F.when(is_adjacent, F.greatest(end_ns, window["to_ns"])).otherwise(end_ns)

    in_order = F.array_sort(
        F.transform(
            windows, lambda w: F.struct(w["from_ns"].alias("from_ns"), w["to_ns"].alias("to_ns"))
        )
    )
    return F.aggregate(in_order, from_ns, extended) >= to_ns


def _column(value: Time) -> Column:
    return F.lit(None) if value is None else F.col(value) if isinstance(value, str) else value


def matching(
    causes: Collection[Cause],
    span: Column,
    *,
    is_settling: bool = False,
    where: Callable[[Column], Column] | None = None,
) -> Column:
    """Return the `windows` of these causes that meet a span and a further condition.

    With `is_settling`, a window lasts until its `settled_ns`.
    """

    def matches(window: Column) -> Column:
        end_ns = window["settled_ns" if is_settling else "to_ns"]
        is_met = window["cause"].isin(*map(str, causes)) & meets(window, span, end_ns)
        return is_met & where(window) if where else is_met

    return F.filter("windows", matches)


def meets(window: Column, span: Column, end_ns: Column) -> Column:
    """Return whether a window that lasts until `end_ns` meets a span."""
    return (
        _unless_null(span["since_ns"] <= end_ns)
        & _unless_null(window["from_ns"] <= span["until_ns"])
        & _unless_null(window["at_ns"] <= span["seen_ns"])
    )


def affects(*processes: str) -> Callable[[Column], Column]:
    """Return the condition that a window affects one of the clients in these columns."""
    return lambda window: _unless_null(window["process"].isin(*map(F.col, processes)))


def _unless_null(condition: Column) -> Column:
    return F.coalesce(condition, F.lit(True))


def best(windows: Column, rank: Callable[[Column], Column] = lambda _: F.lit(0)) -> Column:
    """Return the event to name, as the struct `code`, `text`; null if there is no window.

    Certain events come first, then those of the lowest rank, then the latest.
    """

    def candidate(window: Column) -> Column:
        code = F.when(window["is_certain"], window["cause"]).otherwise(Cause.UNKNOWN.value)
        return F.struct(
            (~window["is_certain"]).alias("is_uncertain"),
            rank(window).alias("rank"),
            (-window["at_ns"]).alias("age"),
            _event(code, window["text"]).alias("event"),
        )

    return F.array_min(F.transform(windows, candidate))["event"]


def explaining(
    causes: Collection[Cause],
    span: Column,
    *,
    is_settling: bool = False,
    where: Callable[[Column], Column] | None = None,
) -> Column:
    """Return the `best` of the `matching` windows."""
    return best(matching(causes, span, is_settling=is_settling, where=where))


def reported(text: Column) -> Column:
    """Return an event, as `best` does, that a client's own history shows."""
    return _event(F.lit(Cause.CLIENT_REPORT.value), text)


def _event(code: Column, text: Column) -> Column:
    return F.struct(code.alias("code"), text.alias("text"))


def cause_details(event: Column) -> dict[str, Column]:
    """Return the details that name an event."""
    return {CAUSE: event["text"], CAUSE_CODE: event["code"]}


def unexplained(
    rows: DataFrame, cause_windows: DataFrame, causes: Collection[Cause], span: Column
) -> DataFrame:
    """Return the rows whose span meets no window of these causes."""
    is_explained = F.coalesce(F.size(matching(causes, span)) > 0, F.lit(False))
    return with_windows(rows, cause_windows).where(~is_explained).drop("windows")
