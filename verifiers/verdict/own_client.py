"""Violations that the run's own client has caused, which say nothing about the user's subject."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from harness.core.support.grouping import by_key
from harness.journals.clients import OUTAGES
from harness.journals.reasons import ReasonCode
from harness.journals.verdict import Report
from verifiers.catalogue.matching import DEFECTS
from verifiers.oracle.rules import ContractRule, undecided
from verifiers.run_folder.folder import RunInput

OwnClientRules = Mapping[tuple[str, str], ContractRule]
"""By anomaly and kind, the rule that replaces one that forbids."""

_ONLY_BY_CLIENTS = {
    "client-gave-up": ("crashed", "client-side"),
    "client-stuck": OUTAGES,
    "early-flush": ("",),
}
"""By anomaly, the kinds that break a promise of the client library, whatever the brokers did."""
_ADVICE = "Repeat the run. To test that library, choose it with --client librdkafka."
_SOURCE = "docs/guides/verdicts.md"


def own_client_rules(report: Report, run: RunInput) -> OwnClientRules:
    """Return the rules for a report with its known defects; none if the user chose the client."""
    return dict(_rules(report)) if run.has_own_client else {}


def _rules(report: Report) -> Iterator[tuple[tuple[str, str], ContractRule]]:
    matches = by_key(report.known_defects, lambda match: (match.anomaly, match.kind))
    for anomaly, finding in report.anomalies.items():
        for kind in finding.kinds_forbidden:
            defects = [DEFECTS[match.id] for match in matches.get((anomaly, kind), ())]
            if defects and all(defect.of_client for defect in defects):
                ids = ", ".join(defect.id for defect in defects)
                why = f"The cause is a known defect of the run's own client, not of Kafka ({ids})."
            elif not defects and kind in _ONLY_BY_CLIENTS.get(anomaly, ()):
                why = "The run's own client has failed, which does not show a defect of Kafka."
            else:
                continue
            yield (anomaly, kind), undecided(f"{why} {_ADVICE}", source=_SOURCE)


def with_own_client_reasons(report: Report, strict: Report) -> Report:
    """Mark the anomalies that are undecided only because of known defects of the run's own client.

    `strict` is the same run's report without the rules of this module.
    """
    explained = {(match.anomaly, match.kind) for match in strict.known_defects}

    def is_explained(anomaly: str) -> bool:
        before, after = strict.anomalies[anomaly], report.anomalies[anomaly]
        kinds = set(before.kinds_forbidden) - set(after.kinds_forbidden)
        return not before.undecided_count and all((anomaly, kind) in explained for kind in kinds)

    reasons = tuple(
        replace(reason, code=ReasonCode.OWN_CLIENT_DEFECT)
        if reason.code is ReasonCode.UNDECIDED_ANOMALY and is_explained(str(reason.anomaly))
        else reason
        for reason in report.reason_details
    )
    return replace(
        report,
        reason_details=reasons,
        known_defects=strict.known_defects,
        possible_defects=strict.possible_defects,
    )
