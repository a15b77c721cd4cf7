"""timeline.jsonl and internal-timeline.jsonl: the polled leaders and ISRs."""

from dataclasses import dataclass

from harness.journals.files import LinesFile
from harness.journals.records import optional


@dataclass(frozen=True, slots=True, kw_only=True)
class PolledState:
    """A partition's state, first seen at `time_ns`. The last four need ZooKeeper or a lane.

    Attributes:
        replicas: empty in the folders of the first release.
        version: of the znode. Nothing changed between two responses with the same version.
        asked_ns: the request that first returned this state.
        held_ns: the last request that returned the previous state.
    """

    time_ns: int
    topic: str
    partition: int
    leader: int | None
    isr: tuple[int, ...]
    replicas: tuple[int, ...] = ()
    version: int | None = optional()
    leader_epoch: int | None = optional("version")
    asked_ns: int | None = optional("version")
    held_ns: int | None = optional("version")

    @property
    def topic_partition(self) -> tuple[str, int]:
        return self.topic, self.partition


TIMELINE = LinesFile("timeline.jsonl", "a partition's state", (PolledState,))

INTERNAL_TIMELINE = LinesFile("internal-timeline.jsonl", "a partition's state", (PolledState,))
"""The states of the internal topics. Under KRaft, the metadata log has them instead."""
