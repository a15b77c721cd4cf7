"""The sentences that the page, the summaries and the JUnit file share."""

import shlex
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from harness.core.app.model import FEED
from harness.core.app.queries import RESULT
from harness.core.clients.fixes import upgrade_advice
from harness.core.deployment.pods import CAME_BACK_EMPTY
from harness.core.evidence import format_details, format_value
from harness.core.hit import has_missed
from harness.core.support.grouping import by_key
from harness.core.verdict import Verdict
from harness.journals.reasons import ReasonCode
from harness.journals.verdict import AnomalyFinding, DefectMatch, ViolationExample
from harness.journals.verdict_sections import UnknownCause
from verifiers.facts.situations.situation import situations_summary
from verifiers.report import app_checklist, app_sentences, mirror_sentences, units
from verifiers.report.hits import preceding_hit
from verifiers.report.invariants import is_history
from verifiers.report.model import FaultRecord, Gap, RunRecord
from verifiers.verdict.fault_evidence import evidence_sources, evidence_summary

_SHORTEST_GAP_S = 0.5
"""A shorter gap can be caused by the clients' batching."""

_MAX_CAUSES = 12
_MAX_DETAIL_CHARS = 1000

_DETAIL_LABELS = {
    "cut_at_utc": "truncated at",
    "cut_by": "truncated by brokers",
    "cut_to": "truncated to offset",
    "cut_epoch": "next leader epoch",
    "lacking": "missing on",
    "lost_by": "cause",
}
_QUANTITY_SUFFIXES = ("offset", "sequence", "count", "records", "watermark", "cut_to")
"""Details with these names get thousands separators. Others may be identifiers."""

_RULINGS = {"permitted": "permitted", "forbidden": "forbidden", "unknown": "not known if permitted"}

SYMBOLS = {Verdict.VALID: "✓", Verdict.UNKNOWN: "?", Verdict.INVALID: "✗"}
_PHASES = ("start", "steady", "faults", "heal", "recover", "final", "stop", "verify")


def headline(record: RunRecord) -> str:
    """Return the result of the run in a few sentences."""
    return f"{lead(record)}{_after_lead(record)}"


def lead(record: RunRecord) -> str:
    """Return the result of the run in one short sentence, and the counts of a checklist."""
    return f"{_result(record)}{app_checklist.tally(record)}"


def _result(record: RunRecord) -> str:
    report, permitted = record.report, record.ruled("permitted")
    acked = units.counted(report.counts.acked, "acknowledged record")
    if report.verdict is Verdict.INVALID:
        if forbidden := record.ruled("forbidden"):
            of_app = app_sentences.lead(record, *forbidden[0])
            return of_app or f"{finding(*forbidden[0])}, which the contract forbids."
        return "Something that the contract forbids was found."
    if not record.verified:
        return "This run has no verdict yet."
    if undecided := record.ruled("unknown"):
        return _as_undecided(record, *undecided[0])
    if report.verdict is Verdict.UNKNOWN:
        return f"Nothing forbidden was found among {acked}, but VALID needs more evidence."
    if of_mirror := mirror_sentences.valid_lead(record, _confirmed_count(record)):
        return of_mirror
    if _leads_with_permitted(record):
        return _as_permitted(*permitted[0])
    if of_app := app_sentences.valid_lead(record, _confirmed_count(record)):
        return of_app
    if permitted:
        return f"None of {acked} was lost under {_confirmed_count(record)}."
    return f"No anomaly among {acked} under {_confirmed_count(record)}."


def control_note(record: RunRecord) -> str:
    """Return a sentence if the run was designed to cause its worst anomaly; otherwise nothing."""
    worst = next(iter(record.findings), None)
    is_control = worst and worst[1].permitted and worst[0] in record.provokes
    return "This is a control run, designed to cause that." if is_control else ""


def _leads_with_permitted(record: RunRecord) -> bool:
    names = [name for name, _ in record.ruled("permitted")]
    return record.report.verdict is Verdict.VALID and (
        "lost-write" in names or bool(control_note(record))
    )


def _as_undecided(record: RunRecord, name: str, anomaly: AnomalyFinding) -> str:
    codes = {each.code for each in record.report.reason_details if each.anomaly == name}
    if ReasonCode.OWN_CLIENT_DEFECT in codes:
        return f"{finding(name, anomaly)}, because of a known defect of the run's own client."
    return f"{finding(name, anomaly)}; it is not known whether the contract permits this."


def _as_permitted(name: str, anomaly: AnomalyFinding) -> str:
    return f"{finding(name, anomaly)}, as {anomaly.permits or 'the contract'} permits."


