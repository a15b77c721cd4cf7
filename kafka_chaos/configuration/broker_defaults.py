"""Warn of broker properties that have no effect, because the run's topics have their own value."""

from collections.abc import Mapping

from harness.cluster.docker.compose_files.read import ComposeFile
from harness.core.scenario import Scenario
from harness.parsers.client_overrides import Pairs

_TOPIC_KEYS = {
    "num.partitions": "partitions",
    "message.max.bytes": "max.message.bytes",
    "log.retention.minutes": "retention.ms",
    "log.retention.hours": "retention.ms",
    "log.roll.ms": "segment.ms",
    "log.roll.hours": "segment.ms",
    "log.roll.jitter.ms": "segment.jitter.ms",
    "log.roll.jitter.hours": "segment.jitter.ms",
    "log.index.size.max.bytes": "segment.index.bytes",
    "log.flush.interval.messages": "flush.messages",
    "log.flush.interval.ms": "flush.ms",
    "log.segment.delete.delay.ms": "file.delete.delay.ms",
    "log.cleaner.min.cleanable.ratio": "min.cleanable.dirty.ratio",
}
"""From the "server default property" of each topic setting in Kafka's documentation.

The other broker properties have the topic setting's name, after `log.` or `log.cleaner.`.
"""
_OF_CONTRACT = ("min.insync.replicas", "unclean.leader.election.enable")
"""`stated_contract` applies these to the topics."""


def overridden_defaults(scenario: Scenario, config: Pairs, file: ComposeFile | None) -> list[str]:
    """Return a warning for each such property of --broker-config or of a Compose file's brokers."""
    stated = [("--broker-config", *pair) for pair in config]
    for node in file.nodes if file else ():
        stated += [("the Compose file", *pair) for pair in node.properties.items()]
    topics: list[Mapping[str, str]] = [
        {"partitions": str(topic.partitions), **dict(topic.config)}
        for topic in (scenario.workload.topics(scenario.contract) if stated else ())
    ]
    warnings = []
    for where, key, text in dict.fromkeys(stated):
        own = _TOPIC_KEYS.get(key, key.removeprefix("log.").removeprefix("cleaner."))
        values = {topic[own] for topic in topics if own in topic}
        if own not in _OF_CONTRACT and values - {text.strip()}:
            flag = "--topic-partitions" if own == "partitions" else "--topic-config"
            warnings.append(
                f"{key}={text} in {where} does not apply to the run's topics, which set {own} "
                f"themselves. To change that for the run, use {flag}."
            )
    return warnings
