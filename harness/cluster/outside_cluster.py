"""A cluster that was started elsewhere and is reachable only as a client."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.cluster import Address, Answer, Broker, TopicSpec
from harness.core.cluster_spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.progress import Say
from harness.core.wait import wait_until
from harness.deprecated.members import renamed_methods
from harness.journals.replicas import REPLICA_LIMIT_BYTES
from harness.journals.threads import ThreadDump
from harness.security.access import Access

_CONNECT_TIMEOUT_S = 30.0
_PROBE_TIMEOUT_S = 2.0


def _needs_container(self: "OutsideCluster", *_: Any, **__: Any) -> Any:  # noqa: ANN401, ARG001
    raise ClusterBroken(
        "The brokers run outside Docker: their processes, links and disks are out of reach."
    )


@renamed_methods(ending="shutting_down", mend="remove_filters")
class OutsideCluster(KafkaCluster):
    """Brokers known only by their listeners.

    Their disks, processes, logs, metrics and active controller cannot be inspected, so a run has
    less evidence than one in containers, and the `save_*` methods write nothing.
    """

    services = None
    """It has no Compose file, and so no other services."""

    def __init__(self, spec: ClusterSpec, folder: Path) -> None:
        access = Access(str(spec.bootstrap), spec.client_config)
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

    @property
    def spares(self) -> tuple[Broker, ...]:
        return ()

    def address_of(self, broker: Broker) -> Address | None:
        return self._addresses.get(broker.node_id)

    def running(self) -> tuple[Broker, ...]:
        answers = self.probe_from_outside(self.brokers, timeout_s=_PROBE_TIMEOUT_S)
        return tuple(b for b in self.brokers if answers[b.node_id] is Answer.ANSWERED)

    def shutting_down(self, running: Sequence[Broker]) -> tuple[Broker, ...]:
        del running
        return ()

    def _folder_of(self, broker: Broker) -> Path:
        folder = self._folder / "cluster" / f"broker-{broker.node_id}"
        folder.mkdir(parents=True, exist_ok=True)
        return folder

    def controller(self) -> Broker | None:
        """Return None: under KRaft, a Metadata response names a random broker."""
        return None

    def log_ends(self, topic: str) -> dict[int, int]:
        """Return each partition's high watermark, because clients cannot see the log end offset."""
        partitions = list(self.admin.partitions(topic))
        return {key[1]: mark.offset for key, mark in self.high_watermarks(partitions).items()}

    def create_topic(self, topic: TopicSpec) -> None:
        """Create a topic; refuse an existing one, which may belong to the user."""
        if self.partition_count(topic.name):
            raise UsageError(
                f"The cluster at {self.bootstrap} has a topic {topic.name!r} already, and a run "
                "deletes its topics at its end: delete it yourself if it was left behind by a run."
            )
        super().create_topic(topic)

    def dump_threads(self) -> Iterator[tuple[ThreadDump, str]]:
        return iter(())

    def require_routes(self) -> None: ...

    def copy_remote_segments(self, topic: str) -> None: ...

    def save_processes(self) -> None: ...

    def save_refusals(self) -> None: ...

    def save_logs(self) -> None: ...

    def copy_replicas(
        self, topics: Mapping[str, int], *, limit_bytes: int = REPLICA_LIMIT_BYTES
    ) -> None: ...

    def shut_down(self) -> None:
        """Delete the topics that this run created, and leave the brokers running."""
        self.admin.delete_topics(self._created_topics)

    exit_statuses = process_of = signal = start = hold_down = _needs_container
    ask_agent = record_address = probe = layout_of = writable_log_dirs = _needs_container
    cut = cut_clients = drop_requests = remove_filters = dropped_packets = _needs_container
    admit = retire = host_clock_ns = sample_clock = replica_ends = jmx = container_of = (
        _needs_container
    )


def connect(spec: ClusterSpec, *, folder: Path, say: Say) -> OutsideCluster:
    """Connect to a running cluster; raises ClusterBroken if no broker responds."""
    cluster = OutsideCluster(spec, folder)
    cluster.connect(say=say)
    return cluster