def _after_lead(record: RunRecord) -> str:
    if worst := record.ruled("forbidden") or record.ruled("unknown"):
        return _other_rulings(record, worst[0][0]) + _also(worst[1:])
    permitted = record.ruled("permitted")
    if not permitted:
        return ""
    first = "" if _leads_with_permitted(record) else _as_permitted(*permitted[0])
    return "".join(f" {text}" for text in (first, control_note(record)) if text) + _also(
        permitted[1:]
    )


def finding(name: str, anomaly: AnomalyFinding) -> str:
    """Describe an anomaly: 3 acknowledged records were lost."""
    if anomaly.phrase:
        return f"{units.count(anomaly.count)} {anomaly.phrase}"
    return f"{name} occurred {units.counted(anomaly.count, 'time')}"


def anomaly_list(anomalies: Sequence[tuple[str, AnomalyFinding]], *, limit: int) -> str:
    """List anomalies with their counts and rulings: duplicate ×3 (permitted)."""
    listed = ", ".join(
        # A row of a result may differ in several cases, so the headline counts the rows.
        f"{name}{f' ×{units.count(anomaly.count)}' * (name != RESULT)} ({_RULINGS[anomaly.ruling]})"
        for name, anomaly in anomalies[:limit]
    )
    return f"{listed} and {len(anomalies) - limit} more" if len(anomalies) > limit else listed


def fault_summary(record: RunRecord) -> str:
    """List the injected faults, and whether they are confirmed."""
    parts = []
    for proven, label in ((True, "Faults injected and confirmed"), (False, "Faults not confirmed")):
        names = Counter(f.result.name for f in record.faults if f.result.proven is proven)
        if names:
            listed = ", ".join(f"{name} ×{n:,}" if n > 1 else name for name, n in names.items())
            parts.append(f"{label}: {listed}.")
    return " ".join(parts) or "No faults were injected."


def _confirmed_count(record: RunRecord) -> str:
    count = sum(fault.result.proven for fault in record.faults)
    lanes = record.report.app.get("lanes")
    return units.counted(count + (lanes["faults"] if lanes else 0), "confirmed fault")


def _other_rulings(record: RunRecord, name: str) -> str:
    """Count an anomaly's violations of lesser rulings: Another 422 are permitted by acks=1."""
    return "".join(
        f" Another {units.count(part.count)} {'is' if part.count == 1 else 'are'} "
        + (f"permitted by {part.permits or 'the contract'}." if part.permitted else "undecided.")
        for part in record.report.anomalies[name].by_ruling()[1:]
    )


def _also(anomalies: Sequence[tuple[str, AnomalyFinding]]) -> str:
    return f" Also {anomaly_list(anomalies, limit=4)}." if anomalies else ""


def reasons(record: RunRecord) -> tuple[str, ...]:
    """Return the verifier's reasons for the verdict, followed by the runner's."""
    return tuple(dict.fromkeys([*record.report.reasons, *record.run_reasons]))


