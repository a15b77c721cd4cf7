"""The keys that the connectors of each release read. tests/suites/test_mirror_config.py checks."""

import re

Release = tuple[int, ...]

NEWEST_KNOWN = (4, 4)
FIRST_CLIENT_PREFIXES = (2, 8)
"""`ALIAS.consumer.…` reaches the connectors, and `auto.offset.reset` can be set."""
FIRST_IDENTITY_POLICY = (3, 0)

_DECLARED_SINCE: dict[Release, str] = {
    (2, 4): """
        name connector.class enabled tasks.max key.converter value.converter header.converter
        transforms config.action.reload errors.retry.timeout errors.retry.delay.max.ms
        errors.tolerance errors.log.enable errors.log.include.messages metric.reporters
        source.cluster.alias target.cluster.alias admin.timeout.ms consumer.poll.timeout.ms
        replication.policy.class replication.policy.separator replication.factor offset.lag.max
        topics topics.blacklist topic.filter.class groups groups.blacklist group.filter.class
        config.properties.blacklist config.property.filter.class
        refresh.topics.enabled refresh.topics.interval.seconds
        refresh.groups.enabled refresh.groups.interval.seconds
        sync.topic.configs.enabled sync.topic.configs.interval.seconds
        sync.topic.acls.enabled sync.topic.acls.interval.seconds
        emit.heartbeats.enabled emit.heartbeats.interval.seconds
        emit.checkpoints.enabled emit.checkpoints.interval.seconds
        heartbeats.topic.replication.factor checkpoints.topic.replication.factor
        offset-syncs.topic.replication.factor
    """,
    (2, 6): "predicates",
    (2, 7): """
        sync.group.offsets.enabled sync.group.offsets.interval.seconds
        topics.exclude groups.exclude config.properties.exclude
    """,
    (3, 0): "offset-syncs.topic.location",
    (3, 4): "forwarding.admin.class auto.include.jmx.reporter",
    (3, 5): "add.source.alias.to.metrics use.incremental.alter.configs",
    (3, 5, 2): "replication.policy.internal.topic.separator.enabled",
    (3, 8): "tasks.max.enforce",
    (3, 9): "emit.offset-syncs.enabled",
    (4, 0): "heartbeats.replication.enabled",
    (4, 1): """
        connector.plugin.version key.converter.plugin.version value.converter.plugin.version
        header.converter.plugin.version
    """,
    (4, 3): "metric.names.formats",
}
_REMOVED_SINCE: dict[Release, str] = {
    (4, 0): """
        topics.blacklist groups.blacklist config.properties.blacklist auto.include.jmx.reporter
        add.source.alias.to.metrics use.incremental.alter.configs
    """,
}
_UNDECLARED_SINCE: dict[Release, str] = {
    (2, 4): r"(consumer(?!\.override)|producer|admin|transforms|metrics|\w+\.converter)\..+",
    (2, 6): r"(predicates|topic\.creation)\..+",
    FIRST_CLIENT_PREFIXES: r"(source|target)\.(consumer|producer|admin)\..+",
    (3, 3): r"exactly\.once\.support|transaction\.boundary.*|offsets\.storage\.topic",
    (3, 5): r"use\.defaults\.from",
}
"""Connect, a client or a filter reads these from a connector's configuration."""


def declared_names(release: Release) -> set[str]:
    """Return the names in the connectors' ConfigDefs, which need no prefix; without logins."""

    def reached(table: dict[Release, str]) -> set[str]:
        return {name for first, text in table.items() if release >= first for name in text.split()}

    return reached(_DECLARED_SINCE) - reached(_REMOVED_SINCE)


def is_read_by_connectors(name: str, release: Release) -> bool:
    """Return whether a name in a connector's configuration has an effect."""
    if release[:2] > NEWEST_KNOWN and not name.startswith(("source.cluster.", "target.cluster.")):
        return True
    patterns = (pattern for first, pattern in _UNDECLARED_SINCE.items() if release >= first)
    return name in declared_names(release) or any(re.fullmatch(each, name) for each in patterns)


def is_read_by_worker(name: str, release: Release) -> bool:
    """The worker hands its settings to its own clients, so only the connectors' are ruled out."""
    shared = "key.converter", "value.converter", "header.converter", "metric.reporters"
    return name in shared or name not in declared_names(release)
