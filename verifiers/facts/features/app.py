"""The frames of a run with a user's application.

docs/guides/applications.md describes the public ones.
"""

from collections.abc import Callable, Sequence

import numpy as np
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from harness.core.app.queries import RESULT
from harness.core.support.grouping import by_key
from harness.journals.verdict_sections import AppSection
from verifiers.facts.app import summary, suspects
from verifiers.facts.app.join import each_part, joined, packed_ids, recorded_outputs, with_repeaters
from verifiers.facts.app.outputs import ambiguous_lines, requirements
from verifiers.facts.app.results import WRONG_ROWS_SCHEMA, Results, compare_results
from verifiers.facts.app.tally import Tally, suspects_in, tally
from verifiers.facts.causes import app as causes
from verifiers.facts.features.feature import FeatureFrames, FeatureInputs, feature
from verifiers.facts.scanning.scan import Numbers
from verifiers.run_folder.shared_job import number_of
from verifiers.spark.arrow import frame_of
from verifiers.spark.plans import keep, union

APPLICATION = "application"

_OUTPUT_COLUMNS = ("topic", "partition", "offset", "key", "payload", "ids", "input_topic")


@feature(
    APPLICATION,
    applies=lambda run: run.app is not None,
    absent="the run has no application",
)
def application(inputs: FeatureInputs) -> FeatureFrames:
    """The inputs and outputs of a user's program."""
    spark, members = inputs.spark, inputs.members
    apps = [(member, app) for member in members if (app := member.run.app)]
    faults = {m.number: causes.suspects(inputs.events[m.number], app) for m, app in apps}
    queried = [(member, app) for member, app in apps if app.spec.queries]
    results = {
        m.number: compare_results(spark, m, app, faults[m.number], exact=inputs.exact)
        for m, app in queried
    }
    wrong = [each.rows for each in results.values() if each.rows is not None]
    outputs = recorded_outputs(spark, inputs.history, members)
    traced = keep(packed_ids(inputs.history, members, rows=inputs.rows))
    required, ambiguous = requirements(traced, apps), ambiguous_lines(outputs, apps)
    baselines = {topic: each for own in required.values() for topic, each in own.baselines.items()}
    packed = with_repeaters(traced, baselines)
    runs = suspects.runs_frame(spark, apps, inputs.events, required)
    expected = {topic: each for own in required.values() for topic, each in own.by_topic.items()}
    bin_ns = summary.bin_width_ns(members)
    tallies = each_part(packed, lambda topic, ids: tally(ids, expected[topic], bin_ns))
    by_run = by_key(tallies, lambda part: number_of(part[0]))
    counted = {
        m.number: summary.count(m, [each for _, each in by_run.get(m.number, ())], bin_ns)
        for m in members
    }
    totals = [each.totals for each in counted.values()]
    ids, gaps = joined(packed), _gaps(tallies)
    few = joined(packed, lambda topic, ids: suspects_in(ids, expected[topic], gaps[topic]))
    few = keep(ids if inputs.exact else few)
    # An aggregate may repeat ids on purpose, and the queries check those of a filter.
    topics = [member.named(topic) for member, app in queried for topic in app.spec.inputs]
    followed = few.where(~F.col("topic").isin(topics)) if topics else few
    recorded = inputs.history.outputs
    assert recorded is not None  # noqa: S101 (the history of a run folder has it)
    candidates: dict[str, Callable[[], DataFrame]] = {
        "app-missing": lambda: suspects.absent(
            followed,
            runs,
            suspects.pending_frame(spark, apps),
            suspects.vanished_frame(spark, recorded, apps),
        ),
        "app-stuck": lambda: suspects.hangs(spark, apps, runs, recorded),
        "app-crash": lambda: suspects.crashes(spark, apps, runs),
        "app-duplicate": lambda: suspects.repeats(followed, runs),
        "app-disorder": lambda: suspects.disorder(ids, outputs, runs),
        "app-phantom": lambda: suspects.phantoms(followed, runs),
        RESULT: lambda: union(wrong) if wrong else frame_of(spark, [], WRONG_ROWS_SCHEMA),
    }
    # A frame that is known to be empty is neither planned nor computed.
    may_have_rows = {
        "app-missing": any(t["tested"] > t["arrived"] for t in totals),
        "app-stuck": any(app.hangs for _, app in apps),
        "app-crash": any(app.crashes for _, app in apps),
        "app-duplicate": any(t["repeated"] for t in totals),
        "app-disorder": any(app.spec.ordered for _, app in apps),
        "app-phantom": any(t["phantoms"] for t in totals),
        RESULT: bool(wrong),
    }
    # The checker app-stuck reads both frames, and more than their declared columns.
    if may_have_rows["app-missing"] or may_have_rows["app-stuck"]:
        may_have_rows |= {"app-missing": True, "app-stuck": True}
    found = {
        name: keep(plan())
        for name, plan in candidates.items()
        if inputs.exact or may_have_rows[name]
    }
    groups, rows_of = summary.group_violations(found), found.get
    return FeatureFrames(
        by_name={
            "app_inputs": ids,
            "app_outputs": outputs.where("is_final").select(*_OUTPUT_COLUMNS),
            "app_absent": rows_of("app-missing"),
            "app_hangs": rows_of("app-stuck"),
            "app_crashes": rows_of("app-crash"),
            "app_repeats": rows_of("app-duplicate"),
            "app_disorder": rows_of("app-disorder"),
            "app_phantoms": rows_of("app-phantom"),
            "app_wrong_rows": rows_of(RESULT),
        },
        kept=(traced, few, *found.values()),
        figures={
            number: {
                **each.totals,
                **_figures(results.get(number)),
                "ambiguous_lines": ambiguous.get(number, 0),
                "unclear_rules": int(number in required and not required[number].is_clear),
            }
            for number, each in counted.items()
        },
        app={
            member.number: summary.section(
                member,
                app,
                required[member.number],
                counted[member.number],
                groups.get(member.number, ()),
                faults[member.number],
            )
            | _section(results.get(member.number))
            for member, app in apps
        },
    )


def _figures(results: Results | None) -> dict[str, object]:
    return {"arrived": results.inputs, "uncompared": list(results.problems)} if results else {}


def _section(results: Results | None) -> AppSection:
    if results is None:
        return {}
    return {"result": results.section, "inputs": results.inputs, "repeated": 0, "by_output": {}}


def _gaps(tallies: Sequence[tuple[str, Tally]]) -> dict[str, dict[int, Numbers]]:
    """Return the gaps of all tasks, by topic and partition."""
    parts: dict[str, dict[int, list[Numbers]]] = {topic: {} for topic, _ in tallies}
    for topic, each in tallies:
        for partition, positions in each.gaps.items():
            parts[topic].setdefault(partition, []).append(positions)
    return {
        topic: {partition: np.concatenate(positions) for partition, positions in own.items()}
        for topic, own in parts.items()
    }