def split_reasons(record: RunRecord) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the reasons for the verdict, and the doubts that remain beside an INVALID one."""
    details, every = record.report.reason_details, reasons(record)
    own = tuple(each.text for each in details if each.code is ReasonCode.FORBIDDEN_ANOMALY)
    return (own, tuple(text for text in every if text not in own)) if own else (every, ())


def contract(record: RunRecord) -> str:
    """Return the contract in one line."""
    terms = record.contract
    if not terms:
        return "The run did not record its contract."

    def switch(key: str) -> str:
        return "on" if terms.get(key) is True else "off"

    return app_sentences.contract(record) or (
        f"acks={terms.get('acks', '?')} · min.insync.replicas={terms.get('min_isr', '?')} · "
        f"replication {terms.get('replication_factor', '?')} · "
        f"idempotence {switch('idempotence')} · unclean election {switch('unclean_election')}"
    )


def counts(record: RunRecord) -> tuple[str, ...]:
    """Return the counts that support the verdict, each with its noun."""
    known, situations = record.report.counts, record.report.situations
    skipped = record.report.skipped_steps
    operations = [
        f"{units.count(known.acked)} acknowledged",
        f"{units.count(known.indeterminate)} unknown",
        f"{units.count(known.failed)} failed",
        f"{units.count(known.read)} read during the run",
        f"{units.count(known.final)} in the final log",
    ]
    if record.report.app:
        operations = [*app_sentences.counts(record.report.app)]
    return (
        *(operations if record.verified else ()),
        _fault_counts(record),
        *([f"{units.counted(len(skipped), 'step')} skipped"] if skipped else ()),
        *([situations_summary(situations)] if situations and not record.app else ()),
        *_members(record),
    )


def known_defects(record: RunRecord) -> list[str]:
    """Return a line such as "matches KAFKA-17754 (G1a): …" for each defect of the catalogue."""
    lines = []
    for matches in by_key(record.report.known_defects, lambda match: match.id).values():
        anomalies = ", ".join(dict.fromkeys(_matched_part(record, match) for match in matches))
        defect = matches[0]
        text = f"matches {defect.id} ({anomalies}): {defect.title}. {defect.advice} {defect.link}"
        lines.append(text.rstrip())
    return lines


def possible_defects(record: RunRecord) -> list[str]:
    """Return a line for each defect of the catalogue whose evidence is not conclusive.

    The fixed defects of the client library follow them.
    """
    upgrades = (line for name in record.report.anomalies for line in client_upgrades(record, name))
    return [
        f"may be {each.id} ({each.anomaly}): {each.title}. The evidence is not conclusive, so the "
        f"finding is new. {each.link}".rstrip()
        for each in record.report.possible_defects
    ] + list(dict.fromkeys(upgrades))


def client_upgrades(record: RunRecord, name: str) -> list[str]:
    """Return the fixed defects of the `--client` release that may explain a new finding."""
    library, _, version = record.client.partition(":")
    is_new = record.app is None and unmatched_kinds(record, name)
    return upgrade_advice(name, library, version) if is_new else []


def unmatched_kinds(record: RunRecord, name: str) -> list[str]:
    """Return the forbidden kinds of an anomaly that no defect of the catalogue explains."""
    matched = {match.kind for match in record.report.known_defects if match.anomaly == name}
    anomaly = record.report.anomalies.get(name)
    return [kind for kind in anomaly.kinds_forbidden if kind not in matched] if anomaly else []


def _matched_part(record: RunRecord, match: DefectMatch) -> str:
    is_partial = match.kind and unmatched_kinds(record, match.anomaly)
    return f"{match.anomaly}, only kind {match.kind}" if is_partial else match.anomaly


def loss_causes(record: RunRecord) -> tuple[str, ...]:
    """Return a sentence for each cause of lost records, the largest first."""
    causes = tuple(cause.summary for cause in record.report.loss_causes if cause.count)
    return (*_emptied_brokers(record), *causes) if causes else ()


def _emptied_brokers(record: RunRecord) -> list[str]:
    injections = (fault.result.evidence.get("inject", {}) for fault in record.faults)
    nodes = {n for each in injections for n in each.get("details", {}).get(CAME_BACK_EMPTY, ())}
    sentence = (
        f"The logs of node{'s' * (len(nodes) > 1)} {', '.join(map(str, sorted(nodes)))} were "
        "deleted with the pod, because they are not on a persistent volume."
    )
    return [sentence] if nodes else []


def unknown_causes(record: RunRecord) -> list[str]:
    """Return how many sends and transactions each error left unknown, most frequent first."""
    metric = record.report.metrics.get("info-txn-causes", {})
    known = metric.get("causes", ())
    lines = [_unknown_cause(cause) for cause in known[:_MAX_CAUSES]]
    more = (metric.get("distinct") or len(known)) - len(lines)
    return [*lines, f"{units.counted(more, 'more error')}: see verdict.json"] if more > 0 else lines


def _unknown_cause(cause: UnknownCause) -> str:
    error, numbers = cause["error"], {"send": cause["sends"], "transaction": cause["txns"]}
    counts = [units.counted(number, noun) for noun, number in numbers.items() if number]
    reason = units.visible(error, 200) if isinstance(error, str) else "no error was recorded"
    return f"{reason}: {', '.join(counts)}"


def _members(record: RunRecord) -> tuple[str, ...]:
    """Return the consumer group's counts, such as: members: 5 joined, 2 left, 1 killed."""
    group = record.report.group
    if "seen" not in group:
        return ()
    moves = ", ".join(f"{units.count(int(count))} {done}" for done, count in group["seen"].items())
    processed = units.count(int(group.get("processed", 0)))
    return (f"{processed} processed by a group", f"members: {moves}")


def _fault_counts(record: RunRecord) -> str:
    if not record.faults:
        return "no fault"
    proven = sum(fault.result.proven for fault in record.faults)
    text = f"{proven} of {units.counted(len(record.faults), 'fault')} confirmed"
    if not any(fault.result.felt for fault in record.faults):
        return text
    felt = sum(fault.result.felt == "felt" for fault in record.faults)
    return f"{text}, {felt} affected Kafka{' or the program' if record.app else ''}"


