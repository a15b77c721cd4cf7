"""Attribute the violations of a run to the defects of the catalogue."""

from collections.abc import Mapping
from dataclasses import replace

from harness.journals.verdict import BrokerException, DefectMatch, Report, ViolationExample
from verifiers.catalogue.current_defects import CURRENT_DEFECTS
from verifiers.catalogue.defect import Defect, Sign
from verifiers.catalogue.evidence import SECOND_NS, Event, RunEvidence
from verifiers.catalogue.fixed_defects import FIXED_DEFECTS
from verifiers.catalogue.tiered_defects import TIERED_DEFECTS
from verifiers.facts.causes.run_events import RunEvents
from verifiers.run_folder.versions import VersionHistory

DEFECTS: Mapping[str, Defect] = {
    each.id: each for each in (*CURRENT_DEFECTS, *TIERED_DEFECTS, *FIXED_DEFECTS)
}
TIMED_BY_RECORD = frozenset(
    {
        "lost-write", "torn-transaction", "dirty-read", "inconsistent-offsets", "G1a", "G1c",
        "G1c-realtime", "duplicate", "nonmonotonic-send", "int-nonmonotonic-send", "altered-record",
        "consume-skip", "hanging-transaction", "deleted-key-returned", "lost-last-value",
        "wrong-transaction-marker", "precommitted-read",
    }
)  # fmt: skip
"""The anomalies whose `time_ns` is that of a record's send or poll. Their effect comes later, and
may show only in the final log. In every other anomaly the cause must precede `time_ns`."""


def with_defects(report: Report, events: RunEvents) -> Report:
    """Add the defects that explain forbidden kinds of anomalies, and those that may.

    A kind is explained only if each of its forbidden violations in `anomalies/` is, so a single
    one without the evidence keeps the finding new. Several defects may share a kind.
    """
    evidence = RunEvidence(events, report)
    known, possible = list[DefectMatch](), list[DefectMatch]()
    for name, finding in report.anomalies.items():
        for kind in finding.kinds_forbidden:
            defects, is_conclusive = _explaining(evidence, name, kind)
            (known if is_conclusive else possible).extend(
                DefectMatch(
                    id=defect.id,
                    title=defect.title,
                    link=defect.link,
                    advice=defect.advice,
                    anomaly=name,
                    kind=kind,
                )
                for defect in defects
            )
    return replace(report, known_defects=tuple(known), possible_defects=tuple(possible))


def defect_of(logged: BrokerException, *versions: str) -> str:
    """Return the id of the defect of these Kafka versions that logs a stack; empty if none does."""
    name = logged.exception.rpartition(".")[2]
    matches = (
        defect.id
        for defect in DEFECTS.values()
        for exception, part in defect.stacks
        if exception == name and any(map(defect.affects, versions))
        if any(part in text for text in (*logged.frames, logged.message))
    )
    return next(matches, "")


def _explaining(evidence: RunEvidence, anomaly: str, kind: str) -> tuple[list[Defect], bool]:
    """Return the defects that explain a kind together, and whether their evidence is conclusive."""
    versions = evidence.versions
    candidates = [
        (defect, sign)
        for defect in DEFECTS.values()
        if (sign := defect.sign_of(anomaly, kind))
        and any(map(defect.affects, _possible_versions(defect, versions)))
    ]
    matched, count, finding = set(), 0, evidence.report.anomalies[anomaly]
    is_conclusive = True
    for violation in evidence.violations(anomaly, kind) if candidates else ():
        if not finding.forbids(kind, violation.cause_code):
            continue
        by_ns = None if anomaly in TIMED_BY_RECORD else violation.time_ns
        if (cause := _cause_of(evidence, violation, candidates, by_ns)) is None:
            return [], False
        matched.add(cause[0].id)
        is_conclusive &= cause[1].is_conclusive
        count += 1
    # A violation that the folder lacks has not been examined.
    is_complete = count == finding.by_ruling()[0].kinds.get(kind)
    return [each for each, _ in candidates if each.id in matched and is_complete], is_conclusive


def _possible_versions(defect: Defect, versions: VersionHistory) -> list[str]:
    first = versions.old_protocol if defect.of_protocol else versions.old
    return [first, versions.new] if versions.restarts else [first]


def _cause_of(
    evidence: RunEvidence,
    violation: ViolationExample,
    candidates: list[tuple[Defect, Sign]],
    by_ns: int | None,
) -> tuple[Defect, Event] | None:
    """Return the first defect with an event, which must have happened by `by_ns` if it is given."""
    versions = evidence.versions
    for defect, sign in candidates:
        event = sign(evidence, violation)
        if event is None or (
            by_ns is not None and event.at_ns - event.margin_ns > by_ns + SECOND_NS
        ):
            continue
        if not versions.restarts or _was_in_force(defect, event, versions):
            return defect, event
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
