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
FIRST_RELOADED_SYNCS = (3, 7, 1)
"""A task for checkpoints that starts loads all offset syncs, not only the last (KAFKA-15905)."""

Side = Literal["source", "target"]


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorSpec:
    """What is tested. It is `mirror` in run.json.

    Attributes:
        config: the user's file, from which the remaining fields come.
        brokers: those of the target.
        reads_committed: it must not copy aborted records.
        syncs_groups: it writes the groups' offsets to the target.
        writes_checkpoints: otherwise it only copies, and no group can fail over.
        refreshes_topics: it finds the topics that are created after its start.
        acks: of the producer that writes the copies: "all", "1" or "0".
        restarts_tasks: an operator restarts a failed task, as Strimzi's autoRestart does.
        other_flows: those of the file that the run does not test.
        untested_keys: the file's keys that can lose records, but that the run has replaced.
    """

    release: str
    config: str | None = None
    brokers: int = 1
    source: str = "primary"
    target: str = "backup"
    is_exactly_once: bool = False
    reads_committed: bool = False
    syncs_groups: bool = True
    writes_checkpoints: bool = True
    refreshes_topics: bool = True
    acks: str = "all"
    restarts_tasks: bool = False
    other_flows: tuple[str, ...] = ()
    untested_keys: tuple[str, ...] = ()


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
