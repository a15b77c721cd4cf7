"""Removes the program's members from their groups, as their session timeout would."""

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from harness.cluster.protocol.kafka_python import group_members, remove_members
from harness.core.app.traffic import Traffic
from harness.core.errors import KafkaChaosError
from harness.core.support.grouping import by_key
from harness.journals.app import AppEvent, MembersRemoved
from harness.security.access import Access


@dataclass(frozen=True, slots=True)
class Evictions:
    """Each removal is journalled with `record`."""

    access: Access
    record: Callable[[AppEvent], None]

    def remove_seen(self, traffic: Traffic, per_group: int | None) -> int:
        """Remove members from each group in the program's traffic, and return their number."""
        count = 0
        # The newest come last. An older id may be one that its consumer no longer uses.
        connected = [each for each in reversed(traffic.members) if each not in traffic.disconnected]
        by_group = by_key(connected, lambda member: member[0])
        for group in dict.fromkeys(group for group, _ in traffic.members):
            own = self.described_members(group) or [each for _, each in by_group.get(group, ())]
            with suppress(KafkaChaosError):
                count += len(self.remove_from(group, own[:per_group])) if own else 0
        return count

    def described_members(self, group: str) -> list[str]:
        """The proxy does not know the id of a member whose first JoinGroup has no response yet."""
        with suppress(KafkaChaosError):
            members = group_members(self.access, group)
            return [member for member, is_static in members.items() if not is_static]
        return []

    def remove_from(self, group: str, members: Sequence[str]) -> tuple[str, ...]:
        """Remove members from a group, and return those that were still in it."""
        if removed := remove_members(self.access, group, members):
            self.record(MembersRemoved(time_ns=time.monotonic_ns(), group=group, members=removed))
        return removed
