"""A running cluster on Kubernetes, as far as a user without privileges can reach it."""

import math
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaError

from harness.cluster.agentless_cluster import AgentlessCluster
from harness.cluster.broker_properties import listeners, security_protocol
from harness.cluster.gateway import OwnNames
from harness.cluster.kubernetes.client_access import ClientAccess
from harness.cluster.kubernetes.discovery import FoundCluster
from harness.cluster.kubernetes.evidence import PodEvidence
from harness.cluster.kubernetes.health import Health
from harness.cluster.kubernetes.ledger import Ledger
from harness.cluster.kubernetes.node_shell import ContainerDown, NodeShell
from harness.cluster.kubernetes.pod_actions import PodActions
from harness.cluster.kubernetes.pod_watch import PodWatch
from harness.cluster.kubernetes.port_forward import require_uncut
from harness.cluster.node import Node
from harness.cluster.protocol.admin import Admin
from harness.cluster.protocol.admin_requests import error_code
from harness.cluster.protocol.quorum import QuorumState, describe_quorum
from harness.core.cluster import Address, Answer, Broker, ProcessState, TopicSpec
from harness.core.coordinators import OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, KafkaChaosError, UsageError, WaitTimeout
from harness.core.fault import Fault, fault_traits
from harness.core.fault_hooks import fault_hooks
from harness.core.wait import wait_until
from harness.journals.replicas import REPLICA_LIMIT_BYTES
from harness.journals.samples import ClockSample
from harness.provision.programs import in_parallel
from harness.security.access import Access

INTERNAL_TOPICS = frozenset({OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_TOPIC})
_REPLICA = re.compile(r"^(?!__cluster_metadata-)(.+)-\d+/$", re.MULTILINE)
"""The folder of a replica. That of a deleted or stray one has another suffix."""
_HEALTHY_S = 90.0
_SECURITY_SETTINGS = ("sasl.", "ssl.", "listener.name.", "super.users", "delegation.", "principal.")
_MAX_BACK_OFF_S = 20
"""The kubelet doubles its wait after each crash, up to five minutes. A new pod starts at once."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Connection:
    """What `connect` has opened for a run. `close` undoes the run's changes and closes it all."""

    found: FoundCluster
    clients: ClientAccess
    ledger: Ledger
    watch: PodWatch
    shells: Mapping[int, NodeShell]
    evidence: PodEvidence
    close: Callable[[], None]
    names: OwnNames | None = None


class _RecordingAdmin(Admin):
    """Lists each topic in the ledger before it is created, so that none is left behind."""

    def __init__(self, access: Access, kafka: str, ledger: Ledger) -> None:
        super().__init__(access, kafka=kafka)
        self._ledger = ledger

    def add_topic(self, topic: TopicSpec, **options: Any) -> None:  # noqa: ANN401 (those of Admin)
        topics, names = self._ledger.changes.topics, self.all_topic_names()
        if names is None:
            raise ClusterBroken("No broker lists the cluster's topics.")
        if topic.name in names:
            raise UsageError(f"The cluster has a topic {topic.name!r} already.")
        topics[topic.name] = None
        self._ledger.save()
        try:
            super().add_topic(topic, **options)
        except UsageError as error:
            if error_code(error) == KafkaError.TOPIC_ALREADY_EXISTS:
                del topics[topic.name]
            raise
        finally:
            if topic.name in topics:
                topics[topic.name] = self.topic_id(topic.name)
            self._ledger.save()


