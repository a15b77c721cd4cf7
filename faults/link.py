"""Partition the link between two nodes."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.checks import by_link, dropped_and_probed, mended
from harness.core.cluster import Answer, Broker, Direction, Links, Listener
from harness.core.errors import UsageError
from harness.core.fault import Evidence, FaultTraits, fault

_PROBE_S = 0.5
_PASSING_PROBE_S = 2.0
"""The timeout of a probe that must get through, on a busy machine."""
_MAX_MIN_BYTES = 1400
"""Retransmissions are at most 1,500 bytes, so a higher threshold would let them all through."""


@fault("link")
@dataclass(frozen=True, slots=True)
class Link:
    """Drop packets between exactly two nodes, in both directions or one.

    Models a bad route between two machines that all others still reach. Established connections
    hang and none is refused. It needs a target that chooses a pair, such as `leader_and_follower`.

    With `min_bytes=200`, fetch requests and empty responses pass, and responses with batches of 150
    bytes or more do not. On Kafka 4.3.1 with one partition, a TCP acknowledgement is 52 bytes, an
    empty response 73, a fetch request 125 to 176, and a response header up to 167. Records travel
    in a separate packet of 52 bytes plus the batches: 140 for one 20-byte record. Prefer longer
    records to a lower threshold.

    Evidence: the rules drop the cluster's own packets, and probes time out in both directions. With
    `min_bytes` the probes must get through instead; with `listener=controller` they are ignored.
    After healing, probes get a response or a refusal.

    Limits: an idle link drops nothing and is not confirmed unless `quiet` is set. Between
    containers, one packet can hold up to 64 KiB of merged segments; retransmissions are at most
    1,500 bytes.

    Attributes:
        direction: `both`; `forth`, from the first victim to the second; or `back`. Either direction
            stalls every TCP connection, but packets in the other direction still arrive.
        listener: `all`, `replication` or `controller`, whichever node opened the connection.
        min_bytes: drop only IP packets longer than this, 64 to 1,400 bytes; 0 drops all.
        quiet: the link may be idle, so dropped probes are enough to confirm the fault. It has no
            effect with `min_bytes` or `listener=controller`, which do not drop probes.
    """

    capability: ClassVar[str] = "has_agent"
    traits: ClassVar[FaultTraits] = FaultTraits(
        hits_pairs=True,
        cuts_links=True,
        proof="packets must be dropped and probes must time out, which needs traffic on the link",
    )

    direction: Direction = "both"
    listener: Listener = "all"
    min_bytes: int = 0
    quiet: bool = False

    def __post_init__(self) -> None:
        if self.min_bytes and not 64 <= self.min_bytes <= _MAX_MIN_BYTES:
            raise UsageError(
                f"min_bytes={self.min_bytes}: choose 64 (bare acknowledgements are shorter) to "
                f"{_MAX_MIN_BYTES:,} (retransmissions are at most 1,500 bytes), or 0."
            )

    def inject(self, cluster: Links, victims: Sequence[Broker]) -> Evidence:
        pair = ends_of(victims)
        cluster.cut(
            [pair], listener=self.listener, direction=self.direction, longer_than=self.min_bytes
        )
        dropped, probes = dropped_and_probed(
            cluster,
            [pair],
            probe_s=_PASSING_PROBE_S if self.min_bytes else _PROBE_S,
            count_probes=self.quiet and not self.min_bytes and self.listener != "controller",
        )
        unreachable = [link for link, answer in probes.items() if answer is Answer.UNREACHABLE]
        if self.min_bytes:
            as_cut = not unreachable
        else:
            as_cut = self.listener == "controller" or len(unreachable) == len(probes)
        return Evidence(
            "inject",
            observed=dropped > 0 and as_cut,
            details={"dropped_packets": dropped, "probes": by_link(probes)},
            question="was the topic idle?" if dropped == 0 else "",
        )

    def heal(self, cluster: Links, victims: Sequence[Broker]) -> Evidence:
        return mended(cluster, [ends_of(victims)], probe_s=_PROBE_S)


def ends_of(victims: Sequence[Broker]) -> tuple[Broker, Broker]:
    """Return the two ends of a link; raises UsageError unless there are exactly two victims."""
    if len(victims) != 2 or victims[0] == victims[1]:
        ids = [victim.node_id for victim in victims]
        raise UsageError(f"A link is between two nodes, not {ids}: use leader_and_follower.")
    return victims[0], victims[1]
