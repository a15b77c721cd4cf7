"""A running cluster in containers."""

import logging
import re
import shutil
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from harness.cluster.agent import Agent
from harness.cluster.agent_cluster import AgentCluster
from harness.cluster.broker_properties import data_folders
from harness.cluster.container_agent import ContainerAgent
from harness.cluster.docker.app_services import AppServices
from harness.cluster.docker.compose_files.redaction import without_variables
from harness.cluster.docker.containers import ComposeProject, NodeContainer
from harness.cluster.docker.links import (
    client_ports,
    client_rule,
    request_rules,
)
from harness.cluster.docker.processes import processes
from harness.cluster.docker.run_container import RunContainer
from harness.cluster.docker.security import Security
from harness.cluster.docker.start_priority import StartPriority
from harness.cluster.docker.topology import Topology
from harness.cluster.evidence.logs import ClusterLogs, shuts_down
from harness.cluster.evidence.segments import (
    BrokerDisk,
    copy_metadata,
    copy_replicas,
    copy_transactions,
)
from harness.cluster.evidence.tiered_storage import copy_remote_segments
from harness.cluster.evidence.voter_states import voter_states
from harness.cluster.node import Node
from harness.cluster.operation_undo import BrokerProcess
from harness.cluster.protocol.metadata import ReplicaEnd
from harness.cluster.protocol.zookeeper import ZooKeeper
from harness.core.cluster import (
    Address,
    Answer,
    Broker,
    ClientDirection,
    Listener,
    NodeLayout,
)
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken
from harness.core.kafka.log_layouts import in_default_layout
from harness.journals.coverage import COVERED_BUILDS, CoveredBuilds
from harness.journals.processes import PROCESSES
from harness.journals.quorum import QUORUM
from harness.journals.replicas import REPLICA_LIMIT_BYTES
from harness.journals.samples import ClockSample
from harness.provision.engine import ENGINE_ERRORS

log = logging.getLogger(__name__)

PROBE_TOPIC = "kafka-chaos-ready"
"""A topic of one partition with a replica on every broker; `launch` creates it."""

_PROBE_TIMEOUT_S = 3.0
_LOG_LINES = 100_000


