"""Which outputs of a program must have each input, and whether its dump can be verified."""

from collections.abc import Sequence

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from harness.core.app import DUMP, ID_PATTERN
from harness.core.app_outputs import OutputRule, infer_rule
from verifiers.facts.app.join import each_part
from verifiers.facts.app.tally import routes_in
from verifiers.facts.causes.window import END_NS
from verifiers.run_folder.app import AppRecord
from verifiers.run_folder.shared_job import JobRun, number_of


def output_rules(
    packed: DataFrame, apps: Sequence[tuple[JobRun, AppRecord]]
) -> dict[int, OutputRule]:
    """Return the rule of each run by member number. Runs one job if any must be inferred.

    The run inferred a rule too, in order to wait. This one also knows of outputs that came later.
    """
    baselines = {
        member.named(topic): _baseline_ns(member, app)
        for member, app in apps
        for topic in app.spec.inputs
    }
    routes: dict[int, list[int]] = {}
    if any(app.spec.stated_rule is None for _, app in apps):
        for topic, own in each_part(packed, lambda topic, ids: routes_in(ids, *baselines[topic])):
            routes.setdefault(number_of(topic), []).extend(own)
    return {
        member.number: app.spec.stated_rule
        or infer_rule(routes.get(member.number, ()), app.spec.outputs)
        for member, app in apps
    }


def _baseline_ns(member: JobRun, app: AppRecord) -> tuple[int, int]:
    """Return the interval in which the inputs were sent that no fault has disturbed."""
    ready_ns = app.ready.time_ns if app.ready else END_NS
    if app.baseline:
        return ready_ns, app.baseline.until_ns
    # The run did not wait for them, so the later half may have been in flight at the first fault.
    halves_ns = ((ready_ns + fault.decided_ns) // 2 for fault in member.run.decided_faults)
    return ready_ns, min(halves_ns, default=app.awaited.due_ns if app.awaited else END_NS)


def ambiguous_lines(outputs: DataFrame, apps: Sequence[tuple[JobRun, AppRecord]]) -> dict[int, int]:
    """Count the lines of each final dump that may hide a forbidden duplicate or order.

    Those have several ids, and either repeat one or must be in order. Runs at most one job.
    """
    dumps = {member.named(DUMP): app.spec for member, app in apps if DUMP in app.spec.outputs}
    ordered = [name for name, spec in dumps.items() if spec.ordered]
    unique = [name for name, spec in dumps.items() if spec.guarantee != "at-least-once"]
    if not ordered and not unique:
        return {}
    mentions = F.regexp_count(F.col("payload").cast("string"), F.lit(ID_PATTERN))
    may_repeat = F.col("topic").isin(unique) & ~mentions.eqNullSafe(F.size("ids"))
    lines = outputs.where(F.col("is_final") & (F.size("ids") > 1))
    counts = lines.where(F.col("topic").isin(ordered) | may_repeat).groupBy("topic").count()
    return {number_of(row["topic"]): row["count"] for row in counts.collect()}
