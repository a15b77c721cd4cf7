"""Connects a run to a cluster on Kubernetes, if the cluster may be used."""

from contextlib import ExitStack, closing
from functools import cache
from pathlib import Path

from harness.cluster.kubernetes import cleanup
from harness.cluster.kubernetes.agent_pod_cluster import AgentPodCluster
from harness.cluster.kubernetes.agent_pods import AgentPods
from harness.cluster.kubernetes.api import Api
from harness.cluster.kubernetes.client_access import ClientAccess
from harness.cluster.kubernetes.cluster import Connection, KubernetesCluster
from harness.cluster.kubernetes.discovery import FoundCluster, discover, find_resource
from harness.cluster.kubernetes.evidence import PodEvidence
from harness.cluster.kubernetes.ledger import Ledger
from harness.cluster.kubernetes.node_shell import NodeShell
from harness.cluster.kubernetes.pod_watch import PodWatch
from harness.cluster.own_names import choose_names
from harness.cluster.protocol.admin import Admin
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.support.progress import Say

_FOR_EVER_S = 10**8


@cache
def discover_once(context: str, target: str) -> FoundCluster:
    """Like `discover`, for planning. A campaign plans hundreds of runs.

    It changes nothing, except that it undoes the cordons of a run that did not end.
    """
    with closing(Api(context)) as api:
        left = Ledger.read(find_resource(api, target))
        # A pod may not run until its node is uncordoned, so waiting for it could be in vain.
        if left and left.is_draining():
            if not left.is_abandoned:
                raise ClusterBroken(f"Another run is using {target}: wait for its end.")
            for host in left.changes.cordons:
                cleanup.uncordon(api, host, left.changes.token)
        return discover(api, target)


def connect(spec: ClusterSpec, *, folder: Path, say: Say) -> KubernetesCluster:
    """Return a healthy cluster that no other run uses. Its `shut_down` must be called.

    Raises:
        UsageError: the cluster has not been released for faults, or has other topics.
        ClusterBroken: it is in use, unhealthy or out of reach.
    """
    stack = ExitStack()
    try:
        api = stack.enter_context(closing(Api(str(spec.kube_context))))
        resource = find_resource(api, str(spec.kubernetes))
        if (left := Ledger.read(resource)) and left.is_abandoned:
            say("An earlier run did not end. Its changes are removed first.")
            cleanup.remove_changes(resource, spec, left, say=say)
        found = discover(api, str(spec.kubernetes))
        spec = found.describe(spec)
        connection = _open(found, spec, stack, say)
        cluster = KubernetesCluster(spec, folder, connection)
        _check(cluster, connection, say)
        if spec.agent_image:
            agents = stack.enter_context(closing(AgentPods(api, spec, connection.ledger)))
            pods = filter(None, map(cluster.pods.pod_of, cluster.nodes))
            hosts = sorted({pod.host for pod in pods if pod.host})
            say(f"Starting privileged agent pods in {spec.agent_namespace} on {', '.join(hosts)}.")
            agents.start(hosts)
            cluster = AgentPodCluster(spec, folder, connection, agents)
        cluster.other_topics()
        for broker in () if spec.is_prefixed else cluster.brokers:
            cluster.keep_settings(broker, cluster.admin.broker_config(broker.node_id))
    except BaseException:
        stack.close()
        raise
    return cluster


def _open(found: FoundCluster, spec: ClusterSpec, stack: ExitStack, say: Say) -> Connection:
    clients = stack.enter_context(closing(ClientAccess(found, spec)))
    ledger = Ledger.acquire(found)
    guard = cleanup.guard(spec, ledger.changes.token, limit_s=_FOR_EVER_S, folder=clients.folder)

    @stack.callback
    def remove_changes() -> None:
        try:
            # An operation may have created a topic again, under another id.
            ledger.changes.topics.update(dict.fromkeys(ledger.changes.topics))
            cleanup.remove_changes(found, spec, ledger, say=lambda _: None, access=clients.access)
        except BaseException:
            # It keeps trying for five minutes.
            guard.trigger()
            raise
        guard.dismiss()

    names = choose_names(spec, Admin(clients.access), say) if spec.is_prefixed else None
    if names:
        ledger.changes.prefix = names.prefix
        ledger.save()
    watch = stack.enter_context(closing(PodWatch(found)))
    shells = {
        each.node.node_id: stack.enter_context(closing(NodeShell(each.container)))
        for each in found.nodes
    }
    evidence = stack.enter_context(closing(PodEvidence(found, watch, shells, clients.folder)))
    return Connection(
        found=found,
        clients=clients,
        ledger=ledger,
        watch=watch,
        shells=shells,
        evidence=evidence,
        close=stack.close,
        names=names,
    )


def _check(cluster: KubernetesCluster, connection: Connection, say: Say) -> None:
    spec, found = cluster.spec, connection.found
    kind = "Strimzi Kafka" if found.has_operator else "StatefulSet"
    say(f"{kind} {spec.kubernetes} at {found.api.server} (context {spec.kube_context})")
    for node in cluster.nodes:
        pod, roles = cluster.pods.pod_of(node), found.node(node.node_id).properties["process.roles"]
        storage = "" if cluster.pods.is_persistent(node) else ", without a persistent volume"
        say(f"  node {node.node_id}: {roles}, pod {node.container} on {pod and pod.host}{storage}")
    say(f"Clients connect through {connection.clients.route}.")
    # A broker that is still starting may have the folders of deleted topics.
    quorum = cluster.await_health().quorum
    if (others := cluster.other_topics()) and not spec.allow_other_topics:
        raise UsageError(
            f"{spec.kubernetes} has other topics ({len(others):,}), and every fault would hit "
            "their clients too. To go on, give --allow-other-topics."
        )
    unknown = cluster.registered().union(quorum.log_ends if quorum else ())
    for node_id in sorted(unknown - {node.node_id for node in cluster.nodes}):
        raise UsageError(
            f"Node {node_id} belongs to the cluster, but not to {spec.kubernetes} or its "
            "controllers. All brokers must be in the StatefulSet that is named, or in one Kafka."
        )
    connection.evidence.first_offset = quorum.high_watermark if quorum else 0
    connection.evidence.start()
