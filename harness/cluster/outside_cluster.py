"""A cluster that was started elsewhere and is reachable only as a client."""

from collections.abc import Collection, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient

from harness.cluster import own_names
from harness.cluster.agentless_cluster import AgentlessCluster, unavailable
from harness.cluster.gateway import Gateway, GatewayEntrance, OwnNames
from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.protocol import hosted_topics
from harness.cluster.protocol.admin import CLIENT_CONFIG, NO_TOPIC, Admin
from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.metadata import MetadataSource, Watermark
from harness.cluster.protocol.run_records import Groups, RecordKeeper, new_id
from harness.core.cluster import Address, Broker, TopicSpec
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.support.progress import Say
from harness.core.view import Partition
from harness.core.wait import occurs
from harness.security.access import Access
from harness.security.oauth import check_token_endpoint

_CONNECT_TIMEOUT_S, _ATTEMPT_S = 30.0, 5.0
_LISTINGS = 3


class OutsideCluster(AgentlessCluster):
    """Brokers known only by their listeners.

    Their disks, processes, logs, metrics and active controller cannot be inspected, so a run has
    less evidence than one in containers.
    """

    probe = unavailable("probe")
    process_of = unavailable("process_of")
    signal = unavailable("signal")
    start = unavailable("start")
    hold_down = unavailable("hold_down")
    exit_statuses = unavailable("exit_statuses")

    def __init__(
        self, spec: ClusterSpec, folder: Path, access: Access, addresses: Mapping[int, Address]
    ) -> None:
        super().__init__(spec, folder, access=access, admin_access=access)
        self._addresses = addresses

    @property
    def nodes(self) -> tuple[Broker, ...]:
        return self.brokers

    @property
    def brokers(self) -> tuple[Broker, ...]:
        """The brokers that were registered at connection time."""
        return tuple(
            Broker(node_id, f"{host}:{port}")
            for node_id, (host, port) in sorted(self._addresses.items())
        )

    def address_of(self, broker: Broker) -> Address | None:
        return self._addresses.get(broker.node_id)

    def _folder_of(self, broker: Broker) -> Path:
        folder = self._folder / "cluster" / f"broker-{broker.node_id}"
        folder.mkdir(parents=True, exist_ok=True)
        return folder

    def shut_down(self) -> None:
        """Delete the topics that this run created, and leave the brokers running."""
        self.admin.delete_topics(self._created_topics)


class JudgedCluster(OutsideCluster):
    """The cluster of --bootstrap under a workload, whose topics and groups have no prefix."""

    def __init__(
        self, spec: ClusterSpec, folder: Path, access: Access, addresses: Mapping[int, Address]
    ) -> None:
        super().__init__(spec, folder, access, addresses)
        self._groups, self._run_id = Groups(list(addresses.values()), access.security()), new_id()
        self._record = RecordKeeper(self._groups, self._run_id)

    def metadata(self) -> MetadataSource:
        return Admin(self.access, scope=lambda: list(self._created_topics))

    def _note_topic(self, topic: TopicSpec) -> None:
        super()._note_topic(topic)
        self._record.add(topic.name, self.admin.awaited_topic_id(topic.name))

    def delete_topics(self, names: Collection[str]) -> None:
        for name in names:
            self._record.forget(name)
        super().delete_topics(names)

    def shut_down(self) -> None:
        """Delete the topics that this run created, and their groups."""
        self._record.end()
        if topics := list(self._created_topics):
            admin = Admin(self.access, scope=lambda: topics)
            _listed_topics(admin, self.access.bootstrap)
            admin.delete_topics(topics)
            own_names.remove_groups_of(self._groups, self._run_id, topics)


class HostCluster(OutsideCluster):
    """A part of a cluster that only hosts a program, as the gateway shows it. It is not judged."""

    def __init__(self, spec: ClusterSpec, folder: Path, own: GatewayEntrance, say: Say) -> None:
        super().__init__(spec, folder, own.access, own.addresses())
        self._say = say

    def create_topic(self, topic: TopicSpec) -> None:
        """Create a topic with those of the run's settings that the cluster accepts."""
        accepted = hosted_topics.add_accepted(self.admin, topic)
        if not self._created_topics and (settings := hosted_topics.left_out(topic, accepted)):
            self._say(f"The cluster refuses some settings, so topics lack {', '.join(settings)}.")
        self._note_topic(topic)
        retention_s = hosted_topics.checked_retention_s(self.admin, accepted)
        self.retention_s = min(self.retention_s, retention_s)


class PrefixedCluster(HostCluster):
    """The part of the cluster of --bootstrap that has a run's prefix."""

    def __init__(
        self,
        spec: ClusterSpec,
        folder: Path,
        real: Access,
        addresses: Mapping[int, Address],
        say: Say,
    ) -> None:
        run_id, admin = new_id(), Admin(real, scope=lambda: spec.readable_topics)
        names = replace(own_names.choose_names(spec, admin, say, run_id), lists_own=True)
        with ExitStack() as stack:
            gateway = stack.enter_context(closing(Gateway(addresses, real)))
            super().__init__(spec, folder, gateway.open(names), say)
            self._guard = own_names.guard(real, names.prefix)
            stack.pop_all()
        groups = Groups(list(addresses.values()), real.security())
        self._record = RecordKeeper(groups, run_id)
        self._gateway, self._names, self._close = gateway, names, gateway.close
        self._prefix, self._real_access = names.prefix, real

    def _note_topic(self, topic: TopicSpec) -> None:
        super()._note_topic(topic)
        # The random prefix identifies the topic.
        self._record.add(self._prefix + topic.name, None)

    def shut_down(self) -> None:
        """Delete the topics and groups with the prefix."""
        self._record.end()
        try:
            with ExitStack() as stack:
                stack.callback(self._close)
                listed = _listed_topics(self.admin, self._real_access.bootstrap)
            topics = [self._prefix + name for name in listed]
            own_names.remove_own(self._real_access, self._prefix, among=topics)
        except BaseException:
            # It keeps trying.
            self._guard.trigger()
            raise
        self._guard.dismiss()


