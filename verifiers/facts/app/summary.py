"""The section `app` of verdict.json: counts, latencies, and the faults nearest to violations."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from operator import itemgetter

import numpy as np
import pyarrow as pa
from pyspark.sql import DataFrame, Row
from pyspark.sql import functions as F

from harness.core.app.queries import RESULT
from harness.core.support.grouping import by_key
from harness.journals.records import as_json
from harness.journals.verdict_sections import AppCause, AppSection
from verifiers.facts.app.outputs import Required
from verifiers.facts.app.tally import Tally
from verifiers.facts.causes.app import Suspect
from verifiers.facts.causes.window import S
from verifiers.run_folder.app import AppRecord
from verifiers.run_folder.shared_job import JobRun, number_of
from verifiers.spark.plans import union

_QUANTILES = (0.5, 0.95, 0.99)
_MAX_BINS = 500
_TRAITS = {
    "kind": "",
    "missing_from": "",
    "pending_in": "",
    "own_stop": "",
    "stage": "",
    "is_partial": False,
    "is_calm": False,
    "is_overwritten": False,
    "is_reset": False,
}
"""The columns by which violations are grouped, each with its value in a frame without it."""
_SAMPLE_NS = 2 * S
"""A commit shows in a sample within this time."""


@dataclass(slots=True)
class Counted:
    """One run's totals, its tested inputs by output, and rows of `AppSection.latencies`."""

    totals: Counter[str] = field(default_factory=Counter)
    by_output: Counter[str] = field(default_factory=Counter)
    by_stage: Counter[tuple[str, int]] = field(default_factory=Counter)
    latency: list[Sequence[float]] = field(default_factory=list)


