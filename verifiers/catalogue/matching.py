"""Attribute the violations of a run to the defects of the catalogue."""

from collections.abc import Mapping

from harness.journals.verdict import DefectMatch, Report, ViolationExample
from verifiers.catalogue.current_defects import CURRENT_DEFECTS
from verifiers.catalogue.defect import Defect, Sign
from verifiers.catalogue.evidence import Event, RunEvidence
from verifiers.catalogue.fixed_defects import FIXED_DEFECTS
from verifiers.catalogue.tiered_defects import TIERED_DEFECTS
from verifiers.facts.causes.run_events import RunEvents
from verifiers.run_folder.versions import VersionHistory

DEFECTS: Mapping[str, Defect] = {
    each.id: each for each in (*CURRENT_DEFECTS, *TIERED_DEFECTS, *FIXED_DEFECTS)
}


def match_defects(report: Report, events: RunEvents) -> tuple[DefectMatch, ...]:
    """Return the defects that explain forbidden kinds of anomalies.

    A kind is explained only if each of its forbidden violations in `anomalies/` is, so a single
    one without the evidence keeps the finding new. Several defects may share a kind.
    """
    evidence = RunEvidence(events, report)
    return tuple(
        DefectMatch(
            id=defect.id, title=defect.title, link=defect.link, advice=defect.advice,
            anomaly=name, kind=kind,
        )
        for name, finding in report.anomalies.items()
        for kind in finding.kinds_forbidden
        for defect in _explaining(evidence, name, kind)
    )  # fmt: skip


def _explaining(evidence: RunEvidence, anomaly: str, kind: str) -> list[Defect]:
    versions = evidence.versions
    candidates = [
        (defect, sign)
        for defect in DEFECTS.values()
        if (sign := defect.sign_of(anomaly, kind))
        and any(map(defect.affects, _possible_versions(defect, versions)))
    ]
    matched, count, finding = set(), 0, evidence.report.anomalies[anomaly]
    for violation in evidence.violations(anomaly, kind) if candidates else ():
        if not finding.forbids(kind, violation.cause_code):
            continue
        defect = _cause_of(evidence, violation, candidates)
        if defect is None:
            return []
        matched.add(defect.id)
        count += 1
    # A violation that the folder lacks has not been examined.
    is_complete = count == finding.by_ruling()[0].kinds.get(kind)
    return [defect for defect, _ in candidates if defect.id in matched and is_complete]


def _possible_versions(defect: Defect, versions: VersionHistory) -> list[str]:
    first = versions.old_protocol if defect.of_protocol else versions.old
    return [first, versions.new] if versions.restarts else [first]


def _cause_of(
    evidence: RunEvidence, violation: ViolationExample, candidates: list[tuple[Defect, Sign]]
) -> Defect | None:
    versions = evidence.versions
    for defect, sign in candidates:
        event = sign(evidence, violation)
        if event and (not versions.restarts or _was_in_force(defect, event, versions)):
            return defect
    return None


def _was_in_force(defect: Defect, event: Event, versions: VersionHistory) -> bool:
    """Return whether an affected version was running at an event, in a run with an upgrade."""
    if defect.of_protocol:
        running = [versions.protocol(event.at_ns)]
    elif event.node is not None:
        running = [versions.of_node(event.node, event.at_ns)]
    else:
        # While the brokers restart one by one, a record passes through both versions.
        nodes = (versions.of_node(node, event.at_ns) for node in versions.restarts)
        running = [versions.oldest(event.at_ns), *nodes]
    return any(map(defect.affects, running))
