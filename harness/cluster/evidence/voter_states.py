"""Read each KRaft voter's own high watermark. DescribeQuorum returns only the leader's."""

from collections.abc import Mapping

from harness.cluster.agent import Agent
from harness.cluster.node import Node
from harness.core.errors import ClusterBroken
from harness.journals.quorum import Quorum, VoterState

_HIGH_WATERMARK = ("kafka.server:type=raft-metrics", "high-watermark")


def voter_states(pids: Mapping[Node, int], agent: Agent) -> Quorum:
    """Return the state of each voter, given the pid of its container."""
    return Quorum(voters=tuple(_state(node, pid, agent) for node, pid in pids.items()))


def _state(node: Node, container_pid: int, agent: Agent) -> VoterState:
    offset = why = None
    try:
        if agent.jvm(container_pid) is not None:
            value = agent.mbeans(container_pid, [_HIGH_WATERMARK[0]]).get(_HIGH_WATERMARK)
            if value is None:
                why = "its JVM has no Raft metrics"
            else:
                offset = max(0, int(value))
    except ClusterBroken as error:
        why = str(error)
    return VoterState(node=node.node_id, service=node.service, high_watermark=offset, why=why)
