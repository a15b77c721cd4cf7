"""Explains why a frame that a checker needs is empty: nothing to check, or missing evidence.

A frame of `verifiers.checks.checker.NEEDED` that is not listed here had nothing to check.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from harness.core.version import numbers
from harness.journals.clients import acks_all_processes
from harness.journals.samples import IsrCountSample
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.timeline.builder import MONOTONE_SINCE
from verifiers.oracle.causes import Cause
from verifiers.run_folder.first_layout import NEVER_RECORDED, NOT_CHECKED, is_first_layout
from verifiers.verdict.adequacy.evidence import RunEvidence

_SAMPLED_WITHIN_NS = 10_000_000_000
"""If a healthy leader's ISR is too small for this long, the monitor (twice a second) sees it and
the sampler (once a second) queries the leader, even on a busy machine."""


@dataclass(frozen=True, slots=True)
class Absence:
    """Why a frame is empty. If `is_missing`, it should have rows and its checkers cannot run."""

    why: str
    is_missing: bool = False


def absences(evidence: RunEvidence) -> dict[str, Absence]:
    """Return the reason for each empty frame, by frame name."""
    found = {name: why(evidence) for name, why in _WHY.items()}
    for name, why in _WHY_NO_ROWS.items():
        if not evidence.timeline.rows[name]:
            found[name] = why if isinstance(why, Absence) else why(evidence)
    absent = {name: absence for name, absence in found.items() if absence is not None}
    if is_first_layout(evidence.run.info):
        missing = [name for name in NEVER_RECORDED & absent.keys() if absent[name].is_missing]
        absent |= dict.fromkeys(missing, Absence(NOT_CHECKED))
    return absent


def _processing(evidence: RunEvidence) -> Absence | None:
    if evidence.run.group is not None and evidence.run.group.share is None:
        if evidence.run.group.processed:
            return None
        return Absence("the group processed nothing", is_missing=True)
    # A claim's script may run its own groups.
    return None if evidence.is_claim else Absence("the run has no group that processes records")


def _txns(evidence: RunEvidence) -> Absence | None:
    return None if evidence.history.files["txn"] else Absence("there were no transactions")


def _before_kip_207(evidence: RunEvidence) -> Absence | None:
    known = numbers(evidence.run.kafka)
    if known and known < MONOTONE_SINCE:
        return Absence("brokers before 2.2 may lower the high watermark (KIP-207)")
    return None


def _watermarks(evidence: RunEvidence) -> Absence:
    return _before_kip_207(evidence) or Absence("no high watermark was sampled", is_missing=True)


def _ceilings(evidence: RunEvidence) -> Absence:
    if any(cut.cause for _, cut in evidence.events.cuts):
        return Absence("a leader whose data was destroyed may restart with a lower high watermark")
    if any(window.cause is Cause.UNCLEAN_ELECTION for window in evidence.windows):
        return Absence("a leader deposed by an unclean election may serve what its successor lacks")
    if evidence.replicas.reasons:
        # Those reasons already make the run UNKNOWN.
        return Absence("leader epoch offsets are unknown, because not all replicas were compared")
    return _before_kip_207(evidence) or Absence(
        "no high watermark sample could be matched to a leader epoch", is_missing=True
    )


def _shortages(evidence: RunEvidence) -> Absence:
    if not acks_all_processes(evidence.run.path):
        return Absence("no producer used acks=all")
    timeline = evidence.timeline.timeline
    counted = any(isinstance(sample, IsrCountSample) for sample in timeline.samples)
    if not timeline.states:
        return Absence("the committed ISRs are not known", is_missing=True)
    if not counted and _isr_was_small(evidence.events):
        return Absence("no leader's ISR size was sampled", is_missing=True)
    return Absence("no leader reported an ISR below min.insync.replicas")


def _isr_was_small(events: RunEvents) -> bool:
    """Return whether a healthy leader's ISR was too small for long enough to be sampled."""
    return any(
        len(state.isr) < events.run.contract.min_isr
        and state.leader is not None
        and state.to_ns - state.from_ns > _SAMPLED_WITHIN_NS
        and events.fault_on(state.leader, state.from_ns) is None
        for _, states in events.states()
        for state in states
    )


def _demands(evidence: RunEvidence) -> Absence:
    if evidence.run.info.available_within_s is None:
        return Absence("the scenario sets no bound (available_within_s)")
    return Absence("the faults never left enough brokers available during the load")


def _coordinators(evidence: RunEvidence) -> Absence:
    return _txns(evidence) or Absence(
        "the logs of the transaction coordinators were not copied", is_missing=True
    )


def _clients(evidence: RunEvidence) -> Absence | None:
    if any(client["exit_code"] is not None for client in evidence.timeline.rows["clients"]):
        return None
    return Absence("the clients' exit codes were not recorded", is_missing=True)


_WHY: Mapping[str, Callable[[RunEvidence], Absence | None]] = {
    "processing": _processing,
    "txns": _txns,
    "clients": _clients,
}

_WHY_NO_ROWS: Mapping[str, Callable[[RunEvidence], Absence] | Absence] = {
    "watermarks": _watermarks,
    "ceilings": _ceilings,
    "shortages": _shortages,
    "demands": _demands,
    "recoveries": Absence("the cluster's final recovery was not recorded", is_missing=True),
    "processes": Absence("the state of the broker processes was not recorded", is_missing=True),
    "refusals": Absence("no broker reported its count of rejected batches"),
    "elections": Absence("no broker log shows a controller election"),
    "voter_logs": Absence("the run did not record the high watermarks of several KRaft voters"),
    "coordinators": _coordinators,
    "group_ends": Absence("the run has no consumer group with changing membership"),
    "explanations": Absence("no client has a history", is_missing=True),
}
