"""The sentences about a user's application."""

from collections import Counter

from harness.core.app.model import EXPIRED, FEED, AppSpec
from harness.core.app.outputs import output_text, rule_text
from harness.core.app.queries import RESULT
from harness.journals.app import LANES, program_folder
from harness.journals.output_checks import check_line
from harness.journals.verdict import AnomalyFinding
from harness.journals.verdict_sections import AppCause, AppSection
from verifiers.report import units
from verifiers.report.app_checklist import (
    KINDS_OF_ROWS,
    Reason,
    explanation,
    general_advice,
    unexplained,
)
from verifiers.report.app_stages import blame
from verifiers.report.model import RunRecord
from verifiers.verdict.app_cases import has_kind

_OF_INPUTS = {
    "app-missing": "never reached {outputs}",
    "app-duplicate": "reached {outputs} more than once",
    "app-disorder": "reached {outputs} out of order",
}
_SUBJECTS = {
    "dropped": "The program wrote later inputs of their keys, but not {them}",
    "vanished": "The dump had {them}, and then lost {them}",
    "output-lost": "Kafka lost the outputs of {them}",
    "overtaken": "Later inputs overtook {them}",
    "": "The program repeated {them}",
    "divided": "Two outputs that exclude each other have {them}",
    "hung": "The program did not exit, so the run killed and restarted it",
}
_MAX_CAUSES = 5
_MANY_CASES, _SLOW_NS = 10, 180 * 10**9


def lead(record: RunRecord, name: str, finding: AnomalyFinding) -> str:
    """Describe a forbidden anomaly of the program in one sentence; empty for any other."""
    text = _lead(record, name, finding)
    return text and text + blame(_causes_of(record, name, finding.by_ruling()[0]))


def _lead(record: RunRecord, name: str, finding: AnomalyFinding) -> str:
    if record.app and (hangs := finding.kinds.get("hung")):
        times = f" {hangs:,} times" * (hangs > 1)
        inputs = units.counted(finding.count - hangs, "input")
        left = f", and never processed {inputs}" * (finding.count > hangs)
        work = "committing" if all(hang.is_uncommitted for hang in record.app.hangs) else "working"
        who = "An instance" if all(hang.left for hang in record.app.hangs) else "The program"
        return f"{who} stopped {work}{times}, without exiting{left}."
    if record.app and name == "app-crash":
        first, times = record.app.crashes[0], f" {finding.count:,} times" * (finding.count > 1)
        log = program_folder(first.stage) / f"instance-{first.instance}.log"
        return units.visible(f"The program crashed{times}: {first.crash} ({log}).", 400)
    if record.app and name == RESULT:
        result, inputs = (
            record.report.app["result"],
            _inputs(record.app.spec, record.report.app["inputs"]),
        )
        wrong, kinds = result["wrong"], " or ".join(KINDS_OF_ROWS.get(k, k) for k in finding.kinds)
        rows = f"{units.count(wrong)} of {units.counted(max(wrong, result['expected']), 'row')}"
        later = " Later inputs made them right again." * (result.get("left") == 0)
        return units.visible(f"The result of {inputs} was wrong in {rows} ({kinds}).{later}")
    if record.app is None or name not in _OF_INPUTS or "output-lost" in finding.kinds:
        return ""
    spec = record.app.spec
    lacking = {cause.get("missing_from") for cause in _causes_of(record, name, finding)}
    outputs = "every required output" if len(lacking) > 1 else next(iter(lacking), None)
    is_inside = name == "app-duplicate" and spec.links and not record.report.app.get("repeated")
    is_vanished = list(finding.kinds) == ["vanished"]
    what = ("vanished from {outputs}" if is_vanished else _OF_INPUTS[name]).format(
        outputs=outputs or ("the output of a stage" if is_inside else spec.output_names)
    )
    # A program may also repeat the inputs from before it was ready.
    total = max(finding.count, record.report.app.get("inputs", 0))
    return units.visible(f"{units.count(finding.count)} of {_inputs(spec, total)} {what}.")


