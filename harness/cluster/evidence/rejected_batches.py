"""Read each broker's count of batches that it rejected for an invalid CRC.

A producer that abandons a batch before the response arrives never reports the rejection.
"""

import time
from collections.abc import Callable, Mapping, Sequence

from harness.core.errors import ClusterBroken
from harness.journals.refusals import BrokerRefusals, RefusalsSample

MBeans = Callable[[Sequence[str]], Mapping[tuple[str, str], float]]
"""Reads MBeans of one broker, as `Agent.mbeans` does."""

_START_TIME = ("java.lang:type=Runtime", "StartTime")
_INVALID_CRC = ("kafka.server:type=BrokerTopicMetrics,name=InvalidMessageCrcRecordsPerSec", "Count")


def refusals(brokers: Mapping[int, MBeans]) -> RefusalsSample:
    """Return each broker's count, which restarts with the broker."""
    counts = tuple(_count(node, mbeans) for node, mbeans in sorted(brokers.items()))
    return RefusalsSample(asked_ns=time.monotonic_ns(), brokers=counts)


def _count(node: int, mbeans: MBeans) -> BrokerRefusals:
    try:
        values = mbeans([_START_TIME[0], _INVALID_CRC[0]])
    except ClusterBroken as error:
        return BrokerRefusals(node=node, why=str(error))
    # Brokers before 2.4 do not count them (KAFKA-8729).
    started_ms, batches = (
        None if values.get(name) is None else int(values[name])
        for name in (_START_TIME, _INVALID_CRC)
    )
    return BrokerRefusals(node=node, started_ms=started_ms, batches=batches)
