"""Fingerprints, which identify the same finding across runs.

Users store fingerprint ids in `known.yaml`, so everything that is hashed is a frozen key. The keys
look like English because released versions displayed them. Reword the labels, never the keys.
"""

import hashlib
import re
from collections import Counter
from dataclasses import asdict, dataclass, field, replace
from operator import attrgetter
from typing import Any

from harness.core.contract import Contract
from harness.journals.parsing import as_unreadable
from harness.journals.reasons import LossCause, LossCode
from harness.journals.verdict import AnomalyFinding, Report, VerifiedFault, ViolationExample
from verifiers.facts.situations.situation import AFTERMATH_NS
from verifiers.run_folder.first_layout import requested_contract
from verifiers.run_folder.folder import RunInput
from verifiers.verdict.failure_keys import failure_key

_HASHED_EXAMPLES = 32
"""Released ids were computed from this many examples of an anomaly, whatever their kinds."""
_HASHED_KINDS = {("client-gave-up", "client-side"): "fatal"}
"""A kind that was split off another one keeps the released ids."""
_POSITION = attrgetter("position")

CONTROL_PREFIX = "control-"
"""Starts the id of a finding in a control run. Such an id cannot be listed as known."""

_MIN_ISR_1 = "one in sync suffices"
_MIN_ISR_ABOVE_1 = "several must be in sync"
_SINGLE_REPLICA = "a single replica"
_UNEXPLAINED = "nothing known"
_SEVERAL_FAULTS = "one of several faults"
_LAST_KNOWN_LEADER = "last known leader"
_LEADER_CHANGE = "change of leader"
_CONNECTION_CLOSED = "closed connection"
_TRUNCATED_BY_BROKER = "log cut by its broker"
# A fault's name follows these two keys.
_LEADER_CHANGE_DURING = "change of leader under "
_TRUNCATED_BY = "log cut by "

