"""Creates the topics of a run that does not judge the cluster, with the settings that it accepts.

Managed services fix, refuse or hide some settings. Such a run needs only that its records stay.
"""

import math
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace

from confluent_kafka import KafkaError

from harness.cluster.protocol.admin import Admin
from harness.cluster.protocol.admin_requests import error_code
from harness.core.cluster import TopicSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.support.input_limits import MIB
from harness.core.wait import wait_until

_UNLIMITED = {"retention.ms": "-1", "retention.bytes": "-1"}
_DELETING = {"cleanup.policy": "delete"}
_OF_REPLICATION = ("min.insync.replicas", "unclean.leader.election.enable")
_BROKERS_CHOICE = -1
_NOT_ABOUT_SETTINGS = (KafkaError.TOPIC_ALREADY_EXISTS, KafkaError.TOPIC_EXCEPTION)
_MIN_RETENTION_BYTES = 100 * MIB
"""A partition gets about 20 MiB in an hour at the default rate."""
_APPEAR_S = 30.0


def add_accepted(admin: Admin, topic: TopicSpec, *, validate_only: bool = False) -> TopicSpec:
    """Create a topic without the settings that the cluster refuses, and return it as requested.

    Raises UsageError, with the flag to change, if it refuses more than the run can do without.
    """
    try:
        return _first_accepted(admin, topic, validate_only=validate_only)
    except UsageError as error:
        if error_code(error) in _NOT_ABOUT_SETTINGS:
            raise
        raise UsageError(f"{str(error).rstrip('.')}. {_remedy(admin, topic)}") from error.__cause__


def left_out(wanted: TopicSpec, accepted: TopicSpec) -> list[str]:
    """Return the settings, as KEY=VALUE, that `add_accepted` has done without."""
    pairs = [pair for pair in wanted.config if pair not in accepted.config]
    if accepted.replication_factor != wanted.replication_factor:
        pairs.append(("replication.factor", str(wanted.replication_factor)))
    return [f"{key}={value}" for key, value in pairs]


def checked_retention_s(admin: Admin, topic: TopicSpec) -> float:
    """Return for how long a new topic keeps a record, as far as the cluster describes it.

    Raises ClusterBroken if it could lose records in another way, or has other partitions.
    """
    what = f"the new topic {topic.name!r}"
    states = wait_until(lambda: admin.partitions(topic.name), timeout_s=_APPEAR_S, what=what)
    if len(states) != topic.partitions:
        raise ClusterBroken(
            f"The cluster has given {topic.name!r} {len(states)} partitions instead of "
            f"{topic.partitions}: give --topic-partitions {len(states)}."
        )
    effective: Mapping[str, str] = {}
    # A service may describe no topic, and a user may lack the right.
    with suppress(ClusterBroken, UsageError):
        effective = admin.new_topic_config(topic.name)
    imposed = {key: value for key, value in effective.items() if (key, value) not in topic.config}
    is_small = 0 <= int(imposed.get("retention.bytes", -1)) < _MIN_RETENTION_BYTES
    if is_small or "compact" in imposed.get("cleanup.policy", ""):
        key = "retention.bytes" if is_small else "cleanup.policy"
        raise ClusterBroken(
            f"The cluster has given {topic.name!r} {key}={imposed[key]}, so it could remove "
            f"records that the run must read: set a value that it permits with --topic-config."
        )
    retention_ms = int(imposed.get("retention.ms", -1))
    return math.inf if retention_ms < 0 else retention_ms / 1000


def remove_trial(admin: Admin, name: str) -> None:
    """Delete a topic that was only to be validated, in case the service has ignored that."""
    if admin.partitions(name):
        admin.delete_topics([name])


def _first_accepted(admin: Admin, topic: TopicSpec, *, validate_only: bool) -> TopicSpec:
    """Raise the error of the barest form, which is about something that the run needs."""
    *fuller, barest = _forms(topic)
    for form in fuller:
        try:
            admin.add_topic(form, validate_only=validate_only, awaits_brokers=False)
        except UsageError as error:
            if error_code(error) in _NOT_ABOUT_SETTINGS:
                raise
        else:
            return form
    admin.add_topic(barest, validate_only=validate_only, awaits_brokers=False)
    return barest


def _forms(topic: TopicSpec) -> Iterator[TopicSpec]:
    """Yield the topic with fewer and fewer of the run's own settings. The user's always stay."""
    retention = {pair for pair in topic.config if pair in _UNLIMITED.items()}
    replication = {pair for pair in topic.config if pair[0] in _OF_REPLICATION}
    both = retention | replication
    omissions = (set[tuple[str, str]](), retention, replication, both, both | _DELETING.items())
    configs = dict.fromkeys(tuple(p for p in topic.config if p not in each) for each in omissions)
    for factor in (topic.replication_factor, _BROKERS_CHOICE):
        for config in configs:
            yield replace(topic, config=config, replication_factor=factor)


def _remedy(admin: Admin, topic: TopicSpec) -> str:
    """Find out whether fewer partitions would be accepted."""
    trial = replace(topic, name=f"{topic.name}-trial")
    counts = sorted({topic.partitions // 2, 5, 4, 3, 2, 1}, reverse=True)
    for count in (each for each in counts if 0 < each < topic.partitions):
        with suppress(UsageError):
            _first_accepted(admin, replace(trial, partitions=count), validate_only=True)
            remove_trial(admin, trial.name)
            return f"It accepts fewer partitions: give --topic-partitions {count}."
    return "Check any --topic-config, and the cluster's limits on topics and partitions."
