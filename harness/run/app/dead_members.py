"""Removes the group members of instances that have exited, as their session timeout would."""

import time
from contextlib import suppress

from harness.core.errors import KafkaChaosError
from harness.core.grouping import by_key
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
        """After an exit, remove the members whose connection to their coordinator has closed."""
        if self._checked_s > self._app.instances.exited_s + _AFTER_EXIT_S:
            return
        self._checked_s = time.monotonic()
        dead = set(self._app.traffic().disconnected) - self._handled
        for group, own in by_key(dead, lambda member: member[0]).items():
            # If this fails, the run waits for the session timeout.
            with suppress(KafkaChaosError):
                self._app.remove_from(group, [member for _, member in own])
                self._handled.update(own)