def _listed_topics(admin: Admin, bootstrap: str) -> set[str]:
    """Raise ClusterBroken soon if no broker responds, so that a lost cluster ends a run."""
    for _ in range(_LISTINGS):
        if (names := admin.all_topic_names()) is not None:
            return names
    raise ClusterBroken(f"No broker at {bootstrap} responds, so the run's topics remain.")


class CopyCluster(HostCluster):
    """The part of a run's cluster that has the prefix of one lane of a program."""

    def __init__(self, spec: ClusterSpec, folder: Path, whole: KafkaCluster) -> None:
        addresses = {b.node_id: each for b in whole.brokers if (each := whole.address_of(b))}
        names = OwnNames(prefix=f"lane-{folder.name}-", readable=spec.readable_topics)
        with ExitStack() as stack:
            gateway = stack.enter_context(closing(Gateway(addresses, whole.access)))
            # The run has already printed what the cluster refuses.
            super().__init__(spec, folder, gateway.open(names), lambda _: None)
            stack.pop_all()
        self._gateway, self._names, self._close = gateway, names, gateway.close

    def high_watermarks(
        self, partitions: Sequence[Partition], *, timeout_s: float = 3.0
    ) -> Mapping[Partition, Watermark]:
        """Sample none, because only checks of the cluster need them."""
        del partitions, timeout_s
        return {}

    def log_ends(self, topic: str) -> dict[int, int]:
        marks = self.admin.high_watermarks(list(self.admin.partitions(topic)))
        return {number: mark.offset for (_, number), mark in marks.items()}

    def shut_down(self) -> None:
        """Its groups stay until the run removes what it has created."""
        with ExitStack() as stack, suppress(ClusterBroken):
            stack.callback(self._close)
            own = (self.admin.all_topic_names() or set()) - {*self.spec.readable_topics}
            self.admin.delete_topics([name for name in own if not name.startswith("__")])


def connect(spec: ClusterSpec, *, folder: Path, say: Say) -> OutsideCluster:
    """Connect to a running cluster; raises ClusterBroken if no broker responds."""
    access = Access(str(spec.bootstrap), spec.client_config)
    addresses = log_in_to(access, timeout_s=_CONNECT_TIMEOUT_S)
    spec, ids = replace(spec, brokers=len(addresses)), ", ".join(map(str, sorted(addresses)))
    say(f"The cluster at {spec.bootstrap} has brokers with these ids: {ids}.")
    if spec.is_prefixed:
        return PrefixedCluster(spec, folder, access, addresses, say)
    cluster = JudgedCluster(spec, folder, access, addresses)
    for broker in cluster.brokers:
        cluster.keep_settings(broker, cluster.admin.broker_config(broker.node_id))
    return cluster


def log_in_to(access: Access, *, timeout_s: float) -> dict[int, Address]:
    """Return the brokers' addresses.

    Raises:
        UsageError: a broker has refused the login, or its certificate fails verification.
        ClusterBroken: none has responded.
    """
    check_token_endpoint(access.security())
    errors: list[KafkaError] = []
    config: dict[str, Any] = {
        "log_level": 0,
        "error_cb": errors.append,
        "allow.auto.create.topics": False,
    }
    client, brokers = AdminClient(CLIENT_CONFIG | access.config() | config), dict[int, Address]()

    def has_listed() -> bool:
        with suppress(KafkaException):
            listed = client.list_topics(NO_TOPIC, timeout=_ATTEMPT_S).brokers.values()
            brokers.update({each.id: (str(each.host), each.port) for each in listed})
        client.poll(0)
        for error in (each for each in errors if each.code() == KafkaError._AUTHENTICATION):
            raise UsageError(f"The login of --client-config was refused: {error.str()}")
        for error in () if brokers else filter(_is_untrusted, errors):
            raise UsageError(
                "A broker's certificate is not trusted: name its CA in --client-config, with "
                "ssl.truststore.location or ssl.ca.location, and connect to a host that the "
                f"certificate names. {error.str()}"
            )
        return bool(brokers)

    if not occurs(has_listed, timeout_s=timeout_s, what=f"a broker at {access.bootstrap}"):
        reasons = [each.str() for each in errors if each.code() != KafkaError._ALL_BROKERS_DOWN]
        raise ClusterBroken(" ".join([f"No broker at {access.bootstrap} responds.", *reasons[:1]]))
    return brokers


def _is_untrusted(error: KafkaError) -> bool:
    # librdkafka has one code for all TLS errors, and passes on OpenSSL's text.
    return error.code() == KafkaError._SSL and "certificate verify failed" in error.str()


@cache
def count_brokers(access: Access) -> int | None:
    """Return the number of brokers, for planning; None if the cluster does not respond at once."""
    for address in access.bootstrap.split(","):
        host, _, port = address.strip().rpartition("//")[2].rpartition(":")
        with (
            suppress(OSError, ValueError),
            closing(
                BrokerSocket((host.strip("[]"), int(port)), access.security(), timeout_s=_ATTEMPT_S)
            ) as broker,
        ):
            return len(broker.send("Metadata", 1, Topics=[])["Brokers"])
    return None
