"""An entry of the catalogue."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from harness.core.version import Versions, numbers
from harness.journals.verdict import ViolationExample
from verifiers.catalogue.evidence import Event, RunEvidence

Sign = Callable[[RunEvidence, ViolationExample], Event | None]
"""Returns the event of this run by which a defect caused one violation; None without evidence."""

JIRA = "https://issues.apache.org/jira/browse/"
KIPS = "https://cwiki.apache.org/confluence/display/KAFKA/Kafka+Improvement+Proposals"
LIBRDKAFKA = "https://github.com/confluentinc/librdkafka/issues/"

OWN_EVIDENCE = "The violation itself contains the evidence of its cause."


@dataclass(frozen=True, slots=True, kw_only=True)
class Defect:
    """A defect of Kafka or of a client.

    Attributes:
        id: an upstream id, or `finding-N` after its number in docs/results/findings.md. It never
            changes.
        finding: that number; 0 for a row of the table of old versions.
        of_client: the cause is in a client library or in its use, and not in the brokers.
        follows_from: the field of the contract, if any, whose low value has this intended effect.
        versions: the broker versions on which it can match.
        backports: the first release with the fix on each older branch within `versions`.
        of_protocol: an upgrade changes this behaviour only once it is finalized.
        link: the upstream report; empty if none is known.
        signs: by anomaly, as `name` for any kind or as `name(kind)`. Empty if the defect causes no
            violation that the evidence could attribute to it.
        stacks: the exceptions that brokers log because of it, each as the simple name of its class
            and a part of one of its innermost methods, or of its message. A search does not count
            them as leads.
        provoked_by: the dense faults that cause it in most runs with transactions.
        without_end: by anomaly, why its sign also fits a much later violation at other offsets.
        without_place: by anomaly, why it also fits one of another node, partition and client.
            Tests fail for a sign that does either without a reason here.
    """

    id: str
    finding: int = 0
    of_client: bool = False
    follows_from: str = ""
    title: str
    versions: Versions = field(default_factory=Versions)
    backports: tuple[str, ...] = ()
    of_protocol: bool = False
    link: str = ""
    advice: str
    signs: Mapping[str, Sign] = field(default_factory=dict)
    stacks: tuple[tuple[str, str], ...] = ()
    provoked_by: tuple[str, ...] = ()
    without_end: Mapping[str, str] = field(default_factory=dict)
    without_place: Mapping[str, str] = field(default_factory=dict)

    def sign_of(self, anomaly: str, kind: str) -> Sign | None:
        return self.signs.get(f"{anomaly}({kind})") or self.signs.get(anomaly)

    def affects(self, kafka: str) -> bool:
        """Return whether a version has the defect. An unknown one ("") has it only if all do."""
        if not kafka:
            return self.versions == Versions()
        release = numbers(kafka)
        fixes = (fix for fix in map(numbers, self.backports) if fix[:2] == release[:2])
        return kafka in self.versions and all(release < fix for fix in fixes)
