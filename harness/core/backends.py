"""What a run may do with each kind of cluster. Code tests a capability, and not the kind."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Backend:
    """The capabilities of a kind of cluster.

    Attributes:
        builds_brokers: the run chooses their number, their version and all of their settings.
        owns_cluster: it was started for the run, so every topic, group and setting may be changed.
        reaches_nodes: the fault agent reaches their processes, links and files.
        reads_clocks: the run samples the clock of the brokers' machine.
    """

    builds_brokers: bool = False
    owns_cluster: bool = False
    reaches_nodes: bool = False
    reads_clocks: bool = False


BUILT_IN = Backend(builds_brokers=True, owns_cluster=True, reaches_nodes=True, reads_clocks=True)
COMPOSE = Backend(owns_cluster=True, reaches_nodes=True, reads_clocks=True)
OUTSIDE = Backend()


def backend_of(*, has_bootstrap: bool, has_compose_brokers: bool) -> Backend:
    if has_bootstrap:
        return OUTSIDE
    return COMPOSE if has_compose_brokers else BUILT_IN
