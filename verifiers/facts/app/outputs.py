"""Which inputs a program must write to which outputs, and whether their lines can be verified."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import reduce
from operator import and_, or_

import numpy as np
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from harness.core.app.model import ID_PATTERN
from harness.core.app.outputs import OutputRule, bits_of, least_rule
from harness.core.support.grouping import by_key
from verifiers.facts.app import stages
from verifiers.facts.app.branches import branch_rules
from verifiers.facts.app.join import each_part
from verifiers.facts.app.tally import Expected, Start, start_of
from verifiers.facts.causes.window import END_NS
from verifiers.facts.scanning.scan import Numbers
from verifiers.run_folder.app import AppRecord
from verifiers.run_folder.shared_job import JobRun, number_of


@dataclass(frozen=True, slots=True, kw_only=True)
class Required:
    """What one run requires of its program.

    Attributes:
        is_clear: the user or the baseline has settled the `rule`. Otherwise it is only the least.
        by_topic: by the job's name of each input topic.
        baselines: likewise, in a pipeline, its graph and the counts of the baseline's inputs.
    """

    rule: OutputRule
    is_clear: bool
    by_topic: Mapping[str, Expected]
    baselines: Mapping[str, tuple[stages.Path, Numbers]]

    @property
    def reads_from_start(self) -> bool:
        return any(each.ready_ns < 0 for each in self.by_topic.values())


def requirements(
    packed: DataFrame, apps: Sequence[tuple[JobRun, AppRecord]]
) -> dict[int, Required]:
    """Return the requirements by member number. Runs one job."""
    controls = {
        member.named(topic): _baseline_ns(member, app)
        for member, app in apps
        for topic in app.spec.inputs
    }
    parts = each_part(packed, lambda topic, ids: start_of(ids, *controls[topic]))
    starts = by_key(parts, lambda part: part[0])
    return {
        member.number: _required(
            app,
            {
                (topic, member.named(topic)): [s for _, s in starts.get(member.named(topic), ())]
                for topic in app.spec.inputs
            },
        )
        for member, app in apps
    }


def _required(app: AppRecord, starts: Mapping[tuple[str, str], Sequence[Start]]) -> Required:
    """`starts` is by the topic's own name and its name in the job."""
    spec, baseline = app.spec, app.baseline
    # With queries, no id is required.
    ready = None if spec.queries else app.ready
    routes = {route for own in starts.values() for start in own for route in start.routes}
    # Earlier releases settled for a weaker rule, so theirs is inferred again.
    settled = baseline.rule if baseline and baseline.from_ns else spec.inferred_rule(routes)
    rule = spec.stated_rule or settled or least_rule(routes, spec.outputs)
    bits = tuple(bits_of(names, spec.outputs) for names in rule)
    exclusive = _alternatives(bits, routes) if spec.guarantee != "at-least-once" else {}
    baselines = {
        name: _baseline_of(stages.path_of(spec, topic), own)
        for (topic, name), own in starts.items()
        if spec.stages
    }

    def expected(topic: str, name: str, own: Sequence[Start]) -> Expected:
        # A program that has processed an input from before its launch skips none at its start.
        reads_all = any(start.first_ns < app.launched_ns for start in own)
        firsts = sorted((each for start in own for each in start.begun.items()), reverse=True)
        return Expected(
            ready_ns=END_NS if ready is None else -1 if reads_all else ready.time_ns,
            begun=dict(firsts) if ready else {},
            rule=bits,
            branch_rules=branch_rules(spec, *baselines[name], rule) if spec.stages else (),
            alternatives=tuple(exclusive),
            divided=tuple(exclusive.values()),
            outputs={name: bits_of([name], spec.outputs) for name in spec.outputs},
            is_spread=topic in spec.spread_inputs,
        )

    return Required(
        rule=rule,
        is_clear=bool(spec.stated_rule or settled or spec.queries),
        by_topic={name: expected(topic, name, own) for (topic, name), own in starts.items()},
        baselines=baselines,
    )


def _baseline_of(path: stages.Path, starts: Sequence[Start]) -> tuple[stages.Path, Numbers]:
    columns = [column for start in starts for column in start.counts]
    return path, np.array(columns, np.int64).reshape(-1, path.places + 1).T


def _alternatives(rule: Sequence[int], routes: Collection[int]) -> dict[int, int]:
    """Map each set of outputs that may exclude each other to those that did so in the baseline."""
    alternatives = {}
    for bits in (each for each in rule if each.bit_count() > 1):
        own = {route & bits for route in routes} - {0}
        if all(route.bit_count() == 1 for route in own):
            alternatives[bits] = reduce(or_, own, 0)
        elif not reduce(and_, own):
            # If one of them had every input, the others would hold copies.
            alternatives[bits] = 0
    return alternatives


def _baseline_ns(member: JobRun, app: AppRecord) -> tuple[int, int]:
    """Return the interval in which the inputs were sent that no fault has disturbed."""
    ready_ns = app.ready.time_ns if app.ready else END_NS
    if app.baseline:
        return app.baseline.from_ns or ready_ns, app.baseline.until_ns
    # The run did not wait for them, so the later half may have been in flight at the first fault.
    halves_ns = ((ready_ns + fault.decided_ns) // 2 for fault in member.run.decided_faults)
    return ready_ns, min(halves_ns, default=app.awaited.due_ns if app.awaited else END_NS)


def ambiguous_lines(outputs: DataFrame, apps: Sequence[tuple[JobRun, AppRecord]]) -> dict[int, int]:
    """Count the final dump's lines and the requests that may hide a forbidden duplicate or order.

    Those have several ids, and either repeat one or must be in order. Runs at most one job.
    """
    dumps = {
        member.named(name): app.spec
        for member, app in apps
        for name in app.spec.outputs
        if name not in app.spec.output_topics and app.spec.is_checked(name)
        if not (app.spec.queries and app.spec.queries.expect)
    }
    ordered = [name for name, spec in dumps.items() if spec.ordered]
    unique = [
        name
        for name, spec in dumps.items()
        if any(
            each.guarantee != "at-least-once" and name.endswith(each.outputs)
            for each in (spec, *spec.programs)
        )
    ]
    if not ordered and not unique:
        return {}
    mentions = F.regexp_count(F.col("payload").cast("string"), F.lit(ID_PATTERN))
    may_repeat = F.col("topic").isin(unique) & ~mentions.eqNullSafe(F.size("ids"))
    lines = outputs.where(F.col("is_final") & (F.size("ids") > 1))
    counts = lines.where(F.col("topic").isin(ordered) | may_repeat).groupBy("topic").count()
    by_run = by_key(counts.collect(), lambda row: number_of(row["topic"]))
    return {number: sum(row["count"] for row in rows) for number, rows in by_run.items()}