def valid_lead(record: RunRecord, faults: str) -> str:
    """Return the result of a VALID run in one sentence; empty if it has no application."""
    if record.app is None:
        return ""
    spec, section = record.app.spec, record.report.app
    arrived, total = section.get("arrived", 0), section.get("inputs", 0)
    if lanes := section.get("lanes"):
        arrived, total = arrived + lanes["arrived"], total + lanes["inputs"]
    if result := section.get("result"):
        rows = units.counted(result["expected"], "row")
        return units.visible(
            f"The result of {_inputs(spec, total)} was right under {faults}: {rows}."
        )
    share = "All" if arrived == total else f"{units.count(arrived)} of"
    once = " exactly once" if spec.guarantee == "exactly-once" and arrived == total else ""
    order = " in order" if spec.ordered else ""
    how = f"{once}{' and' if once and order else ''}{order}"
    outputs = rule_text(section.get("required", [spec.outputs]))
    return units.visible(f"{share} {_inputs(spec, total)} reached {outputs}{how} under {faults}.")


def _inputs(spec: AppSpec, count: int) -> str:
    """A topic whose name is a plural names its records: 11,840 orders."""
    if spec.input == FEED or spec.more_inputs:
        return units.counted(count, "record")
    is_plural = spec.input.isalpha() and spec.input.endswith("s") and count != 1
    records = f"{units.counted(count, 'record')} of {output_text([spec.input])}"
    return f"{units.count(count)} {spec.input}" if is_plural else records


def causes(record: RunRecord, *, has_rows: bool = True) -> list[Reason]:
    """Explain the cases, and the most frequent other violations of the worst forbidden anomaly."""
    own = [cause for worst in record.ruled("forbidden")[:1] for cause in _causes_of(record, *worst)]
    pending = Counter[str]()
    for cause in record.report.app.get("causes", ()):
        if cause["kind"] == "pending":
            pending[str(cause.get("pending_in"))] += cause["count"]
    own = [cause for cause in own if cause["anomaly"] != RESULT]
    # Among equal counts, fault 10 comes after fault 9.
    others = sorted(
        unexplained(record, own), key=lambda cause: (-cause["count"], len(cause["fault_id"] or ""))
    )
    sentences = [_cause(cause, is_only=len(own) == 1) for cause in others[:_MAX_CAUSES]]
    unconsumed = (
        Reason(
            f"The topic '{topic}' has {units.counted(count, 'missing input')}, still unconsumed."
        )
        for topic, count in pending.items()
    )
    return [
        *explanation(record, has_rows=has_rows),
        *map(Reason, sentences[:-1]),
        *(Reason(last, general_advice(record, others)) for last in sentences[-1:]),
        *unconsumed,
    ]


def _causes_of(record: RunRecord, name: str, finding: AnomalyFinding) -> list[AppCause]:
    every = record.report.app.get("causes", ())
    return [cause for cause in every if cause["anomaly"] == name and has_kind(cause, finding.kinds)]


def notes(record: RunRecord) -> list[str]:
    """Return what a reader must know about the program's outputs and topics."""
    lines = [*_lanes(record), *_output_rule(record)]
    if result := record.report.app.get("result"):
        lines += filter(None, [check_line(result.get("outputs", ()))])
        queries = result["queries"].items()
        lines += [
            units.visible(f"app-{name}: {' '.join(sql.split())}.", 1000) for name, sql in queries
        ]
    lines += _expiries(record)
    if record.app and (single := record.app.unreplicated):
        kinds = {
            "Kafka can lose their records": single.topics,
            "the run created them again with its own settings": single.replaced,
        }
        lines += [
            units.visible(f"Topics with replication factor 1 ({why}): {', '.join(names)}.", 600)
            for why, names in kinds.items()
            if names
        ]
    return lines