def confirmed_by(fault: FaultRecord) -> tuple[str, ...]:
    """Return the names of the checks that confirmed a fault."""
    sources = (
        source
        for phase in ("inject", "heal")
        for source in evidence_sources(fault.result.name, fault.seen(phase))
    )
    return tuple(dict.fromkeys(sources))


def fault_evidence(fault: FaultRecord, phase: str) -> str:
    """Summarise what was observed in a phase, "inject" or "heal": 0 packets were dropped."""
    return units.visible(evidence_summary(fault.result.name, fault.seen(phase)))


def shortcoming(fault: FaultRecord, *, in_full: bool = True) -> str:
    """Return why a fault is unconfirmed, with the observations if `in_full`; else empty."""
    if fault.result.proven:
        return ""
    if fault.result.error is not None:
        return f"it failed: {fault.result.error}"
    if fault.injected_s is None:
        return "it was started, but the journal does not record its injection"
    if fault.seen("inject").get("observed") is not True:
        return "no check observed its effect" + (_observations(fault, "inject") if in_full else "")
    if fault.healed_s is None:
        return "the journal does not record its healing"
    if has_missed(fault.seen("heal").get("details") or {}):
        return "it hit nothing" + (_observations(fault, "heal") if in_full else "")
    return "no check observed its healing" + (_observations(fault, "heal") if in_full else "")


def _observations(fault: FaultRecord, phase: str) -> str:
    question = fault.seen(phase).get("question")
    return f" ({fault_evidence(fault, phase)}{f'; {question}' if question else ''})"


def key_values(details: Mapping[str, Any]) -> str:
    """Format named values, such as parameters, in one line."""
    return units.visible(format_details(details))


def missing_evidence(record: RunRecord) -> tuple[str, ...]:
    """Return the evidence that an UNKNOWN run lacks; empty for other verdicts."""
    report = record.report
    if report.verdict is not Verdict.UNKNOWN:
        return ()
    lacking = [
        f"Fault {fault.result.id}, {fault.title}: {shortcoming(fault)}. "
        f"To confirm it, {fault.proof}."
        for fault in record.faults
        if not fault.result.proven
    ]
    if not record.faults:
        lacking.append("A fault: none was injected, so nothing was tested.")
    crashed = [name for name, state in report.checkers.items() if state == "crashed"]
    if crashed:
        lacking.append(f"A verification in which {', '.join(crashed)} did not crash.")
    if record.verified and not report.counts.acked:
        lacking.append("At least one acknowledged record: there was nothing that could be lost.")
    lacking += [
        f"An occurrence of {name}: this control run must cause it, to show that the "
        "verifier can detect it."
        for name in record.provokes
        if name not in report.anomalies
    ]
    if record.state != "complete":
        lacking.append(f"A run that completes: this one is {record.state}.")
    if not report.checkers:
        lacking.append(f"A verification: kafka-chaos verify {shlex.quote(str(record.folder))}")
    return tuple(lacking)


def not_checked(record: RunRecord) -> list[str]:
    """Return a sentence for each reason why checkers could not read their evidence."""
    report, whys = record.report, record.report.not_checked
    groups = by_key(whys, lambda name: (report.checkers.get(name) == "left out", whys[name]))
    lines = [
        f"Not checked: {', '.join(names)}{' (left out with --skip)' * is_left_out}, because {why}."
        for (is_left_out, why), names in groups.items()
        # The reasons for UNKNOWN name the others.
        if is_left_out or report.verdict is not Verdict.UNKNOWN
    ]
    if record.cluster.is_shared:
        lines.append("The verdict is on the clients. The cluster was not judged.")
    elif not record.cluster.is_judged:
        lines.append(
            "The verdict is on the program. The cluster was not judged, and its disks and logs "
            "were not read."
        )
    elif record.cluster.backend.manages_pods:
        lines.append(
            "The invariants of replication do not apply, because only built-in brokers record the "
            "states of their replicas."
        )
    return lines


def unchecked(record: RunRecord) -> tuple[str, ...]:
    """Return what was not checked, and why."""
    states = record.report.checkers
    figures = record.report.adequacy.get("checkers-ran", {}).get("figures", {})
    whys = {**(figures.get("could_not_run") or {}), **record.report.not_checked}
    lines = [
        f"{name}: {state}{f' ({whys[name]})' if name in whys else ''}."
        for name, state in states.items()
        if state not in ("ran", "skipped")
    ]
    skipped = [
        name
        for name, state in states.items()
        if state == "skipped" and name not in record.report.ruled_out
    ]
    if skipped:
        lines.append(f"Skipped because the run has no data for them: {', '.join(skipped)}.")
    if not states:
        lines.append("No checker has run.")
    if not record.report.replicas.get("compared"):
        lines.append(
            "The logs on the brokers' disks were not compared in full: a divergence that no "
            "consumer read would go undetected."
        )
    return (*lines, *record.missing)


