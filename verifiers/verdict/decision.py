"""Decides which findings a run's contract permits, and why the run is not VALID."""

from collections.abc import Iterator, Mapping, Sequence

from harness.core.app.queries import RESULT
from harness.core.hit import has_missed
from harness.core.verdict import Verdict
from harness.journals.reasons import LossCause, ReasonCode, VerdictReason
from harness.journals.verdict import CAUSE, AnomalyFinding, VerifiedFault
from harness.journals.verdict_sections import LivenessSection, LongestGap, TimelineSection
from verifiers.checks.checker import CHECKERS
from verifiers.checks.execution import CheckResults
from verifiers.facts.causes.effects import Effect
from verifiers.facts.timeline.processes import DELETED
from verifiers.oracle.causes import MACHINE_CAUSES
from verifiers.oracle.circumstances import Circumstances
from verifiers.oracle.rules import undecided
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.versions import version_history
from verifiers.verdict.adequacy.rule import RuleResult, reasons_of
from verifiers.verdict.attempts import counted_faults
from verifiers.verdict.fault_evidence import evidence_summary
from verifiers.verdict.findings import finding_of, other_counts
from verifiers.verdict.own_client import OwnClientRules
from verifiers.verdict.rulings import circumstances_of, rule_at_the_time

_EXITS = "broker-ended"
_UNPLANNED = undecided(
    "Something other than the run deleted a pod, and perhaps its logs, which may explain this: "
    "repeat the run.",
    source="cluster/processes.json of the run",
)


def evaluate_findings(
    run: RunInput,
    found: CheckResults,
    loss_causes: Sequence[LossCause] = (),
    circumstances: Circumstances | None = None,
    own_client: OwnClientRules | None = None,
) -> dict[str, AnomalyFinding]:
    """Apply the contract to every anomaly that was found; the most severe comes first.

    `loss_causes` are sorted by count. By default, no fault destroyed the last copy of any topic.
    """
    circumstances = circumstances or circumstances_of(run)
    findings: dict[str, AnomalyFinding] = {}
    names = {anomaly for anomaly, _ in found.counts}
    for name in sorted(names, key=lambda name: (CHECKERS[name].severity, name)):
        rules = {
            group: rule_at_the_time(CHECKERS[name].chapter, group, circumstances, run, found)
            for group in found.groups_of(name)
        }
        for group, rule in rules.items():
            if own_client and rule.ruling == "forbidden":
                rules[group] = own_client.get((name, group[0] or ""), rule)
        if (_EXITS, DELETED) in found.counts and name != _EXITS:
            rules = {key: _UNPLANNED if r.ruling == "forbidden" else r for key, r in rules.items()}
        findings[name] = finding_of(name, rules, found, loss_causes if name == "lost-write" else ())
    return findings


def verdict_of(findings: Mapping[str, AnomalyFinding], reasons: Sequence[object]) -> Verdict:
    """Return INVALID if anything forbidden was found, else UNKNOWN if there is any reason."""
    verdicts = [Verdict.UNKNOWN if reasons else Verdict.VALID]
    verdicts += [Verdict.INVALID for finding in findings.values() if finding.forbidden]
    return Verdict.merge(verdicts)


def evaluate_liveness(
    bound_s: float | None,
    timeline: TimelineSection,
    found: Mapping[tuple[str, str | None], int],
    widest: LongestGap | None,
    findings: Mapping[str, AnomalyFinding] | None = None,
) -> LivenessSection:
    """Return `liveness` of verdict.json: whether partitions accepted writes within the bound.

    `judged_s` is the time during which the faults left enough replicas to accept writes. The
    verdict is UNKNOWN if there is no bound or that time does not exceed it. `widest` is the longest
    gap between acknowledgements on any partition. `findings` say whether the machine explains it.
    """
    judged_s = timeline.get("judged_s", {}).get("demands", 0)
    verdict = Verdict.VALID if bound_s and judged_s > bound_s else Verdict.UNKNOWN
    if any(name == "unavailable" for name, _ in found):
        is_undecided = findings is not None and findings["unavailable"].undecided
        verdict = Verdict.UNKNOWN if is_undecided else Verdict.INVALID
    return {"verdict": verdict.name, "bound_s": bound_s, "judged_s": judged_s, "widest": widest}


def reasons_not_valid(
    run: RunInput,
    findings: Mapping[str, AnomalyFinding],
    effects: Mapping[str, Effect],
    rule_results: Mapping[str, RuleResult],
    replica_problems: Sequence[str] = (),
) -> tuple[VerdictReason, ...]:
    """Return every reason why the run is not VALID; forbidden anomalies come first."""
    return (
        *_anomaly_reasons(run, findings),
        *_run_reasons(run),
        *_fault_reasons(counted_faults(run)),
        *_effect_reasons(effects),
        *_reasons(ReasonCode.GROUP_EVIDENCE, run.group.why_not() if run.group else ()),
        *_rule_reasons(rule_results),
        *_reasons(ReasonCode.REPLICAS_NOT_COMPARED, replica_problems),
        *_control_reasons(run, findings),
    )


def _reasons(code: ReasonCode, texts: Sequence[str]) -> list[VerdictReason]:
    return [VerdictReason(code=code, text=text) for text in texts]


