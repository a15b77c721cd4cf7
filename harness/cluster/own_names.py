"""The topics and groups that a run has on a cluster that the run did not create.

As a program, it is the command of the `HealGuard` that removes them after a killed harness.
"""

import json
import os
import sys
from collections.abc import Collection
from contextlib import suppress

from harness.cluster.gateway import OwnNames
from harness.cluster.protocol import kafka_python
from harness.cluster.protocol.admin import Admin
from harness.cluster.protocol.run_records import Groups, group_of, new_id, prefix_of
from harness.core.deployment.spec import NAME_PREFIX, ClusterSpec
from harness.core.errors import ClusterBroken, KafkaChaosError, UsageError
from harness.core.support.progress import Say
from harness.core.wait import occurs, pause
from harness.operations.heal_guard import HealGuard
from harness.security.access import Access

GROUP_SUFFIXES = ("-group", "-subscribers")
"""The workloads name their groups after their topic."""
_VARIABLE = "KC_OWN_NAMES"
_FOR_EVER_S = 10**8
_REMOVAL_S, _RETRY_S = 90.0, 0.5
"""A group cannot be deleted until the sessions of its members have ended."""
_CLIENTS_END_S = 3.0
"""The clients of a killed harness end by themselves. Until then, one could create a topic again."""


def choose_names(spec: ClusterSpec, admin: Admin, say: Say, run_id: str | None = None) -> OwnNames:
    """Return a new prefix. Raises UsageError if a topic that the program may read is missing."""
    if (topics := admin.all_topic_names()) is None:
        raise ClusterBroken("No broker lists the cluster's topics.")
    for topic in sorted(set(spec.readable_topics) - topics):
        raise UsageError(
            f"--app-may-read names {topic!r}, but the cluster has no such topic, or hides it from "
            "this user."
        )
    names = OwnNames(prefix=prefix_of(run_id or new_id()), readable=spec.readable_topics)
    say(f"The program's topics, groups and transactional ids get the prefix {names.prefix}")
    return names


def guard(access: Access, prefix: str) -> HealGuard:
    request = json.dumps([access.to_json(), prefix])
    return HealGuard([sys.executable, "-m", __name__], {_VARIABLE: request}, limit_s=_FOR_EVER_S)


def remove_own(access: Access, prefix: str, *, among: Collection[str] | None = None) -> None:
    """Delete the groups and topics with a prefix, and the run's record, or raise ClusterBroken.

    Unless the topics are known to be `among` some, all of the cluster's are listed. Kafka has no
    way to delete a transactional id. It expires, and so does an open transaction.
    """
    admin, left = Admin(access, scope=None if among is None else lambda: among), [f"{prefix}*"]
    record = group_of(prefix.removeprefix(NAME_PREFIX).removesuffix("-"))

    def is_removed() -> bool:
        with suppress(KafkaChaosError):
            if (listed := admin.all_topic_names()) is None:
                return False
            # With its topics gone, a member that lingers has nothing to commit.
            if topics := sorted(name for name in listed if name.startswith(prefix)):
                admin.delete_topics(topics)
            groups = []
            if Groups(list(admin.addresses().values()), access.security()).can_be_deleted():
                groups = kafka_python.delete_groups(access, (prefix, record))
            left[:] = *topics, *groups
        return not left

    if not occurs(
        is_removed,
        timeout_s=_REMOVAL_S,
        interval_s=_RETRY_S,
        what="the run's topics and groups to be deleted",
    ):
        raise ClusterBroken(f"These topics or groups could not be deleted: {', '.join(left)}.")


def remove_groups_of(
    groups: Groups, run_id: str, topics: Collection[str], *, patience_s: float = 0.0
) -> None:
    """Delete a workload's groups and its record. One that stays has no offsets left, and expires.

    A group with an offset for another topic is someone else's.
    """
    if not groups.can_be_deleted():
        return
    left = [*(topic + suffix for topic in topics for suffix in GROUP_SUFFIXES), group_of(run_id)]

    def is_settled(group: str) -> bool:
        with suppress(OSError):
            return not groups.offsets(group).keys() <= set(topics) or groups.delete(group)
        return False

    def are_settled() -> bool:
        left[:] = [group for group in left if not is_settled(group)]
        return not left

    what = "the members of the run's groups to expire"
    occurs(are_settled, timeout_s=patience_s, interval_s=_RETRY_S, what=what)


def main() -> int:
    access, prefix = json.loads(os.environ[_VARIABLE])
    pause(_CLIENTS_END_S)
    with suppress(KafkaChaosError):
        remove_own(Access.read(access), prefix)
        return 0
    return 1


if __name__ == "__main__":
    # librdkafka's cleanup can wait for a paused broker.
    os._exit(main())
