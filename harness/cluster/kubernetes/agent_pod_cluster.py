"""A running cluster on Kubernetes, with a fault agent on each of its machines."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.cluster.agent import Agent
from harness.cluster.agent_cluster import AgentCluster
from harness.cluster.broker_properties import listeners
from harness.cluster.kubernetes.agent_pods import AgentPods
from harness.cluster.kubernetes.cluster import Connection, KubernetesCluster
from harness.cluster.node import Node
from harness.core.cluster import Answer, Broker, Listener, NodeLayout
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken

_NO_PROCESS = 2**22
"""Above every pid. An agent treats it as a container that is gone."""
_GC_LOG = "/tmp/kafka-chaos-gc-{}.log"  # noqa: S108 (in the pod)
_OF_NETWORK = ("delay_packets", "measure_echoes")
_OF_LEASE = ("remove_queues",)
"""The commands that undo a change on every node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Processes:
    """The first processes of a node's container and of its pod, on the pod's machine."""

    container_pid: int | None = None
    sandbox_pid: int | None = None


@dataclass(frozen=True, slots=True)
class _PodNetwork:
    pid: int
    addresses: Mapping[str, str]


class AgentPodCluster(AgentCluster, KubernetesCluster):
    """A pod's network belongs to its sandbox, so a packet filter outlasts its container."""

    def __init__(
        self, spec: ClusterSpec, folder: Path, connection: Connection, agents: AgentPods
    ) -> None:
        super().__init__(spec, folder, connection)
        self._agents = agents
        self._known: dict[tuple[str, str | None], _Processes] = {}

    node = KubernetesCluster.node
    _protocol_of = KubernetesCluster._protocol_of

    @property
    def agents(self) -> Sequence[Agent]:
        return self._agents.all()

    def agent_of(self, node: Broker | Node) -> Agent:
        pod = self._watch.pod(node.node_id)
        # Any agent reports that a pod without a machine has no process.
        return self._agents.on(pod.host) if pod and pod.host else self.agents[0]

    def pid(self, node: Broker | Node) -> int:
        return self._processes(node).container_pid or _NO_PROCESS

    def _processes(self, node: Broker | Node) -> _Processes:
        pod, container = self._watch.pod(node.node_id), self._watch.running_container(node.node_id)
        if pod is None or pod.host is None:
            return _Processes()
        if (known := self._known.get((pod.uid, container))) is None:
            name = container and container.rpartition("/")[2]
            found = self.agent_of(node).ask("find_container", pod_uid=pod.uid, container_id=name)
            known = _Processes(container_pid=found["container"], sandbox_pid=found["sandbox"])
            if known.container_pid:
                self._known[pod.uid, container] = known
        return known

    @property
    def _jvm_nodes(self) -> Sequence[Node]:
        return [self.node(each) for each in self.nodes]

    def _network_of(self, node: Broker) -> _PodNetwork:
        pod, processes = self._watch.pod(node.node_id), self._processes(node)
        if processes.container_pid and not processes.sandbox_pid:
            raise ClusterBroken(
                f"The pod {node.container} has no network of its own, or no process that outlives "
                "its container: remove hostNetwork, or set shareProcessNamespace."
            )
        addresses = {"pods": pod.address} if pod and pod.address else {}
        return _PodNetwork(processes.sandbox_pid or _NO_PROCESS, addresses)

    def _address_from(self, source: Broker, target: Broker) -> str:  # noqa: ARG002 (one network)
        return self._network_of(target).addresses["pods"]

    def _ports_between(
        self, first: Broker, second: Broker, listener: Listener
    ) -> tuple[int, ...] | None:
        if listener == "all":
            return None
        ports = (self.layout_of(node).ports[listener] for node in (first, second))
        return tuple(sorted({port for own in ports for port in own}))

    def probe(
        self, pairs: Sequence[tuple[Broker, Broker]], *, timeout_s: float
    ) -> dict[tuple[int, int], Answer]:
        itself = [pair for pair in pairs if pair[0] == pair[1]]
        links = [pair for pair in pairs if pair[0] != pair[1]]
        # Nothing filters the packets of a pod that has no network yet.
        absent = [pair for pair in links if not all(map(self._has_network, pair))]
        return {
            **KubernetesCluster.probe(self, itself, timeout_s=timeout_s),
            **{(source.node_id, target.node_id): Answer.REFUSED for source, target in absent},
            **super().probe([p for p in links if p not in absent], timeout_s=timeout_s),
        }

    def _has_network(self, node: Broker) -> bool:
        network = self._network_of(node)
        return network.pid != _NO_PROCESS and bool(network.addresses)

    def layout_of(self, broker: Broker) -> NodeLayout:
        node, pod = self.node(broker), self._watch.pod(broker.node_id)
        properties = self._pod_nodes[broker.node_id].properties
        bound = {port for _, port in listeners(properties.get("listeners", "")).values()}
        internal = {"replication": node.replication_port, "controller": node.controller_port}
        clients = [*sorted(bound.difference(internal.values()))] or [node.replication_port or 0]
        return NodeLayout(
            log_dirs=node.log_dirs,
            # The agent has the JVM write it during a `gc_storm`.
            gc_log=_GC_LOG.format(self._lease.fault_id) if self._lease else None,
            addresses=(pod.address,) if pod and pod.address else (),
            ports={
                "client": tuple(filter(None, clients)),
                **{name: (port,) if port else () for name, port in internal.items()},
            },
            metadata_dir=node.data,
        )

    def ask_agent(self, broker: Broker, verb: str, **arguments: Any) -> Mapping[str, Any]:  # noqa: ANN401 (JSON)
        if verb in _OF_LEASE:
            return [agent.ask(verb, lease=self.lease) for agent in self.agents][-1]
        if verb in _OF_NETWORK:
            arguments["container_pid"] = self._network_of(broker).pid
            return self.agent_of(broker).ask(verb, lease=self.lease, **arguments)
        if verb == "gc_storm":
            super().ask_agent(broker, "gc_log", path=self.layout_of(broker).gc_log)
        response = super().ask_agent(broker, verb, **arguments)
        if verb == "gc_stop":
            super().ask_agent(broker, "end_gc_log")
        return response

    def hold_down(self, broker: Broker) -> None:
        self.ask_agent(broker, "hold_container")

    def start(self, broker: Broker) -> None:
        for agent in self.agents if self._lease else ():
            agent.ask("release_containers", lease=self.lease)
        super().start(broker)

    def shut_down(self) -> None:
        self._agents.close()
        super().shut_down()