def _anomaly_reasons(run: RunInput, findings: Mapping[str, AnomalyFinding]) -> list[VerdictReason]:
    forbidden, undecided, versions = [], [], version_history(run)
    for name, finding in findings.items():
        for part in finding.by_ruling():
            first_ns, count = part.first_ns, part.count
            at_s = None if first_ns is None else round((first_ns - run.origin_ns) / 1e9, 3)
            others = other_counts(finding) if part.ruling == finding.ruling else ""
            if part.forbidden:
                code = ReasonCode.FORBIDDEN_ANOMALY
                kafka = versions.running(first_ns) if versions.restarts else None
                times = f"{count:,} time{'s' * (count != 1)}{f' on Kafka {kafka}' if kafka else ''}"
                # A row of a result may differ in several cases, so the report counts the rows.
                counted = "" if name == RESULT else f" {times}{others}"
                text = f"{name} was found{counted}: {part.why}"
                forbidden.append(
                    VerdictReason(code=code, text=text, anomaly=name, at_s=at_s, kafka=kafka)
                )
            elif part.undecided:
                code = ReasonCode.UNDECIDED_ANOMALY
                text = f"{name}: {count:,} {part.phrase}{others}{_machine_event(part)}. {part.why}"
                undecided.append(VerdictReason(code=code, text=text, anomaly=name, at_s=at_s))
    return forbidden + undecided


def _machine_event(finding: AnomalyFinding) -> str:
    explained = (each for each in finding.examples if each.cause_code in MACHINE_CAUSES)
    return next((f": {example.detail[CAUSE]}" for example in explained), "")


def _run_reasons(run: RunInput) -> Iterator[VerdictReason]:
    state = run.info.state
    if state != "complete":
        text = f"The run did not complete: its state is {state}."
        yield VerdictReason(code=ReasonCode.RUN_INCOMPLETE, text=text)
    yield from _reasons(ReasonCode.RUN_PROBLEM, run.info.reasons)


def _fault_reasons(faults: Sequence[VerifiedFault]) -> Iterator[VerdictReason]:
    if not faults:
        text = "No fault was injected, so the run does not test fault tolerance."
        yield VerdictReason(code=ReasonCode.NO_FAULT, text=text)
    elif not any(fault.proven for fault in faults):
        text = "No fault was confirmed, so the cluster may not have been affected at all."
        yield VerdictReason(code=ReasonCode.NO_FAULT_CONFIRMED, text=text)
    for fault in faults:
        if not fault.proven:
            code, problem = _why_unconfirmed(fault)
            target = " and ".join(f"broker {victim}" for victim in fault.victims) or fault.target
            yield VerdictReason(
                code=code,
                text=f"Fault {fault.id} ({fault.name} on {target}) {problem}",
                fault_id=fault.id,
                brokers=fault.victims,
                at_s=fault.injected_at_s,
            )


def _why_unconfirmed(fault: VerifiedFault) -> tuple[ReasonCode, str]:
    if fault.error is not None:
        return ReasonCode.FAULT_FAILED, f"failed: {fault.error}"
    if fault.injected_at_s is None:
        return ReasonCode.FAULT_NOT_INJECTED, "was scheduled but never injected."
    if not fault.evidence["inject"].get("observed"):
        evidence = _evidence_text(fault, "inject")
        return ReasonCode.INJECTION_UNCONFIRMED, f"was not confirmed: {evidence}"
    if fault.healed_at_s is None:
        return ReasonCode.FAULT_NOT_HEALED, "was injected, but no heal was recorded."
    evidence = _evidence_text(fault, "heal")
    if has_missed(fault.evidence["heal"].get("details") or {}):
        return ReasonCode.INJECTION_UNCONFIRMED, f"hit nothing: {evidence}"
    return ReasonCode.HEAL_UNCONFIRMED, f"was injected, but its heal was not confirmed: {evidence}"


def _evidence_text(fault: VerifiedFault, phase: str) -> str:
    evidence = fault.evidence[phase]
    text, question = evidence_summary(fault.name, evidence), evidence.get("question")
    return f"{text}; {question}" if question else f"{text}."


def _effect_reasons(effects: Mapping[str, Effect]) -> Iterator[VerdictReason]:
    confirmed = [effect for effect in effects.values() if effect.felt != "unproven"]
    if confirmed and not any(effect.felt == "felt" for effect in confirmed):
        yield VerdictReason(
            code=ReasonCode.NO_FAULT_EFFECT,
            text="No fault had a visible effect: no leader, ISR, controller or registration "
            "changed, and no send failed or was slow. Hold faults for longer than the brokers' "
            "timeouts, or send while they are active.",
        )


def _rule_reasons(rule_results: Mapping[str, RuleResult]) -> list[VerdictReason]:
    return [
        VerdictReason(code=ReasonCode.RULE_BROKEN, text=text, rule=name)
        for name, result in rule_results.items()
        for text in reasons_of({name: result})
    ]


def _control_reasons(run: RunInput, findings: Mapping[str, AnomalyFinding]) -> list[VerdictReason]:
    return [
        VerdictReason(
            code=ReasonCode.CONTROL_NOT_TRIGGERED,
            text=f"This scenario is a control that must cause {name} under "
            f"acks={run.contract.acks}, but none was found.",
            anomaly=name,
        )
        for name in run.info.provokes
        if name not in findings
    ]