def _lanes(record: RunRecord) -> list[str]:
    """Return what the lanes have done, or suggest them after a long checklist."""
    app, totals = record.app, record.report.app.get("lanes")
    if app is None:
        return []
    if app.lanes and app.lanes.collision:
        return [units.visible(str(app.lanes), 1000)] if app.measured else []
    if app.lanes and totals:
        count = sum(bool(case.lane) for case in app.cases)
        return [
            f"{units.counted(app.lanes.count, 'lane')} tried {units.counted(count, 'case')}, with "
            f"{units.counted(totals['inputs'], 'input')} and "
            f"{units.counted(totals['faults'], 'confirmed fault')}: see {LANES}/. "
            "The counts of the run leave them out."
        ]
    times_ns = [case.time_ns for case in app.cases if case.outcome == "reached"]
    is_slow = len(times_ns) >= _MANY_CASES and max(times_ns) - min(times_ns) > _SLOW_NS
    # The run folder does not say whether a feed is a URL, or which services a Compose file has.
    obstacle = app.spec.why_no_lanes(
        shared="of the Compose file" * bool(record.cluster.compose),
        has_feed_url=app.spec.input == FEED,
        port=record.cluster.gateway_port,
    )
    may_help = is_slow and app.spec.lanes == 1 and not obstacle
    return ["For a shorter run, --app-lanes auto tries the cases side by side."] * may_help


def _expiries(record: RunRecord) -> list[str]:
    """Return what the program did when its inputs had expired, which no verdict shows."""
    return [
        f"{units.counted(count, 'input')} expired while the program was down. It "
        + (
            "refused to continue until the run moved its offsets."
            if refused
            else "skipped them without stopping."
        )
        for fault in record.faults
        if (count := fault.seen("inject").get("details", {}).get(EXPIRED))
        if (refused := fault.seen("heal").get("details", {}).get("refused")) is not None
    ]


def _output_rule(record: RunRecord) -> list[str]:
    """Return the rule for the outputs and the count of each, if the program has several."""
    section = record.report.app
    if record.app is None or len(section.get("by_output", ())) < 2:
        return []
    source = "" if record.app.spec.required else "as in the baseline; see "
    counted = (f"{units.count(n)} in {output_text([o])}" for o, n in section["by_output"].items())
    rule = f"Each input must reach {rule_text(section['required'])} ({source}--app-require)"
    required = {name for names in section["required"] for name in names}
    others = (output_text([name]) for name in section["by_output"] if name not in required)
    unchecked = "".join(f" Nothing checks that inputs reach {name}." for name in others)
    return [units.visible(f"{rule}: {', '.join(counted)}.{unchecked}")]


def _cause(cause: AppCause, *, is_only: bool) -> str:
    them = f"{units.count(cause['count'])} of them" if not is_only else "them"
    fault = cause["fault"]
    if stop := cause.get("own_stop"):
        why = "heal a fault" if stop == "heal" else "end a hang"
        return f"The program had not finished {them} when the run stopped an instance to {why}."
    if cause["was_committed"]:
        return f"Group {cause['group']} had committed past {them} when {fault}."
    subject = _SUBJECTS.get(cause["kind"], "").format(them=them)
    if cause["anomaly"] == "app-crash":
        subject = "An instance crashed, and was restarted"
    subject = subject or f"Group {cause['group']} committed past {them}"
    subject = f"Stage {stage}: {subject}" if (stage := cause.get("stage")) else subject
    return f"{subject}. Nearest fault: {fault}." if fault else f"{subject}, with no fault nearby."


def contract(record: RunRecord) -> str:
    """Return the guarantee, the program's own settings, and those of its topics."""
    if record.app is None:
        return ""
    spec, terms = record.app.spec, record.contract
    program = f"{len(spec.stages)} stages" if spec.stages else f"program: {record.app.profile}"
    return units.visible(
        f"{spec.guarantee}{', ordered by key' if spec.ordered else ''} · "
        f"{program} · topics: replication {terms.get('replication_factor')}, "
        f"min.insync.replicas={terms.get('min_isr')}"
        f"{', unclean election on' if terms.get('unclean_election') else ''}",
        600,
    )


def counts(section: AppSection) -> tuple[str, ...]:
    """Return the counts of a run with an application, each with its noun."""
    optional = {
        "repeated": "repeated",
        "lost_by_kafka": "lost by Kafka before the program",
        "not_due": "sent too late to be required",
    }
    figures: dict[str, object] = dict(section)
    return (
        units.counted(section.get("inputs", 0), "input"),
        units.counted(section["result"]["comparisons"], "comparison")
        if "result" in section
        else f"{units.count(section.get('arrived', 0))} in the output",
        *(f"{count:,} {what}" for key, what in optional.items() if (count := figures.get(key))),
    )
