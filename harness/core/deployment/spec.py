"""The specification of a cluster: its release, nodes and settings, and their limits."""

import re
import shlex
from dataclasses import dataclass, replace
from string import ascii_lowercase
from typing import Literal

from harness.core.builds.distribution import Distribution, read_distribution
from harness.core.builds.patch import KafkaPatch, patch_suffix, read_patch
from harness.core.deployment.backends import Backend, backend_of, backend_of_pods
from harness.core.deployment.pods import CONSENT_LABEL, IN_CLUSTER, PodFacts
from harness.core.errors import UsageError
from harness.core.settings.declaration import setting
from harness.core.version import (
    DEFAULT_KAFKA,
    FIRST_FEATURE_FLAGS,
    FIRST_KRAFT,
    FIRST_LOG_DIRS_IN_KRAFT,
    FIRST_SCRAM_BY_ADMIN,
    FIRST_SCRAM_IN_KRAFT,
    FIRST_WITHOUT_ZOOKEEPER,
    PATCH_MARK,
    numbers,
    without_patch,
)

MAX_BROKERS = 9
MAX_LOG_DIRS = 8
MIN_DISK_MIB = 64
DEFAULT_AGENT_NAMESPACE = "kafka-chaos"
NAME_PREFIX = "kafka-chaos-"
"""Every topic and group of a run on a cluster that it did not create begins with this."""
KUBERNETES_FIELDS = (
    "kubernetes",
    "kube_context",
    "allow_other_topics",
    "agent_image",
    "agent_namespace",
)
_KUBERNETES_NAME = r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?"
KRAFT_VERSION = "kraft.version"
"""The feature whose level 1 makes the quorum dynamic (KIP-853)."""

_SET_BY_HARNESS = frozenset(
    {
        "process.roles",
        "node.id",
        "broker.id",
        "listeners",
        "advertised.listeners",
        "log.dirs",
        "log.dir",
        "controller.quorum.voters",
        "inter.broker.listener.name",
        "zookeeper.connect",
    }
)

Security = Literal["plaintext", "ssl", "sasl_plaintext", "sasl_ssl"]
"""`security.protocol`, in lower case."""
Sasl = Literal["scram-sha-512", "scram-sha-256", "plain"]
"""`sasl.mechanism`, in lower case."""

Metadata = Literal["kraft", "zookeeper"]

FIRST_CONTROLLER = 101
"""Node id of the first isolated controller."""
FIRST_ZOOKEEPER = 201
ZOOKEEPER_PORT = 2181
_COMBINED_CONTROLLERS = 3


def require_kubernetes_names(target: str, agent_namespace: str) -> None:
    """Raise UsageError unless these are `NAMESPACE/NAME` and a namespace."""
    if target.lower().endswith((".yaml", ".yml", ".json")):
        raise UsageError(
            f"--kubernetes {target} is a file: give the NAMESPACE/NAME of the running Kafka or "
            "StatefulSet, as in its metadata."
        )
    if not re.fullmatch(f"{_KUBERNETES_NAME}/{_KUBERNETES_NAME}", target):
        raise UsageError(
            f"--kubernetes {target!r} is not NAMESPACE/NAME, such as kafka/my-cluster."
        )
    if not re.fullmatch(_KUBERNETES_NAME, agent_namespace):
        raise UsageError(f"--agent-namespace {agent_namespace!r} is not the name of a namespace.")


def clean_command(spec: "ClusterSpec") -> str:
    """Return the command that removes what a run on a cluster has left behind."""
    flags = []
    if spec.kubernetes:
        flags = ["--kubernetes", spec.kubernetes, "--context", str(spec.kube_context)]
    elif spec.bootstrap:
        flags = ["--bootstrap", spec.bootstrap]
    if flags and spec.client_config:
        flags += ["--client-config", spec.client_config]
    return shlex.join(["kafka-chaos", "clean", *flags])


