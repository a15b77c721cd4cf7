"""Notices an instance that stays up, but has left its group while the others do its work."""

import math
import time
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress

from harness.core.errors import KafkaChaosError

_EVERY_S = 1.0
_GAP_S = 10.0
"""After this long without a sample, the instance may have been back in between."""
_OF_CONNECT = "connect-"
"""The members of such a group are tasks, which may stay unassigned for five minutes."""


class MemberWatch:
    """Compares the number of a group's members with that of the instances that should have one.

    A member cannot be told from another, so only fewer members than instances prove that one is
    missing. An instance may be a standby, so the baseline must have shown a member for each.

    Attributes:
        group: the group that lacked a member in the latest sample; empty if none did.
    """

    def __init__(
        self,
        describe: Callable[[str], Collection[str]],
        committing: Callable[[], Iterable[str]],
        started_s: Callable[[], Iterable[float]],
        instances: int,
    ) -> None:
        """`started_s` returns the start of each running instance that has had time to join."""
        self.group = ""
        self._describe, self._committing, self._started_s = describe, committing, started_s
        self._instances = instances
        self._at_first: dict[str, set[str]] = {}
        self._full: set[str] = set()
        self._sampled_s = self._since_s = self._excused_s = -math.inf

    def begin_baseline(self, groups: Iterable[str]) -> None:
        if self._instances > 1:
            own = (group for group in groups if not group.startswith(_OF_CONNECT))
            self._at_first = {group: self._members(group) or set() for group in own}

    def end_baseline(self) -> None:
        """Watch the groups that have had the same members throughout, and enough of them."""
        self._full = {
            group
            for group, members in self._at_first.items()
            if len(members & (self._members(group) or set())) >= self._instances
        }

    def excuse(self) -> None:
        """Permit the instances that run now to stay out of their groups."""
        self._excused_s = time.monotonic()

    def forget(self) -> None:
        """Discard the samples, because the instances are restarted."""
        self.group = ""

    def is_complete(self) -> bool:
        """Return False while a group has fewer members than there are instances."""
        now_s = time.monotonic()
        if self.group and now_s < self._sampled_s + _EVERY_S:
            return False
        expected = min(self._instances, sum(s > self._excused_s for s in self._started_s()))
        groups = sorted(self._full.intersection(self._committing())) if expected > 1 else []
        described = ((group, self._members(group)) for group in groups)
        group = next((g for g, own in described if own is not None and len(own) < expected), "")
        if group != self.group or now_s > self._sampled_s + _GAP_S:
            self._since_s = now_s
        self.group, self._sampled_s = group, time.monotonic()
        return not group

    def lacking_s(self) -> float | None:
        """Return for how long `group` has lacked a member; None if it is not known to lack one."""
        is_current = self.group and time.monotonic() < self._sampled_s + _GAP_S
        return self._sampled_s - self._since_s if is_current else None

    def _members(self, group: str) -> set[str] | None:
        with suppress(KafkaChaosError):
            return set(self._describe(group))
        return None
