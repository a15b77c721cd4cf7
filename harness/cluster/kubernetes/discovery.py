"""Finds the brokers and controllers of a Strimzi `Kafka` or a StatefulSet. It changes nothing.

Each node's properties are read from the file that its JVM was started with, so that every image
and chart works alike.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import pairwise
from pathlib import PurePosixPath

import javaproperties

from harness.cluster.broker_properties import (
    controller_port,
    data_folders,
    host_of,
    metadata_folder,
    replication_port,
    split_list,
    version_in_jars,
)
from harness.cluster.kubernetes.api import FORBIDDEN, Api, ApiError, Object, path_of
from harness.cluster.kubernetes.execution import PodContainer
from harness.cluster.kubernetes.node_shell import ContainerDown, NodeShell
from harness.cluster.node import Node
from harness.core.deployment.pods import CONSENT_LABEL, PodFacts
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError, WaitTimeout
from harness.core.wait import wait_until
from harness.provision.programs import in_parallel

_RUNNING_S = 120.0
_STRIMZI_VERSIONS = ("v1", "v1beta2")
_STATIC_VOTERS = "controller.quorum.voters"
_KEPT = re.compile(
    r"node\.id|broker\.id|process\.roles|(advertised\.)?listeners|listener\.security\.protocol\.map"
    r"|(inter\.broker|controller)\.listener\.names?|security\.inter\.broker\.protocol|log\.dirs?"
    r"|metadata\.log\.dir|controller\.quorum\.(voters|bootstrap\.servers)"
    r"|broker\.session\.timeout\.ms|replica\.lag\.time\.max\.ms|min\.insync\.replicas"
    r"|default\.replication\.factor|unclean\.leader\.election\.enable"
)
"""The properties that the run uses. The others may be secrets."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PodNode:
    """A broker or controller. The `service` of its `node` is the name of its pod.

    Attributes:
        claims: the PersistentVolumeClaims that hold its logs; empty if any log is not on one.
        is_init: its JVM is process 1 of its container, which ignores SIGKILL and SIGSTOP from it.
    """

    node: Node
    container: PodContainer
    properties: Mapping[str, str]
    claims: tuple[str, ...]
    is_init: bool
    cluster_id: str
    version: str

    @property
    def is_voter(self) -> bool:
        return "controller" in split_list(self.properties["process.roles"])


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundCluster:
    """`resource` is the `Kafka` or the StatefulSet at `path`, and `selectors` select its pods."""

    api: Api
    namespace: str
    name: str
    path: str
    resource: Object = field(repr=False)
    selectors: tuple[str, ...] = ()
    nodes: tuple[PodNode, ...] = ()

    @property
    def has_operator(self) -> bool:
        return bool(self.resource["kind"] == "Kafka")

    @property
    def brokers(self) -> list[PodNode]:
        return [each for each in self.nodes if each.node.kind == "broker"]

    def node(self, node_id: int) -> PodNode:
        return next(each for each in self.nodes if each.node.node_id == node_id)

    def describe(self, spec: ClusterSpec) -> ClusterSpec:
        """Return a spec with what was found."""
        facts = PodFacts(
            broker_ids=tuple(each.node.node_id for each in self.brokers),
            voter_ids=tuple(each.node.node_id for each in self.nodes if each.is_voter),
            has_operator=self.has_operator,
            takes_signals=not any(each.is_init for each in self.nodes),
            has_static_quorum=all(each.properties.get(_STATIC_VOTERS) for each in self.nodes),
        )
        timeouts = ("broker.session.timeout.ms", "replica.lag.time.max.ms")
        stated = {key: each.properties.get(key, "") for each in self.nodes for key in timeouts}
        return replace(
            spec,
            pods=facts,
            brokers=len(self.brokers),
            controllers=len(self.nodes) - len(self.brokers),
            kafka=version_in_jars(each.version for each in self.brokers),
            config=tuple((key, text) for key, text in stated.items() if text.isdecimal()),
        )