class KubernetesCluster(AgentlessCluster):
    """Signals and probes come from a shell in each node's container.

    Attributes:
        pods: the nodes' pods, for faults.
    """

    def __init__(self, spec: ClusterSpec, folder: Path, connection: Connection) -> None:
        clients, names = connection.clients, connection.names
        own = clients.open_gateway().open(names) if names else None
        access = own.access if own else clients.access
        super().__init__(spec, folder, access=access, admin_access=access)
        self._addresses = own.addresses() if own else clients.addresses
        self._gateway, self._names = clients.gateway, names
        # Unlike `admin`, it sees every topic under its real name.
        self._whole: Admin = _RecordingAdmin(clients.access, spec.kafka, connection.ledger)
        if not own:
            self.admin = self._source = self._whole
        self._own_topics = connection.ledger.changes.topics.keys()
        self._connection, self._watch = connection, connection.watch
        self._evidence = connection.evidence
        self._pod_nodes = {each.node.node_id: each for each in connection.found.nodes}
        # Shared by the copies that `leased` makes.
        self._other_topics: set[str] = set()
        self.pods = PodActions(connection.found, spec, connection.watch, connection.ledger)

    # -- nodes -------------------------------------------------------------------------------------

    @property
    def nodes(self) -> tuple[Broker, ...]:
        return tuple(Broker(n, each.node.service) for n, each in self._pod_nodes.items())

    @property
    def brokers(self) -> tuple[Broker, ...]:
        return tuple(node for node in self.nodes if self.node(node).kind == "broker")

    def node(self, broker: Broker | Node) -> Node:
        return self._pod_nodes[broker.node_id].node

    def address_of(self, broker: Broker) -> Address | None:
        return self._addresses.get(broker.node_id)

    def require_routes(self) -> None:
        exits_ns = {n: [each.seen_ns for each in self._watch.exits(n)] for n in self._pod_nodes}
        if self._gateway:
            require_uncut(self._gateway, exits_ns)
        super().require_routes()

    def quorum(self) -> QuorumState | None:
        def is_unready(broker: Broker) -> bool:
            return not ((pod := self.pods.pod_of(broker)) and pod.is_ready)

        addresses = map(self.address_of, sorted(self.brokers, key=is_unready))
        return describe_quorum(filter(None, addresses), self._admin_security)

    def controller(self) -> Broker | None:
        quorum = self.quorum()
        return self._broker(quorum.leader) if quorum else None

    # -- other people's data -----------------------------------------------------------------------

    def other_topics(self, down: Collection[int] = ()) -> set[str]:
        """Return the topics that the run did not create, including any that are gone by now.

        Metadata omits the topics that a user may not describe, so the disks are read too. Those of
        the nodes that are `down` were read before their fault.

        Raises:
            UsageError: other topics exist, and the state of a topic is hidden from the run.
            ClusterBroken: a disk cannot be read, or no broker responds.
        """
        brokers = [broker for broker in self.brokers if broker.node_id not in down]
        stored = set[str]().union(*in_parallel([partial(self._topics_on, b) for b in brokers]))
        if (names := self._whole.all_topic_names()) is None:
            raise ClusterBroken("No broker lists the cluster's topics.")
        prefixes = (self._names.prefix,) if self._names else ()
        foreign = {
            name for name in stored | names if not name.startswith(prefixes)
        } - self._own_topics
        self._other_topics |= foreign - INTERNAL_TOPICS
        if self._other_topics and (hidden := foreign - names):
            raise UsageError(
                f"The brokers' disks have topics that Kafka does not show to the run's user "
                f"({len(hidden):,}), so no fault is known to be safe for them. Allow that user "
                "Describe and DescribeConfigs on all topics."
            )
        return self._other_topics

    def _topics_on(self, broker: Broker) -> list[str]:
        output = self._shell(broker).call("log_folders", *self.node(broker).log_dirs)
        if not output.is_ok:
            raise ClusterBroken(f"The log directories of pod {broker.container} cannot be read.")
        return _REPLICA.findall(output.text)

    def health(self) -> Health:
        pods = {node.node_id: self.pods.pod_of(node) for node in self.nodes}
        unready = frozenset(n for n, pod in pods.items() if not (pod and pod.is_ready))
        return Health(unready=unready, partitions=self._whole.partitions(), quorum=self.quorum())

    def await_health(self, down: Collection[int] = ()) -> Health:
        """Wait until only the nodes that are `down` have problems, or raise ClusterBroken."""
        health = self.health()

        def is_healthy() -> bool:
            nonlocal health
            health = self.health() if health.problem(down) else health
            return not health.problem(down)

        try:
            wait_until(is_healthy, timeout_s=_HEALTHY_S, interval_s=0.5, what="a healthy cluster")
        except WaitTimeout as error:
            raise ClusterBroken(f"The cluster is not healthy: {health.problem(down)}.") from error
        return health

    def why_unsafe(self, fault: Fault, victims: Sequence[Broker], down: Collection[int]) -> str:
        """Return why a fault must not begin now, or "". Other faults keep the nodes `down`."""
        traits, hooks = fault_traits(fault), fault_hooks(fault)
        # An operator may restart any node, whichever the victims are.
        is_roll = traits.is_operation and hooks.replaces_pods
        stopped = self.nodes if is_roll else () if traits.is_harmless else victims
        is_emptied = hooks.replaces_pods and not all(map(self.pods.is_persistent, stopped))
        if down and not (self._other_topics or traits.destroys_data or is_emptied):
            # Faults that overlap are timed closely, and they can only hurt the run's own topics.
            return ""
        try:
            health, others = self.await_health(down), self.other_topics(down)
            if not (present := {topic for topic, _ in health.partitions}) and others:
                return "No broker lists the partitions of the other topics."
            shared = (others | INTERNAL_TOPICS) & present if others else ()
            min_isr = {t: int(self._whole.topic_config(t)["min.insync.replicas"]) for t in shared}
        except KafkaChaosError as error:
            is_named = any(topic in str(error) for topic in self._other_topics)
            return "The settings of the other topics cannot be read." if is_named else str(error)
        if not others:
            return ""
        if traits.destroys_data or is_emptied:
            return "The cluster has other topics, so none of its volumes may be destroyed."
        ids = [node.node_id for node in stopped]
        at_once = [[each] for each in ids] if is_roll else [ids]
        harm = max(health.harm({*down, *each}, min_isr) for each in at_once)
        return harm and f"The cluster has other topics, and {harm}."

    # -- processes ---------------------------------------------------------------------------------

    def process_of(self, broker: Broker) -> ProcessState | None:
        try:
            output = self._shell(broker).call("jvm_state")
        except ContainerDown:
            return None
        if not output.is_ok:
            return None
        pid, ticks, state = output.text.split()
        return ProcessState(pid=int(pid), start_ticks=int(ticks), state=state)

    def running(self) -> tuple[Broker, ...]:
        return tuple(broker for broker in self.brokers if self.process_of(broker) is not None)

    def exit_statuses(self, broker: Broker) -> tuple[int, ...]:
        return tuple(each.status for each in self._watch.exits(broker.node_id))

    def probe(
        self, pairs: Sequence[tuple[Broker, Broker]], *, timeout_s: float
    ) -> dict[tuple[int, int], Answer]:
        if any(source != target for source, target in pairs):
            raise ClusterBroken("A probe between two pods needs --agent-image.")
        answers = in_parallel([partial(self._probe_itself, node, timeout_s) for node, _ in pairs])
        return {(n.node_id, n.node_id): each for (n, _), each in zip(pairs, answers, strict=True)}

    def _probe_itself(self, broker: Broker, timeout_s: float) -> Answer:
        (_, (host, port)), pod = self._probed_listener(broker), self.pods.pod_of(broker)
        # A listener may be bound to the pod's address, which a new pod does not keep.
        is_local = host in ("", "0.0.0.0") or pod is None or pod.address is None  # noqa: S104 (nothing is bound)
        address = pod.address if pod and not is_local else "127.0.0.1"
        try:
            output = self._shell(broker).call(
                "probe", address, port, timeout_s, self._protocol_of(broker)
            )
        except ContainerDown:
            return Answer.REFUSED
        return Answer(output.text.strip())

    def _probed_listener(self, broker: Broker) -> tuple[str, Address]:
        bound = listeners(self._pod_nodes[broker.node_id].properties["listeners"]).items()
        return min(bound, key=lambda listener: listener[1][1] != self.node(broker).probe_port)

    def _protocol_of(self, broker: Broker) -> str:
        name, _ = self._probed_listener(broker)
        protocol = security_protocol(self._pod_nodes[broker.node_id].properties, name)
        return "tls" if protocol.endswith("SSL") else "kafka"

    def signal(self, broker: Broker, signal: str) -> None:
        shell, name = self._shell(broker), signal.removeprefix("SIG")
        if name == "STOP":
            is_sent = shell.call("jvm_pause", math.ceil(self.lease.limit_s)).is_ok
        else:
            try:
                is_sent = shell.call("jvm_signal", name).is_ok or name == "CONT"
            except ContainerDown:
                # The container may end with the JVM, before the shell has responded.
                is_sent = True
        if not is_sent:
            raise ClusterBroken(f"The pod {broker.container} has no JVM for {signal}.")

    def hold_down(self, broker: Broker) -> None:
        """Without privileges, nothing keeps the kubelet from restarting a container."""

    def start(self, broker: Broker) -> None:
        """The kubelet restarts the container. If it would take long, the pod is replaced."""
        pod = self.pods.pod_of(broker)
        if pod and pod.back_off_s > _MAX_BACK_OFF_S and self.pods.is_persistent(broker):
            with suppress(ClusterBroken):
                self.pods.delete(pod)

    def _shell(self, node: Broker) -> NodeShell:
        return self._connection.shells[node.node_id]

    # -- the run folder ----------------------------------------------------------------------------

    def keep_settings(self, broker: Broker, settings: Mapping[str, str]) -> None:
        kept = {k: v for k, v in settings.items() if not k.startswith(_SECURITY_SETTINGS)}
        super().keep_settings(broker, kept)

    def _folder_of(self, broker: Broker) -> Path:
        folder = self._folder / "cluster" / broker.container
        folder.mkdir(parents=True, exist_ok=True)
        return folder

    def sample_clock(self) -> ClockSample:
        return self._evidence.sample_clock()

    def save_processes(self) -> None:
        self._evidence.save_processes(self._folder)

    def copy_replicas(
        self, topics: Mapping[str, int], *, limit_bytes: int = REPLICA_LIMIT_BYTES
    ) -> None:
        if self._names:
            # The cluster is not judged.
            return
        own = INTERNAL_TOPICS | self._own_topics
        self._other_topics |= self._evidence.copy_logs(
            self._folder, topics, own, self.quorum(), limit_bytes=limit_bytes
        )

    def save_logs(self) -> None:
        if self._names:
            return
        with suppress(KafkaChaosError):
            self.other_topics()
        self._evidence.save_server_logs(self._folder, self._own_topics, self._other_topics)

    def missing_evidence(self) -> list[str]:
        return [] if self._names else self._evidence.problems()

    def shut_down(self) -> None:
        """Remove the run's topics and whatever else it has added, and leave the brokers running."""
        self._connection.close()
