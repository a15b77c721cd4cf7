"""Typed records in `verdict.json` of why a run is not VALID and why records were lost."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from harness.journals.records import optional


class ReasonCode(StrEnum):
    """The kinds of reason for a verdict other than VALID. The values are stored in JSON."""

    FORBIDDEN_ANOMALY = "forbidden-anomaly"
    UNDECIDED_ANOMALY = "undecided-anomaly"
    OWN_CLIENT_DEFECT = "own-client-defect"
    RUN_INCOMPLETE = "run-incomplete"
    RUN_PROBLEM = "run-problem"
    NO_FAULT = "no-fault"
    NO_FAULT_CONFIRMED = "no-fault-confirmed"
    FAULT_FAILED = "fault-failed"
    FAULT_NOT_INJECTED = "fault-not-injected"
    INJECTION_UNCONFIRMED = "injection-unconfirmed"
    FAULT_NOT_HEALED = "fault-not-healed"
    HEAL_UNCONFIRMED = "heal-unconfirmed"
    NO_FAULT_EFFECT = "no-fault-effect"
    GROUP_EVIDENCE = "group-evidence"
    RULE_BROKEN = "rule-broken"
    REPLICAS_NOT_COMPARED = "replicas-not-compared"
    CONTROL_NOT_TRIGGERED = "control-not-triggered"
    LANE = "lane"
    UNCLASSIFIED = "unclassified"
    """Read from a file that stored only the sentence."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VerdictReason:
    """One reason why a run is not VALID. Fields that do not apply are None.

    Attributes:
        text: for display only; the wording may change in any release.
        rule: the name of the broken adequacy rule.
        brokers: the brokers that the fault hit.
        at_s: the first violation, or the injection, in seconds since the start of the load.
        kafka: in a run with an upgrade, the version of the brokers at the first violation. It is
            "old and new" if they were mixed, or if the time is unknown.
    """

    code: ReasonCode
    text: str
    anomaly: str | None = None
    rule: str | None = None
    fault_id: str | None = None
    brokers: tuple[int, ...] = ()
    at_s: float | None = None
    kafka: str | None = optional()


class LossCode(StrEnum):
    """The kinds of event that can lose an acknowledged record. The values are stored in JSON."""

    LEADER_CHANGE = "leader-change"
    LAST_KNOWN_LEADER = "last-known-leader"
    TRUNCATION = "truncation"
    ACKS_0 = "acks-0"
    CONNECTION_CLOSED = "connection-closed"
    UNCLASSIFIED = "unclassified"
    """Read from a file that stored only a sentence, in an unknown form."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LossCause:
    """An event that can lose acknowledged records. Fields that do not apply are None.

    Attributes:
        id: unique within the run; a lost record refers to it as `cause_id` in its detail.
        count: the number of lost records attributed to it.
        at_s: seconds since the start of the load.
        until_s: when the fault was healed (acks-0).
        broker: the old leader, the last known leader, the broker whose log was truncated, or the
            one whose connection was closed.
        new_leader: None also if the partition was left without a leader.
        offset: where the log was truncated, or where the next leader's log continues.
        fault: the name of the fault behind the event.
        text: for display only; rendered from the other fields unless it is given.
    """

    code: LossCode
    id: int = 0
    count: int = 0
    at_s: float | None = None
    until_s: float | None = None
    topic: str | None = None
    partition: int | None = None
    broker: int | None = None
    new_leader: int | None = None
    offset: int | None = None
    fault: str | None = None
    fault_id: str | None = None
    fault_brokers: tuple[int, ...] = ()
    text: str = ""

    def __post_init__(self) -> None:
        """Render the text."""
        if not self.text and self.at_s is not None:
            object.__setattr__(self, "text", self._render())

    @property
    def summary(self) -> str:
        """The count and the cause as a sentence."""
        return f"{self.count:,} record{'s' * (self.count != 1)} lost: {self.text}."

    def _render(self) -> str:
        log = self.topic if self.partition is None else f"{self.topic}-{self.partition}"
        at = f"at {self.at_s:.1f} s"
        if self.code is LossCode.ACKS_0:
            until = "" if self.until_s is None else f" until {self.until_s:.1f} s"
            return f"acks=0, and {self._fault()} was active from {self.at_s:.1f} s{until}"
        if self.code is LossCode.CONNECTION_CLOSED:
            if self.broker is None:
                return f"acks=0, and the producer exited {at}"
            return f"acks=0, and the producer's connection to broker {self.broker} was closed {at}"
        if self.code is LossCode.TRUNCATION:
            actor = self._fault() if self.fault else f"broker {self.broker}"
            to_offset = "" if self.offset is None else f" to offset {self.offset:,}"
            return f"{actor} truncated {log}{to_offset} {at}"
        if self.code is LossCode.LAST_KNOWN_LEADER:
            event = (
                f"broker {self.broker} became the leader of {log} {at}, although it was neither in "
                "the ISR nor an eligible leader replica"
            )
        elif self.new_leader is None:
            event = f"{log} lost its leader, broker {self.broker}, {at}"
        else:
            event = (
                f"leadership of {log} moved from broker {self.broker} to broker {self.new_leader} "
                f"{at}"
            )
        if self.fault:
            event += f", during {self._fault()}"
        if self.offset is not None:
            event += f". The new leader's log continues at offset {self.offset:,}"
        return event

    def _fault(self) -> str:
        return fault_text(str(self.fault), self.fault_id, self.fault_brokers)


def fault_text(name: str, fault_id: str | None, brokers: Sequence[int] = ()) -> str:
    """Return a fault as "fault 2 (broker_kill on broker 3)". An operation has no brokers."""
    if brokers:
        name += f" on broker{'s' * (len(brokers) > 1)} {' and '.join(map(str, brokers))}"
    return name if fault_id is None else f"fault {fault_id} ({name})"
