"""The groups' offsets for which MirrorMaker owes a checkpoint."""

import time
from collections.abc import Callable, Mapping, Sequence

from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.errors import WaitTimeout
from harness.journals.mirror import CheckpointDue, MirrorEvent
from harness.run.mirror.formats import now_ms
from harness.run.mirror.groups import AHEAD, CURRENT, GROUPS, LAGGING, Groups, Place


class DueOffsets:
    """What a release can translate depends on where the source was when the tasks last started.

    Attributes:
        task_starts: how many starts had happened when those ends were taken.
    """

    def __init__(
        self,
        source: KafkaCluster,
        topics: Sequence[str],
        groups: Groups,
        record: Callable[[MirrorEvent], None],
    ) -> None:
        self._source, self._topics, self._groups, self._record = source, topics, groups, record
        self.task_starts = 0
        self._ends: dict[Place, int] = {}

    def note_starts(self, task_starts: int) -> None:
        """Call this once the tasks of that many starts have been seen to work."""
        if task_starts == self.task_starts:
            return
        ends_by_topic = {topic: self._source.stable_ends(topic) for topic in self._topics}
        if all(ends_by_topic.values()):
            self.task_starts = task_starts
            self._ends = {(t, n): end for t, own in ends_by_topic.items() for n, end in own.items()}

    def catch_up(self, topics: Sequence[str]) -> None:
        """Move the groups that follow these topics past the last start.

        After a kill, MirrorMaker repeats records, and then drops the earlier syncs. No release can
        translate the offsets of a group while it stays behind them.
        """
        for group in (AHEAD, CURRENT, LAGGING):
            self._groups.commit(group, {p: end for p, end in self._ends.items() if p[0] in topics})

    def record_group(self, group: str, await_rounds: Callable[[], bool]) -> None:
        """Record the offsets of a group that are all known to follow the last start."""
        offsets, since_ms = self._groups.latest(group), now_ms()
        if await_rounds():
            self._write(group, offsets, since_ms, {})

    def record_all(self, await_rounds: Callable[[], bool]) -> None:
        """Record the offsets of every group, or raise WaitTimeout or ClusterBroken."""
        offsets_by_group = {group: self._groups.latest(group) for group in GROUPS}
        for group, offsets in offsets_by_group.items():
            # The outcome of an earlier commit may be unknown.
            self._groups.commit(group, offsets)
        since_ms = now_ms()
        if not await_rounds():
            raise WaitTimeout("MirrorMaker did not write several rounds of them without a restart.")
        for group, offsets in offsets_by_group.items():
            self._write(group, offsets, since_ms, self._ends)

    def _write(
        self, group: str, offsets: Mapping[Place, int], since_ms: int, ends: Mapping[Place, int]
    ) -> None:
        for (topic, partition), offset in offsets.items():
            self._record(
                CheckpointDue(
                    time_ns=time.monotonic_ns(),
                    since_ms=since_ms,
                    group=group,
                    topic=topic,
                    partition=partition,
                    offset=offset,
                    precedes_start=offset < ends.get((topic, partition), 0),
                )
            )
