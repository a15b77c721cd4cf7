"""Partition brokers from their clients."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.checks import answers, swallowed, why_unseen
from harness.core.cluster import Answer, Broker, ClientDirection, Links
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.wait import occurs

_PROBE_S = 1.0
_RESPONSE_TIMEOUT_S = 10.0
"""Allows for a busy machine; a dead broker refuses at once."""
_HEAL_TIMEOUT_S = 15.0


@fault("client_link")
@dataclass(frozen=True, slots=True)
class ClientLink:
    """Drop packets between the brokers and clients outside the cluster.

    Models a healthy broker that applications cannot reach or hear. With `to_client`, requests are
    processed and their acknowledgements are lost.

    Evidence: the rules drop client packets, a probe from this machine gets no response, and a probe
    from inside the container does. After healing, the probe from this machine gets a response.

    Limits: traffic between brokers is unaffected. Use `partition` for that.

    Attributes:
        direction: `both`, `to_client` or `to_broker`.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        cuts_clients=True,
        proof="client packets must be dropped, which needs a broker that clients are using",
    )

    direction: ClientDirection = "both"

    def inject(self, cluster: Links, victims: Sequence[Broker]) -> Evidence:
        cluster.cut_clients(victims, direction=self.direction)
        dropped = swallowed(cluster)
        outside = cluster.probe_from_outside(victims, timeout_s=_PROBE_S)
        inside = answers(cluster, victims, timeout_s=_RESPONSE_TIMEOUT_S)
        return Evidence(
            "inject",
            observed=(
                dropped > 0
                and set(outside.values()) <= {Answer.SILENT, Answer.UNREACHABLE}
                and set(inside.values()) == {Answer.ANSWERED}
            ),
            details={"dropped_packets": dropped, "from_outside": outside, "listener": inside},
            question="was the topic idle?" if dropped == 0 else why_unseen(inside),
        )

    def heal(self, cluster: Links, victims: Sequence[Broker]) -> Evidence:
        dropped = cluster.dropped_packets()
        cluster.remove_filters()
        outside: dict[int, Answer] = {}
        inside: dict[int, Answer] = {}

        def all_respond() -> bool:
            outside.update(cluster.probe_from_outside(victims, timeout_s=_PROBE_S))
            inside.update(answers(cluster, victims))
            # Skip brokers that another fault keeps dead or frozen.
            return all(
                answer is Answer.ANSWERED or inside[node] is not Answer.ANSWERED
                for node, answer in outside.items()
            )

        responding = occurs(all_respond, timeout_s=_HEAL_TIMEOUT_S, what="a client response")
        return Evidence(
            "heal",
            observed=responding,
            details={"dropped_packets": dropped, "from_outside": outside, "listener": inside},
        )
