"""A cluster that was started elsewhere and is reachable only as a client."""

from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient

from harness.cluster import own_names
from harness.cluster.agentless_cluster import AgentlessCluster, unavailable
from harness.cluster.gateway import Gateway, OwnNames
from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.metadata import Watermark
from harness.core.cluster import Address, Broker
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.support.progress import Say
from harness.core.view import Partition
from harness.core.wait import occurs
from harness.security.access import Access
from harness.security.oauth import check_token_endpoint

_CONNECT_TIMEOUT_S, _ATTEMPT_S = 30.0, 5.0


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


class PrefixedCluster(OutsideCluster):
    """The part of such a cluster that has a run's prefix, as the gateway shows it."""

    def __init__(self, whole: OutsideCluster, names: OwnNames) -> None:
        with ExitStack() as stack:
            gateway = stack.enter_context(closing(Gateway(whole._addresses, whole.access)))
            own = gateway.open(names)
            super().__init__(whole.spec, whole._folder, own.access, own.addresses())
            self._guard = own_names.guard(whole.access, names.prefix)
            stack.pop_all()
        self._gateway, self._names = gateway, names
        self._remove = partial(own_names.remove_own, whole.access, names.prefix)
        self._close = gateway.close

    def shut_down(self) -> None:
        """Delete the topics and groups with the prefix."""
        self._close()
        try:
            self._remove()
        except BaseException:
            # It keeps trying.
            self._guard.trigger()
            raise
        self._guard.dismiss()


class CopyCluster(OutsideCluster):
    """The part of a run's cluster that has the prefix of one lane of a program."""

    def __init__(self, spec: ClusterSpec, folder: Path, whole: KafkaCluster) -> None:
        addresses = {b.node_id: each for b in whole.brokers if (each := whole.address_of(b))}
        names = OwnNames(prefix=f"lane-{folder.name}-", readable=spec.readable_topics)
        with ExitStack() as stack:
            gateway = stack.enter_context(closing(Gateway(addresses, whole.access)))
            own = gateway.open(names)
            super().__init__(spec, folder, own.access, own.addresses())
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
    cluster = OutsideCluster(replace(spec, brokers=len(addresses)), folder, access, addresses)
    ids = ", ".join(str(broker.node_id) for broker in cluster.brokers)
    say(f"The cluster at {spec.bootstrap} has brokers with these ids: {ids}.")
    if spec.is_prefixed:
        return PrefixedCluster(cluster, own_names.choose_names(spec, cluster.admin, say))
    for broker in cluster.brokers:
        cluster.keep_settings(broker, cluster.admin.broker_config(broker.node_id))
    return cluster


def log_in_to(access: Access, *, timeout_s: float) -> dict[int, Address]:
    """Return the brokers' addresses.

    Raises:
        UsageError: a broker has refused the login.
        ClusterBroken: none has responded.
    """
    check_token_endpoint(access.security())
    errors: list[KafkaError] = []
    config: dict[str, Any] = {"log_level": 0, "error_cb": errors.append}
    client, brokers = AdminClient(CLIENT_CONFIG | access.config() | config), dict[int, Address]()

    def has_listed() -> bool:
        with suppress(KafkaException):
            listed = client.list_topics(timeout=_ATTEMPT_S).brokers.values()
            brokers.update({each.id: (str(each.host), each.port) for each in listed})
        client.poll(0)
        for error in (each for each in errors if each.code() == KafkaError._AUTHENTICATION):
            raise UsageError(f"The login of --client-config was refused: {error.str()}")
        return bool(brokers)

    if not occurs(has_listed, timeout_s=timeout_s, what=f"a broker at {access.bootstrap}"):
        reasons = [each.str() for each in errors if each.code() != KafkaError._ALL_BROKERS_DOWN]
        raise ClusterBroken(" ".join([f"No broker at {access.bootstrap} responds.", *reasons[:1]]))
    return brokers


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
