"""Attribute the violations of a run to the defects of the catalogue."""

from collections.abc import Iterator, Mapping, Sequence

from verifiers.catalogue.current_defects import CURRENT_DEFECTS
from verifiers.catalogue.defect import Defect
from verifiers.catalogue.evidence import RunEvidence
from verifiers.catalogue.fixed_defects import FIXED_DEFECTS
from verifiers.catalogue.tiered_defects import TIERED_DEFECTS
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.result import DefectMatch, Report, ViolationExample

DEFECTS: Mapping[str, Defect] = {
    each.id: each for each in (*CURRENT_DEFECTS, *TIERED_DEFECTS, *FIXED_DEFECTS)
}


def match_defects(report: Report, run: RunInput) -> tuple[DefectMatch, ...]:
    """Return the defects that explain forbidden kinds of anomalies.

    A kind is explained only if every one of its examples in the report is, so a single violation
    without the evidence keeps the finding new. Several defects may share a kind.
    """
    evidence = RunEvidence(run, report)
    return tuple(
        DefectMatch(
            id=defect.id, title=defect.title, link=defect.link, advice=defect.advice,
            anomaly=name, kind=kind,
        )
        for name, finding in report.anomalies.items()
        for kind in finding.kinds_forbidden
        for defect in _explaining(evidence, name, kind, finding.examples_of(kind))
    )  # fmt: skip


def _explaining(
    evidence: RunEvidence, anomaly: str, kind: str, examples: Sequence[ViolationExample]
) -> Iterator[Defect]:
    kafka = evidence.run.kafka
    signs = {
        defect.id: sign
        for defect in DEFECTS.values()
        if kafka in defect.versions and (sign := defect.sign_of(anomaly, kind))
    }
    causes = [
        next((name for name, sign in signs.items() if sign(evidence, example)), None)
        for example in examples
    ]
    if all(causes):
        yield from (defect for defect in DEFECTS.values() if defect.id in causes)
