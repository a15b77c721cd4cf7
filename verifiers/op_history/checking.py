"""Runs all checkers on a batch of op histories in one Spark job."""

import inspect
import json
import logging
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from operator import attrgetter, itemgetter
from typing import Any

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from harness.core.errors import UsageError
from harness.core.support.grouping import by_key
from verifiers.checks.checker import CHECKERS, Checker
from verifiers.checks.crashes import Crashes
from verifiers.checks.details import columns
from verifiers.checks.execution import MAX_EXAMPLES, in_one_job, plans_of
from verifiers.checks.frame import Frames, Input
from verifiers.checks.selection import EXECUTE, SKIPPED, Decision, select_checkers, with_crashes
from verifiers.op_history.conversion import as_op_anomalies, frames_of
from verifiers.op_history.cycles import candidate_intervals, concurrent_runs, dependency_anomalies
from verifiers.op_history.frame_cache import FrameCache
from verifiers.op_history.metrics import MEASURES, Record, marked, measure_of
from verifiers.op_history.order_steps import suspicious_steps
from verifiers.op_history.reading import OpHistories
from verifiers.op_history.schema import NAMED_ANOMALY_SCHEMA
from verifiers.op_history.suspect_keys import known_suspects, screen_keys, suspect_frame, suspects
from verifiers.op_history.vanished import absent_ranges, keys_in_absent_ranges
from verifiers.op_history.version_order import versions_of
from verifiers.spark.columns import in_columns
from verifiers.spark.errors import SPARK_ERRORS
from verifiers.spark.plans import union

_LOG = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, kw_only=True)
class OpExample:
    """One violation: a row of NAMED_ANOMALY_SCHEMA with its detail parsed."""

    key: str | None
    value: int | None
    op: int | None
    detail: Mapping[str, Any]
    kind: str | None = field(default=None, compare=False)

    def to_json(self) -> dict[str, Any]:
        named = {"key": self.key, "value": self.value, "op": self.op}
        return {name: what for name, what in named.items() if what is not None} | dict(self.detail)


