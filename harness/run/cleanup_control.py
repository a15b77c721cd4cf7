"""Watches topics that remove records, and stops the removal before the final read.

Otherwise retention would empty the logs once the load has ended, and the cleaner would replace
segments while they are copied.
"""

from functools import partial

from harness.core.cluster import TopicSpec
from harness.core.errors import KafkaChaosError
from harness.journals.log_starts import LOG_STARTS
from harness.journals.topic_cleanup import TopicCleanup
from harness.run.context import RunContext
from harness.run.log_starts import LogStarts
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
    """Start the watchers, and register what has to be done after the load."""
    for topic in topics:
        if topic.record_bytes is None:
            continue
        cleanup = TopicCleanup.of(dict(topic.config))
        if cleanup.has_retention or topic.delete_records_s or cleanup.is_tiered:
            _watch_log_starts(topic, context)
        if cleanup.has_retention or cleanup.compacts or cleanup.is_tiered:
            context.after_load.append(partial(_stop_cleanup, topic, context))
        if cleanup.is_tiered:
            context.at_end.append(partial(_copy_remote, topic, context))


def _watch_log_starts(topic: TopicSpec, context: RunContext) -> None:
    journal = LOG_STARTS.open(context.run_dir.path)
    starts = LogStarts(context.cluster, topic, journal, context.seed)
    starts.sampler.start()
    if topic.delete_records_s:
        starts.deleter.start()

    def stop(watcher: Watcher) -> None:
        watcher.stop()
        context.note([watcher.failure] if watcher.failure else [])

    def finish() -> None:
        stop(starts.deleter)
        stop(starts.sampler)
        if not context.stop.is_set():
            starts.sample_replicas()
        journal.close()

    context.after_load.append(partial(stop, starts.deleter))
    context.at_end.append(finish)


def _stop_cleanup(topic: TopicSpec, context: RunContext) -> None:
    config = dict(topic.config)
    settings = {key: value for key, value in _STOPPED.items() if config.get(key, value) != value}
    try:
        context.cluster.alter_topic(topic.name, settings)
    except KafkaChaosError as error:
        context.note([f"The cleanup of {topic.name} was not stopped for the final read: {error}"])


def _copy_remote(topic: TopicSpec, context: RunContext) -> None:
    try:
        context.cluster.copy_remote_segments(topic.name)
    except (KafkaChaosError, OSError) as error:
        context.note([f"The remote segments of {topic.name} were not copied: {error}"])