def find_resource(api: Api, target: str) -> FoundCluster:
    """Return the cluster of `NAMESPACE/NAME`, without its nodes."""
    namespace, _, name = target.partition("/")
    group = "/apis/kafka.strimzi.io"
    paths = [f"{group}/{each}/namespaces/{namespace}/kafkas/{name}" for each in _STRIMZI_VERSIONS]
    refused = None
    for path in (*paths, path_of("statefulsets", namespace, name)):
        try:
            if resource := api.get(path):
                return FoundCluster(
                    api=api, namespace=namespace, name=name, path=path, resource=resource
                )
        except ApiError as error:
            if error.status != FORBIDDEN:
                raise
            refused = error
    raise refused or UsageError(
        f"The namespace {namespace} at {api.server} has no Strimzi Kafka and no StatefulSet {name}."
    )


def discover(api: Api, target: str) -> FoundCluster:
    """Return a cluster and its nodes, once all of them run.

    Raises:
        UsageError: it does not exist, lacks the consent label, or is of an unsupported kind.
        ClusterBroken: a right is missing, or a node does not run.
    """
    found = find_resource(api, target)
    _require_consent(found.resource)
    found = _with_nodes_of(found, found.resource)
    if not found.has_operator:
        for controllers in _other_voters(found):
            _require_consent(controllers)
            found = _with_nodes_of(found, controllers)
    if not found.brokers or not any(each.is_voter for each in found.nodes):
        role = "controller" if found.brokers else "broker"
        raise UsageError(
            f"No {role} of {target} was found. Name the StatefulSet of the brokers; that of the "
            "controllers must be in the same namespace."
        )
    return replace(found, nodes=tuple(sorted(found.nodes, key=lambda each: each.node.node_id)))


def _require_consent(resource: Object) -> None:
    metadata, kind = resource["metadata"], resource["kind"].lower()
    if metadata.get("labels", {}).get(CONSENT_LABEL) != "true":
        raise UsageError(
            f"The {resource['kind']} {metadata['namespace']}/{metadata['name']} has not been "
            "released for faults. If it may be disrupted, label it: kubectl label --namespace "
            f"{metadata['namespace']} {kind} {metadata['name']} {CONSENT_LABEL}=true"
        )


def _with_nodes_of(found: FoundCluster, resource: Object) -> FoundCluster:
    name, spec = resource["metadata"]["name"], resource["spec"]
    if found.has_operator:
        labels = {"strimzi.io/cluster": name, "strimzi.io/name": f"{name}-kafka"}
    else:
        labels = spec["selector"].get("matchLabels", {})
    selector = ",".join(f"{key}={value}" for key, value in labels.items())
    problem = ""

    def read_nodes() -> list[PodNode]:
        nonlocal problem
        pods = found.api.items(path_of("pods", found.namespace), selector)
        if not found.has_operator:
            # Another StatefulSet may have the same labels.
            pods = [pod for pod in pods if _owner(pod) == name]
        if len(pods) < spec.get("replicas", 1):
            problem = f"It has {len(pods)} pods."
            return []
        try:
            return in_parallel([partial(_node_in, found.api, pod) for pod in pods])
        except ContainerDown as error:
            problem = str(error)
            return []

    try:
        nodes = wait_until(
            read_nodes, timeout_s=_RUNNING_S, interval_s=2, what=f"every pod of {name} to run Kafka"
        )
    except WaitTimeout as error:
        raise ClusterBroken(f"{error} {problem}") from error
    return replace(found, selectors=(*found.selectors, selector), nodes=(*found.nodes, *nodes))


def _owner(pod: Object) -> str | None:
    owners = pod["metadata"].get("ownerReferences", ())
    return next((each["name"] for each in owners if each["kind"] == "StatefulSet"), None)


def _other_voters(found: FoundCluster) -> Iterator[Object]:
    """Yield the other StatefulSets whose pods or Service the address of the quorum names."""
    properties = found.nodes[0].properties
    quorum = properties.get(_STATIC_VOTERS) or properties.get("controller.quorum.bootstrap.servers")
    hosts = [host_of(address).split(".") for address in split_list(quorum or "")]
    # `pod.service.namespace.svc`. One in another namespace may be named like one in this one.
    own = [host[0] for host in hosts if host[2:3] in ([], [found.namespace], ["svc"])]
    for name in sorted({re.sub(r"-\d+$", "", host) for host in own} - {found.name}):
        if resource := found.api.get(path_of("statefulsets", found.namespace, name)):
            yield resource


