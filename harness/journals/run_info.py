"""run.json as a typed record. docs/reference/run-folder.md describes its keys.

Times ending in `_ns` are on the harness's monotonic clock. A key has a default if an older format
or a run that ended early lacks it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from harness.core.app.model import AppSpec
from harness.core.deployment.backends import OUTSIDE, Backend, backend_of, backend_of_pods
from harness.core.deployment.pods import PodFacts
from harness.core.deployment.spec import voters
from harness.core.kafka.membership import Membership
from harness.core.kafka.share import ShareLimits
from harness.core.keys import KeySpace
from harness.core.mirror import MirrorSpec
from harness.journals.internal_topics import ReplicationSettings
from harness.journals.parsing import InvalidFieldsError, as_unreadable, parse
from harness.journals.run_dir import RunDir
from harness.journals.topic_cleanup import TopicCleanup


@dataclass(frozen=True, slots=True, kw_only=True)
class TopicInfo:
    """A topic under test. `config` is None if the run did not record the topic's overrides.

    `harness.core.cluster.TopicSpec` describes the last three fields.
    """

    name: str
    partitions: int
    replication_factor: int
    config: Mapping[str, Any] | None = None
    record_bytes: int | None = None
    keys: KeySpace | None = None
    delete_records_s: float = 0.0

    @property
    def cleanup(self) -> TopicCleanup:
        return TopicCleanup.of(self.config or {})


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientInfo:
    """A client process that the run started."""

    process: int
    role: str | None = None
    mode: str | None = None
    isolation: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class PhaseInfo:
    """A phase of the run. `to_ns` is None if the run was aborted during it."""

    name: str
    from_ns: int
    to_ns: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterInfo:
    """The cluster under test. A user's has `compose`, `bootstrap` or `kubernetes`.

    If it `is_prefixed`, it only hosts a program. If it `is_shared`, the run is one of its lanes.
    """

    brokers: int = 0
    controllers: int = 0
    spare_brokers: int = 0
    metadata: str | None = None
    config: Mapping[str, Any] = field(default_factory=dict)
    image: str | None = None
    compose: str | tuple[str, ...] | None = None
    bootstrap: str | None = None
    log_dirs: int = 1
    tiered: bool = False
    replaces_kafka: bool = False
    features: tuple[tuple[str, int], ...] = ()
    upgrade_to: str | None = None
    kubernetes: str | None = None
    kube_context: str | None = None
    allow_other_topics: bool = False
    agent_image: str | None = None
    pods: PodFacts | None = None
    gateway_port: int = 0
    is_prefixed: bool = False
    is_shared: bool = False

    @property
    def is_judged(self) -> bool:
        """If not, the run has not looked at its nodes."""
        return not (self.is_prefixed or self.is_shared)

    @property
    def broker_ids(self) -> Sequence[int]:
        """Without spares."""
        return self.pods.broker_ids if self.pods else range(1, self.brokers + 1)

    @property
    def voter_ids(self) -> Sequence[int]:
        """The initial voters, if the cluster uses KRaft."""
        if self.pods:
            return self.pods.voter_ids
        return voters(brokers=self.brokers, controllers=self.controllers)

    @property
    def has_compose_brokers(self) -> bool:
        return bool(self.compose) and not self.replaces_kafka

    @property
    def is_built_in(self) -> bool:
        """Whether the nodes run the harness's own image."""
        return self.backend.builds_brokers and not self.image

    @property
    def backend(self) -> Backend:
        if not self.is_judged:
            return OUTSIDE
        if self.kubernetes:
            return backend_of_pods(self.pods, has_agent=bool(self.agent_image))
        return backend_of(
            has_bootstrap=bool(self.bootstrap), has_compose_brokers=self.has_compose_brokers
        )

    @property
    def uses_zookeeper(self) -> bool:
        """Whether the metadata is in ZooKeeper instead of KRaft."""
        return self.metadata == "zookeeper"


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupInfo:
    """The workload's group. `churn_s` is set if members join and leave during the run.

    `share` has the effective limits of a share group, and `membership` describes a consumer group.
    """

    name: str = "?"
    topic: str = ""
    assignor: str = "?"
    commits: str = "?"
    churn_s: float | None = None
    share: ShareLimits | None = None
    membership: Membership | None = None
    reset: str = "earliest"


