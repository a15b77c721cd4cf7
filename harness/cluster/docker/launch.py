"""Start a cluster from a `ClusterSpec` and wait until it is ready."""

import logging
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from pathlib import Path

from tenacity import Retrying, retry_if_exception_type, stop_after_attempt

from harness.cluster.docker import private_folder
from harness.cluster.docker.compose_files.adapt import (
    adapt_compose_file,
    adapt_services,
    complete_node,
    image_config,
    kafka_version,
)
from harness.cluster.docker.compose_files.builds import build_services
from harness.cluster.docker.compose_files.mount_copies import MountCopies
from harness.cluster.docker.compose_files.read import read_compose_cluster
from harness.cluster.docker.compose_files.redaction import add_secrets
from harness.cluster.docker.compose_files.stages import JOBS
from harness.cluster.docker.containers import ComposeProject, PortInUse
from harness.cluster.docker.docker_cluster import PROBE_TOPIC, DockerCluster
from harness.cluster.docker.loop_disks import create_disks, disk_labels
from harness.cluster.docker.security import Security, make_security
from harness.cluster.docker.start_checks import StartChecks
from harness.cluster.docker.start_wait import await_start
from harness.cluster.docker.topology import (
    OFFSETS_PARTITIONS,
    TRANSACTIONS_PARTITIONS,
    Topology,
    labels,
    render,
)
from harness.cluster.evidence.logs import settings_in
from harness.cluster.kafka_cluster import unknown_node
from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.effective_config import reject_ignored_config
from harness.cluster.protocol.zookeeper import ZooKeeper
from harness.core.cluster import Broker, TopicSpec
from harness.core.coordinators import OFFSETS_TOPIC, TRANSACTIONS_TOPIC
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, EnvironmentBroken, UsageError, WaitTimeout
from harness.core.secrets.masking import MASKS
from harness.core.support.progress import Say
from harness.core.version import FIRST_IDEMPOTENCE, numbers
from harness.host.owner import owner
from harness.provision.derived_images import ensure_cluster_image, ensure_version_images
from harness.provision.images import ensure_agent_image
from harness.provision.routes import is_in_use

log = logging.getLogger(__name__)

_COMPOSE_S = 900.0
"""A user's file may have images to pull and build, and the engine may be overloaded."""
_LOG_LINES = 200

# As GroupCoordinator and TransactionStateManager create them in every version.
_OFFSETS = {"cleanup.policy": "compact", "segment.bytes": "104857600"}
_TRANSACTIONS = {**_OFFSETS, "unclean.leader.election.enable": "false"}


def launch(spec: ClusterSpec, *, run: str, folder: Path, say: Say) -> DockerCluster:
    """Start a cluster, labelled with `run`, and write its compose.yaml to `folder`.

    Returns when every broker is registered, a probe topic has a full ISR, and the requested
    configuration is in effect. On failure, everything that was started is removed.
    """
    if not spec.backend.owns_cluster:
        raise UsageError(f"Cannot start a cluster: the brokers at {spec.bootstrap} are external.")
    first = spec.port or spec.gateway_port
    fixed = range(first, first + spec.brokers + spec.spare_brokers) if first else ()
    for port in filter(is_in_use, fixed):
        raise UsageError(
            f"The port {port} is in use, so the program would reach another server: stop that "
            f"server. --port {first} needs one port for each broker."
        )
    # The ports that the run chooses are free here, but the engine may be on another machine.
    attempts = stop_after_attempt(1 if spec.compose else 3)
    retrying = Retrying(retry=retry_if_exception_type(PortInUse), stop=attempts, reraise=True)
    return retrying(_launch, spec, run, folder, say)


