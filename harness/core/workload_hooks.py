"""The optional members of a workload."""

from collections.abc import Callable, Sequence
from typing import Protocol

from harness.core.app.formats import AppSetup
from harness.core.app.model import AppSpec
from harness.core.clients.library import ClientLibrary
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.kafka.membership import Membership
from harness.core.mirror import MirrorSpec
from harness.core.settings.samples import Sample
from harness.core.support.hooks import hooks_of
from harness.core.workload import Workload


class _CheckTopic(Protocol):
    def __call__(self, contract: Contract, *, kafka: str, duration_s: float) -> None: ...


class WorkloadHooks:
    """What a workload may define besides `topics`, `clients` and `readers`, with the defaults.

    The protocols in `harness.core.workload` describe groups, transactions and time limits.
    """

    search_samples: Sequence[Sample] = ()

    search_apis: Sequence[str] = ()
    """The Kafka APIs whose requests a search hits first, and twice as often."""

    adapt_cluster: Callable[[ClusterSpec], ClusterSpec] | None = None
    """As for a fault."""

    under: Callable[[Contract], Workload] | None = None
    """Returns the workload with the defaults that suit a contract."""

    outlasting: Callable[[float], Workload] | None = None
    """Returns the workload with topics that suit the longest outage of the plan, in seconds."""

    refuse_client: Callable[[ClientLibrary], None] | None = None
    """Raises UsageError for an unsupported client."""

    java_flag: str | None = None
    """A flag that it was given, and that only Kafka's Java client supports."""

    check_topic: _CheckTopic | None = None
    """Raises UsageError if the settings of its topic cannot be verified."""

    max_scenario_partitions: int | None = None
    """Limits the partition count that it takes from a scenario."""

    clients_per_process: int = 1
    """How many of its built-in producers, or consumers, are threads of one process."""

    calm_share: float = 0.0
    """The part of a generated schedule that its checkers need without faults."""

    application: AppSpec | None = None
    """The user's program that the run starts, for the workload `app`."""

    app_setup_plan: AppSetup | None = None
    """What the run prepares for that program."""

    mirror: MirrorSpec | None = None
    """The MirrorMaker that the run starts, for the workload `mirror`."""

    # The harness also reads these settings of a workload that has them.
    topic: str | None = None
    rate_per_s: float | None = None
    record_size_bytes: int = 0
    producer_config: tuple[tuple[str, str], ...] = ()
    consumer_config: tuple[tuple[str, str], ...] = ()
    subscribers: int = 0
    transformers: int = 0
    epochs_left: int = 0
    group_reset: str = "earliest"
    assignor: str | None = None
    commits: str | None = None
    compression: str | None = None
    client_defaults: bool = False
    membership: Membership | None = None


def workload_hooks(workload: object) -> WorkloadHooks:
    """Return the optional members of a workload or of its class."""
    return hooks_of(workload, WorkloadHooks)
