"""Notices an instance that stays up, but has left its group while the others do its work."""

import math
import time
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress

from harness.core.errors import KafkaChaosError

_EVERY_S = 1.0
_GAP_S = 10.0
"""After this long without a sample, the instance may have been back in between."""
SILENT_S = 6.0
"""A member sends a request within this time: a heartbeat comes every 3 or 5 s by default."""
_OF_CONNECT = "connect-"
"""The members of such a group are tasks, which may stay unassigned for five minutes."""


class MemberWatch:
    """Compares the number of a group's members with the number that it had in the baseline.

    The group must lack the share of a whole instance. If each instance can still have a member, the
    program may have scaled down, so the connections of one instance must also have fallen silent.
    A group with a standby instance has no member for it in the baseline either.

    Attributes:
        group: the group that lacked members in the latest sample; empty if none did.
    """

    def __init__(
        self,
        describe: Callable[[str], Collection[str]],
        reading: Callable[[], Iterable[str]],
        joined: Callable[[], int],
        instances: int,
        has_silent_instance: Callable[[], bool],
    ) -> None:
        """`reading` names the groups of the inputs. `joined` counts the instances old enough."""
        self.group = ""
        self._describe, self._reading, self._joined = describe, reading, joined
        self._has_silent_instance = has_silent_instance
        self._counts: dict[str, tuple[int, float]] = {}
        self._instances = instances
        self._at_first: dict[str, set[str]] = {}
        self._shares: dict[str, int] = {}
        self._asked_s = self._sampled_s = self._since_s = -math.inf

    def begin_baseline(self, groups: Iterable[str]) -> None:
        if self._instances > 1:
            own = (group for group in groups if not group.startswith(_OF_CONNECT))
            self._at_first = {group: self._members(group) or set() for group in own}

    def end_baseline(self) -> None:
        """Divide the members that each group has had throughout between the instances."""
        self._shares = {
            group: len(members & (self._members(group) or set())) // self._instances
            for group, members in self._at_first.items()
        }

    def forget(self) -> None:
        """Discard the samples, because the instances are restarted."""
        self.group = ""

    def is_complete(self) -> bool:
        """Return False while a group lacks the members of an instance."""
        now_s = time.monotonic()
        if self.group and now_s < self._asked_s + _EVERY_S:
            return False
        others = min(self._instances, self._joined()) - 1
        watched = sorted(g for g in set(self._reading()) if others * self._shares.get(g, 0) > 0)
        members = {group: self._members(group) for group in watched}
        self._asked_s = time.monotonic()
        if self.lacking_s() is not None and members.get(self.group, ()) is None:
            return False
        # An empty group may have been that of one instance, which has taken another.
        lacking = (g for g, own in members.items() if own and self._lacks(g, len(own), others))
        group = next(lacking, "")
        if group != self.group or now_s > self._sampled_s + _GAP_S:
            self._since_s = now_s
        self.group, self._sampled_s = group, self._asked_s
        return not group

    def _lacks(self, group: str, count: int, others: int) -> bool:
        """Return whether `count` members may all belong to the `others`, and none to one more."""
        if self._counts.get(group, (0, 0.0))[0] != count:
            self._counts[group] = count, time.monotonic()
        if count <= others or count > others * self._shares[group]:
            return count <= others
        is_new = time.monotonic() < self._counts[group][1] + SILENT_S + _EVERY_S
        return is_new or self._has_silent_instance()

    def lacking_s(self) -> float | None:
        """Return for how long `group` has lacked members; None if it is not known to lack any."""
        is_current = self.group and time.monotonic() < self._sampled_s + _GAP_S
        return self._sampled_s - self._since_s if is_current else None

    def _members(self, group: str) -> set[str] | None:
        with suppress(KafkaChaosError):
            return set(self._describe(group))
        return None
