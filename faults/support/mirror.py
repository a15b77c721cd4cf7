"""The base of the faults on MirrorMaker, its links and its target."""

from typing import ClassVar

from faults.scheduling.targets import TheApp
from harness.core.cluster import Cluster, Nodes
from harness.core.fault import Target
from harness.core.mirror import Side, mirror_of


class MirrorFault:
    """It touches no node of the run's own cluster, which is the source."""

    __slots__ = ()

    own_target: ClassVar[Target] = TheApp()
    needs_mirror: ClassVar[bool] = True


def leased_side(cluster: Nodes, side: Side) -> Cluster:
    """Return one of the clusters as MirrorMaker sees it, under the lease of a fault."""
    return mirror_of(cluster).view_of(side).leased(cluster.lease)
