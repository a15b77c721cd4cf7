"""Take a broker of the mirror's target down."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar, Literal
from zlib import crc32

from faults.broker_kill import BrokerKill
from faults.broker_pause import BrokerPause
from faults.broker_stop import BrokerStop
from faults.support.app_instances import app_traits
from faults.support.mirror import MirrorFault, leased_side
from harness.core.cluster import Broker, Cluster, Nodes
from harness.core.fault import Evidence, Fault, FaultTraits, fault

_FAULTS: dict[str, Fault] = {"kill": BrokerKill(), "stop": BrokerStop(), "pause": BrokerPause()}


@fault("mirror_target")
@dataclass(frozen=True, slots=True)
class MirrorTarget(MirrorFault):
    """Kill, stop or freeze a broker of the cluster that MirrorMaker copies to.

    Models a failure at the backup site. With one broker there, it is an outage. With
    `--mirror-brokers 3`, it is a failover.

    Evidence: as for `broker_kill`, `broker_stop` and `broker_pause`.

    Limits: it needs `--mirror-maker`. The run does not check the target's own replicas.

    Attributes:
        how: which of those faults the broker gets.
    """

    traits: ClassVar[FaultTraits] = app_traits("the broker must stop responding, and respond again")
    extra_lease_s: ClassVar[float] = 60.0

    how: Literal["kill", "stop", "pause"] = "kill"

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        return _FAULTS[self.how].inject(*_victim(cluster))

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        return _FAULTS[self.how].heal(*_victim(cluster))


def _victim(cluster: Nodes) -> tuple[Cluster, list[Broker]]:
    target = leased_side(cluster, "target")
    return target, [target.brokers[crc32(cluster.lease.fault_id.encode()) % len(target.brokers)]]
