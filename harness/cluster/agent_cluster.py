"""The part of a running cluster that needs a fault agent on each machine with a node."""

from abc import abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any

from harness.cluster.agent import Agent
from harness.cluster.evidence.rejected_batches import refusals
from harness.cluster.evidence.thread_dumps import take_dump
from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.link_rules import NodeLink, NodeNetwork, link_rules
from harness.cluster.node import Node
from harness.core.cluster import Answer, Broker, Direction, Listener, ProcessState
from harness.core.errors import ClusterBroken
from harness.core.hit import ERROR_NS
from harness.core.support.grouping import by_key
from harness.journals.refusals import REFUSALS
from harness.journals.threads import ThreadDump


class AgentCluster(KafkaCluster):
    """Signals, probes, packet filters and JVM attachment. A subclass says where each node is."""

    # -- where the nodes are -----------------------------------------------------------------------

    @property
    @abstractmethod
    def agents(self) -> Sequence[Agent]: ...

    @abstractmethod
    def agent_of(self, node: Broker | Node) -> Agent: ...

    @abstractmethod
    def pid(self, node: Broker | Node) -> int:
        """Return the pid of the first process in a node's container, as its agent sees it."""

    @abstractmethod
    def node(self, broker: Broker | Node) -> Node: ...

    @property
    @abstractmethod
    def _jvm_nodes(self) -> Sequence[Node]:
        """The brokers and controllers, including spares."""

    @abstractmethod
    def _network_of(self, node: Broker) -> NodeNetwork: ...

    @abstractmethod
    def _address_from(self, source: Broker, target: Broker) -> str: ...

    @abstractmethod
    def _ports_between(
        self, first: Broker, second: Broker, listener: Listener
    ) -> tuple[int, ...] | None:
        """Return the ports of one kind of traffic between two nodes; None means all ports."""

    # -- processes and probes ----------------------------------------------------------------------

    def process_of(self, broker: Broker) -> ProcessState | None:
        state = self.agent_of(broker).ask("state", container_pid=self.pid(broker))
        started_ns = state.get("started_ns") and state["started_ns"] - state.get(ERROR_NS, 0)
        return state["process"] and ProcessState(**state["process"], started_ns=started_ns)

    def running(self) -> tuple[Broker, ...]:
        return tuple(broker for broker in self.brokers if self.process_of(broker) is not None)

    def probe(
        self, pairs: Sequence[tuple[Broker, Broker]], *, timeout_s: float
    ) -> dict[tuple[int, int], Answer]:
        answers = {}
        for own in by_key(pairs, lambda pair: id(self.agent_of(pair[0]))).values():
            probes = [
                {
                    "container_pid": self._network_of(source).pid,
                    "host": self._address_from(source, target),
                    "port": self._probe_port(target),
                    "protocol": self._protocol_of(target),
                }
                for source, target in own
            ]
            agent = self.agent_of(own[0][0])
            response = agent.ask("probe", probes=probes, timeout_ms=int(timeout_s * 1000))
            for (source, target), answer in zip(own, response["answers"], strict=True):
                answers[source.node_id, target.node_id] = Answer(answer)
        return answers

    def _protocol_of(self, broker: Broker) -> str:
        return self.node(broker).protocol

    def _probe_port(self, broker: Broker) -> int:
        port = self.node(broker).probe_port
        if port is None:
            raise ClusterBroken(
                f"The internal port of node {broker.node_id} is unknown: label its "
                "service kafka-chaos.replication-port or kafka-chaos.controller-port."
            )
        return port

    def jmx(
        self, broker: Broker, object_names: str | Sequence[str], attribute: str
    ) -> dict[str, float]:
        """Return one numeric attribute of a broker's MBeans, by object name.

        The MBeans are read inside the JVM, so no JMX port is needed. A frozen JVM responds late or
        never. Object names may be patterns, such as
        "kafka.cluster:type=Partition,name=UnderReplicated,*". Booleans become 0 or 1; missing and
        non-numeric attributes are omitted.

        Raises:
            ClusterBroken: the JVM is down or does not respond, or a name is malformed.
        """
        names = [object_names] if isinstance(object_names, str) else object_names
        values = self._mbeans(broker, names)
        return {name: value for (name, of), value in values.items() if of == attribute}

    def _mbeans(self, broker: Broker, names: Sequence[str]) -> Mapping[tuple[str, str], float]:
        return self.agent_of(broker).mbeans(self.pid(broker), names)

    def dump_threads(self) -> Iterator[tuple[ThreadDump, str]]:
        for node in self._jvm_nodes:
            yield take_dump(node, self.pid(node), self.agent_of(node))

    def save_refusals(self) -> None:
        # Read first: another run may have the cluster by the time a frozen broker times out.
        folder = self._folder
        (folder / "cluster").mkdir(exist_ok=True)
        brokers = {broker.node_id: partial(self._mbeans, broker) for broker in self.brokers}
        REFUSALS.append(folder, [refusals(brokers)])

    # -- faults, always under a lease --------------------------------------------------------------

    def ask_agent(self, broker: Broker, verb: str, **arguments: Any) -> Mapping[str, Any]:  # noqa: ANN401
        return self.agent_of(broker).ask(
            verb, lease=self.lease, container_pid=self.pid(broker), **arguments
        )

    def has_changed_nothing(self) -> bool:
        """Return whether it is certain that no command under this lease has changed a node."""
        return all(agent.has_changed_nothing(self.lease) for agent in self.agents)

    def signal(self, broker: Broker, signal: str) -> None:
        self.ask_agent(broker, "signal", signal=signal)

    def hold_down(self, broker: Broker) -> None:
        self.ask_agent(broker, "hold_down")

    def cut(
        self,
        pairs: Sequence[tuple[Broker, Broker]],
        *,
        listener: Listener,
        direction: Direction = "both",
        longer_than: int = 0,
    ) -> None:
        # The rules of a link are at one of its ends.
        end = int(direction == "forth")
        for own in by_key(pairs, lambda pair: id(self.agent_of(pair[end]))).values():
            links = [self._link(*pair, listener) for pair in own]
            rules = link_rules(links, direction=direction, longer_than=longer_than)
            self.agent_of(own[0][end]).ask("cut", lease=self.lease, rules=rules)

    def _link(self, first: Broker, second: Broker, listener: Listener) -> NodeLink:
        ports = self._ports_between(first, second, listener)
        return self._network_of(first), self._network_of(second), ports

    def remove_filters(self) -> None:
        for agent in self.agents:
            agent.ask("mend", lease=self.lease)

    def dropped_packets(self) -> int:
        return sum(int(agent.ask("counters", lease=self.lease)["packets"]) for agent in self.agents)
