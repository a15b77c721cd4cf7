"""Which faults can be active together and still be confirmed."""

from collections.abc import Collection

from harness.core.cluster import Broker, Cluster
from harness.core.fault import FaultTraits


def can_overlap(active: FaultTraits, new: FaultTraits, *, shares_victim: bool) -> bool:
    """Return whether a new fault may start while another is active.

    A stopped broker cannot respond, a link partitioned twice stays down when one partition heals,
    and a partitioned link cannot be measured. A partitioned broker can be killed, but its
    controlled shutdown would block waiting for the controller, as it would for a stalled thread.
    The packet rules of any node may name the address that is about to change.
    """
    filters_packets = active.cuts_links or active.slows_links
    if new.changes_address and (filters_packets or active.cuts_clients):
        return False
    return not shares_victim or not (
        active.may_silence
        or (filters_packets and new.cuts_links)
        or (active.cuts_links and new.slows_links)
        or (new.may_silence and not (filters_packets or active.hits_requests or active.hits_code))
        or (new.ends_lead_by == "shutdown" and (active.cuts_links or active.hits_code))
        or not set(active.exclusive).isdisjoint(new.exclusive)
    )


def keeps_quorum(
    cluster: Cluster, stopping: Collection[Broker], *others: Collection[Broker]
) -> bool:
    """Return whether a KRaft controller can be active throughout a controlled shutdown.

    A broker waits for the controller to approve its shutdown. `others` are the victims of the
    active faults. An isolated controller needs no approval.
    """
    spec = cluster.spec
    if spec.mode != "kraft" or set(stopping).isdisjoint(cluster.brokers):
        return True
    quorum = set(spec.voter_ids)
    impaired = {node.node_id for victims in (stopping, *others) for node in victims}
    return 2 * len(quorum - impaired) > len(quorum)


def keeps_writing(cluster: Cluster, *others: Collection[Broker]) -> bool:
    """Return whether most brokers are unimpaired. Otherwise no write may reach a failpoint."""
    return 2 * len(set(cluster.brokers).difference(*others)) > len(cluster.brokers)
