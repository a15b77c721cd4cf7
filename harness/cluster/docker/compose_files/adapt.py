"""Adapt a user's Compose file for fault injection.

The images are unchanged. A supervisor is mounted into each node and wraps its command, so that the
container outlives the JVM. The project gets a new name, networks and volumes, so that a cluster
which the user runs from the same file is never touched.
"""

import copy
import json
import re
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import yaml

from harness.cluster.agent import Jvm
from harness.cluster.broker_properties import (
    controller_port,
    metadata_folder,
    properties_of,
    replication_port,
    version_in_jars,
)
from harness.cluster.docker.compose_files.app_service import (
    DEPENDENCY_LABEL,
    add_endpoint,
    add_instances,
)
from harness.cluster.docker.compose_files.broker_addresses import redirect_to_brokers
from harness.cluster.docker.compose_files.broker_config import write_properties
from harness.cluster.docker.compose_files.client_listener import inside_port
from harness.cluster.docker.compose_files.egress import (
    add_gates,
    confined_services,
    report_outside_hosts,
    restrict_lookups,
)
from harness.cluster.docker.compose_files.metadata_addresses import reject_outside_addresses
from harness.cluster.docker.compose_files.mounts import MakeCopies, escape, isolate_storage
from harness.cluster.docker.compose_files.networks import isolate_networks
from harness.cluster.docker.compose_files.nodes import ServiceNode
from harness.cluster.docker.compose_files.read import ComposeFile, compose_command
from harness.cluster.docker.compose_files.redaction import (
    private_properties,
    private_variables,
    without_secrets,
)
from harness.cluster.docker.compose_files.replacement import insert_brokers
from harness.cluster.docker.compose_files.roles import chroot_of, looks_like_zookeeper
from harness.cluster.docker.compose_files.services import AGENT_SERVICE, Service
from harness.cluster.docker.compose_files.stages import DEPENDENCIES, FOLLOWERS, JOBS, add_stages
from harness.cluster.docker.topology import Topology
from harness.cluster.node import Node
from harness.core.errors import EnvironmentBroken
from harness.core.support.progress import Say
from harness.host.cache import cache_folder
from harness.provision.programs import last_error_line, run, run_logged
from harness.provision.routes import free_ports
from harness.provision.templates import agent_service

ADDED_GC_LOG = "/tmp/kafka-chaos-gc-%p.log"  # noqa: S108  # writable by every image's user

PORT_COLLISION = re.compile(r":(\d+)\b\D*?(?:port is already allocated|address already in use)")

_SUPERVISOR_VOLUME = "kafka-chaos-supervisor"
_SUPERVISOR_FOLDER = f"/opt/kafka-chaos/{_SUPERVISOR_VOLUME}"
"""A folder of the agent's image, with which the engine fills the volume."""
_RUN_FOLDER = "/run/kafka-chaos"
_INSPECT_S = 60.0
_FETCH_S = 900.0
# One file per JVM, because Kafka tools started by a health check would truncate a shared file.
# The decorations match the built-in image.
_GC_LOG_FLAG = f"-Xlog:gc*:file={ADDED_GC_LOG}:uptimemillis,timenanos,tags:filecount=0"
# Kafka's scripts make System.gc() concurrent, so it would not pause the broker.
_PAUSE_FLAG = "-XX:-ExplicitGCInvokesConcurrent"
_GC_LOG_ARGUMENT = re.compile(r"-Xlog:[^:]*\bgc\b[^:]*:(?:file=)?\"?([^:\"]+)|-Xloggc:(.+)")

_COLLISIONS = (
    (re.compile(r"container name \"?/?([\w.-]+)\"? is already in use"), "container name"),
    (PORT_COLLISION, "host port"),
    (re.compile(r"(Pool overlaps)"), "range of addresses"),
)


ImageConfig = Mapping[str, Any]
"""An image's defaults: `Config` in the output of `docker image inspect`."""


def image_config(file: ComposeFile, name: str, *, say: Say) -> ImageConfig:
    """Return the defaults of a service's image, pulling or building the image if necessary."""
    service = file.document["services"][name]
    # Compose itself names an image after the project if the file does not.
    image = service.get("image") or f"{file.document['name']}-{name}"
    inspect = ["docker", "image", "inspect", "--format", "{{json .Config}}", image]
    result = run(inspect, timeout_s=_INSPECT_S)
    if result.returncode != 0:
        subcommand = "build" if service.get("build") else "pull"
        run_logged(
            [*compose_command(file.paths), subcommand, file.origins.get(name, name)],
            log=cache_folder() / "compose-image.log",
            timeout_s=_FETCH_S,
            what=f"the image {image}",
            say=say,
        )
        result = run(inspect, timeout_s=_INSPECT_S)
    if result.returncode != 0:
        raise EnvironmentBroken(f"The image {image} of {name}: {last_error_line(result)}")
    config: ImageConfig = json.loads(result.stdout)
    return config


