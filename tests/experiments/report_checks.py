"""Checks of a run's report and folder that rows of several subjects share."""

from collections.abc import Mapping
from typing import Any

from harness.journals.reasons import ReasonCode
from harness.journals.verdict import VerifiedFault
from tests.experiments.row import Check, Outcome, unknown
from tests.suites.recorded import lost_records

lacks_only_a_fault = unknown(ReasonCode.NO_FAULT)


def confirms_every_fault(outcome: Outcome) -> None:
    assert {fault.proven for fault in outcome.report.faults} == {True}, outcome.report.faults


def confirms(*names: str) -> Check:
    """Expect exactly these faults to be confirmed."""

    def check(outcome: Outcome) -> None:
        assert {fault.name for fault in outcome.report.faults if fault.proven} == set(names)

    return check


def injects(*names: str) -> Check:
    """Expect these faults, and no others."""

    def check(outcome: Outcome) -> None:
        assert {fault.name for fault in outcome.report.faults} == set(names)

    return check


def injects_among_others(*names: str) -> Check:
    def check(outcome: Outcome) -> None:
        assert {fault.name for fault in outcome.report.faults} >= set(names)

    return check


def acknowledges_more_than(records: int) -> Check:
    def check(outcome: Outcome) -> None:
        assert outcome.report.counts.acked > records

    return check


def reads_more_than(records: int) -> Check:
    def check(outcome: Outcome) -> None:
        assert outcome.report.counts.read > records

    return check


def reaches(*situations: str) -> Check:
    def check(outcome: Outcome) -> None:
        assert [name for name in situations if not outcome.report.situations[name]["count"]] == []

    return check


def loses_no_record(outcome: Outcome) -> None:
    """Compare the sends with the final read, independently of the verifier."""
    assert lost_records(outcome.run_dir.path) == {}


def node_logs(outcome: Outcome) -> str:
    """Return all logs of all nodes. Those of a shared cluster may cover earlier runs too."""
    return "".join(log.read_text() for log in outcome.run_dir.path.glob("cluster/*/*.log"))


def heal_details(fault: VerifiedFault) -> Mapping[str, Any]:
    return fault.evidence["heal"]["details"]