@dataclass(frozen=True, slots=True, kw_only=True)
class UnrecoveredPartition:
    """A partition without a leader or a full ISR when the wait for recovery ended."""

    topic: str
    partition: int
    leader: int | None
    isr: tuple[int, ...]
    replicas: tuple[int, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class RecoveryInfo:
    """The wait for full ISRs after the last fault was healed.

    `whole` is true if the cluster recovered, and `answered` if it responded to a metadata request.
    `left_down` lists the nodes that the run left stopped on purpose.
    """

    from_ns: int
    to_ns: int
    bound_s: float
    whole: bool
    answered: bool
    unregistered: frozenset[int]
    left_down: frozenset[int]
    partitions: tuple[UnrecoveredPartition, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class SkippedStep:
    """A planned step that was not started, and why."""

    id: str
    fault: str
    at_s: float
    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class RunInfo:
    """The contents of run.json.

    `contract` is the contract in effect, and `settings` holds what the user requested.
    """

    schema: int = 1
    run: str | None = None
    run_id: str | None = None
    scenario: str = ""
    claim: str | None = None
    workload: str = ""
    seed: int | None = None
    kafka: str = ""
    client: str | None = None
    command: str = ""
    started_utc: str = ""
    clock: str | None = None
    origin_ns: int | None = None
    ended_ns: int | None = None
    state: str | None = None
    stopped: bool = False
    manifest: str | None = None
    reasons: tuple[str, ...] = ()
    provokes: tuple[str, ...] = ()
    available_within_s: float | None = None
    skip: tuple[str, ...] = ()
    fewest_acked: int | None = None
    lane: int | None = None
    contract: Mapping[str, Any] | None = None
    settings: Mapping[str, Any] | None = None
    cluster: ClusterInfo = field(default_factory=ClusterInfo)
    topics: tuple[TopicInfo, ...] = ()
    internal_topics: Mapping[str, ReplicationSettings] = field(default_factory=dict)
    partitions_at_end: Mapping[str, Mapping[int, int | None]] = field(default_factory=dict)
    clients: tuple[ClientInfo, ...] = ()
    group: GroupInfo | None = None
    app: AppSpec | None = None
    mirror: MirrorSpec | None = None
    phases: tuple[PhaseInfo, ...] = ()
    recovery: RecoveryInfo | None = None
    skipped_steps: tuple[SkippedStep, ...] = ()
    versions: Mapping[str, str | None] = field(default_factory=dict)
    client_versions: Mapping[str, str | None] = field(default_factory=dict)

    @property
    def topic_names(self) -> list[str]:
        return [topic.name for topic in self.topics]

    def is_loaded(self, topic: str) -> bool:
        """Return whether the harness's clients write a topic under test, and read it at the end."""
        return self.app is None or topic in self.app.inputs

    @property
    def finished_phases(self) -> list[tuple[str, int, int]]:
        return [(p.name, p.from_ns, p.to_ns) for p in self.phases if p.to_ns is not None]

    @property
    def startup_s(self) -> float:
        """How long it took to start the cluster and the clients."""
        phases = (each for each in self.finished_phases if each[0] in ("start", "steady"))
        return sum(to_ns - from_ns for _, from_ns, to_ns in phases) / 1e9

    @property
    def load_ns(self) -> tuple[int, int] | None:
        """When the workload ran under the fault plan; None if the run ended before that."""
        ends = {name: to_ns for name, _, to_ns in self.finished_phases}
        begin, end = ends.get("steady"), ends.get("faults")
        return (begin, end) if begin and end and begin < end else None


def read_info(folder: RunDir) -> RunInfo:
    """Read run.json, or raise HistoryUnreadable with the file's name and the invalid key."""
    with as_unreadable(f"{folder.path / 'run.json'} does not say what was run"):
        return parse(RunInfo, folder.meta())


def salvage_info(document: Mapping[str, Any]) -> tuple[RunInfo, list[str]]:
    """Return the valid part of a run.json, and the invalid keys that were left out."""
    try:
        return parse(RunInfo, document), []
    except InvalidFieldsError as error:
        valid = {key: value for key, value in document.items() if key not in error.keys}
        return parse(RunInfo, valid), sorted(map(str, error.keys))


def add_client(folder: RunDir, client: Mapping[str, object] | ClientInfo) -> None:
    """List a client that was started during the run."""
    folder.update(clients=[*read_info(folder).clients, client])
