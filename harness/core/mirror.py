"""MirrorMaker 2 between the run's cluster and a second one, and what faults can do to it."""

from dataclasses import dataclass
from typing import Literal, Protocol

from harness.core.app.model import Instances
from harness.core.cluster import Cluster, Nodes
from harness.core.errors import NotInjected

MIRROR_WORKLOAD = "mirror"
MIRROR = "mirror"
"""The key in a fault's `fault_state` that `mirror_of` reads."""
FIRST_MIRROR, FIRST_GROUP_SYNC, FIRST_EXACTLY_ONCE = (2, 4), (2, 7), (3, 5)

Side = Literal["source", "target"]


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorSpec:
    """What is tested. It is `mirror` in run.json.

    Attributes:
        config: the user's properties file, from which the remaining fields come.
        brokers: those of the target.
        reads_committed: it must not copy aborted records.
        syncs_groups: it writes the groups' offsets to the target.
    """

    release: str
    config: str | None = None
    brokers: int = 1
    source: str = "primary"
    target: str = "backup"
    is_exactly_once: bool = False
    reads_committed: bool = False
    syncs_groups: bool = True


class Mirror(Protocol):
    """A running MirrorMaker, which is the instance 0."""

    @property
    def instances(self) -> Instances: ...

    def view_of(self, side: Side) -> Cluster:
        """Return a cluster in which a fault on requests hits those of MirrorMaker."""


def mirror_of(cluster: Nodes) -> Mirror:
    mirror: Mirror | None = cluster.fault_state.get(MIRROR)
    if mirror is None:
        raise NotInjected("A fault on the mirror needs a run with --mirror-maker.")
    return mirror
