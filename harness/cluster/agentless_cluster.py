"""The methods of `Cluster` that a back end without a fault agent lacks."""

from collections.abc import Callable
from typing import Any, NoReturn

from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.errors import ClusterBroken


def unavailable(name: str) -> Callable[..., Any]:
    """Return a method that raises ClusterBroken.

    `lacking_capability` rejects a fault before the run starts. Only a custom fault that uses more
    than it has declared gets this far.
    """

    def refuse(cluster: KafkaCluster, *_arguments: object, **_keywords: object) -> NoReturn:
        place = cluster.spec.backend.place
        raise ClusterBroken(f"The brokers run {place}, so {name} cannot be used.")

    return refuse


class AgentlessCluster(KafkaCluster):
    """Base class of the back ends whose nodes the run did not create."""

    layout_of = unavailable("layout_of")
    writable_log_dirs = unavailable("writable_log_dirs")
    ask_agent = unavailable("ask_agent")
    cut = unavailable("cut")
    drop_requests = unavailable("drop_requests")
    cut_clients = unavailable("cut_clients")
    remove_filters = unavailable("remove_filters")
    dropped_packets = unavailable("dropped_packets")
    record_address = unavailable("record_address")
    admit = unavailable("admit")
    retire = unavailable("retire")
