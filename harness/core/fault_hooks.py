"""The optional members of a fault."""

from collections.abc import Callable, Sequence
from random import Random

from harness.core.cluster import Broker, Cluster
from harness.core.deployment.spec import ClusterSpec
from harness.core.evidence import EvidenceLabels
from harness.core.fault import Fault, FaultTraits, Target
from harness.core.hit import Hit
from harness.core.scenario import Scenario, Step
from harness.core.support.hooks import hooks_of


class FaultHooks:
    """What a fault may define besides `inject` and `heal`, with the defaults.

    A member that is None here is a method, unless its description says otherwise.
    """

    traits: FaultTraits = FaultTraits()

    evidence_labels: EvidenceLabels | None = None
    """A mapping with an `EvidenceLabel` for each custom key in its evidence."""

    unmet_requirement: Callable[[ClusterSpec], str | None] | None = None
    """Returns one sentence if the fault cannot run on a cluster. Called before anything starts."""

    capability: str = "reaches_nodes"
    """The attribute of `harness.core.deployment.backends.Backend` that it needs. Without the trait
    `needs_container`, the default is none."""

    uses_aliases: bool = False
    """Whether the clients must see each broker under several aliases, from their start."""

    changes_input: bool = False
    """Whether it acts on the inputs that the run sends, and so on the first stage of a pipeline."""

    needs_mirror: bool = False
    """Whether it hits MirrorMaker or its target. It then has the trait `hits_app`."""

    replaces_pods: bool = False
    """Whether it deletes its victims' pods, and so their logs unless those are on a volume."""

    also_hits: Callable[[Cluster, Sequence[Broker]], Sequence[Broker]] | None = None
    """Returns the nodes that it would stop besides its victims."""

    adapt_cluster: Callable[[ClusterSpec], ClusterSpec] | None = None
    """Returns the built-in cluster with what the fault needs from the start. It must be idempotent
    and keep the user's settings."""

    resolve: Callable[[Random, Scenario], Fault] | None = None
    """Returns the fault with the parameters that were left to the seed. The plan stores the result,
    which must resolve to itself."""

    resolve_step: Callable[[Step, Random, Scenario], Step] | None = None
    """Replaces `resolve` if the parameters and the target depend on each other."""

    own_target: Target | None = None
    """The only target that a mix gives it."""

    own_hold_s: float | None = None
    """The hold that a mix gives it as a single fault, unless the mix has a range of holds."""

    min_gap_s: float = 0.0
    """For an operation, the quiet time that a mix plans before each operation, at least. Before
    any fault that has it, a run waits until every client has made progress."""

    offline_partition: int | None = None
    """The number of a partition that has no leader while a survivable fault is active."""

    extra_targets: Sequence[Target] = ()
    """A mix adds these to its default targets if the workload has them."""

    extra_lease_s: float = 0.0
    """Added to its lease, because `inject` may wait that long."""

    prepare: Callable[[Cluster], None] | None = None
    """Called before a scenario's clients start, under a lease that outlasts the run. It must be
    idempotent, and `inject` must work without it."""

    hits: Callable[[Cluster, Sequence[Broker]], Sequence[Hit]] | None = None
    """Returns the hits so far, for the event `hit`. Another thread calls it at any time from the
    start of `inject`."""

    has_confirmed_hit: Callable[[Cluster, Sequence[Broker]], bool] | None = None
    """For a request fault whose hits count only once their sender reacts. As a dense fault, it
    stays active until this returns True."""

    api: str | None = None
    """The name of the Kafka API that it hits. A search spreads its runs over these."""

    point: str | None = None
    """The name of the failpoint that it arms. A search spreads its runs over these too."""


def fault_hooks(fault: Fault | Callable[..., Fault]) -> FaultHooks:
    return hooks_of(fault, FaultHooks)
