"""Creates the topics that a program names, where the brokers may not do that by themselves."""

from collections.abc import Callable
from contextlib import suppress

from harness.cluster.protocol.admin import Admin
from harness.cluster.protocol.hosted_topics import add_accepted
from harness.core.app.traffic import Traffic
from harness.core.cluster import TopicSpec
from harness.core.errors import ClusterBroken, UsageError


class NamedTopics:
    """Does for the run's prefix what `auto.create.topics.enable` does on a built-in cluster.

    The program's retry topic exists on the user's cluster, but not under the prefix.
    """

    def __init__(self, admin: Admin, traffic: Callable[[], Traffic], brokers: int) -> None:
        self._admin, self._traffic, self._copies = admin, traffic, min(3, brokers)
        self._known: set[str] = set()

    def create_missing(self) -> None:
        wanted = {name for name, may_create in self._traffic().topics.items() if may_create}
        if not wanted <= self._known:
            self._known |= self._admin.all_topic_names() or set()
        settings = (("min.insync.replicas", str(max(1, self._copies - 1))),)
        for name in sorted(wanted - self._known):
            topic = TopicSpec(
                name=name, partitions=1, replication_factor=self._copies, config=settings
            )
            with suppress(ClusterBroken):
                # The name is invalid, or the broker or the program has just created the topic.
                with suppress(UsageError):
                    add_accepted(self._admin, topic)
                self._known.add(name)
