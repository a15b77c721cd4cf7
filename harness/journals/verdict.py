"""The result of a verification: the report of a run, and the file `verdict.json`."""

import shlex
from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from operator import attrgetter
from pathlib import Path
from typing import Any

from harness.core.errors import HistoryUnreadable, UsageError
from harness.core.support.grouping import by_key
from harness.core.verdict import Verdict
from harness.journals.old_sentences import old_loss_causes, old_reasons
from harness.journals.parsing import InvalidFieldsError, parse
from harness.journals.reasons import LossCause, VerdictReason
from harness.journals.run_dir import SCHEMA, RunDir, canonical_json, read_object, write_atomically
from harness.journals.run_info import SkippedStep
from harness.journals.verdict_sections import (
    AppSection,
    GroupSection,
    LivenessSection,
    MetricsSection,
    MirrorSection,
    ReplicasSection,
    RuleEntry,
    SituationEntry,
    TimelineSection,
)

VERDICT = "verdict.json"
RULINGS = ("forbidden", "unknown", "permitted")
"""The rulings on a violation, the worst first."""
CAUSE, CAUSE_CODE = "cause", "cause_code"
"""The keys of a violation's detail that name the event that explains it, and that event's type."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ViolationExample:
    """One violation, with the columns of ANOMALY_SCHEMA. Unknown fields are None.

    Attributes:
        value: identifies the record, `producer << 40 | sequence`.
        process: the client.
        time_ns: on the harness's monotonic clock.
    """

    topic: str | None = None
    partition: int | None = None
    offset: int | None = None
    value: int | None = None
    process: int | None = None
    time_ns: int | None = None
    kind: str | None = None
    detail: Mapping[str, str] = field(default_factory=dict)

    @property
    def cause_code(self) -> str:
        """The type of the recorded event that explains it; empty if none does."""
        return self.detail.get(CAUSE_CODE, "")

    @property
    def position(self) -> tuple[object, ...]:
        """A sort key: by topic, partition and offset, with unknown positions last."""
        numbers = (self.partition, self.offset, self.value, self.time_ns, self.process)
        return self.topic or "", tuple((n is None, n or 0) for n in numbers), self.kind or ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ViolationGroup:
    """The violations of one anomaly with the same kind and `cause_code`, and so the same rule."""

    kind: str = ""
    cause_code: str = ""
    count: int


@dataclass(frozen=True, slots=True, kw_only=True)
class FindingPart:
    """The violations of an anomaly that share one of RULINGS. The rest is as in AnomalyFinding."""

    ruling: str
    groups: tuple[ViolationGroup, ...]
    why: str = ""
    permits: str = ""
    phrase: str = ""
    first_ns: int | None = None
    last_ns: int | None = None

    @property
    def kinds(self) -> dict[str, int]:
        by_kind = by_key(self.groups, attrgetter("kind"))
        return {kind: sum(group.count for group in groups) for kind, groups in by_kind.items()}

    def has(self, kind: str | None, cause_code: str | None) -> bool:
        key = kind or "", cause_code or ""
        return any((group.kind, group.cause_code) == key for group in self.groups)


@dataclass(frozen=True, slots=True, kw_only=True)
class AnomalyResult(ABC):
    """All violations of one anomaly, in a run folder or an op history.

    Attributes:
        count: of all rulings; see `forbidden_count`.
        permitted: whether the contract permits all of them.
        why: the explanation of the worst ruling.
        kinds: counts by kind; "" means no kind.
        severity: 1 is the worst.
        phrase: follows the count, as in "acknowledged records were lost".
        means: the definition of the anomaly; empty if its checker gives none.
        undecided: neither permitted nor forbidden, which makes the verdict UNKNOWN.
        examples: the worst ruling first. Each has a `kind`, a `value` and a `detail`.
    """

    count: int
    permitted: bool = False
    why: str = ""
    kinds: Mapping[str, int] = field(default_factory=dict)
    severity: int = 9
    phrase: str = ""
    means: str = ""
    undecided: bool = False
    examples: tuple[Any, ...] = ()

    @property
    def ruling(self) -> str:
        """One of "permitted", "forbidden" and "unknown"."""
        return "permitted" if self.permitted else "unknown" if self.undecided else "forbidden"

    @property
    def forbidden(self) -> bool:
        """Whether the contract forbids at least one violation."""
        return self.ruling == "forbidden"

    @property
    def forbidden_count(self) -> int:
        """The number of violations that the contract forbids."""
        return self._count_of("forbidden")

    @property
    def undecided_count(self) -> int:
        """The number of violations that are neither permitted nor forbidden."""
        return self._count_of("unknown")

    @property
    def permitted_count(self) -> int:
        """The number of violations that the contract permits."""
        return self._count_of("permitted")

    def examples_of(self, kind: str) -> list[Any]:
        return [example for example in self.examples if (example.kind or "") == kind]

    @abstractmethod
    def by_ruling(self) -> tuple["AnomalyResult", ...]:
        """Split this into findings whose violations all have one ruling, the worst first."""

    def _count_of(self, ruling: str) -> int:
        return sum(part.count for part in self.by_ruling() if part.ruling == ruling)


@dataclass(frozen=True, slots=True, kw_only=True)
class AnomalyFinding(AnomalyResult):
    """All violations of one anomaly in a run folder.

    Attributes:
        permits: the setting that permits it, such as "acks=1"; empty if it is forbidden.
        examples: at most 32 of each kind and cause; the worst ruling first, then by position.
        first_ns: the first violation, on the harness's monotonic clock; None if unknown.
        parts: one for each ruling, the worst first; empty if all violations have the same ruling.
    """

    examples: tuple[ViolationExample, ...] = ()
    permits: str = ""
    first_ns: int | None = None
    last_ns: int | None = None
    forbidden_kinds: tuple[str, ...] = ()
    parts: tuple[FindingPart, ...] = ()

    @property
    def kinds_forbidden(self) -> tuple[str, ...]:
        """The kinds that the contract forbids, also in old verdicts; "" means no kind."""
        return (self.forbidden_kinds or tuple(self.kinds) or ("",)) if self.forbidden else ()

    def forbids(self, kind: str | None, cause_code: str | None) -> bool:
        """Return whether a violation of this finding is forbidden, given its kind and cause."""
        if self.parts:
            return self.forbidden and self.parts[0].has(kind, cause_code)
        return (kind or "") in self.kinds_forbidden

    def by_ruling(self) -> tuple["AnomalyFinding", ...]:
        """Split this into findings whose violations all have one ruling, the worst first."""
        return tuple(map(self._only, self.parts or self._parts_of_old_verdict())) or (self,)

    def _only(self, part: FindingPart) -> "AnomalyFinding":
        kinds = part.kinds
        return replace(
            self,
            count=sum(kinds.values()),
            kinds=kinds,
            permitted=part.ruling == "permitted",
            undecided=part.ruling == "unknown",
            forbidden_kinds=tuple(kinds) if part.ruling == "forbidden" else (),
            examples=tuple(each for each in self.examples if part.has(each.kind, each.cause_code)),
            why=part.why,
            permits=part.permits,
            phrase=part.phrase,
            first_ns=part.first_ns,
            last_ns=part.last_ns,
            parts=(),
        )

    def _parts_of_old_verdict(self) -> tuple[FindingPart, ...]:
        """Earlier releases stored which kinds are forbidden, but no ruling for the others."""
        others = tuple(kind for kind in self.kinds if kind not in self.kinds_forbidden)
        if not self.forbidden or len(others) in (0, len(self.kinds)):
            return ()

        def part(ruling: str, kinds: tuple[str, ...], why: str) -> FindingPart:
            groups = tuple(ViolationGroup(kind=k, count=self.kinds.get(k, 0)) for k in kinds)
            phrase = self.phrase if sum(group.count for group in groups) > 1 else ""
            return FindingPart(ruling=ruling, groups=groups, why=why, phrase=phrase)

        not_stored = (
            "The stored verdict says only that these are not forbidden: `kafka-chaos verify` "
            "gives the reason."
        )
        return (
            part("forbidden", self.kinds_forbidden, self.why),
            part("permitted", others, not_stored),
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class DefectMatch:
    """A known upstream defect that explains one forbidden kind of an anomaly."""

    id: str
    title: str
    link: str
    advice: str
    anomaly: str
    kind: str


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerException:
    """An exception that nodes logged with the same stack, and that faults do not ordinarily cause.

    Attributes:
        id: the class's simple name and a hash of the class and `frames`; the same in every run.
        exception: the class of the root cause, or of a programming error that wraps it. Empty for
            a rare ERROR line without an exception, whose `id` begins with ERROR.
        frames: the innermost methods of Kafka; the logger's name if the stack has none.
        first_s: seconds since the start of the load.
        message: of the first occurrence: the log line, and the exception's own message.
        is_programming_error: such as IllegalStateException or NullPointerException.
        only_in_shutdown: every occurrence was on a node that was shutting down.
    """

    id: str
    exception: str
    frames: tuple[str, ...]
    count: int
    nodes: tuple[int, ...]
    first_s: float
    message: str
    is_programming_error: bool = False
    only_in_shutdown: bool = False

    @property
    def rank(self) -> tuple[bool, bool, bool]:
        """Sorts the most suspicious first."""
        return self.only_in_shutdown, not self.is_programming_error, not self.exception


ERROR_OUTCOMES = ("failed", "stopped", "went on", "not seen", "not reached")
"""An error that was returned more than once has the first of its outcomes in this order."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ErrorCell:
    """An error of an API, and what the clients did after `error_sweep` had returned it.

    Attributes:
        is_performed: the broker had performed the write for which the error was returned.
        kind: "retriable", "sequence" or "fatal".
        count: how often it was returned.
        outcome: one of ERROR_OUTCOMES.
    """

    api: str
    error: str
    is_performed: bool
    kind: str
    count: int
    outcome: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Counts:
    """The numbers of operations in a run.

    Attributes:
        sends: completed sends; each is `acked`, `failed` (certainly not written) or
            `indeterminate`.
        reserved: sequence numbers that a killed producer had reserved and may have used.
        read: records returned to consumers.
        final: records in the final read.
    """

    sends: int = 0
    acked: int = 0
    failed: int = 0
    indeterminate: int = 0
    reserved: int = 0
    read: int = 0
    final: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class VerifiedFault:
    """A fault in the verdict.

    Attributes:
        victims: the node ids that `target` resolved to.
        injected_at_s: seconds since the start of the load; None if it was never injected.
        proven: whether independent checks confirmed both the injection and the heal.
        evidence: the results of those checks, by phase.
        destroys_data: whether it can remove data from a broker's disk.
        felt: "felt", "unfelt" or "unproven"; empty until it has been evaluated.
        signs: its visible effects on Kafka and the clients, as sentences.
    """

    id: str
    name: str
    target: str
    victims: tuple[int, ...]
    injected_at_s: float | None
    healed_at_s: float | None
    proven: bool
    evidence: Mapping[str, Any] = field(default_factory=dict)
    error: str | None = None
    destroys_data: bool = False
    felt: str = ""
    signs: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Report:
    """The verdict on a run, and the evidence for it.

    Attributes:
        run: the name of the run folder.
        kafka: the brokers' version.
        reasons: why the run is not VALID, as sentences; forbidden anomalies come first.
        reason_details: the same reasons as typed records.
        loss_causes: the events that lost acknowledged records, the largest count first.
        fingerprints: ids of the forbidden findings, as `known.yaml` lists them. Empty in verdicts
            of releases that did not store them.
        known_defects: the entries of the built-in catalogue that the violations match.
        skipped_steps: the planned steps that were not started.
        anomalies: only those that were found, by name.
        situations: by name, how often each occurred, during which faults, and when first.
        possible_defects: the entries that may explain violations, but lack conclusive evidence.
            Their findings stay new.
        checkers: "ran", "skipped", "not checked", "could not run", "left out" or "crashed".
        not_checked: why each checker that is "not checked" or "left out" lacked its evidence.
        checked_shares: for each checker that events can excuse, the share of the load, from 0 to 1,
            in which it could have failed.
        adequacy: `state`, `reasons` and `figures` of each adequacy rule, by name.
        timing_s: duration by phase, including the verification.
        replicas: the comparison of the logs on the brokers' disks.
        timeline: recovery times for each fault, and sampled metrics.
        liveness: a separate verdict on whether partitions accepted writes within the bound.
        metrics: measurements that do not affect the verdict.
        group: membership changes of the consumer group; empty if the run had none.
        app: the inputs and outputs of the user's application; empty if the run had none.
        mirror: the same for MirrorMaker and the failover.
        error_table: the errors of `error_sweep`, by API and name.
        broker_exceptions: the most suspicious first. They do not affect the verdict.
    """

    run: str = ""
    scenario: str = ""
    seed: int | None = None
    kafka: str = ""
    verdict: Verdict
    reasons: tuple[str, ...] = ()
    anomalies: Mapping[str, AnomalyFinding] = field(default_factory=dict)
    counts: Counts = field(default_factory=Counts)
    faults: tuple[VerifiedFault, ...] = ()
    checkers: Mapping[str, str] = field(default_factory=dict)
    timing_s: Mapping[str, float] = field(default_factory=dict)
    adequacy: Mapping[str, RuleEntry] = field(default_factory=dict)
    replicas: ReplicasSection = field(default_factory=ReplicasSection)
    timeline: TimelineSection = field(default_factory=TimelineSection)
    liveness: LivenessSection = field(default_factory=LivenessSection)
    metrics: MetricsSection = field(default_factory=MetricsSection)
    group: GroupSection = field(default_factory=GroupSection)
    situations: Mapping[str, SituationEntry] = field(default_factory=dict)
    reason_details: tuple[VerdictReason, ...] = ()
    loss_causes: tuple[LossCause, ...] = ()
    fingerprints: tuple[str, ...] = ()
    known_defects: tuple[DefectMatch, ...] = ()
    skipped_steps: tuple[SkippedStep, ...] = ()
    checked_shares: Mapping[str, float] = field(default_factory=dict)
    app: AppSection = field(default_factory=AppSection)
    mirror: MirrorSection = field(default_factory=MirrorSection)
    broker_exceptions: tuple[BrokerException, ...] = ()
    not_checked: Mapping[str, str] = field(default_factory=dict)
    possible_defects: tuple[DefectMatch, ...] = ()
    error_table: tuple[ErrorCell, ...] = ()

    @property
    def ruled_out(self) -> tuple[str, ...]:
        """The checkers that were skipped because the run's data has no suspect for them."""
        return tuple(self.adequacy.get("checkers-ran", {}).get("figures", {}).get("ruled_out", ()))

    def loss_cause_of(self, example: ViolationExample) -> LossCause | None:
        """Return the cause that a lost record is attributed to, if any."""
        cause_id = example.detail.get("cause_id")
        return next((cause for cause in self.loss_causes if str(cause.id) == cause_id), None)

    def to_json(self) -> dict[str, Any]:
        """Return the document of verdict.json (docs/reference/run-folder.md)."""
        document = {"schema": SCHEMA, **asdict(self), "verdict": self.verdict.name}
        for name, finding in self.anomalies.items():
            document["anomalies"][name] |= {
                "forbidden_count": finding.forbidden_count,
                "undecided_count": finding.undecided_count,
                "permitted_count": finding.permitted_count,
            }
        for name in ("group", "app", "mirror", "error_table"):
            if not document[name]:
                del document[name]
        return document

    @classmethod
    def read(cls, document: Mapping[str, Any]) -> "Report":
        """Parse a verdict.json document of any release, or raise `HistoryUnreadable`."""
        if document.get("schema") != SCHEMA:
            raise HistoryUnreadable(
                f"A report has the schema {SCHEMA}, this has {document.get('schema')!r}."
            )
        named = str(document.get("verdict"))
        if named not in Verdict.__members__:
            known = ", ".join(Verdict.__members__)
            raise HistoryUnreadable(f"Its verdict is {named!r}, which is none of {known}.")
        try:
            report = parse(cls, {**document, "verdict": Verdict[named]})
        except InvalidFieldsError as error:
            raise HistoryUnreadable(f"This is no report: {error}") from error
        return report if "reason_details" in document else _with_typed_records(report)