def _launch(spec: ClusterSpec, run: str, folder: Path, say: Say) -> DockerCluster:
    agent_image = ensure_agent_image(say=say)
    run_labels = labels(run, owner()) | disk_labels(spec, agent_image)
    copies = MountCopies(image=agent_image, labels=run_labels)
    security: Security | None = None
    with ExitStack() as undo:
        undo.callback(_remove, copies.remove)
        if file := read_compose_cluster(spec) if spec.compose else None:
            add_secrets(MASKS, file.document, [node.service for node in file.nodes])
            MASKS.add_environment(file.secret_variables())
            build_services(file, say=say)
        if file and not file.replaced:
            images = {n.service: image_config(file, n.service, say=say) for n in file.nodes}
            topology = adapt_compose_file(
                file,
                images,
                labels=run_labels,
                agent_image=agent_image,
                make_copies=copies.make,
                say=say,
            )
            topology = replace(topology, properties=spec.client_config)
        else:
            image = ensure_cluster_image(spec, say=say)
            security = make_security(spec)
            if security:
                undo.callback(security.remove)
            topology = render(
                spec,
                run=run,
                owner=owner(),
                image=image,
                agent_image=agent_image,
                security=security,
                service_ports=file.replaced.ports if file and file.replaced else (),
            )
            if spec.coverage:
                topology = replace(topology, covered_images=ensure_version_images(spec, say=say))
            if file:
                topology = adapt_services(
                    file,
                    topology,
                    labels=run_labels,
                    agent_image=agent_image,
                    make_copies=copies.make,
                    say=say,
                )
        project = ComposeProject(
            topology,
            _write_compose_file(topology, folder),
            labels=run_labels,
            copies=copies,
            limit_s=_COMPOSE_S,
            is_private=topology.shown is not None,
        )
        started_at = time.monotonic()
        undo.callback(_remove, project.remove)
        project.start()
        cluster = DockerCluster(spec, topology, project, folder, security=security)
        # This opens the connection to the agent, which shows other jobs that the run is alive.
        cluster.sample_clock()
        create_disks(cluster.agent, {cluster.pid(node): node.disks for node in topology.nodes})
        undo.callback(cluster.save_logs)
        if cluster.zookeeper:
            cluster.zookeeper.start()
            undo.callback(cluster.zookeeper.close)
        try:
            _await_ready(cluster, started_at, say)
        except WaitTimeout as error:
            raise WaitTimeout(f"{error} The nodes' logs are in {folder / 'cluster'}.") from error
        project.start_stage(JOBS)
        undo.pop_all()
    return cluster


def _write_compose_file(topology: Topology, folder: Path) -> Path:
    """Write the run folder's compose.yaml, and return the file to start the cluster from."""
    path = folder / "compose.yaml"
    path.write_text(topology.shown or topology.compose, encoding="utf-8")
    if topology.shown:
        path = private_folder.create_folder(owner()) / private_folder.FILE
        path.write_text(topology.compose, encoding="utf-8")
    return path


def _remove(remove: Callable[[], None]) -> None:
    try:
        remove()
    except EnvironmentBroken as error:
        # Do not mask the original error; `kafka-chaos clean` removes what is left.
        log.warning("Something may be left behind: %s", error)


def _await_ready(cluster: DockerCluster, started_at: float, say: Say) -> None:
    cluster.timing_s["containers"] = time.monotonic() - started_at
    _await_registered(cluster)
    # Before the first write, in case these brokers belong to another cluster.
    _reject_unknown_brokers(cluster)
    cluster.timing_s["registered"] = time.monotonic() - started_at
    if cluster.security:
        cluster.security.make_user(cluster.topology.admin_access)
    if cluster.zookeeper:
        _prefer_extra_controllers(cluster, cluster.zookeeper)
    elif not cluster.spec.has_compose_brokers:
        _request_producer_ids(cluster)
    replication_factor = len(cluster.brokers)
    cluster.admin.create_topic(
        TopicSpec(name=PROBE_TOPIC, partitions=1, replication_factor=replication_factor)
    )
    _await(cluster, lambda: cluster.has_full_isr([PROBE_TOPIC]), "full in-sync replicas")
    _reject_unknown_brokers(cluster)
    cluster.timing_s["ready"] = time.monotonic() - started_at
    settings = {broker.node_id: _broker_config(cluster, broker) for broker in cluster.brokers}
    for broker in cluster.brokers:
        effective = settings[broker.node_id]
        cluster.keep_settings(broker, effective)
        reject_ignored_config(f"Broker {broker.node_id}", dict(cluster.spec.config), effective)
    if cluster.spec.has_compose_brokers:
        _complete_topology(cluster, settings, say)


