"""samples.jsonl: high watermarks, log end offsets, ISR sizes and the brokers' clock.

Each value held at some moment between `asked_ns` and `answered_ns`, on the harness's clock.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal, TypeVar

from harness.journals.files import LinesFile
from harness.journals.records import optional


@dataclass(frozen=True, slots=True, kw_only=True)
class Sample:
    asked_ns: int
    answered_ns: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ClockSample(Sample):
    """The wall clock of the brokers' machine, in ns since 1970, and its monotonic clock."""

    sample: Literal["clock"] = "clock"
    host_ns: int
    monotonic_ns: int | None = optional()


@dataclass(frozen=True, slots=True, kw_only=True)
class PartitionSample(Sample):
    topic: str
    partition: int

    @property
    def topic_partition(self) -> tuple[str, int]:
        return self.topic, self.partition


@dataclass(frozen=True, slots=True, kw_only=True)
class WatermarkSample(PartitionSample):
    """A leader's high watermark. `leader_epoch` is None before Kafka 2.1."""

    sample: Literal["high-watermark"] = "high-watermark"
    offset: int
    leader_epoch: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaSample(PartitionSample):
    """A replica's log end offset and checkpointed high watermark, from the broker's files."""

    sample: Literal["replica"] = "replica"
    broker: int
    log_end: int
    high_watermark: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class IsrCountSample(PartitionSample):
    """The size of the ISR as a broker reports it; 0 if the broker does not know that it leads."""

    sample: Literal["isr-count"] = "isr-count"
    broker: int
    count: int


SAMPLES = LinesFile[Sample](
    "samples.jsonl",
    "a sample",
    (ClockSample, WatermarkSample, ReplicaSample, IsrCountSample),
    tag="sample",
)

_S = TypeVar("_S", bound=Sample)


def samples_of(kind: type[_S], samples: Iterable[Sample]) -> list[_S]:
    return [sample for sample in samples if isinstance(sample, kind)]
