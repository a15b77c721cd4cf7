"""Read each broker's count of batches that it rejected for an invalid CRC.

A producer that abandons a batch before the response arrives never reports the rejection.
"""

import time
from collections.abc import Mapping

from harness.cluster.agent import Agent
from harness.cluster.docker.containers import NodeContainer
from harness.core.errors import ClusterBroken
from harness.journals.refusals import BrokerRefusals, RefusalsSample
from harness.machine.engine import ENGINE_ERRORS

_START_TIME = ("java.lang:type=Runtime", "StartTime")
_INVALID_CRC = ("kafka.server:type=BrokerTopicMetrics,name=InvalidMessageCrcRecordsPerSec", "Count")


def refusals(brokers: Mapping[int, NodeContainer], agent: Agent) -> RefusalsSample:
    """Return each broker's count, which restarts with the broker."""
    counts = tuple(_count(node, container, agent) for node, container in sorted(brokers.items()))
    return RefusalsSample(asked_ns=time.monotonic_ns(), brokers=counts)


def _count(node: int, container: NodeContainer, agent: Agent) -> BrokerRefusals:
    try:
        values = agent.mbeans(container.pid, [_START_TIME[0], _INVALID_CRC[0]])
    except (ClusterBroken, *ENGINE_ERRORS) as error:
        return BrokerRefusals(node=node, why=str(error))
    # Brokers before 2.4 do not count them (KAFKA-8729).
    started_ms, batches = (
        None if values.get(name) is None else int(values[name])
        for name in (_START_TIME, _INVALID_CRC)
    )
    return BrokerRefusals(node=node, started_ms=started_ms, batches=batches)
