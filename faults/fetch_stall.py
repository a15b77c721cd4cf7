"""Stall replication between two brokers."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from faults.link import ends_of
from faults.support.checks import by_link, mended, swallowed
from harness.core.cluster import Answer, Broker, Links
from harness.core.fault import Evidence, FaultTraits, fault

_PROBE_S = 2.0
_FETCH_API_KEY = 1
_WHY_IDLE = "does neither broker follow the other?"


@fault("fetch_stall")
@dataclass(frozen=True, slots=True)
class FetchStall:
    """Drop only the Fetch requests between two brokers.

    Models a fetcher thread that has died or hangs (KIP-461). The follower replicates nothing but
    still receives heartbeats, controller requests and client traffic, so it learns of every
    election. `link` would hide those if either broker is the controller.

    Evidence: the rules drop packets while probes of the link still get through. After healing,
    probes get a response or a refusal in both directions.

    Limits: requests are recognised by the API key in their first bytes, so it finds none if the
    brokers use TLS between them. It does not model a slow follower.

    Attributes:
        quiet: the link may be idle at first, so it is enough if packets are dropped by the time of
            the heal.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        hits_pairs=True,
        cuts_links=True,
        reads_requests=True,
        proof="Fetch requests must be dropped while probes still get through",
    )

    quiet: bool = False

    def inject(self, cluster: Links, victims: Sequence[Broker]) -> Evidence:
        pair = ends_of(victims)
        drop_fetches(cluster, [pair])
        dropped = cluster.dropped_packets() if self.quiet else swallowed(cluster)
        is_missed = dropped == 0 and not self.quiet
        probes = cluster.probe([pair, pair[::-1]], timeout_s=_PROBE_S)
        return Evidence(
            "inject",
            observed=not is_missed and Answer.UNREACHABLE not in probes.values(),
            details={"dropped_packets": dropped, "probes": by_link(probes)},
            question=_WHY_IDLE if is_missed else "",
        )

    def heal(self, cluster: Links, victims: Sequence[Broker]) -> Evidence:
        healed = mended(cluster, [ends_of(victims)], probe_s=_PROBE_S)
        if self.quiet and not healed.details["dropped_packets"]:
            return replace(healed, observed=False, question=_WHY_IDLE)
        return healed


def drop_fetches(cluster: Links, pairs: Sequence[tuple[Broker, Broker]]) -> None:
    """Drop the Fetch requests that the brokers of each pair send each other."""
    cluster.drop_requests(pairs, api_key=_FETCH_API_KEY)
