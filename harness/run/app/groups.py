"""Describes the members of the program's groups, whatever their protocol."""

from collections.abc import Callable

from harness.cluster.protocol.admin import Admin
from harness.cluster.protocol.consumer_groups import consumer_membership
from harness.cluster.protocol.kafka_python import classic_membership
from harness.core.app.model import AppSpec
from harness.core.app.traffic import Membership, Traffic
from harness.core.errors import KafkaChaosError
from harness.run.app.commits import MAX_GROUPS, CommitWatch
from harness.security.access import Access


class Groups:
    """Only the program's requests show the members of share groups and streams groups."""

    def __init__(
        self,
        spec: AppSpec,
        access: Access,
        admin: Admin,
        commits: CommitWatch,
        traffic: Callable[[], Traffic],
    ) -> None:
        self._spec, self._access, self._admin = spec, access, admin
        self._commits, self._traffic = commits, traffic
        self._assigned: set[str] = set()

    def reading(self) -> set[str]:
        """Return the groups that have committed an input, or have been assigned one."""
        return {*self._commits.committing, *self._assigned}

    def describe(self, group: str) -> Membership:
        """Return the members of one group, or raise KafkaChaosError."""
        described = (
            classic_membership(self._access, group)
            or consumer_membership(self._admin.addresses().values(), self._access.security(), group)
            or Membership()
        )
        if any(topic == self._spec.input for own in described.members.values() for topic, _ in own):
            self._assigned.add(group)
        return described

    def membership(self) -> Membership:
        try:
            groups = [self.describe(group) for group in self._commits.groups[-MAX_GROUPS:]]
        except KafkaChaosError:
            return Membership(is_stable=False)
        members = dict.fromkeys(self._traffic().other_members, frozenset[tuple[str, int]]())
        for group in groups:
            members |= group.members
        return Membership(members=members, is_stable=all(group.is_stable for group in groups))