def _request_producer_ids(cluster: DockerCluster) -> None:
    """A broker fetches its block of ids at the first request, which it rejects meanwhile."""
    security = cluster.access.security()
    for address in filter(None, map(cluster.address_of, cluster.brokers)):
        with suppress(OSError), closing(BrokerSocket(address, security, timeout_s=1)) as broker:
            broker.send("InitProducerId", 1, TransactionalId=None)


def _reject_unknown_brokers(cluster: DockerCluster) -> None:
    for node_id in sorted(cluster.registered() - {node.node_id for node in cluster.nodes}):
        raise ClusterBroken(unknown_node(node_id))


def _await_registered(cluster: DockerCluster) -> None:
    expected = {broker.node_id for broker in cluster.brokers}
    checks = StartChecks(cluster)

    def all_registered() -> bool:
        checks.check()
        return cluster.registered(timeout_s=1.0) >= expected

    _await(cluster, all_registered, "all brokers to register")


def _await(cluster: DockerCluster, condition: Callable[[], bool], what: str) -> None:
    def last_lines() -> Iterator[bytes]:
        for node in cluster.nodes:
            with suppress(ClusterBroken):
                yield (
                    cluster.container_log(node, lines=_LOG_LINES)
                    + cluster.server_log(node).encode()
                )

    await_start(condition, what, last_lines)


def _prefer_extra_controllers(cluster: DockerCluster, zookeeper: ZooKeeper) -> None:
    """Make an extra controller the active controller, and keep replicas off it."""
    extra = {node.node_id for node in cluster.topology.nodes if node.kind == "controller"}
    if not extra:
        return

    def is_extra() -> bool:
        active = zookeeper.controller_id()
        if active is not None and active not in extra:
            # Rare, because extra controllers start first. The first node to react is elected.
            zookeeper.remove_controller()
        return active in extra

    _await(cluster, is_extra, "an extra controller to be elected")
    for topic in internal_topics(cluster.spec):
        cluster.admin.create_topic(topic)


def internal_topics(spec: ClusterSpec) -> tuple[TopicSpec, ...]:
    """Return the internal topics of a cluster, as the coordinators would create them.

    Kafka itself would place some of their replicas on the extra controllers.
    """
    replication_factor = min(3, spec.brokers)
    offsets = TopicSpec(
        name=OFFSETS_TOPIC,
        partitions=OFFSETS_PARTITIONS,
        replication_factor=replication_factor,
        config=tuple(_OFFSETS.items()),
    )
    if numbers(spec.kafka) < FIRST_IDEMPOTENCE:
        return (offsets,)
    settings = {**_TRANSACTIONS, "min.insync.replicas": str(max(1, replication_factor - 1))}
    transactions = TopicSpec(
        name=TRANSACTIONS_TOPIC,
        partitions=TRANSACTIONS_PARTITIONS,
        replication_factor=replication_factor,
        config=tuple(settings.items()),
    )
    return (offsets, transactions)


def _broker_config(cluster: DockerCluster, broker: Broker) -> dict[str, str]:
    if cluster.spec.has_compose_brokers or numbers(cluster.spec.kafka) >= FIRST_IDEMPOTENCE:
        return cluster.admin.broker_config(broker.node_id)
    return settings_in(cluster.server_log(broker))


def _complete_topology(
    cluster: DockerCluster, settings: Mapping[int, Mapping[str, str]], say: Say
) -> None:
    """Complete the topology of a user's Compose file from the running nodes."""
    nodes, jvms = [], {}
    for broker in cluster.nodes:
        node = cluster.node(broker)
        jvms[node.node_id] = jvm = cluster.agent.jvm(cluster.pid(broker))
        has_added_log = cluster.logs.has_gc_log(node)
        node = complete_node(node, settings.get(node.node_id, {}), jvm, has_added_log=has_added_log)
        if node.gc_log is None and node.port:
            say(f"{node.service} writes no GC log, so pauses of its JVM cannot be confirmed.")
        nodes.append(node)
    cluster.topology = replace(cluster.topology, nodes=tuple(nodes))
    version = kafka_version([jvms[broker.node_id] for broker in cluster.brokers])
    cluster.spec = replace(cluster.spec, kafka=version)
    say(f"The brokers run Kafka {version}.")