class DockerCluster(AgentCluster):
    """A cluster of containers. `launch.launch` starts one; `shut_down` removes it.

    `security` holds the generated credentials of a secured built-in cluster.
    """

    def __init__(
        self,
        spec: ClusterSpec,
        topology: Topology,
        project: ComposeProject,
        folder: Path,
        *,
        security: Security | None = None,
    ) -> None:
        zookeeper = topology.zookeeper
        has_extra_controllers = any(node.kind == "controller" for node in topology.nodes)
        brokers = [
            node.node_id for node in topology.nodes if node.kind == "broker" and not node.is_spare
        ]
        super().__init__(
            spec,
            folder,
            access=topology.access,
            admin_access=topology.admin_access,
            zookeeper=ZooKeeper(zookeeper) if zookeeper else None,
            # Kafka would place replicas on the extra controllers too.
            place_on=brokers if zookeeper and has_extra_controllers else (),
        )
        self.security = security
        self.topology = topology
        self.project = project
        # Node ids. The sets are shared by the copies that `leased` makes.
        self._spares = {node.node_id for node in topology.nodes if node.is_spare}
        self._retired: set[int] = set()
        self._containers = {
            node.node_id: NodeContainer.of(project.running(node.container))
            for node in topology.nodes
        }
        self.agent = ContainerAgent(project.running(topology.agent))
        self.services = AppServices(project, self.agent) if spec.compose else None
        self._start_priority = StartPriority(self.agent)
        self.logs = ClusterLogs(self.agent, {n: c.pid for n, c in self._containers.items()})

    # -- nodes -------------------------------------------------------------------------------------

    @property
    def nodes(self) -> tuple[Broker, ...]:
        absent = self._spares | self._retired
        return tuple(node for node in self._all_nodes if node.node_id not in absent)

    @property
    def brokers(self) -> tuple[Broker, ...]:
        return tuple(node for node in self.nodes if self.node(node).kind == "broker")

    @property
    def spares(self) -> tuple[Broker, ...]:
        return tuple(node for node in self._all_nodes if node.node_id in self._spares)

    @property
    def _all_nodes(self) -> tuple[Broker, ...]:
        return tuple(Broker(node.node_id, node.container) for node in self.topology.nodes)

    def admit(self, spare: Broker) -> None:
        self._spares.remove(spare.node_id)

    def retire(self, broker: Broker) -> None:
        self._retired.add(broker.node_id)
        self.agent.ask("signal", container_pid=self.pid(broker), signal="SIGTERM")

    def _broker(self, node_id: int) -> Broker:
        # Kafka's metadata can name a broker that is joining or leaving.
        known = (node for node in self._all_nodes if node.node_id == node_id)
        return next(known, None) or super()._broker(node_id)

    def _locate_process(self, node_id: int) -> BrokerProcess:
        return BrokerProcess(agent=self.agent.name, container_pid=self._containers[node_id].pid)

    def node(self, broker: Broker | Node) -> Node:
        return next(node for node in self.topology.nodes if node.node_id == broker.node_id)

    def address_of(self, broker: Broker) -> Address | None:
        port = self.node(broker).port
        return None if port is None else ("127.0.0.1", port)

    def layout_of(self, broker: Broker) -> NodeLayout:
        node, container = self.node(broker), self._containers[broker.node_id]
        internal = {"replication": node.replication_port, "controller": node.controller_port}
        return NodeLayout(
            log_dirs=self._source_of(node).log_dirs,
            gc_log=self.logs.gc_log(node),
            addresses=tuple(container.addresses.values()),
            ports={
                "client": client_ports(node, container),
                **{name: (port,) if port else () for name, port in internal.items()},
            },
            container_pid=container.pid,
            metadata_dir=node.data,
            server_log=node.server_log,
        )

    def record_address(self, broker: Broker, address: str) -> None:
        container = self._containers[broker.node_id]
        addresses = dict.fromkeys(container.addresses, address)
        self._containers[broker.node_id] = replace(container, addresses=addresses)

    def pid(self, node: Broker | Node) -> int:
        return self._containers[node.node_id].pid

    @property
    def agents(self) -> Sequence[Agent]:
        return (self.agent,)

    def agent_of(self, node: Broker | Node) -> Agent:  # noqa: ARG002 (all are on one machine)
        return self.agent

    @property
    def _jvm_nodes(self) -> Sequence[Node]:
        return [node for node in self.topology.nodes if node.kind != "zookeeper"]

    def _network_of(self, node: Broker) -> NodeContainer:
        return self._containers[node.node_id]

    def _address_from(self, source: Broker, target: Broker) -> str:
        return self._network_of(target).address_from(self._network_of(source))

    def _ports_between(
        self, first: Broker, second: Broker, listener: Listener
    ) -> tuple[int, ...] | None:
        return self.topology.ports_between(self.node(first), self.node(second), listener)

    def container_of(self, node: Broker) -> RunContainer:
        return RunContainer(self._containers[node.node_id].container)

    def require_routes(self) -> None:
        self.project.routes.require_intact()

    def container_log(self, node: Broker | Node, *, lines: int) -> bytes:
        content = self._containers[node.node_id].container.logs(tail=lines)
        return self._masked(content)

    def _storable_log(self, node: Node) -> bytes:
        if node.server_log is None:
            return self.container_log(node, lines=_LOG_LINES)
        return self._masked(self.logs.server_log(node))

    def _masked(self, content: bytes) -> bytes:
        private = {pair for each in self.topology.nodes for pair in each.private_variables}
        return without_variables(content, private)

    # -- metadata ----------------------------------------------------------------------------------

    def controller(self) -> Broker | None:
        """Return the active controller, from its znode or from the voters' `quorum-state` files.

        Under KRaft a Metadata response names a random broker as the controller, so the leader of
        the highest epoch in those files is used instead.
        """
        if self.zookeeper:
            active = self.zookeeper.controller_id()
            return None if active is None else self._broker(active)
        best: tuple[int, int] = (-1, -1)
        for node in self.topology.nodes:
            if node.data is None:
                continue
            path = f"{node.data}/__cluster_metadata-0/quorum-state"
            text = self.agent.read(self.pid(node), path)
            epoch = re.search(rb'"leaderEpoch":(\d+)', text)
            leader = re.search(rb'"leaderId":(-?\d+)', text)
            if epoch and leader:
                best = max(best, (int(epoch[1]), int(leader[1])))
        return self._broker(best[1]) if best[1] >= 0 else None

    # -- processes and probes ----------------------------------------------------------------------

    def shutting_down(self, running: Sequence[Broker]) -> tuple[Broker, ...]:
        pairs = [(broker, broker) for broker in running]
        answers = self.probe(pairs, timeout_s=_PROBE_TIMEOUT_S) if running else {}
        refusing = [b for b in running if answers[b.node_id, b.node_id] is Answer.REFUSED]
        return tuple(broker for broker in refusing if shuts_down(self.server_log(broker)))

    def exit_statuses(self, broker: Broker) -> tuple[int, ...]:
        return tuple(ended["status"] for ended in self.logs.exits(self.node(broker)))

    def replica_ends(self, topics: Sequence[str]) -> list[ReplicaEnd]:
        """Return the replicas' end offsets, omitting logs that cannot be read now.

        It reads files, so it also covers dead, frozen and partitioned brokers.
        """
        brokers = []
        for broker in self.brokers:
            with suppress(ClusterBroken):
                brokers.append(
                    {
                        "node_id": broker.node_id,
                        "container_pid": self.pid(broker),
                        "log_dirs": self._log_dirs(broker),
                    }
                )
        response = self.agent.ask("log_ends", topics=list(topics), brokers=brokers)
        return [ReplicaEnd(**log) for log in response["logs"]]

    def sample_clock(self) -> ClockSample:
        return self.agent.sample_clock()

    def log_ends(self, topic: str) -> dict[int, int]:
        """Return each partition's log end offset from its leader's MBeans, where available.

        The high watermark can stay below it: a leader left alone in the ISR did not advance it
        until the next write (KAFKA-13091, fixed in 3.0).
        """
        pattern = f"kafka.log:type=Log,name=LogEndOffset,topic={topic},partition=*"
        leaders = {
            number: state.leader
            for (_, number), state in self._source.partitions(topic).items()
            if state.leader is not None
        }
        ends: dict[int, int] = {}
        for node_id in sorted(set(leaders.values())):
            try:
                broker = next(b for b in self.brokers if b.node_id == node_id)
                values = self.jmx(broker, pattern, "Value")
            except (ClusterBroken, StopIteration) as error:
                log.warning("Cannot read the log end offsets of broker %d: %s", node_id, error)
                continue
            for name, value in values.items():
                number = int(name.rsplit("partition=", 1)[1].split(",")[0])
                if leaders.get(number) == node_id:
                    ends[number] = int(value)
        return ends

    # -- files -------------------------------------------------------------------------------------

    def _log_dirs(self, broker: Broker) -> tuple[str, ...]:
        folders = self._source_of(self.node(broker)).log_dirs
        if not folders:
            raise ClusterBroken(f"The log directories of node {broker.node_id} are unknown.")
        return folders

    def writable_log_dirs(self, broker: Broker) -> tuple[str, ...]:
        log_dirs, container = self._log_dirs(broker), self._containers[broker.node_id].container
        self.project.storage().check_log_dirs(str(container.id), log_dirs)
        return log_dirs

    def read_data(self, broker: Broker, path: str) -> bytes:
        """Return a file from the first of a node's data folders that has it; empty if none has."""
        folders = self._data_folders(self.node(broker))
        if not folders:
            raise ClusterBroken(f"The data folder of node {broker.node_id} is not known.")
        contents = (self.agent.read(self.pid(broker), f"{folder}/{path}") for folder in folders)
        return next(filter(None, contents), b"")

    def _data_folders(self, node: Node) -> tuple[str, ...]:
        """Return the log directories and the directory of the metadata log."""
        return tuple(dict.fromkeys(filter(None, (*self._source_of(node).log_dirs, node.data))))

    def received_bytes(self, broker: Broker) -> int:
        """Return the bytes that a node has received over the network, from /proc/net/dev."""
        text = self.agent.read(self.pid(broker), "/proc/1/net/dev")
        lines = (line.partition(":") for line in text.decode().splitlines() if ":" in line)
        return sum(int(counts.split()[0]) for name, _, counts in lines if name.strip() != "lo")

    def server_log(self, broker: Broker) -> str:
        """Return a node's server log so far, in Kafka's default layout; empty if it has none."""
        text = self.logs.server_log(self.node(broker)).decode(errors="replace")
        return "".join(in_default_layout(text.splitlines(keepends=True)))

    # -- faults, always under a lease --------------------------------------------------------------

    def start(self, broker: Broker) -> None:
        if self.spec.is_ours:
            self._start_priority.raise_for_start(self.pid(broker))
        self.agent.ask("start_process", lease=self._lease, container_pid=self.pid(broker))

    def drop_requests(self, pairs: Sequence[tuple[Broker, Broker]], *, api_key: int) -> None:
        rules = request_rules((self._link(*pair, "replication") for pair in pairs), api_key)
        self.agent.ask("cut", lease=self.lease, rules=rules)

    def cut_clients(self, brokers: Sequence[Broker], *, direction: ClientDirection) -> None:
        containers = list(self._containers.values())
        rules = [
            client_rule(self.node(b), self._containers[b.node_id], containers, direction=direction)
            for b in brokers
        ]
        self.agent.ask("cut", lease=self.lease, rules=rules)

    # -- the run folder ----------------------------------------------------------------------------

    def move_to(self, folder: Path) -> None:
        """Reuse the cluster for another run, whose folder gets the Compose file and settings."""
        shutil.copyfile(self._folder / "compose.yaml", folder / "compose.yaml")
        self._folder = folder
        for broker in self.brokers:
            self.keep_settings(broker, self._settings[broker.node_id])
        self._fault_states.clear()  # the next run's fault ids start again
        self.agent.forget_changes()
        self.logs.begin_run()
        self.timing_s = {}

    def changed_settings(self) -> set[str]:
        """Return the names of the brokers' settings that differ from those at the start."""
        return {
            name
            for node_id, first in self._settings.items()
            for name, _ in first.items() ^ self.admin.broker_config(node_id).items()
        }

    def save_logs(self) -> None:
        """Copy each node's properties and logs into the run folder; a failure is only a warning."""
        for node in self.topology.nodes:
            try:
                folder = self._folder_of(node)
                if node.properties:
                    (folder / "server.properties").write_text(node.properties, encoding="utf-8")
                (folder / "server.log").write_bytes(self._storable_log(node))
                self.logs.save(node, folder)
                if images := self.topology.covered_images:
                    self.logs.save_coverage(node, folder)
                    COVERED_BUILDS.write(self._folder, CoveredBuilds(images=images))
            except (ClusterBroken, OSError, *ENGINE_ERRORS) as error:
                log.warning("Cannot save all logs of %s: %s", node.service, error)

    def save_processes(self) -> None:
        """Write processes.json. If the agent does not respond, the file is not written."""
        try:
            document = processes(self.topology, self._containers, self.agent, self.logs)
        except ClusterBroken as error:
            log.warning("Cannot save the exit statuses of the processes: %s", error)
            return
        PROCESSES.write(self._folder, document)

    def copy_replicas(
        self, topics: Mapping[str, int], *, limit_bytes: int = REPLICA_LIMIT_BYTES
    ) -> None:
        """Copy the topics' replicas, and the KRaft metadata log, into the run folder.

        `topics` maps names to partition counts. If the replicas exceed `limit_bytes` in total, none
        is copied. Transaction state is copied first, so that every transaction that it shows as
        complete is also complete in the replicas.
        """
        folder = self._folder / "cluster"
        sources = {node: self._source_of(node) for node in self.topology.nodes}
        brokers = [source for node, source in sources.items() if node.kind == "broker"]
        states = copy_transactions(brokers, folder)
        copy_replicas(brokers, topics, folder, limit_bytes=limit_bytes, transactions=states)
        if self.zookeeper is None:
            # Read first: a log can no longer change below a high watermark that it had earlier.
            pids = {node: self.pid(node) for node in sources if node.controller_port}
            if len(pids) > 1:
                QUORUM.write(self._folder, voter_states(pids, self.agent))
            nodes = [replace(s, log_dirs=self._data_folders(node)) for node, s in sources.items()]
            copy_metadata(nodes, folder)

    def copy_replicas_to(self, run: Path, topics: Mapping[str, int], *, limit_bytes: int) -> None:
        brokers = [self._source_of(node) for node in self.topology.nodes if node.kind == "broker"]
        copy_replicas(brokers, topics, run / "cluster", limit_bytes=limit_bytes)

    def copy_remote_segments(self, topic: str) -> None:
        if self.spec.tiered:
            pid = self.pid(self.brokers[0])
            copy_remote_segments(self.agent, pid, topic, self._folder / "cluster")

    def _source_of(self, node: Node) -> BrokerDisk:
        settings = self._settings.get(node.node_id, {})
        configured = node.log_dirs or data_folders({"log.dirs": node.data or ""})
        return BrokerDisk(
            node_id=node.node_id,
            service=node.service,
            stream=self.agent.stream,
            # Through /proc, so that copying also works when the JVM is down.
            root=f"/proc/{self.pid(node)}/root",
            log_dirs=tuple(data_folders(settings) or configured),
        )

    def _folder_of(self, broker: Broker | Node) -> Path:
        folder = self._folder / "cluster" / self.node(broker).service
        folder.mkdir(parents=True, exist_ok=True)
        return folder

    def shut_down(self) -> None:
        """Remove containers, network and volumes. `kafka-chaos clean` finds any leftovers."""
        begin = time.monotonic()
        self._start_priority.close()
        if self.zookeeper:
            self.zookeeper.close()
        self.agent.close()
        self.project.remove()
        if self.security:
            self.security.remove()
        self.timing_s["stopped"] = time.monotonic() - begin
