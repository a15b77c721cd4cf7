"""The target for a whole rack."""

from dataclasses import dataclass
from random import Random

from harness.core.cluster import Broker, Cluster
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.fault import target


@target("rack")
@dataclass(frozen=True, slots=True)
class Rack:
    """Every broker of one rack, such as `a`; by default of a random one. It needs `--racks`."""

    name: str | None = None

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if not cluster.racks:
            return "The target rack needs a built-in cluster with --racks."
        if self.name not in (None, *cluster.rack_names):
            return f"There is no rack {self.name!r}: the racks are {', '.join(cluster.rack_names)}."
        return None

    def choose(self, cluster: Cluster, random: Random) -> tuple[Broker, ...]:
        spec = cluster.spec
        if reason := self.unmet_requirement(spec):
            raise UsageError(reason)
        name = self.name or random.choice(spec.rack_names)
        return tuple(broker for broker in cluster.brokers if spec.rack_of(broker.node_id) == name)
