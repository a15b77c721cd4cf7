"""Waits until every client has worked, so that no fault is blamed for one that never could."""

import time
from collections.abc import Sequence
from contextlib import suppress

from harness.cluster.protocol.admin import Admin
from harness.core.coordinators import OFFSETS_TOPIC, TRANSACTIONS_TOPIC
from harness.core.deployment.broker_limits import BrokerLimits, caps_min_isr, internal_topics_of
from harness.core.errors import ClusterBroken, KafkaChaosError, WaitTimeout
from harness.core.support.grouping import by_key
from harness.core.wait import wait_until
from harness.core.workload import ClientSpec
from harness.history.work import ClientWork
from harness.run.client_process import ClientProcess
from harness.run.context import RunContext

_STEADY_S = 180.0
"""Timeout for clients to start. Six Java clients can need 62 s on two busy cores."""
_USUAL_S = 15.0
"""After this time, the brokers' settings are read to see whether the wait is in vain."""
_POLL_S = 0.2
_MODES = ("assign", "subscribe", "share")


def await_steady(context: RunContext) -> None:
    """Raise ClusterBroken, with the broker's setting if one is the cause."""
    check_s, clients = time.monotonic() + _USUAL_S, context.clients

    def explained(problem: str) -> str:
        specs, cluster = [client.spec for client in clients], context.cluster
        found = _unmet_settings(cluster.admin, cluster.spec.kafka, internal_topics_of(specs), specs)
        return " ".join([problem, *found])

    def idle() -> str:
        topics = {str(client.spec.settings.get("topic")) for client in clients} & {*context.topics}
        partitions = {topic: context.cluster.partition_count(topic) for topic in topics}
        return "; ".join(idle_clients(clients, partitions))

    def is_steady() -> bool:
        nonlocal check_s
        context.report_counts()
        for client in clients:
            if failure := client.failure():
                raise ClusterBroken(explained(failure))
        if (waiting := idle()) and time.monotonic() > check_s:
            check_s, problem = float("inf"), f"Before any fault, {waiting}."
            if (with_cause := explained(problem)) != problem:
                raise ClusterBroken(with_cause)
        return not waiting

    timeout_s = min(_STEADY_S, context.wait_limit_s)
    try:
        wait_until(
            is_steady,
            timeout_s=timeout_s,
            stop=context.stop,
            interval_s=_POLL_S,
            what="every client to work",
        )
    except WaitTimeout as error:
        if not context.stop.is_set():
            problem = f"Before any fault, and after {timeout_s:g} s, {idle()}."
            logs = context.run_dir.path / "clients"
            raise ClusterBroken(f"{explained(problem)} See the logs in {logs}.") from error


def idle_clients(clients: Sequence[ClientProcess], partitions: dict[str, int]) -> list[str]:
    """Describe each client that has not worked yet. `partitions` has their number by topic."""
    consumers = [client for client in clients if client.spec.role == "consumer"]
    problems = [
        f"client {client.spec.process} has had no send acknowledged"
        for client in clients
        if client.spec.role == "producer" and not client.counts.get("ok")
    ]
    by_mode = by_key(consumers, lambda client: client.spec.settings.get("mode"))
    problems += [
        f"client {client.spec.process} has received no record"
        for client in (*by_mode.get("assign", ()), *by_mode.get("share", ()))
        if not client.counts.get("polled")
    ]
    members = (*by_mode.get("subscribe", ()), *by_mode.get("share", ()))
    for group, own in by_key(members, _group_of).items():
        problems += _idle_members(group, own, partitions)
    # Of custom consumers, it is not known whether each gets records.
    if by_mode.keys() - _MODES and not any(client.counts.get("polled") for client in consumers):
        problems.append("no consumer has received a record")
    return problems


def _group_of(member: ClientProcess) -> str:
    return str(member.spec.settings.get("config", {}).get("group.id", ""))


def _idle_members(
    group: str, members: Sequence[ClientProcess], partitions: dict[str, int]
) -> list[str]:
    """A member may get partitions without records, or none if the others have one each."""
    if not any(member.counts.get("polled") for member in members):
        return [f"the group {group} has received no record"]
    work = {member: ClientWork(**member.counts.get("work", {})) for member in members}
    commits = [each.commits for each in work.values() if each.commits is not None]
    if commits and not any(commits):
        return [f"the group {group} has had no commit acknowledged"]
    owners = sum(bool(each.owned) for each in work.values())
    is_full = owners >= partitions.get(str(members[0].spec.settings.get("topic")), len(members))
    return [
        f"client {member.spec.process} has got no partition in the group {group}"
        for member, own in work.items()
        if own.owned == [] and not (member.counts.get("polled") or (is_full and own.limit_s))
    ]


def unusable_features(admin: Admin, kafka: str) -> list[str]:
    """Return the settings that may be why a user's program does not work, as sentences."""
    return [
        f"If it uses {feature}: {sentence}"
        for feature, topic in (("a group", OFFSETS_TOPIC), ("transactions", TRANSACTIONS_TOPIC))
        for sentence in _unmet_settings(admin, kafka, [topic])
    ]


def _unmet_settings(
    admin: Admin, kafka: str, topics: Sequence[str], clients: Sequence[ClientSpec] = ()
) -> list[str]:
    """Return a sentence for each setting of a running cluster that keeps a client from working.

    `topics` are the internal ones that are needed. It is empty if the user may not read settings.
    """
    with suppress(KafkaChaosError):
        if nodes := list(admin.addresses()):
            config = admin.broker_config(nodes[0])
            limits = BrokerLimits(brokers=len(nodes), kafka=kafka, config=config)
            # A topic that exists may have been created with other settings.
            doubtful = (topic for topic in topics if any(limits.of_topics([topic])))
            unusable = [topic for topic in doubtful if not _is_writable(admin, topic, kafka)]
            return list(dict.fromkeys([*limits.of_topics(unusable), *limits.of_clients(clients)]))
    return []


def _is_writable(admin: Admin, topic: str, kafka: str) -> bool:
    replicas = [len(state.replicas) for state in admin.partitions(topic).values()]
    if not replicas:
        return False
    min_isr = int(admin.topic_config(topic).get("min.insync.replicas", 1))
    return min_isr <= min(replicas) or caps_min_isr(kafka)
