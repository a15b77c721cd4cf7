"""What a run may do with each kind of cluster. Code tests a capability, and not the kind."""

from dataclasses import dataclass, replace
from typing import Literal


@dataclass(frozen=True, slots=True, kw_only=True)
class Backend:
    """The capabilities of a kind of cluster.

    Attributes:
        engine: selects the code that starts the cluster or connects to it.
        place: where the brokers run, for messages.
        builds_brokers: the run chooses their number, their version and all of their settings.
        owns_cluster: it was started for the run, so every topic, group and setting may be changed.
        reaches_nodes: the fault agent reaches their processes, links and files.
        has_agent: a fault agent can attach to their JVMs and filter their packets.
        reads_clocks: the run samples the clock of the brokers' machine.
    """

    engine: Literal["docker", "outside"]
    place: str
    builds_brokers: bool = False
    owns_cluster: bool = False
    reaches_nodes: bool = False
    has_agent: bool = False
    reads_clocks: bool = False


COMPOSE = Backend(
    engine="docker", place="in Docker", owns_cluster=True, reaches_nodes=True, has_agent=True,
    reads_clocks=True,
)  # fmt: skip
BUILT_IN = replace(COMPOSE, builds_brokers=True)
OUTSIDE = Backend(engine="outside", place="outside Docker")


def backend_of(*, has_bootstrap: bool, has_compose_brokers: bool) -> Backend:
    if has_bootstrap:
        return OUTSIDE
    return COMPOSE if has_compose_brokers else BUILT_IN
