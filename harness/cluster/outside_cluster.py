"""A cluster that was started elsewhere and is reachable only as a client."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from harness.cluster.agentless_cluster import AgentlessCluster, unavailable
from harness.core.cluster import Address, Broker
from harness.core.deployment.spec import ClusterSpec
from harness.core.support.progress import Say
from harness.core.wait import wait_until
from harness.security.access import Access
from harness.security.oauth import check_token_endpoint

_CONNECT_TIMEOUT_S = 30.0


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

    def __init__(self, spec: ClusterSpec, folder: Path) -> None:
        access = Access(str(spec.bootstrap), spec.client_config)
        check_token_endpoint(access.security())
        super().__init__(spec, folder, access=access, admin_access=access)
        self._addresses: Mapping[int, Address] = {}

    def connect(self, *, say: Say) -> None:
        """Discover the brokers and read their configuration."""

        def has_responded() -> bool:
            self._addresses = self.admin.addresses()
            return bool(self._addresses)

        wait_until(
            has_responded, timeout_s=_CONNECT_TIMEOUT_S, what=f"a broker at {self.bootstrap}"
        )
        self.spec = replace(self.spec, brokers=len(self._addresses))
        for broker in self.brokers:
            self.keep_settings(broker, self.admin.broker_config(broker.node_id))
        ids = ", ".join(str(broker.node_id) for broker in self.brokers)
        say(f"The cluster at {self.bootstrap} has the brokers {ids}.")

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


def connect(spec: ClusterSpec, *, folder: Path, say: Say) -> OutsideCluster:
    """Connect to a running cluster; raises ClusterBroken if no broker responds."""
    cluster = OutsideCluster(spec, folder)
    cluster.connect(say=say)
    return cluster
