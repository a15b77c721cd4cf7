"""Looks for missing inputs in the program's other topics, such as a retry topic."""

import time
from collections.abc import Iterator, Sequence

from harness.app_records.finder import IdFinder
from harness.cluster.protocol.admin import Admin
from harness.core.app.model import AppSpec
from harness.core.errors import ClusterBroken
from harness.core.support.grouping import by_key
from harness.journals.app import AppPending, Unreplicated
from harness.run.app.topic_reader import TopicReader
from harness.run.context import RunContext

_METADATA_S = 15.0


class OtherTopics:
    """The topics besides the input, the outputs, and those that are not the run's."""

    def __init__(self, spec: AppSpec, context: RunContext, admin: Admin) -> None:
        self._context, self._admin = context, admin
        self._excluded = {*spec.tables, *spec.readable_topics}

    def pending(
        self, groups: Sequence[str], arrived: int, finder: IdFinder
    ) -> Iterator[AppPending]:
        """Yield the ids in each topic that none of the groups has committed past.

        A compacted topic holds state. One that has most of the `arrived` inputs is a copy, or a
        regular stage of the program. Neither explains why some inputs are late.

        Raises:
            KafkaChaosError: a topic could not be read.
        """
        places = [p for p in self._partitions() if p[0] not in self._excluded]
        topics = {
            topic: [number for _, number in own]
            for topic, own in by_key(places, lambda place: place[0]).items()
            if not topic.startswith("__")
            and self._admin.topic_config(topic).get("cleanup.policy") != "compact"
        }
        # Offsets first: an id that moves on meanwhile is then found in at least one topic.
        commits = {
            topic: [self._admin.group_offsets(group, topic, numbers) for group in groups]
            for topic, numbers in topics.items()
        }
        for topic, numbers in topics.items():
            records = self._read(topic, numbers, finder)
            unconsumed = {
                value
                for partition, offset, value in records
                if all(offsets.get(partition, 0) <= offset for offsets in commits[topic])
            }
            if unconsumed and len({value for _, _, value in records}) < arrived / 2:
                yield AppPending(
                    time_ns=time.monotonic_ns(), topic=topic, values=tuple(sorted(unconsumed))
                )

    def unreplicated(self) -> Unreplicated:
        """Return the topics with one replica, which on a single broker would be all of them."""
        context = self._context
        is_listed = context.cluster.brokers[1:]
        states = self._admin.partitions(timeout_s=_METADATA_S) if is_listed else {}
        topics = {topic for (topic, _), state in states.items() if len(state.replicas) == 1}
        return Unreplicated(
            time_ns=time.monotonic_ns(),
            topics=tuple(sorted(topics - self._excluded)),
            replaced=context.replaced_unreplicated,
        )

    def _partitions(self) -> list[tuple[str, int]]:
        if not (partitions := self._admin.partitions(timeout_s=_METADATA_S)):
            raise ClusterBroken("No broker listed the topics.")
        return list(partitions)

    def _read(
        self, topic: str, numbers: Sequence[int], finder: IdFinder
    ) -> list[tuple[int, int, int]]:
        """Return the partition, offset and value of each id in a topic."""
        reader, known = TopicReader(topic, self._context), self._context.cluster.log_ends(topic)
        records = [
            (message.partition() or 0, message.offset() or 0, value)
            for message in reader.read({number: known.get(number, 1 << 62) for number in numbers})
            for value in finder.in_record(message)
        ]
        if reader.stalled:
            raise ClusterBroken(f"The topic {topic} could not be read to its end.")
        return records