def _node_in(api: Api, pod: Object) -> PodNode:
    namespace, name = pod["metadata"]["namespace"], pod["metadata"]["name"]
    problem = ContainerDown(f"No container of pod {name} runs the class kafka.Kafka.")
    containers = sorted(pod["spec"]["containers"], key=lambda each: each["name"] != "kafka")
    for container in containers:
        with closing(NodeShell(PodContainer(api, namespace, name, container["name"]))) as shell:
            try:
                if (words := shell.call("jvm_words")).is_ok:
                    return _read_node(shell, words.text.split("\0"), pod, container)
            except ContainerDown as error:
                # A sidecar may have no shell.
                problem = error if container is containers[0] else problem
    if re.search(r"executable file.* not found", str(problem)):
        raise _lacking(name, "bash")
    raise problem


def _lacking(pod: str, tools: str) -> UsageError:
    return UsageError(f"The image of pod {pod} lacks {tools}, which a run needs: extend the image.")


def _read_node(shell: NodeShell, words: Sequence[str], pod: Object, container: Object) -> PodNode:
    name, (file, *arguments) = shell.container.pod, words[words.index("kafka.Kafka") + 1 :]
    if missing := shell.call("missing_tools").text.split():
        raise _lacking(name, ", ".join(missing))
    properties = properties_of(shell.call("jvm_read", file).text, arguments)
    properties.setdefault("listeners", "PLAINTEXT://:9092")
    node_id = properties.get("node.id") or properties.get("broker.id", "")
    if not properties.get("process.roles"):
        raise UsageError(
            f"{file} in pod {name} sets no process.roles, or cannot be read. --kubernetes needs "
            "KRaft: use --bootstrap for a cluster with ZooKeeper."
        )
    log_dirs = tuple(data_folders(properties)) or ("/tmp/kafka-logs",)  # noqa: S108 (Kafka's default)
    data = (metadata_folder(properties) or log_dirs[0]).rstrip("/")
    identity = javaproperties.loads(shell.call("jvm_read", f"{data}/meta.properties").text)
    if not (node_id := identity.get("node.id", node_id)).isdecimal():
        raise UsageError(f"The node id and log directories of pod {name} cannot be read in {file}.")
    is_broker = "broker" in split_list(properties["process.roles"])
    node = Node(
        node_id=int(node_id),
        service=name,
        container=name,
        port=None,
        kind="broker" if is_broker else "controller",
        data=data,
        log_dirs=log_dirs,
        replication_port=replication_port(properties) if is_broker else None,
        controller_port=controller_port(properties),
        gc_log=None,
        server_log=None,
    )
    claims = [claim_of(folder, pod, container) for folder in (*log_dirs, data)]
    jars = f"{shell.call('jvm_files').text} {' '.join(words)}"
    return PodNode(
        node=node,
        container=shell.container,
        properties=properties,
        claims=tuple(dict.fromkeys(filter(None, claims))) if all(claims) else (),
        is_init=shell.call("jvm_state").text.startswith("1 "),
        cluster_id=identity.get("cluster.id", ""),
        version=jars_of_kafka(jars),
    )


def jars_of_kafka(text: str) -> str:
    """Return the names of Kafka's jars in a text that may also have secrets."""
    return " ".join(sorted(set(re.findall(r"kafka-[\w.+-]+\.jar", text))))


def properties_of(text: str, arguments: Sequence[str]) -> dict[str, str]:
    """Return the properties that the run uses, of a file and the arguments that follow its name."""
    properties: dict[str, str] = {}
    with suppress(ValueError):
        properties = javaproperties.loads(text)
    for flag, word in pairwise(["", *arguments]):
        if flag == "--override" or word.startswith("--override="):
            key, _, value = word.removeprefix("--override=").partition("=")
            properties[key] = value
    return {key: value.strip() for key, value in properties.items() if _KEPT.fullmatch(key)}


def claim_of(folder: str, pod: Object, container: Object) -> str | None:
    """Return the PersistentVolumeClaim that holds a folder, or None if none does."""
    mounts = [
        mount
        for mount in container.get("volumeMounts", ())
        if PurePosixPath(folder).is_relative_to(mount["mountPath"])
    ]
    inner: Object = max(mounts, key=lambda mount: len(mount["mountPath"]), default={})
    volumes = (each for each in pod["spec"].get("volumes", ()) if each["name"] == inner.get("name"))
    claims = (each.get("persistentVolumeClaim", {}).get("claimName") for each in volumes)
    return next(claims, None)
