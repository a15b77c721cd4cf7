"""How far a group has got, while the harness waits for it to reach the end of its topic."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol

from harness.cluster.protocol.admin import Admin
from harness.core.workload import Grouped


class GroupProgress(Protocol):
    """The positions of a consumer group or a share group."""

    @property
    def stuck_after_s(self) -> float:
        """The time without activity after which the group counts as stuck."""

    @property
    def activity(self) -> int:
        """A counter that shows work which does not move a position."""

    def positions(self, ends: Mapping[int, int | None]) -> Mapping[int, int]:
        """Return each partition's first unfinished offset; empty if the coordinator is silent.

        `ends` has the end offset of every partition, or None while it is unknown.
        """


@dataclass(frozen=True, slots=True)
class CommittedOffsets:
    """The progress of a consumer group."""

    admin: Admin
    workload: Grouped
    activity: int = 0

    @property
    def stuck_after_s(self) -> float:
        """The workload's limit."""
        return self.workload.stuck_after_s

    def positions(self, ends: Mapping[int, int | None]) -> Mapping[int, int]:
        return self.admin.group_offsets(self.workload.group, self.workload.topic, sorted(ends))