def facts(record: RunRecord, example: ViolationExample) -> str:
    """Return an example's non-empty details, with times on the report's clock."""
    return units.visible(
        "; ".join(
            f"{_detail_label(name)}: {_detail_value(record, name, value)}"
            for name, value in example.detail.items()
            if value and not is_history(name, value)
        ),
        _MAX_DETAIL_CHARS,
    )


def _detail_label(name: str) -> str:
    return _DETAIL_LABELS.get(name) or name.removesuffix("_ns").removesuffix("_utc").replace(
        "_", " "
    )


def _detail_value(record: RunRecord, name: str, value: str) -> str:
    if name.endswith("_ns"):
        return _time_or_duration(record.origin_ns, value)
    if name.endswith("_utc"):
        return ", ".join(record.broker_time(utc) or "unknown" for utc in value.split(","))
    if name.endswith(_QUANTITY_SUFFIXES):
        parts = value.split(",")
        return ", ".join(units.count(int(part)) if part.isdecimal() else part for part in parts)
    return value


def _time_or_duration(origin_ns: int, fact: str) -> str:
    """Format nanoseconds; a value below the origin is taken to be a duration."""
    if not fact.isdecimal():
        return fact
    time_ns = int(fact)
    if time_ns < origin_ns:
        return units.span(time_ns / 1e9)
    return units.instant((time_ns - origin_ns) / 1e9)


def circumstances(record: RunRecord, example: ViolationExample) -> str:
    """Return the active faults, the leader, the ISR and the last hit at the time of an example."""
    at_s = record.at_s(example.time_ns)
    if at_s is None:
        return ""
    active = [fault for fault in record.faults if fault.is_active(at_s)]
    if active:
        text = "Active then: " + ", ".join(
            fault.title + ("" if fault.result.proven else " (not confirmed)") for fault in active
        )
    else:
        ended = [f for f in record.faults if f.healed_s is not None and f.healed_s < at_s]
        last = max(ended, key=lambda f: f.healed_s or 0.0, default=None)
        text = "No fault was active then"
        if last is not None and last.healed_s is not None:
            ago = units.span(at_s - last.healed_s)
            text += f"; {last.title} had been healed {ago} before"
    if example.topic is not None and example.partition is not None:
        then = record.leadership_at((example.topic, example.partition), at_s)
        if then is not None:
            leader = "no leader" if then.leader is None else f"leader {then.leader}"
            text += f" · {leader}, ISR {' '.join(map(str, then.isr)) or 'empty'}"
    if hit := preceding_hit(record, example):
        text += f" · {hit}"
    return text + "."


def timing(record: RunRecord) -> tuple[tuple[str, float], ...]:
    """Return the duration of each phase, in the order of a run."""
    known = record.report.timing_s or {p.name: p.to_s - p.from_s for p in record.phases}

    order = {phase: place for place, phase in enumerate(_PHASES)}
    by_phase = sorted((order.get(name.partition(":")[0], len(order)), name) for name in known)
    return tuple((name, known[name]) for _, name in by_phase)


def called(step: object) -> str:
    """Return a fault or a target of a plan with its parameters: leader_of(topic orders)."""
    if not isinstance(step, Mapping) or "name" not in step:
        return units.visible(format_value(step))
    parameters = step.get("parameters")
    inside = key_values(parameters) if isinstance(parameters, Mapping) and parameters else ""
    return units.visible(f"{step['name']}({inside})" if inside else str(step["name"]))


def widest_gap(record: RunRecord) -> Gap | None:
    """Return the longest interval without an acknowledgement, unless it is too short to matter."""
    is_feed = record.app is not None and record.app.spec.input == FEED
    if record.throughput is None or not record.throughput.gaps or is_feed:
        return None
    widest = record.throughput.gaps[0]
    return widest if widest.width_s >= max(2 * record.throughput.bin_s, _SHORTEST_GAP_S) else None


def liveness_line(record: RunRecord) -> str:
    """Return the verdict on liveness as one line; empty if the run has no bound."""
    liveness = record.report.liveness
    bound_s, widest = liveness.get("bound_s"), liveness.get("widest")
    if bound_s is None or not widest:
        return ""
    return (
        f"liveness {liveness.get('verdict')}: an acknowledgement is required within "
        f"{units.span(bound_s)}; the longest time without one was "
        f"{units.span(widest['gap_s'])}, "
        f"{widest['topic']}/{widest['partition']}, "
        f"from {units.instant(widest['from_s'])}"
    )
