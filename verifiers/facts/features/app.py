"""The frames of a run with a user's application. docs/applications.md describes the public ones."""

from pyspark.sql import DataFrame

from verifiers.facts.app import summary, suspects
from verifiers.facts.app.join import joined, recorded_outputs
from verifiers.facts.app.outputs import ambiguous_lines, output_rules
from verifiers.facts.causes import app as causes
from verifiers.facts.features.feature import FeatureFrames, FeatureInputs, feature
from verifiers.spark.arrow import nothing_like
from verifiers.spark.plans import keep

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
    outputs = recorded_outputs(spark, inputs.history, members)
    specs = {member.named(topic): app.spec for member, app in apps for topic in app.spec.inputs}
    ids = keep(joined(inputs.history, outputs, specs, rows=inputs.rows))
    rules, ambiguous = output_rules(spark, ids, apps), ambiguous_lines(outputs, apps)
    described = [
        (member, app, causes.suspects(inputs.events[member.number], app), rules[member.number])
        for member, app in apps
    ]
    runs = suspects.runs_frame(spark, described)
    counted = summary.count(ids, runs, members)
    totals = [each.totals for each in counted.values()]
    candidates = {
        "app-missing": suspects.absent(ids, runs, suspects.pending_frame(spark, apps)),
        "app-duplicate": suspects.repeats(ids, runs),
        "app-disorder": suspects.disorder(ids, outputs, runs),
        "app-phantom": suspects.phantoms(ids, runs),
    }
    # A frame that is known to be empty is neither planned nor computed.
    may_have_rows = {
        "app-missing": any(t["tested"] > t["arrived"] for t in totals),
        "app-duplicate": any(t["repeated"] for t in totals),
        "app-disorder": any(app.spec.ordered for _, app in apps),
        "app-phantom": any(t["phantoms"] for t in totals),
    }
    found = {
        name: keep(frame)
        for name, frame in candidates.items()
        if inputs.exact or may_have_rows[name]
    }
    groups = summary.group_violations(found)

    def frame_of(anomaly: str) -> DataFrame:
        return found[anomaly] if anomaly in found else nothing_like(candidates[anomaly])

    return FeatureFrames(
        by_name={
            "app_inputs": ids,
            "app_outputs": outputs.where("is_final").select(*_OUTPUT_COLUMNS),
            "app_absent": frame_of("app-missing"),
            "app_repeats": frame_of("app-duplicate"),
            "app_disorder": frame_of("app-disorder"),
            "app_phantoms": frame_of("app-phantom"),
        },
        kept=(ids, *found.values()),
        figures={
            number: {**each.totals, "ambiguous_lines": ambiguous.get(number, 0)}
            for number, each in counted.items()
        },
        app={
            member.number: summary.section(
                member, app, rule, counted[member.number], groups.get(member.number, ()), faults
            )
            for member, app, faults, rule in described
        },
    )
