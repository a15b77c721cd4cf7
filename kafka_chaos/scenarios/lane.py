"""The scenario of the lanes of `kafka-chaos search --client`."""

from collections.abc import Mapping

from faults.client_faults import ClientFaults
from faults.scheduling.targets import AllBrokers
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.kafka.time_limits import short_limits
from harness.core.scenario import Scenario, Step, scenario
from harness.core.schedule import Script
from harness.core.version import numbers
from workloads.clients.group_config import short_sessions
from workloads.send_poll import SendPoll

_BATCHES = {"replica.fetch.min.bytes": "1000000", "replica.fetch.wait.max.ms": "120"}
"""Followers fetch the writes of all lanes together, which costs the brokers far less CPU time."""
_AWAITS_MARKERS = {"add.partitions.to.txn.retry.backoff.max.ms": "900"}
"""Markers then take longer than the default, and would use up a producer's few retries."""


def _broker_config(cluster: ClusterSpec) -> Mapping[str, str]:
    markers = _AWAITS_MARKERS if numbers(cluster.kafka) >= (4, 0) else {}
    return {**short_limits(cluster), **short_sessions(cluster.kafka), **_BATCHES, **markers}


@scenario("lane")
def lane() -> Scenario:
    """Chains of small faults on one producer and one consumer, to test their library.

    `search --client` runs dozens of these at once, each with other settings and faults.
    """
    steps = (
        Step(at_s=at_s, fault=ClientFaults(), target=AllBrokers(), hold_s=12)
        for at_s in range(1, 48, 15)
    )
    return Scenario(
        name="lane",
        cluster=ClusterSpec(samples_replicas=False),
        contract=Contract(),
        workload=SendPoll(producers=1, consumers=1, subscribers=0, rate_per_s=4),
        broker_config=_broker_config,
        schedule=Script(script=tuple(steps)),
        duration_s=60,
    )