def adapt_compose_file(
    file: ComposeFile,
    images: Mapping[str, ImageConfig],
    *,
    labels: Mapping[str, str],
    agent_image: str,
    make_copies: MakeCopies,
    say: Say,
) -> Topology:
    """Return the topology of an adapted copy of `file`. `images` is keyed by service."""
    document = copy.deepcopy(file.document)
    project = f"kc-{uuid.uuid4().hex[:8]}"
    say(_describe_additions(file.nodes))
    _report_selection(file, say)
    ports = free_ports(len(file.nodes))
    connected = [
        _connect(node, document, port, say) for node, port in zip(file.nodes, ports, strict=True)
    ]
    nodes, chroot = [], ""
    environments = {
        name: dict(entry.partition("=")[::2] for entry in image.get("Env") or [])
        for name, image in images.items()
    }
    names = [node.service for node in connected]
    unverified = _unverified(
        connected, document, reject_outside_addresses(document, names, environments)
    )
    isolate_networks(document, nodes=names, unverified=unverified, labels=labels, say=say)
    isolate_storage(document, make_copies=make_copies, labels=labels, say=say)
    for node in connected:
        service = document["services"][node.service]
        image, environment = images[node.service], environments[node.service]
        service.setdefault("image", f"{file.document['name']}-{node.service}")
        service["container_name"] = service.get("container_name") or f"{project}-{node.service}"
        properties = properties_of(environment) | dict(node.properties)
        _add_supervisor(service, image)
        _add_flags(service, environment)
        nodes.append(_node(node, service, properties))
        if node.kind == "broker":
            chroot = chroot_of(properties)
    document["name"] = project
    gates = _add_services(file, document, connected, labels=labels, image=agent_image, say=say)
    agent = f"{project}-agent"
    document["services"][AGENT_SERVICE] = agent_service(
        agent, image=agent_image, labels=labels, shared_folders=[_SUPERVISOR_VOLUME]
    )
    document["volumes"][_SUPERVISOR_VOLUME] = {"labels": dict(labels)}
    topology = Topology(
        project=project, compose="", nodes=tuple(nodes), agent=agent, chroot=chroot, gates=gates
    )
    return _with_document(topology, file, document)


def adapt_services(
    file: ComposeFile,
    built_in: Topology,
    *,
    labels: Mapping[str, str],
    agent_image: str,
    make_copies: MakeCopies,
    say: Say,
) -> Topology:
    """Return a built-in cluster together with the other services of a file that it replaces."""
    assert file.replaced is not None  # noqa: S101 (the caller has asked for that)
    document = copy.deepcopy(file.document)
    say(str(file.replaced))
    _report_selection(file, say)
    isolate_networks(document, nodes=(), unverified=(), labels=labels, say=say)
    isolate_storage(document, make_copies=make_copies, labels=labels, say=say)
    document["name"] = built_in.project
    gates = _add_services(file, document, file.nodes, labels=labels, image=agent_image, say=say)
    insert_brokers(document, file.replaced, built_in)
    return _with_document(replace(built_in, gates=gates), file, document)


def _report_selection(file: ComposeFile, say: Say) -> None:
    if file.skipped:
        say(f"Not started: {', '.join(file.skipped)}. --compose-service NAME starts one.")
    for warning in file.warnings:
        say(warning)
    for variable in file.unset_variables:
        say(f"The variable {variable} is not set, so Compose substitutes an empty string.")
    for scaled in sorted(set(file.origins.values())):
        say(f"Each replica of {scaled} becomes a service of its own.")


def _with_document(topology: Topology, file: ComposeFile, document: Mapping[str, Any]) -> Topology:
    files = " + ".join(path.name for path in file.paths)
    header = f"# {files}, as kafka-chaos changed and started it.\n"

    def to_yaml(document: Mapping[str, Any]) -> str:
        return header + yaml.safe_dump(document, sort_keys=False, allow_unicode=True, width=100)

    nodes = [*(node.service for node in topology.nodes), AGENT_SERVICE]
    shown = without_secrets(document, nodes, file.secret_variables())
    for node in (node for node in topology.nodes if node.properties):
        # A built-in node has none of the user's secrets.
        for kind in ("services", "configs"):
            shown[kind][node.service] = document[kind][node.service]
    return replace(
        topology,
        compose=to_yaml(document),
        shown=to_yaml(shown) if shown != document else None,
        stages=tuple(
            stage for stage in (JOBS, DEPENDENCIES, FOLLOWERS) if stage in document["services"]
        ),
    )