def bin_width_ns(members: Sequence[JobRun]) -> int:
    length_s = max((m.run.info.ended_ns or m.run.origin_ns) - m.run.origin_ns for m in members) // S
    return (1 + length_s // _MAX_BINS) * S


def count(member: JobRun, tallies: Sequence[Tally], bin_ns: int) -> Counted:
    """Return the sum of one run's tallies."""
    counted = Counted()
    for each in tallies:
        counted.totals.update(each.totals)
        counted.by_output.update(each.by_output)
        counted.by_stage.update(each.by_stage)
    if not any(each.latencies.num_rows for each in tallies):
        return counted
    cells = pa.concat_tables(each.latencies for each in tallies).sort_by("ns")
    bins = cells.group_by("bin", use_threads=False).aggregate(
        [("ns", "list"), ("count_all", "list")]
    )
    for row in bins.sort_by("bin").to_struct_array():
        ranks = np.cumsum(row["count_all_list"].values.to_numpy())
        places = np.searchsorted(ranks, np.multiply(_QUANTILES, ranks[-1]))
        percentiles = (round(ns / 1e6, 1) for ns in row["ns_list"].values.take(places).to_pylist())
        from_s = round((row["bin"].as_py() * bin_ns - member.run.origin_ns) / 1e9, 3)
        counted.latency.append((from_s, bin_ns / 1e9, *percentiles))
    return counted


def group_violations(frames: Mapping[str, DataFrame]) -> dict[int, list[Row]]:
    """Count the rows of each anomaly's frame by member number, kind, fault and partition."""
    if not frames:
        return {}
    defaults = {name: F.lit(value) for name, value in _TRAITS.items()}
    defaults |= {"partition": F.lit(0), "offset": F.lit(0).cast("long")}
    marked = [
        frame.select(
            F.lit(anomaly).alias("anomaly"),
            "topic",
            "fault_id",
            *(name if name in frame.columns else defaults[name].alias(name) for name in defaults),
        )
        for anomaly, frame in frames.items()
    ]
    groups = union(marked).groupBy("topic", "anomaly", *_TRAITS, "fault_id", "partition")
    rows = groups.agg(F.count("*").alias("count"), F.max("offset").alias("last")).collect()
    return by_key(rows, lambda row: number_of(row["topic"]))


def section(
    member: JobRun,
    app: AppRecord,
    required: Required,
    counted: Counted,
    groups: Sequence[Row],
    suspects: Sequence[Suspect],
) -> AppSection:
    """Return one run's section, given its rows of `group_violations`."""
    totals = counted.totals
    missing = sum(row["count"] for row in groups if row["anomaly"] == "app-missing")
    expired = sum(sum(each.ends.values()) - sum(each.firsts.values()) for each in app.expired)
    by_id = {suspect.fault_id: suspect for suspect in suspects}
    causes = [
        _cause(member, app, rows, by_id.get(rows[0]["fault_id"]))
        for rows in by_key(groups, itemgetter("anomaly", *_TRAITS, "fault_id")).values()
    ]
    stages: AppSection = {"stages": _stages(app, counted, causes)} if app.spec.stages else {}
    return {
        **stages,
        "guarantee": app.spec.guarantee,
        "ordered": app.spec.ordered,
        "inputs": totals["arrived"] + missing,
        "arrived": totals["arrived"],
        "required": [list(names) for names in required.rule],
        "reads_from_start": required.reads_from_start,
        "by_output": {name: counted.by_output[name] for name in app.spec.outputs},
        "repeated": totals["repeated_at_end"],
        "not_due": max(0, totals["tested"] - totals["arrived"] - missing),
        "lost_by_kafka": max(0, totals["lost_by_kafka"] - expired),
        "causes": sorted(causes, key=lambda cause: (-cause["count"], cause["fault_id"] or "")),
        "settings": as_json(app.profile),
        "latencies": counted.latency,
    }


def _stages(
    app: AppRecord, counted: Counted, causes: Sequence[AppCause]
) -> dict[str, dict[str, int]]:
    """With queries, only the records of the last comparison can be counted."""
    tables = app.comparisons[-1].tables if app.comparisons else {}
    lost = Counter[str | None]()
    for cause in causes:
        lost[cause.get("stage")] += cause["count"] * (cause["anomaly"] == "app-missing")

    def rows(names: Sequence[str]) -> int:
        return sum(tables[name].rows for name in names if name in tables)

    return {
        each.name: {"entered": rows(each.inputs), "left": rows(each.outputs)}
        if app.spec.queries
        else {
            "entered": counted.by_stage["entered", number],
            "left": counted.by_stage["left", number],
            "lost": lost[each.name],
            "repeated": counted.by_stage["added", number],
        }
        for number, each in enumerate(app.spec.programs)
    }


def _cause(
    member: JobRun, path: AppRecord, rows: Sequence[Row], suspect: Suspect | None
) -> AppCause:
    stage = rows[0]["stage"] or None
    if rows[0]["anomaly"] == RESULT and suspect:
        stage = next((case.stage for case in path.cases if suspect.fault_id in case.faults), None)
    app = path.of_stage(stage)
    is_skipped = rows[0]["kind"] == "skipped"
    commits = [
        app.commit_past(member.own(row["topic"]), row["partition"], row["last"])
        for row in rows
        if is_skipped
    ]
    last = max(filter(None, commits), key=lambda commit: commit.time_ns, default=None)
    # While its victim is down, nothing commits the victim's partitions.
    is_earlier = last and suspect and last.time_ns <= suspect.at_ns + _SAMPLE_NS
    last = last or (app.commits[-1] if is_skipped and app.spec.upstream and app.commits else None)
    is_unreached = rows[0]["anomaly"] == "app-missing" and rows[0]["kind"] is None
    cause: AppCause = {
        "anomaly": "app-stuck" if is_unreached else rows[0]["anomaly"],
        "kind": rows[0]["kind"] or "",
        "count": sum(row["count"] for row in rows),
        "fault_id": suspect.fault_id if suspect else None,
        "fault": suspect.text if suspect else None,
        "group": last.group if last else None,
        "was_committed": bool(is_earlier),
        "missing_from": rows[0]["missing_from"] or None,
        "pending_in": rows[0]["pending_in"] or None,
        "own_stop": rows[0]["own_stop"] or None,
        "is_partial": rows[0]["is_partial"],
        "is_calm": rows[0]["is_calm"],
        "is_overwritten": rows[0]["is_overwritten"],
        "is_reset": rows[0]["is_reset"],
    }
    return {**cause, "stage": stage} if stage else cause
