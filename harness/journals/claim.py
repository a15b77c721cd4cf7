"""claim.json: the outcome of the claim that a run tested."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import Any

from harness.journals.files import JsonFile
from harness.journals.parsing import as_unreadable, parse
from harness.journals.run_dir import SCHEMA


class Outcome(StrEnum):
    """The result of a claim on one version of Kafka."""

    CONFIRMED = "CONFIRMED"
    """The run shows what was expected of this version."""
    REFUTED = "REFUTED"
    """The run shows the opposite."""
    UNKNOWN = "UNKNOWN"
    """A precondition was not met, or not everything could be checked."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClaimResult:
    """The contents of claim.json in a run folder.

    `metadata`, `run` and `started_utc` are empty if there was no run.

    Attributes:
        expected: the behaviour expected of this version; None if the claim does not apply to it.
        words: what the run showed.
        metadata: "kraft" or "zookeeper".
        seconds: the duration, including verification.
        located: lost records found on the brokers' disks and in their logs; see run-folder.md.
        facts: the values that the script recorded, by name.
        varied: the settings that differ from the claim's. A varied run does not test the claim.
        stopped: whether a signal ended the run early.
    """

    claim: str
    number: int
    sentence: str
    source: str
    kafka: str
    expected: str | None
    outcome: Outcome
    words: str
    metadata: str = ""
    run: str = ""
    started_utc: str = ""
    seconds: float = 0.0
    anomalies: Mapping[str, int] = field(default_factory=dict)
    located: Any = None
    facts: Mapping[str, list[Any]] = field(default_factory=dict)
    varied: Mapping[str, str] = field(default_factory=dict)
    stopped: bool = False

    def __str__(self) -> str:
        return f"{self.outcome}: {self.words}"

    @property
    def settings(self) -> dict[str, Any]:
        return {"claim": self.claim, "kafka": self.kafka}

    def document(self) -> dict[str, Any]:
        return {"schema": SCHEMA, **asdict(self)}

    @classmethod
    def read(cls, document: Mapping[str, Any]) -> "ClaimResult":
        with as_unreadable(f"{document} is not the result of a claim"):
            return parse(cls, document)


CLAIM = JsonFile("claim.json", "is not the result of a claim", ClaimResult)
