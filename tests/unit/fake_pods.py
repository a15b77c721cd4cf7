"""A cluster on Kubernetes in memory, for plans and for the faults of pods."""

from dataclasses import dataclass, field, replace
from types import SimpleNamespace

from harness.cluster.kubernetes import connect
from harness.cluster.kubernetes.discovery import FoundCluster, PodNode
from harness.cluster.node import Node
from harness.core.cluster import Lease
from harness.core.deployment.pods import Pod, PodFacts
from harness.core.deployment.spec import ClusterSpec
from kafka_chaos.configuration.setting_text import read_flags
from tests.unit.fake_cluster import FakeCluster

FLAGS = {"kubernetes": "kafka/main", "context": "staging"}


def found_cluster(*, has_operator=False, is_init=False, **properties):
    """Three brokers that are also the voters."""
    shared = {"process.roles": "broker,controller", "controller.quorum.voters": "0@a:9090"}
    nodes = [
        PodNode(
            node=Node(node_id=n, service=f"main-{n}", container=f"main-{n}", port=None),
            container=None,
            properties=shared | properties,
            claims=(f"data-{n}",),
            is_init=is_init,
            cluster_id="id",
            version="kafka-clients-4.3.1.jar",
        )
        for n in range(3)
    ]
    resource = {"kind": "Kafka" if has_operator else "StatefulSet"}
    return FoundCluster(
        api=None, namespace="kafka", name="main", path="", resource=resource, nodes=tuple(nodes)
    )


def discovered(monkeypatch, **how):
    """Let planning find `found_cluster`, and return the settings that name it."""
    monkeypatch.setattr(connect, "discover_once", lambda *_: found_cluster(**how))
    return FLAGS


@dataclass
class FakePods:
    """Each flag is one way in which Kubernetes may not do what it was asked."""

    ignores_deletions: bool = False
    keeps_volumes: bool = False
    replaces: bool = True
    budget: int = 9
    status: int = 143
    deleted: set = field(default_factory=set)
    emptied: set = field(default_factory=set)
    cordoned: set = field(default_factory=set)
    hosts: dict = field(default_factory=lambda: {1: "a", 2: "b", 3: "c"})
    operator: object = field(default_factory=lambda: SimpleNamespace(withdraw=lambda _: None))

    def pod_of(self, node):
        pod = Pod(name=str(node.node_id), uid="old", host=self.hosts[node.node_id], is_ready=True)
        if pod.name not in self.deleted:
            return pod
        return replace(pod, uid="new", is_ready=self.replaces and pod.host not in self.cordoned)

    def deleted_ns(self, pod):
        return 5 * 10**9 if pod.uid == "old" and pod.name in self.deleted else None

    def exit_status(self, _, pod):
        return self.status if self.deleted_ns(pod) else None

    def is_persistent(self, _):
        return True

    def delete(self, pod):
        if not self.ignores_deletions:
            self.deleted.add(pod.name)

    def evict(self, pod):
        if len(self.deleted) >= self.budget:
            return "Cannot evict pod as it would violate the pod's disruption budget."
        self.delete(pod)
        return ""

    def volumes_of(self, node):
        return {"data": "new" if str(node.node_id) in self.emptied else "old"}

    def why_irreplaceable(self, _):
        return ""

    def delete_with_volumes(self, pod, _):
        self.delete(pod)
        if not (self.keeps_volumes or self.ignores_deletions):
            self.emptied.add(pod.name)

    def cordon(self, host, *, limit_s):
        self.cordoned.add(host)

    def uncordon(self, host):
        self.cordoned.discard(host)


def cluster_of(pods, *, voters=(1, 2, 3), is_static=True):
    facts = PodFacts(broker_ids=(1, 2, 3), voter_ids=voters, has_static_quorum=is_static)
    cluster = FakeCluster(spec=ClusterSpec(**read_flags(FLAGS).cluster, pods=facts))
    cluster = cluster.leased(Lease(fault_id="1", hold_s=1.0, limit_s=30.0))
    cluster.pods = pods
    state = SimpleNamespace(replicas=(1, 2, 3))
    cluster.operations = SimpleNamespace(
        topics=lambda: ["orders"], partitions=lambda: {("orders", 0): state, ("other", 0): state}
    )
    return cluster