def _with_typed_records(report: Report) -> Report:
    """Add reasons and loss causes to a report that was stored with only their sentences."""
    examples = [example for finding in report.anomalies.values() for example in finding.examples]
    sentences = [text for example in examples if (text := example.detail.get("lost_by"))]
    causes = old_loss_causes(report.replicas.get("located", {}).get("causes"), sentences)
    ids = {cause.text: str(cause.id) for cause in causes}

    def linked(example: ViolationExample) -> ViolationExample:
        cause_id = ids.get(example.detail.get("lost_by", ""))
        if cause_id is None:
            return example
        return replace(example, detail={**example.detail, "cause_id": cause_id})

    forbidden = {name for name, finding in report.anomalies.items() if finding.forbidden}
    return replace(
        report,
        reason_details=old_reasons(report.reasons, forbidden),
        loss_causes=causes,
        anomalies={
            name: replace(finding, examples=tuple(map(linked, finding.examples)))
            for name, finding in report.anomalies.items()
        },
    )


def write_verdict(run_dir: Path, report: Report) -> Path:
    """Write verdict.json into the run's folder, atomically, and return its path."""
    path = run_dir / VERDICT
    write_atomically(path, canonical_json(report.to_json()))
    return path


def read_verdict(run_dir: RunDir) -> Report:
    """Read a run's verdict.json, without Spark.

    Raises:
        UsageError: the run has no verdict yet.
        HistoryUnreadable: verdict.json is corrupt.
    """
    verify = f"`kafka-chaos verify {shlex.quote(str(run_dir.path))}`"
    if not (run_dir.path / VERDICT).is_file():
        raise UsageError(f"{run_dir.path} has no verdict yet: {verify} gives it one.")
    document = run_dir.read_json(VERDICT)
    try:
        return Report.read(document)
    except HistoryUnreadable as error:
        raise HistoryUnreadable(
            f"{run_dir.path / VERDICT} cannot be read ({error}): {verify} writes it again."
        ) from error


def stored_verdict_name(run_dir: Path) -> str | None:
    """Return only the name of a run's verdict; None if verdict.json is missing or corrupt."""
    try:
        name = read_object(run_dir / VERDICT).get("verdict")
    except HistoryUnreadable:
        return None
    return None if name is None else str(name)
