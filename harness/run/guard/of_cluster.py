"""The rules that follow from a run's cluster."""

from collections.abc import Iterator, Sequence

from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.cluster import Address
from harness.run.guard.addresses import addresses_in
from harness.run.guard.rules import ConnectionRules


def rules_for(
    cluster: KafkaCluster, advice: str, hosts: Sequence[KafkaCluster] = ()
) -> ConnectionRules:
    """Return rules that permit only the gateway or, without one, the cluster's own brokers.

    `hosts` are the clusters of which this one is a part, as that of a lane is.
    """

    def brokers() -> Iterator[Address]:
        if cluster.entrance:
            yield from cluster.entrance.listeners().values()
        else:
            yield from addresses_in(cluster.bootstrap)
            yield from filter(None, map(cluster.address_of, (*cluster.brokers, *cluster.spares)))

    def real_brokers() -> Iterator[Address]:
        for entrance in filter(None, (each.entrance for each in (cluster, *hosts))):
            yield from entrance.gateway.brokers
            yield from addresses_in(entrance.gateway.bootstrap)

    return ConnectionRules(brokers=brokers, real_brokers=real_brokers, advice=advice)