def _add_services(
    file: ComposeFile,
    document: dict[str, Any],
    nodes: Sequence[ServiceNode],
    *,
    labels: Mapping[str, str],
    image: str,
    say: Say,
) -> dict[str, str]:
    """Give the other services the run's brokers, labels and stages, and return their gates."""
    services, names, app = document["services"], [node.service for node in nodes], file.app
    for name, service in services.items():
        service["labels"] = {**(service.get("labels") or {}), **labels}
        service.pop("profiles", None)
        if name not in (*names, *(app.programs if app else ())):
            service["labels"][DEPENDENCY_LABEL] = name
    brokers = [
        f"{node.service}:{inside_port(node.service, services, node.properties)}"
        for node in nodes
        if node.kind == "broker"
    ]
    redirect_to_brokers(services, nodes=names, bootstrap=brokers, say=say)
    confined = confined_services(services, nodes=names, allowed=file.egress)
    report_outside_hosts(document, confined, app.endpoint if app else None, say)
    restrict_lookups(services, confined, say)
    for name in (name for name in file.egress if name in services):
        say(f"{name} can connect to everything that this machine can (--compose-egress).")
    later = file.other_services if file.replaced else app.later if app else ()
    add_stages(document, later, app, image=image, labels=labels)
    if app is not None:
        if app.endpoint:
            add_endpoint(document, app, image=image)
        instances = add_instances(document, app, bootstrap=brokers, say=say)
        if app.name in confined:
            confined = [*(name for name in confined if name not in app.programs), *instances]
    return add_gates(document, confined, image=image, labels=labels)


def _describe_additions(nodes: Sequence[ServiceNode]) -> str:
    names = ", ".join(node.service for node in nodes)
    return (
        f"Added to {names}: a supervisor around the command, a GC log "
        f"(JDK_JAVA_OPTIONS: {_GC_LOG_FLAG}), and {_PAUSE_FLAG} (KAFKA_OPTS)."
    )


def _unverified(
    nodes: Sequence[ServiceNode], document: Mapping[str, Any], with_addresses: Sequence[str]
) -> list[str]:
    """Return the nodes whose image or script may hold the address of a real cluster."""

    def is_shown(node: ServiceNode) -> bool:
        if node.kind == "zookeeper":
            # Anything else at ZooKeeper's address may be a proxy.
            service = document["services"][node.service]
            return looks_like_zookeeper("", service) or "ZOOKEEPER_CLIENT_PORT" in (
                service.get("environment") or {}
            )
        keys = ("zookeeper.connect", "controller.quorum.voters")
        return node.service in with_addresses or any(key in node.properties for key in keys)

    return [node.service for node in nodes if not is_shown(node)]


def _add_supervisor(service: Service, image: ImageConfig) -> None:
    service_entrypoint, service_command = service.get("entrypoint"), service.get("command")
    if service_entrypoint is None:
        entry = [escape(argument) for argument in image.get("Entrypoint") or []]
        command = service_command or [escape(argument) for argument in image.get("Cmd") or []]
    else:
        # As in Docker, setting an entry point discards the image's command.
        entry, command = list(service_entrypoint), service_command or []
    service["entrypoint"] = ["/bin/bash", f"{_SUPERVISOR_FOLDER}/supervisor", *entry, *command]
    service["command"] = []
    service["restart"] = "no"
    (service.get("deploy") or {}).pop("restart_policy", None)
    volume = {"type": "volume", "source": _SUPERVISOR_VOLUME, "target": _SUPERVISOR_FOLDER}
    service["volumes"] = [*(service.get("volumes") or []), {**volume, "read_only": True}]
    # The image may run as any user, so the engine creates a world-writable directory.
    service["tmpfs"] = [*(service.get("tmpfs") or []), f"{_RUN_FOLDER}:mode=0777"]


def _add_flags(service: Service, image_environment: Mapping[str, str]) -> None:
    """Enable the GC log (JDK 9 and later) and stop-the-world explicit collections."""
    environment = dict(service.get("environment") or {})
    # JDK_JAVA_OPTIONS is read by the launcher of JDK 9 and later only; JAVA_TOOL_OPTIONS would
    # keep Java 8, which has no -Xlog, from starting at all.
    for name, flag in (("JDK_JAVA_OPTIONS", _GC_LOG_FLAG), ("KAFKA_OPTS", _PAUSE_FLAG)):
        before = environment.get(name)
        if before is None:
            before = escape(image_environment.get(name, ""))
        environment[name] = f"{before} {flag}".strip()
    service["environment"] = environment


