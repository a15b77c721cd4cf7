"""Whether the effective settings of a run's topics let Kafka delete records during the run."""

import math
from collections.abc import Mapping
from typing import Any

from harness.journals.run_info import TopicInfo
from verifiers.run_folder.folder import RunInput

_KEEP_EVERYTHING = {"retention.ms": "-1", "retention.bytes": "-1", "cleanup.policy": "delete"}
"""What the built-in workloads set. It is assumed for folders that lack a topic's configuration."""

_MS_PER_UNIT = {
    "log.retention.ms": 1,
    "log.retention.minutes": 60_000,
    "log.retention.hours": 3_600_000,
}
"""Broker settings in Kafka's order of precedence."""


def compacted_topics(run: RunInput) -> list[TopicInfo]:
    """Return the compacted topics whose keys are known."""
    return [topic for topic in run.info.topics if topic.keys and topic.cleanup.compacts]


def expiring_topics(run: RunInput) -> list[TopicInfo]:
    """Return the topics whose log start offset the run watched, and may have seen advance.

    A workload rejects any retention of a compacted topic that the run could reach.
    """
    duration_ms = (run.info.ended_ns - run.origin_ns) / 1e6 if run.info.ended_ns else math.inf

    def may_expire(topic: TopicInfo) -> bool:
        cleanup = topic.cleanup
        by_age = cleanup.retention_ms is not None and cleanup.retention_ms < duration_ms
        by_size = cleanup.retention_bytes is not None
        is_watched = topic.record_bytes is not None and not cleanup.compacts
        return is_watched and (by_age or by_size or cleanup.is_tiered or topic.delete_records_s > 0)

    return [topic for topic in run.info.topics if may_expire(topic)]


def may_delete_records(run: RunInput) -> bool:
    """Return whether retention or compaction may have removed records of a topic under test.

    A topic's own settings override the broker's `log.*` defaults.
    """
    defaults = _topic_defaults(run.info.cluster.config)
    duration_ms = ((run.info.ended_ns or run.origin_ns) - run.origin_ns) / 1e6
    configs = (
        {**defaults, **(_KEEP_EVERYTHING if topic.config is None else topic.config)}
        for topic in run.info.topics
    )
    return bool(expiring_topics(run)) or any(
        0 <= int(config["retention.ms"]) < duration_ms
        or int(config["retention.bytes"]) >= 0
        or "compact" in config["cleanup.policy"]
        for config in configs
    )


def _topic_defaults(broker: Mapping[str, Any]) -> dict[str, Any]:
    """Translate broker settings to topic settings; Kafka's default of a week outlasts any run."""
    times_ms = (int(broker[name]) * ms for name, ms in _MS_PER_UNIT.items() if name in broker)
    return {
        "retention.ms": next(times_ms, -1),
        "retention.bytes": broker.get("log.retention.bytes", -1),
        "cleanup.policy": broker.get("log.cleanup.policy", "delete"),
    }