_LABELS = {
    _MIN_ISR_1: "min.insync.replicas=1",
    _MIN_ISR_ABOVE_1: "min.insync.replicas>1",
    _SINGLE_REPLICA: "replication.factor=1",
    _UNEXPLAINED: "no known cause",
    _LEADER_CHANGE: "leader change",
    _TRUNCATED_BY_BROKER: "log truncated by its broker",
}
_PREFIX_LABELS = {
    _LEADER_CHANGE_DURING: "leader change during ",
    _TRUNCATED_BY: "log truncated by ",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Fingerprint:
    """A forbidden anomaly and its circumstances, without seed, time, offset, broker or version.

    Attributes:
        kind: of the anomaly; empty if it has none.
        contract: the frozen key of the contract's class.
        explained_by: the frozen key of the cause.
        control: the scenario's name in a control run, else empty.
        defects: the ids of the known defects that explain it in this run. It is not hashed.
        failure: the frozen key of a node's exception and its place, or of a deadlock's stacks.
    """

    anomaly: str
    kind: str = ""
    workload: str = ""
    contract: str = ""
    explained_by: str = ""
    control: str = ""
    defects: tuple[str, ...] = field(default=(), compare=False)
    failure: str = ""

    @property
    def id(self) -> str:
        """The anomaly's name and eight hexadecimal digits of a hash of the other fields."""
        kind = _HASHED_KINDS.get((self.anomaly, self.kind), self.kind)
        key = " · ".join(
            part
            for part in (
                f"{self.anomaly} ({kind})" if kind else self.anomaly,
                self.control and f"control {self.control}",
                self.workload,
                self.contract,
                self.explained_by,
                self.failure,
            )
            if part
        )
        digits = hashlib.sha256(key.encode()).hexdigest()[:8]
        return f"{CONTROL_PREFIX if self.control else ''}{self.anomaly}-{digits}"

    def has_id(self, listed: str) -> bool:
        """Return whether an id is its own, or that of a release which did not hash `failure`."""
        return listed in (self.id, replace(self, failure="").id)

    @property
    def text(self) -> str:
        """A one-line description, for display only."""
        anomaly = f"{self.anomaly} ({self.kind})" if self.kind else self.anomaly
        control = f"control {self.control}" if self.control else ""
        labels = (
            _contract_label(self.contract),
            _label(self.explained_by),
            self.failure.partition(" < ")[0],
        )
        return " · ".join(filter(None, (anomaly, control, self.workload, *labels)))

    @property
    def matches(self) -> str:
        """What to append to `text` if the catalogue explains the finding."""
        return f" · matches {', '.join(self.defects)}" if self.defects else ""

    def document(self) -> dict[str, Any]:
        return {"id": self.id, "text": self.text, **asdict(self)}


def fingerprints(
    report: Report,
    *,
    contract: Contract,
    workload: str,
    control: str = "",
    origin_ns: int | None = None,
) -> tuple[Fingerprint, ...]:
    """Return one fingerprint for each forbidden anomaly, kind, cause and failure in a run.

    The cause of lost records is their loss cause. For other violations it is the fault that was
    active at the time, which needs `origin_ns`, the start of the load.
    """
    with_repeats = [
        Fingerprint(
            anomaly=name,
            kind=kind,
            workload=workload,
            contract=_contract_key(contract),
            explained_by=cause,
            control=control,
            failure=failure,
            defects=tuple(
                m.id for m in report.known_defects if (m.anomaly, m.kind) == (name, kind)
            ),
        )
        for name, finding in report.anomalies.items()
        for kind in finding.kinds_forbidden
        for cause in _cause_keys(report, finding, kind, origin_ns)
        for failure in _failure_keys(name, finding, kind)
    ]
    return tuple(dict.fromkeys(with_repeats))


def fingerprint_ids(report: Report, run: RunInput) -> tuple[str, ...]:
    """Return `fingerprints` of verdict.json: the ids that a campaign would give this run."""
    with as_unreadable(f"{run.path / 'run.json'} does not say what was run"):
        requested = requested_contract(run.info)
        contract = run.contract if requested is None else Contract(**requested)
    found = fingerprints(
        report,
        contract=contract,
        workload=run.info.workload,
        control=run.info.scenario if run.info.provokes else "",
        origin_ns=run.origin_ns,
    )
    return tuple(fingerprint.id for fingerprint in found)


def contract_class(contract: Contract) -> str:
    """Describe the settings of a contract that decide which anomalies it permits."""
    return _contract_label(_contract_key(contract))


def covers(fault: VerifiedFault, at_s: float) -> bool:
    """Return whether a fault was active at a time, or had just been healed."""
    if fault.injected_at_s is None or fault.injected_at_s > at_s:
        return False
    return fault.healed_at_s is None or at_s <= fault.healed_at_s + AFTERMATH_NS / 1e9


def _label(key: str) -> str:
    if key in _LABELS:
        return _LABELS[key]
    for prefix, label in _PREFIX_LABELS.items():
        if key.startswith(prefix):
            return label + key.removeprefix(prefix)
    return key


def _contract_label(key: str) -> str:
    return ", ".join(map(_label, key.split(", ")))


def _contract_key(contract: Contract) -> str:
    min_isr = _MIN_ISR_1 if contract.min_isr == 1 else _MIN_ISR_ABOVE_1
    keys = (
        f"acks={contract.acks}",
        min_isr if contract.acks == "all" else "",
        "idempotent" if contract.idempotent else "not idempotent",
        "unclean election" if contract.unclean_election else "",
        _SINGLE_REPLICA if contract.replication_factor == 1 else "",
    )
    return ", ".join(filter(None, keys))


def _loss_key(cause: LossCause) -> str:
    match cause.code:
        case LossCode.LAST_KNOWN_LEADER:
            return _LAST_KNOWN_LEADER
        case LossCode.LEADER_CHANGE:
            # Released ids leave out a custom fault whose name has a hyphen or a dot.
            if cause.fault and re.fullmatch(r"\w+", cause.fault):
                return _LEADER_CHANGE_DURING + cause.fault
            return _LEADER_CHANGE
        case LossCode.TRUNCATION:
            return _TRUNCATED_BY + cause.fault if cause.fault else _TRUNCATED_BY_BROKER
        case LossCode.ACKS_0:
            return cause.fault or _UNEXPLAINED
        case LossCode.CONNECTION_CLOSED:
            return _CONNECTION_CLOSED
        case LossCode.UNCLASSIFIED:
            # Only old files have these, and their stored text cannot change.
            return cause.text


def _cause_keys(
    report: Report, finding: AnomalyFinding, kind: str, origin_ns: int | None
) -> list[str]:
    if kind == "unexplained":
        return [_UNEXPLAINED]
    # Released ids took the examples by position, without putting forbidden ones first.
    ordered = sorted(finding.examples, key=_POSITION) if finding.parts else finding.examples
    examples = [
        each
        for each in ordered[:_HASHED_EXAMPLES]
        if (each.kind or "") == kind
        and (not finding.parts or finding.forbids(kind, each.cause_code))
    ]
    if keys := {_loss_key(cause) for cause in map(report.loss_cause_of, examples) if cause}:
        return sorted(keys)
    # A violation can coincide with a fault by chance, so use the fault that most of them met.
    if violations_by_fault := _violations_by_fault(report, examples, origin_ns):
        return [_most_common(violations_by_fault)]
    return [_run_cause_key(report)]


def _failure_keys(anomaly: str, finding: AnomalyFinding, kind: str) -> list[str]:
    forbidden = finding.by_ruling()[0].examples_of(kind)
    return sorted({failure_key(anomaly, each) for each in forbidden}) or [""]


def _violations_by_fault(
    report: Report, examples: list[ViolationExample], origin_ns: int | None
) -> Counter[str]:
    counts = Counter[str]()
    for example in examples:
        if example.time_ns is None or origin_ns is None:
            continue
        at_s = (example.time_ns - origin_ns) / 1e9
        if active := [fault for fault in report.faults if covers(fault, at_s)]:
            counts[max(active, key=lambda fault: fault.injected_at_s or 0.0).name] += 1
    return counts


def _run_cause_key(report: Report) -> str:
    """Return the cause of a violation that has no time, such as diverged replicas.

    In order of preference: the cause of most lost records, a fault that destroys data, the only
    kind of fault in the run.
    """
    lost = Counter[str]()
    for cause in report.loss_causes:
        if cause.count:
            lost[_loss_key(cause)] += cause.count
    if lost:
        return _most_common(lost)
    injected = [fault for fault in report.faults if fault.injected_at_s is not None]
    destructive = sorted({fault.name for fault in injected if fault.destroys_data})
    names = destructive or sorted({fault.name for fault in injected})
    if not names:
        return _UNEXPLAINED
    return names[0] if len(names) == 1 else _SEVERAL_FAULTS


def _most_common(counts: Counter[str]) -> str:
    """Return the key with the highest count; ties go to the first in alphabetical order."""
    return min(counts, key=lambda key: (-counts[key], key))