def _connect(node: ServiceNode, document: dict[str, Any], free_port: int, say: Say) -> ServiceNode:
    """Apply a node's property changes, and publish `free_port` if clients cannot reach it yet."""
    listener = node.listener
    changes = {**node.changes, **(listener.changes if listener else {})}
    for key in ("broker.id", "node.id", "zookeeper.connect", "advertised.listeners"):
        # Spelling out the default advertised address, which has no host, changes nothing.
        is_default = key not in node.properties and "://:" in changes.get(key, "")
        if key in changes and changes[key] != node.properties.get(key) and not is_default:
            say(f"{node.service} gets {key}={changes[key]}.")
    if listener and node.port is None:
        changes["advertised.listeners"] += f",{listener.name}://localhost:{free_port}"
        say(f"{node.service} gets the listener {listener.name} on a free port: {listener.reason}.")
    write_properties(node.service, document, changes)
    node = replace(node, properties={**node.properties, **changes})
    target = listener.container_port if listener else node.inner_port
    if node.port is not None or target is None:
        return node
    service = document["services"][node.service]
    service["ports"] = [
        *(service.get("ports") or []),
        {
            "mode": "ingress",
            "host_ip": "127.0.0.1",
            "target": target,
            "published": str(free_port),
            "protocol": "tcp",
        },
    ]
    return replace(node, port=free_port)


def _node(node: ServiceNode, service: Service, properties: Mapping[str, str]) -> Node:
    labels = service.get("labels") or {}
    private = private_variables(service, is_node=True) | private_properties(properties)
    return Node(
        node_id=node.node_id,
        service=node.service,
        container=service["container_name"],
        port=node.port,
        kind=node.kind,
        replication_port=_number(labels.get("kafka-chaos.replication-port"))
        or replication_port(properties),
        controller_port=node.inner_port
        or _number(labels.get("kafka-chaos.controller-port"))
        or controller_port(properties),
        data=labels.get("kafka-chaos.data-dir") or metadata_folder(properties),
        gc_log=labels.get("kafka-chaos.gc-log") or ADDED_GC_LOG,
        server_log=labels.get("kafka-chaos.server-log"),
        private_variables=tuple(private.items()),
    )


def _number(text: str | None) -> int | None:
    return int(text) if text and text.isdecimal() else None


def complete_node(
    node: Node, settings: Mapping[str, str], jvm: Jvm | None, *, has_added_log: bool
) -> Node:
    """Fill in what the Compose file omits from the running node's settings and JVM.

    `settings` is empty for an isolated controller. `has_added_log` is whether the JVM writes
    `ADDED_GC_LOG`.
    """
    gc_log = node.gc_log
    if gc_log == ADDED_GC_LOG and not has_added_log:
        gc_log = gc_log_of(jvm.words) if jvm else None
    return replace(
        node,
        replication_port=node.replication_port or replication_port(settings),
        controller_port=node.controller_port or controller_port(settings),
        data=node.data or metadata_folder(settings),
        gc_log=gc_log,
    )


def gc_log_of(arguments: Sequence[str]) -> str | None:
    """Return the last GC log file that a JVM's command line names, if any."""
    matches = [
        match
        for argument in arguments
        if (match := _GC_LOG_ARGUMENT.fullmatch(_without_log_options(argument)))
    ]
    paths = [match[1] or match[2] for match in matches]
    # The start time (%t) is not known here, and standard output is not a file.
    known = [p for p in paths if "%t" not in p and p.startswith("/")]
    return known[-1] if known else None


def _without_log_options(argument: str) -> str:
    parts = argument.split(":")
    return ":".join(parts[:3]) if argument.startswith("-Xlog:") else argument


def kafka_version(jvms: Sequence[Jvm | None]) -> str:
    """Return the versions in the brokers' jar names, oldest first, or "unknown"."""
    return version_in_jars(text for jvm in jvms if jvm for text in (*jvm.jars, *jvm.words))


def explain_collision(stderr: str) -> str | None:
    """Explain Compose's error if it reports that a fixed name, port or subnet is in use."""
    for pattern, kind in _COLLISIONS:
        if match := pattern.search(stderr):
            return in_use(kind if match[1] == "Pool overlaps" else f"{kind} {match[1]}")
    return None


def in_use(what: str) -> str:
    return (
        f"The {what} in the Compose file is already in use: stop what uses it "
        "(perhaps another instance of this cluster), or change it in the file."
    )