def voters(*, brokers: int, controllers: int) -> range:
    """Return the KRaft voter ids of a built-in cluster; 0 controllers means combined mode."""
    if controllers:
        return range(FIRST_CONTROLLER, FIRST_CONTROLLER + controllers)
    # An even number of voters tolerates no more failures than the odd number below it.
    return range(1, 1 + (_COMBINED_CONTROLLERS if brokers >= _COMBINED_CONTROLLERS else 1))


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterSpec:
    """A cluster to start or to connect to.

    Attributes:
        kafka: the Apache Kafka version, as on Maven Central; with `kafka_dist`, the build's label.
        kafka_dist_sha512: its checksum. If None, the build is read, which sets this and `kafka`.
        kafka_patch_sha512: its checksum. If None, the jar is read. `kafka` ends with its start.
        upgrade_to: a version, or the path of a build, to install beside it for `upgrade`.
        upgrade_patch: a jar that patches `upgrade_to`.
        brokers: 1 to 9, with node ids from 1.
        controllers: isolated KRaft controllers, with node ids from 101; 0 means combined mode, with
            up to three brokers as voters. In ZooKeeper mode: extra brokers that hold no replicas
            and start first, so that one of them becomes the controller.
        config: extra broker properties; each is read back from the running broker.
        tiered: give the brokers Kafka's `LocalTieredStorage`, on a shared volume.
        tuned: use the class-data archive and the JVM flags for small machines.
        security: the protocol of the client listener. Built-in brokers replicate in plaintext.
        compose: a custom Compose file, or several to merge in order. `kafka` is "unknown" until a
            broker reports its version, and `brokers` comes from the file.
        app_service, app_instances: a service of `compose` that is the application under test, and
            its number of instances. The workload sets them.
        app_hosts, app_endpoint: the hosts that the run calls for the application, and the host name
            of its recording endpoint. The workload sets them too.
        other_stages: in a pipeline, the further services under test with their instances.
        replaces_kafka: a built-in cluster takes the place of the brokers in `compose`.
        bootstrap: `host:port,…` of running brokers outside Docker. Nothing is started, `kafka` is
            taken on trust, and `brokers` is set after connecting.
        kubernetes: `NAMESPACE/NAME` of a Strimzi `Kafka` or a StatefulSet. Nothing is started, and
            `kafka`, `brokers`, `controllers` and `pods` are read from it.
        racks: spread the brokers over this many racks, named a, b, c, …, and let consumers with a
            `client.rack` fetch from the replica in it (KIP-392). 0 means no racks.
        spare_brokers: further brokers whose JVMs start only when they join, for `broker_replace`.
        fake_clock: preload libfaketime into the JVMs, as `clock_jump` needs.
        samples_replicas: record each replica's offsets inside its JVM, as most invariants need.
        gateway_port: `port`, if the gateway listens there instead of the brokers.
        is_prefixed: a program runs on a cluster that the run did not create. It has names of its
            own there, and only the program is judged.
        is_shared: the run is one of the lanes of a search, and only its clients are judged.
        readable_topics: the topics that it may read under their real names.
        internal_tls: which of `replication` and `controller` use TLS; read from a Compose file.
        native: a node runs Kafka's native image, which has no JVM; read from a Compose file.
    """

    kafka: str = setting(DEFAULT_KAFKA, "Apache Kafka version.")
    kafka_dist: str | None = setting(
        None, "Run this Kafka build: a release tarball (.tgz) or a folder of jars.", "PATH"
    )
    kafka_patch: str | None = setting(
        None, "Load the classes in this jar instead of Kafka's own.", "JAR"
    )
    coverage: bool = setting(
        False, "Report which methods of Kafka, and of a patch, the brokers execute."
    )
    image: str | None = setting(None, "Broker image to use instead of the built-in one.")
    compose: str | tuple[str, ...] | None = setting(
        None,
        "Start the cluster from this Compose file. Repeat it to merge several files.",
        syntax="files",
    )
    compose_cluster: str | None = setting(
        None, "A broker service of the cluster to use, if the Compose file has several."
    )
    compose_services: tuple[str, ...] = setting(
        (),
        "Also start this Compose service, such as a UI. Repeatable.",
        name="compose_service",
        syntax="names",
    )
    compose_egress: tuple[str, ...] = setting(
        (),
        "Let this Compose service connect outside the run's networks. Repeatable.",
        syntax="names",
    )
    bootstrap: str | None = setting(
        None,
        "Use running brokers: host:port,…. Nothing is started. Faults hit the clients' requests "
        "or the program, and only own_command can hit the brokers.",
        "HOST:PORT,…",
    )
    kubernetes: str | None = setting(
        None,
        "Use this Strimzi Kafka or StatefulSet, which must have the label "
        f"{CONSENT_LABEL}=true. Nothing is started.",
        "NAMESPACE/NAME",
    )
    kube_context: str | None = setting(
        None,
        f"The kubeconfig's context for --kubernetes, or {IN_CLUSTER}. No default.",
        "NAME",
        name="context",
    )
    allow_other_topics: bool = setting(
        False, "Use the cluster of --kubernetes although it has other topics."
    )
    agent_image: str | None = setting(
        None,
        "Run the fault agent from this image in privileged pods, for network faults, GC pauses "
        "and brokers that stay down.",
        "IMAGE",
    )
    agent_namespace: str = setting(DEFAULT_AGENT_NAMESPACE, "The namespace of those pods.", "NAME")
    brokers: int = setting(3, "Number of brokers, 1 to 9.")
    controllers: int = setting(
        0, "Number of isolated controllers; 0 runs brokers in combined mode."
    )
    metadata: Metadata | None = setting(None, "Metadata mode. Default: KRaft on 3.3 and later.")
    features: tuple[tuple[str, int], ...] = setting(
        (),
        "Feature NAME=LEVEL for formatting KRaft storage. kraft.version=1 makes the quorum "
        "dynamic. Repeatable.",
        name="feature",
    )
    racks: int = setting(0, "Spread the brokers over this many racks, named a, b, c, ….")
    port: int = setting(
        0,
        "Publish broker 1 at this port of localhost, and the others at the next ones. With 0, "
        "free ports are chosen.",
    )
    heap_mib: int = setting(256, "Heap size of each JVM in MiB.")
    log_dirs: int = setting(1, "Number of log directories of each broker, 1 to 8.")
    disk_mib: int = setting(
        0,
        "Put each log directory on a loop device with a file system of this size in MiB. Default: "
        "2048 with a disk fault, otherwise plain directories.",
    )
    security: Security = setting("plaintext", "The clients' security.protocol.")
    sasl: Sasl = setting(
        "scram-sha-512",
        "The clients' sasl.mechanism, if --security uses SASL.",
    )
    client_config: str | None = setting(
        None, "Kafka client security settings (client.properties), for a cluster of your own."
    )
    config: tuple[tuple[str, str], ...] = setting(
        (), "Broker property KEY=VALUE. Repeatable.", name="broker_config"
    )
    kafka_dist_sha512: str | None = None
    kafka_patch_sha512: str | None = None
    upgrade_to: str | None = None
    upgrade_patch: str | None = None
    tiered: bool = False
    tuned: bool = True
    spare_brokers: int = 0
    fake_clock: bool = False
    internal_tls: tuple[str, ...] = ()
    native: bool = False
    app_service: str | None = None
    app_instances: int = 0
    replaces_kafka: bool = False
    app_hosts: tuple[str, ...] = ()
    app_endpoint: str | None = None
    other_stages: tuple[tuple[str, int], ...] = ()
    samples_replicas: bool = True
    pods: PodFacts | None = None
    gateway_port: int = 0
    is_prefixed: bool = False
    is_shared: bool = False
    readable_topics: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        if isinstance(self.compose, list | tuple):
            files = tuple(map(str, self.compose))
            object.__setattr__(self, "compose", files[0] if len(files) == 1 else files or None)
        self._reject_kubernetes()
        self._identify_patch()
        self._identify_build()
        self._label_patch()
        if self.compose is None and (self.compose_cluster or self.compose_services):
            raise UsageError("--compose-cluster and --compose-service need --compose.")
        if not 1 <= self.brokers <= MAX_BROKERS and self.backend.owns_cluster:
            raise UsageError(f"{self.brokers} brokers: choose 1 to {MAX_BROKERS}.")
        if self.controllers not in (0, 1, 3, 5) and self.is_ours:
            raise UsageError(f"{self.controllers} controllers: choose 0 (combined), 1, 3 or 5.")
        for key, value in self.config:
            if key in _SET_BY_HARNESS:
                raise UsageError(f"The broker property {key} is set by the harness: leave it out.")
            if "\n" in value:
                raise UsageError(f"The value of the broker property {key} contains a line break.")
        if self.heap_mib < 128:
            raise UsageError(f"A heap of {self.heap_mib} MiB is too small: at least 128.")
        if self.is_ours:
            self._reject_mode()
        self._reject_storage()
        self._reject_hosts()

    def _reject_kubernetes(self) -> None:
        if self.kubernetes is None:
            has_namespace = self.agent_namespace != DEFAULT_AGENT_NAMESPACE
            if self.kube_context or self.allow_other_topics or self.agent_image or has_namespace:
                raise UsageError(
                    "--context, --allow-other-topics, --agent-image and --agent-namespace need "
                    "--kubernetes."
                )
            return
        require_kubernetes_names(self.kubernetes, self.agent_namespace)
        if self.compose or self.bootstrap:
            flag = "--compose" if self.compose else "--bootstrap"
            raise UsageError(f"--kubernetes and {flag} both choose the cluster: leave one out.")
        if not self.kube_context:
            raise UsageError(
                "--kubernetes needs --context NAME, because the current context may be another "
                f"cluster's. In a pod, write --context {IN_CLUSTER}."
            )

    def _reject_hosts(self) -> None:
        if self.compose is None and self.compose_egress:
            raise UsageError("--compose-egress needs --compose.")
        if not 0 <= self.spare_brokers <= (MAX_BROKERS if self.is_ours else 0):
            raise UsageError(f"Spare brokers: choose 0 to {MAX_BROKERS}, in a built-in cluster.")
        if self.port and self.compose:
            raise UsageError("--port cannot change the ports of a Compose file.")
        if self.port and not 0 < self.port <= (last := 2**16 - self.brokers - self.spare_brokers):
            raise UsageError(f"--port {self.port}: choose 1 to {last}.")
        if self.racks and not self.is_ours:
            raise UsageError("--racks needs a built-in cluster.")
        if not 0 <= self.racks <= self.brokers:
            raise UsageError(
                f"{self.racks} racks for {self.brokers} brokers: choose 0 to {self.brokers}."
            )
        if self.racks and "broker.rack" in dict(self.config):
            raise UsageError("--racks sets broker.rack: leave one of them out.")
        if self.fake_clock and not self.has_built_in_image:
            raise UsageError("A fake clock needs the built-in broker image.")
        if self.coverage and not self.has_built_in_image:
            raise UsageError(
                "--coverage needs the built-in image: leave out --image, --compose and --bootstrap."
            )

    def _reject_storage(self) -> None:
        if self.log_dirs == 1 and not self.disk_mib:
            return
        if not self.is_ours:
            raise UsageError("--log-dirs and --disk-mib need a built-in cluster.")
        if not 1 <= self.log_dirs <= MAX_LOG_DIRS:
            raise UsageError(f"{self.log_dirs} log directories: choose 1 to {MAX_LOG_DIRS}.")
        if self.disk_mib and self.disk_mib < MIN_DISK_MIB:
            raise UsageError(
                f"A disk of {self.disk_mib} MiB is too small: at least {MIN_DISK_MIB}."
            )
        if "metadata.log.dir" in dict(self.config):
            raise UsageError(
                "The harness sets metadata.log.dir for disk faults and --log-dirs: leave it out."
            )
        is_early_kraft = self.mode == "kraft" and numbers(self.kafka) < FIRST_LOG_DIRS_IN_KRAFT
        if self.log_dirs > 1 and is_early_kraft:
            raise UsageError(
                f"Kafka {self.kafka} supports only one log directory under KRaft: use 3.7 or "
                "later, or --metadata zookeeper."
            )

    def _identify_patch(self) -> None:
        if self.upgrade_patch is not None and self.upgrade_to is None:
            raise UsageError("upgrade_patch needs upgrade_to, the version that it patches.")
        if self.kafka_patch is None:
            if PATCH_MARK in self.kafka:
                raise UsageError(f"Kafka {self.kafka} is patched: give the jar with --kafka-patch.")
            return
        if not self.has_built_in_image:
            raise UsageError(
                "--kafka-patch needs the built-in image: leave out --image, --compose and "
                "--bootstrap."
            )
        if self.kafka_patch_sha512 is None:
            patch = read_patch(self.kafka_patch)
            patch.require(self.kafka)
            object.__setattr__(self, "kafka_patch", str(patch.path))
            object.__setattr__(self, "kafka_patch_sha512", patch.sha512)
        object.__setattr__(self, "kafka", self.unpatched_kafka)

    def _label_patch(self) -> None:
        if self.kafka_patch is not None and self.kafka_patch_sha512 is not None:
            object.__setattr__(self, "kafka", self.kafka + patch_suffix(self.kafka_patch_sha512))

    def patch(self) -> KafkaPatch | None:
        """Return the jar of `kafka_patch`. Raises UsageError if it is missing or has changed."""
        if self.kafka_patch is None:
            return None
        patch = read_patch(self.kafka_patch)
        patch.require(self.kafka)
        return patch

    @property
    def unpatched_kafka(self) -> str:
        """`kafka` without the checksum of `kafka_patch`."""
        return without_patch(self.kafka)

    def _identify_build(self) -> None:
        if self.kafka_dist is None and self.upgrade_to is None:
            return
        if not self.has_built_in_image:
            raise UsageError(
                "--kafka-dist and upgrade need the built-in image: leave out --image, --compose "
                "and --bootstrap."
            )
        if self.upgrade_to is not None and self.spare_brokers:
            raise UsageError("upgrade cannot be combined with broker_replace: leave one out.")
        if self.kafka_dist is not None and self.kafka_dist_sha512 is None:
            build = read_distribution(self.kafka_dist)
            build.require(None if self.kafka == DEFAULT_KAFKA else self.kafka)
            object.__setattr__(self, "kafka", build.label)
            object.__setattr__(self, "kafka_dist", str(build.path))
            object.__setattr__(self, "kafka_dist_sha512", build.sha512)

    def distribution(self) -> Distribution | None:
        """Return the build of `kafka_dist`. Raises UsageError if it is missing or has changed."""
        if self.kafka_dist is None:
            return None
        build = read_distribution(self.kafka_dist)
        build.require(self.kafka)
        return build

    def _reject_mode(self) -> None:
        version = numbers(self.kafka)
        if self.metadata not in (None, "kraft", "zookeeper"):
            raise UsageError(f"metadata={self.metadata!r} is invalid: choose kraft or zookeeper.")
        if self.metadata == "kraft" and version < FIRST_KRAFT:
            raise UsageError(f"Kafka {self.kafka} has no KRaft: it needs 3.3 or later.")
        if self.metadata == "zookeeper" and version >= FIRST_WITHOUT_ZOOKEEPER:
            raise UsageError(f"Kafka {self.kafka} has no ZooKeeper mode: 3.9 was the last.")
        if self.features and self.mode == "zookeeper":
            raise UsageError("Features need KRaft: ZooKeeper mode has none.")
        if self.features and version < FIRST_FEATURE_FLAGS:
            raise UsageError(f"Kafka {self.kafka} cannot format with features: use 3.9 or later.")
        self._reject_security(version)
        for name, level in self.features:
            if not re.fullmatch(r"[a-z][a-z.]*", name) or level < 0:
                raise UsageError(f"{name}={level} is not a feature like metadata.version=20.")

    def _reject_security(self, version: tuple[int, ...]) -> None:
        if self.client_config is not None:
            raise UsageError(
                "--client-config needs --compose, --bootstrap or --kubernetes: a built-in cluster "
                "generates its own client credentials."
            )
        if not self.security.startswith("sasl") or self.sasl == "plain":
            return
        first = FIRST_SCRAM_IN_KRAFT if self.mode == "kraft" else FIRST_SCRAM_BY_ADMIN
        if version < first:
            raise UsageError(
                f"The admin client of Kafka {self.kafka} cannot create a SCRAM user "
                f"({'.'.join(map(str, first))} can): use --sasl plain."
            )

    def behind_gateway(self) -> "ClusterSpec":
        """Return the cluster for clients that use the gateway, which then takes the fixed ports."""
        return replace(self, port=0, gateway_port=self.port) if self.port else self

    @property
    def rack_names(self) -> tuple[str, ...]:
        """The values of `broker.rack`."""
        return tuple(ascii_lowercase[: self.racks])

    def rack_of(self, node_id: int) -> str | None:
        """Return a broker's rack, or None without racks. Broker 1 is in a, 2 in b, and so on."""
        return self.rack_names[(node_id - 1) % self.racks] if self.racks else None

    def why_no_jvm(self, subject: str) -> str | None:
        """Return why `subject`, which attaches to a node's JVM, cannot run; None if it can."""
        if not self.native:
            return None
        return f"{subject} needs a JVM, and Kafka's native image has no JVM: use apache/kafka."

    @property
    def compose_files(self) -> tuple[str, ...]:
        """The Compose files in merge order; empty without `compose`."""
        if self.compose is None:
            return ()
        return self.compose if isinstance(self.compose, tuple) else (str(self.compose),)

    @property
    def is_ours(self) -> bool:
        """Whether the brokers are built in: neither those of a Compose file nor outside Docker."""
        return self.backend.builds_brokers

    @property
    def backend(self) -> Backend:
        if self.kubernetes:
            return backend_of_pods(self.pods, has_agent=bool(self.agent_image))
        return backend_of(
            has_bootstrap=self.bootstrap is not None, has_compose_brokers=self.has_compose_brokers
        )

    @property
    def has_built_in_image(self) -> bool:
        return self.backend.builds_brokers and not self.image

    @property
    def has_compose_brokers(self) -> bool:
        return self.compose is not None and not self.replaces_kafka

    @property
    def voter_ids(self) -> tuple[int, ...]:
        """The initial voters of the KRaft quorum; none under ZooKeeper."""
        if self.pods:
            return self.pods.voter_ids
        ids = voters(brokers=self.brokers, controllers=self.controllers)
        return tuple(ids) if self.mode == "kraft" else ()

    @property
    def has_dynamic_quorum(self) -> bool:
        return dict(self.features).get(KRAFT_VERSION, 0) > 0

    @property
    def mode(self) -> Metadata:
        """`metadata` with its default resolved; a custom cluster defaults to KRaft."""
        if self.metadata is not None or not self.is_ours:
            return self.metadata or "kraft"
        return "kraft" if numbers(self.kafka) >= FIRST_KRAFT else "zookeeper"
