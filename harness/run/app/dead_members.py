"""Removes the group members of instances that have exited, as their session timeout would."""

import time
from contextlib import suppress

from harness.core.errors import KafkaChaosError
from harness.core.support.grouping import by_key
from harness.run.app.session import AppSession

_AFTER_EXIT_S = 1.5
"""The proxy has seen the connections of an instance close within this time."""


class DeadMembers:
    """Static members stay, since their restart does not wait. Transactions are never fenced."""

    def __init__(self, app: AppSession) -> None:
        self._app = app
        self._handled: set[tuple[str, str]] = set()
        self._checked_s = time.monotonic()

    def remove(self) -> None:
        """After an exit, remove the members whose connection has closed, or that were joining."""
        if self._checked_s > self._app.instances.exited_s + _AFTER_EXIT_S:
            return
        self._checked_s = time.monotonic()
        dead = {*self._app.traffic().disconnected, *self._of_no_instance()} - self._handled
        for group, own in by_key(dead, lambda member: member[0]).items():
            # If this fails, the run waits for the session timeout.
            with suppress(KafkaChaosError):
                self._app.evictions.remove_from(group, [member for _, member in own])
                self._handled.update(own)

    def _of_no_instance(self) -> list[tuple[str, str]]:
        """Return all dynamic members, if every instance has been down while they were listed."""
        app, numbers = self._app, range(self._app.spec.instances + 1)

        def starts_if_down() -> list[int] | None:
            is_down = all(app.instances.state(number) == "exited" for number in numbers)
            return [app.instances.starts(number) for number in numbers] if is_down else None

        if (starts := starts_if_down()) is None:
            return []
        traffic = app.traffic()
        # A member with an open connection belongs to another process, such as the feed.
        others = set(traffic.members) - set(traffic.disconnected)
        groups = {group for group, _ in traffic.members} - {group for group, _ in others}
        described = app.evictions.described_members
        members = [(group, each) for group in groups for each in described(group)]
        return members if starts_if_down() == starts else []
