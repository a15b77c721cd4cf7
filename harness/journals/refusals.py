"""cluster/refusals.jsonl: how many batches each broker has rejected for a wrong checksum."""

from dataclasses import dataclass

from harness.journals.files import LinesFile


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerRefusals:
    """A broker's count since its process started at `started_ms`, in ms since 1970.

    It is None before Kafka 2.4, or if the broker did not respond, as `why` then says.
    """

    node: int
    started_ms: int | None = None
    batches: int | None = None
    why: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class RefusalsSample:
    """The counts of all brokers. The first sample is taken before the load."""

    asked_ns: int
    brokers: tuple[BrokerRefusals, ...]


REFUSALS = LinesFile("cluster/refusals.jsonl", "a count of rejected batches", (RefusalsSample,))