@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryResults:
    """Results for one history: violation counts by anomaly, with at most 32 examples a kind.

    `kinds` counts each anomaly's subtypes (None for no subtype). `repeated` counts the values sent
    more than once to one key. `measured` holds the metric records.
    """

    counts: Mapping[str, int] = field(default_factory=dict)
    examples: Mapping[str, tuple[OpExample, ...]] = field(default_factory=dict)
    kinds: Mapping[str, Mapping[str | None, int]] = field(default_factory=dict)
    repeated: int = 0
    measured: Mapping[str, Sequence[Record]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchResults:
    """Results for all histories, keyed by position. Histories without results are omitted.

    `decisions` are by checker. `crashes` has a message per crashed checker, and `unmeasured` one
    per crashed metric.
    """

    by_run: Mapping[int, HistoryResults]
    decisions: Mapping[str, Decision]
    crashes: tuple[str, ...] = ()
    unmeasured: Mapping[str, str] = field(default_factory=dict)

    @property
    def checkers(self) -> dict[str, str]:
        return {name: decision.state for name, decision in self.decisions.items()}

    def found_in(self, run: int) -> HistoryResults:
        return self.by_run.get(run, HistoryResults())


_REPEATED, _MAY_HAVE_CYCLE, _ALL_CONCURRENT = "\0repeated", "\0tangled", "\0lonely"
"""Pseudo-anomalies: values sent twice, histories that may have a cycle, and fully concurrent ones.
"""

_CYCLES = "cycles"
_DISPLAY_NAMES = {_REPEATED: "repeated-values", _MAY_HAVE_CYCLE: _CYCLES, _ALL_CONCURRENT: _CYCLES}
_NUMBER_OR_LIST = re.compile(r"-?\d+|\[.*\]")
_NO_CYCLES = Decision(state=SKIPPED, why="ruled out: screening cleared every key", is_checked=True)


def check_histories(
    histories: OpHistories, *, ww_deps: bool = False, exact: bool = False
) -> BatchResults:
    """Run every checker that supports op histories on all histories at once.

    Screening first clears the correct keys, and the checkers run on the rest. `exact` skips
    screening and gives the same verdicts. With `ww_deps`, each write depends on the previous write
    in the log.

    If the combined job fails, each checker runs in its own job, so one crash does not stop the
    others. The crash message names the file with the traceback. A crashed metric does not affect
    the verdict.
    """
    if_clear = select_checkers(Input.OP_HISTORY, attrgetter("is_screened"), may_skip=not exact)
    remaining = [CHECKERS[name] for name, each in if_clear.items() if each.is_executed]
    # Screening only rules out what a checker's condition says.
    checks_all_keys = exact or any(map(_needs_all_keys, remaining))
    history = {"ops": histories.ops, "mops": histories.mops, "lags": histories.lags}
    known = known_suspects(histories.described, ww_deps=ww_deps)
    # With `ww_deps`, fully concurrent histories are suspect too, and finding them needs Spark.
    has_absent = any(described.absent for described in histories.described)
    is_clear = not (known or histories.divided or has_absent or ww_deps)
    if is_clear and not remaining and not exact:
        return _run(history, None, if_clear, ww_deps=ww_deps)
    with FrameCache() as kept:
        keys = None if checks_all_keys else _suspects(histories, known, kept, ww_deps=ww_deps)
        if not remaining and keys is not None and keys.isEmpty():
            return _run(history, None, if_clear, ww_deps=ww_deps)
        indeterminate = sum(described.indeterminate for described in histories.described)
        shared = versions_of(histories.mops, kept, indeterminate=indeterminate, keys=keys)
        suspicious = kept.keep(suspicious_steps(shared.mops, shared.values))
        frames = Frames(histories.ops.sparkSession, frames_of(histories, shared, suspicious, kept))
        history |= {"log": shared.log, "values": shared.values}
        history["backward"] = suspicious.where("backward")
        history["places"] = kept.keep(candidate_intervals(history, ww_deps=ww_deps))
        decisions = select_checkers(Input.OP_HISTORY, lambda _: False)
        return _run(history, frames, decisions, ww_deps=ww_deps)


def _needs_all_keys(check: Checker) -> bool:
    try:
        return any(frame.is_screened for frame in check.base_frames)
    except UsageError:
        return False  # It names an unknown frame, and will crash.


def _suspects(
    histories: OpHistories,
    known: Collection[tuple[int, str | None]],
    kept: FrameCache,
    *,
    ww_deps: bool,
) -> DataFrame | None:
    """Return run and key of the suspect keys; None if screening failed."""
    mops = histories.mops
    found = suspect_frame(known, mops)
    if any(described.absent for described in histories.described):
        absent = absent_ranges(mops.sparkSession, histories.described)
        contradicted = keys_in_absent_ranges(mops, absent).distinct()
        found = found.unionByName(kept.keep(contradicted), allowMissingColumns=True)
    if divided := histories.divided:
        screened = screen_keys(mops.where(F.col("run").isin(divided)), ww_deps=ww_deps)
        found = found.unionByName(kept.keep(screened))
    elif not ww_deps:
        return found.select("run", "key")
    keys = kept.keep(suspects(found, histories.ops, mops, ww_deps=ww_deps))
    try:
        keys.isEmpty()
    except SPARK_ERRORS:
        _LOG.warning("Key screening crashed, so all keys are checked.", exc_info=True)
        return None
    return keys


def _run(
    history: Mapping[str, DataFrame],
    frames: Frames | None,
    decisions: Mapping[str, Decision],
    *,
    ww_deps: bool,
) -> BatchResults:
    """Run the metrics and checkers. `frames` is None if no checker is executed."""
    crashes = Crashes()
    on_crash = partial(_record_crash, crashes)
    rows: list[Any] = []
    checks = [name for name, decision in decisions.items() if decision.is_executed]
    plans = _measures(history, on_crash)
    if frames is not None:
        plans |= plans_of(checks, frames, crashes, as_op_anomalies)
        plans[_REPEATED] = _as_anomaly(history["values"].where(F.col("sends") > 1), _REPEATED)
        plans[_MAY_HAVE_CYCLE] = _as_anomaly(
            history["places"].select("run").distinct(), _MAY_HAVE_CYCLE
        )
    plans[_ALL_CONCURRENT] = _as_anomaly(concurrent_runs(history["ops"]), _ALL_CONCURRENT)
    in_one_job(plans, lambda plans: rows.extend(_collect_examples(plans)), on_crash)
    candidates = {row["run"] for row in rows if row["anomaly"] == _MAY_HAVE_CYCLE}
    all_concurrent = {row["run"] for row in rows if row["anomaly"] == _ALL_CONCURRENT}
    if candidates or all_concurrent:
        found = dependency_anomalies(
            history, candidates=candidates, all_concurrent=all_concurrent, ww_deps=ww_deps
        )
        in_one_job({_CYCLES: found}, lambda plans: rows.extend(_collect_examples(plans)), on_crash)
    unmeasured = {
        part: crashes.sentences[name]
        for name in list(crashes.sentences)
        if (part := measure_of(name)) is not None
    }
    # If the search for candidate intervals crashed, cycles cannot be ruled out.
    crashed = {
        _CYCLES if name in (_MAY_HAVE_CYCLE, _ALL_CONCURRENT) else name: message
        for name, message in crashes.sentences.items()
        if measure_of(name) is None
    }
    is_searched = frames is not None or all_concurrent or _CYCLES in crashed
    decisions = {**decisions, _CYCLES: EXECUTE if is_searched else _NO_CYCLES}
    ordered = sorted(rows, key=lambda row: (row["anomaly"], row["rank"], row["kind"] or ""))
    return BatchResults(
        by_run={
            run: _results_of(of_run) for run, of_run in by_key(ordered, itemgetter("run")).items()
        },
        decisions=with_crashes(decisions, crashed),
        crashes=tuple(crashed.values()),
        unmeasured=unmeasured,
    )


def _measures(
    history: Mapping[str, DataFrame], on_crash: Callable[[str, Exception], None]
) -> dict[str, DataFrame]:
    plans: dict[str, DataFrame] = {}
    for part, measure in MEASURES.items():
        try:
            wanted = inspect.signature(measure).parameters
            plans[marked(part)] = measure(**{name: history[name] for name in wanted})
        except Exception as error:  # noqa: BLE001  (a metric must never block the verdicts)
            on_crash(marked(part), error)
    return plans


def _record_crash(crashes: Crashes, name: str, error: Exception) -> None:
    measure = measure_of(name)
    kind = "checker" if measure is None else "metric"
    crashes.note(name, error, kind=kind, called=measure or _DISPLAY_NAMES.get(name))


def _as_anomaly(rows: DataFrame, name: str) -> DataFrame:
    """Convert rows to NAMED_ANOMALY_SCHEMA under the given name. Missing columns are null."""
    bare = {"anomaly": F.lit(name), "detail": F.lit("{}")}
    return in_columns(rows, NAMED_ANOMALY_SCHEMA, columns(*rows.columns) | bare)


def _collect_examples(plans: Sequence[DataFrame]) -> list[Any]:
    """Collect the first violations of each history, anomaly and kind, with their total count."""
    group = Window.partitionBy("run", "anomaly", "kind")
    order = group.orderBy(
        F.col("detail") == "{}", F.col("key").asc_nulls_last(), "op", "value", "detail"
    )
    return (
        union(plans)
        .withColumn("count", F.count("*").over(group))
        .withColumn("rank", F.row_number().over(order))
        .where(F.col("rank") <= MAX_EXAMPLES)
        .collect()
    )


def _results_of(rows: Sequence[Any]) -> HistoryResults:
    by_name = by_key(rows, itemgetter("anomaly"))
    measured = {
        measure: [json.loads(row["detail"]) for row in of_measure]
        for name, of_measure in by_name.items()
        if (measure := measure_of(name)) is not None
    }
    counts = {
        name: sum({row["kind"]: row["count"] for row in group}.values())
        for name, group in by_name.items()
    }
    anomalies = {name: group for name, group in by_name.items() if not name.startswith("\0")}
    return HistoryResults(
        counts={name: counts[name] for name in anomalies},
        examples={name: tuple(map(_example, group)) for name, group in anomalies.items()},
        kinds={
            name: {row["kind"]: row["count"] for row in group} for name, group in anomalies.items()
        },
        repeated=counts.get(_REPEATED, 0),
        measured=measured,
    )


def _example(row: Any) -> OpExample:  # noqa: ANN401  (a Row)
    detail = {name: _decode(fact) for name, fact in json.loads(row["detail"]).items()}
    return OpExample(
        key=row["key"], value=row["value"], op=row["op"], detail=detail, kind=row["kind"]
    )


def _decode(fact: Any) -> Any:  # noqa: ANN401  (of JSON)
    """Decode a field of an example. Checkers encode numbers and lists as strings."""
    return json.loads(fact) if isinstance(fact, str) and _NUMBER_OR_LIST.fullmatch(fact) else fact
