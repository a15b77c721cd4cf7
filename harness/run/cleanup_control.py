"""Watches topics that remove records, and stops the removal before the final read.

Otherwise retention would empty the logs once the load has ended, and the cleaner would replace
segments while they are copied.
"""

from dataclasses import dataclass

from harness.core.cluster import TopicSpec
from harness.core.errors import KafkaChaosError
from harness.journals.log_starts import LOG_STARTS
from harness.journals.topic_cleanup import TopicCleanup
from harness.run.context import RunContext
from harness.run.log_starts import LogStarts
from harness.run.parts import RunPart
from harness.run.watcher import Watcher

_STOPPED = {
    "retention.ms": "-1",
    "retention.bytes": "-1",
    "local.retention.ms": "-2",
    "local.retention.bytes": "-2",
    "min.cleanable.dirty.ratio": "1.0",
    "max.compaction.lag.ms": str(2**63 - 1),
}
"""The value at which each setting removes nothing more."""


def control_cleanup(topics: tuple[TopicSpec, ...], context: RunContext) -> None:
    """Start the watchers, and add the parts that act after the load."""
    for topic in topics:
        if topic.record_bytes is None:
            continue
        cleanup = TopicCleanup.of(dict(topic.config))
        if cleanup.has_retention or topic.delete_records_s or cleanup.is_tiered:
            context.parts.add(_LogStartWatch(topic, context))
        if cleanup.has_retention or cleanup.compacts or cleanup.is_tiered:
            context.parts.add(_CleanedTopic(topic, context, is_tiered=cleanup.is_tiered))


class _LogStartWatch(RunPart):
    """Samples a topic's log start offsets, and deletes records while the load runs."""

    def __init__(self, topic: TopicSpec, context: RunContext) -> None:
        self._context = context
        self._journal = LOG_STARTS.open(context.run_dir.path)
        self._starts = LogStarts(context.cluster, topic, self._journal, context.seed)
        self._starts.sampler.start()
        if topic.delete_records_s:
            self._starts.deleter.start()

    def after_load(self) -> None:
        self._stop(self._starts.deleter)

    def close(self) -> None:
        self._stop(self._starts.deleter)
        self._stop(self._starts.sampler)
        if not self._context.stop.is_set():
            self._starts.sample_replicas()
        self._journal.close()

    def _stop(self, watcher: Watcher) -> None:
        watcher.stop()
        self._context.note([watcher.failure] if watcher.failure else [])


@dataclass(frozen=True)
class _CleanedTopic(RunPart):
    """Stops the brokers' cleanup of a topic after the load, and copies its remote segments."""

    topic: TopicSpec
    context: RunContext
    is_tiered: bool

    def after_load(self) -> None:
        name, config = self.topic.name, dict(self.topic.config)
        settings = {
            key: value for key, value in _STOPPED.items() if config.get(key, value) != value
        }
        try:
            self.context.cluster.alter_topic(name, settings)
        except KafkaChaosError as error:
            self.context.note(
                [f"The cleanup of {name} was not stopped for the final read: {error}"]
            )

    def close(self) -> None:
        if not self.is_tiered:
            return
        name = self.topic.name
        try:
            self.context.cluster.copy_remote_segments(name)
        except (KafkaChaosError, OSError) as error:
            self.context.note([f"The remote segments of {name} were not copied: {error}"])
