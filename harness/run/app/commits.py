"""Finds the program's consumer groups, and samples their offsets in the input topic."""

import time
from collections.abc import Callable
from contextlib import suppress
from itertools import product

from harness.cluster.admin import Admin
from harness.cluster.kafka_python import group_ids
from harness.core.app import FEED, AppSpec
from harness.core.errors import KafkaChaosError
from harness.journals.app import AppCommits, AppEvent
from harness.security.access import Access

_REQUEST_S = 2.0
_LIST_EVERY_S = 10.0
MAX_GROUPS = 20
"""Each group needs its own client. A program that takes a new group at every start has many."""


class CommitWatch:
    """`groups` are the groups that have appeared since the watch was created, oldest first."""

    def __init__(
        self, access: Access, admin: Admin, spec: AppSpec, record: Callable[[AppEvent], None]
    ) -> None:
        self.groups: list[str] = []
        self._access, self._spec, self._record = access, spec, record
        self._admin = admin
        self._offsets: dict[tuple[str, str], dict[int, int]] = {}
        self._listed_s = 0.0
        self._others: set[str] = set()
        with suppress(KafkaChaosError):
            self._others = set(group_ids(access))

    def sample(self) -> None:
        """Journal the offsets that have changed. A broker that does not respond is skipped."""
        if not self._offsets or time.monotonic() > self._listed_s + _LIST_EVERY_S:
            self.list_groups()
        if self._spec.input == FEED:
            return
        for group, topic in product(self.groups[:MAX_GROUPS], self._spec.inputs):
            offsets = self._admin.group_offsets(
                group, topic, range(self._spec.partitions), timeout_s=_REQUEST_S
            )
            if offsets and offsets != self._offsets.get((group, topic)):
                self._offsets[group, topic] = offsets
                now_ns, other = time.monotonic_ns(), None if topic == self._spec.input else topic
                self._record(AppCommits(time_ns=now_ns, group=group, offsets=offsets, topic=other))

    def list_groups(self) -> None:
        self._listed_s = time.monotonic()
        with suppress(KafkaChaosError):
            listed = sorted(set(group_ids(self._access)) - self._others)
            self.groups = list(dict.fromkeys([*self.groups, *listed]))

    def may_get_again(self, place: tuple[str, int], offset: int | None) -> bool:
        """Return whether the program has a group, and has not committed past an input."""
        topic, partition = place
        committed = (self._offsets.get((g, topic), {}).get(partition, -1) for g in self.groups)
        return offset is not None and bool(self.groups) and max(committed) <= offset

    @property
    def committing(self) -> list[str]:
        """The groups that have committed an offset of the input topic."""
        return [group for group, topic in self._offsets if topic == self._spec.input]
