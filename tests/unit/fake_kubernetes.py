"""The product's cluster on Kubernetes, over an API server and a Kafka that are in memory."""

import subprocess
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

from harness.cluster.kubernetes import node_shell
from harness.cluster.kubernetes.api import path_of
from harness.cluster.kubernetes.cluster import KubernetesCluster
from harness.cluster.kubernetes.ledger import Changes
from harness.cluster.kubernetes.pod_actions import PodActions
from harness.cluster.kubernetes.pod_watch import PodWatch
from harness.core.cluster import Lease
from harness.core.deployment.spec import ClusterSpec
from kafka_chaos.configuration.setting_text import read_flags
from tests.unit.fake_pods import FLAGS, found_cluster

OWN = "kafka-chaos-orders"
EVERYWHERE = (0, 1, 2)


def pod(number, claim):
    running = {"name": "kafka", "containerID": f"c-{number}", "state": {"running": {}}}
    return {
        "metadata": {"name": f"main-{number}", "uid": f"uid-{number}", "annotations": {}},
        "spec": {
            "nodeName": f"node-{number}",
            "volumes": [{"persistentVolumeClaim": {"claimName": claim}}],
        },
        "status": {
            "conditions": [{"type": "Ready", "status": "True"}],
            "containerStatuses": [running],
        },
    }


class FakeApi:
    """`on_send` may change the pods or raise. `changes` lists the other writes."""

    def __init__(self, pods, resource):
        self.pods, self.resource, self.changes = pods, resource, []
        self.on_send = lambda *_: None

    def listing(self, *_):
        return {"items": self.pods, "metadata": {"resourceVersion": "1"}}

    def items(self, *_):
        return self.pods

    def get(self, path):
        return {"metadata": {"name": path.rpartition("/")[2], "uid": "uid"}}

    def send(self, method, path, body=None):
        self.on_send(method, path)
        self.changes += [(path, body)] * (method != "GET")
        return self.resource

    def delete(self, path, *, uid):
        self.changes.append((path, uid))

    def annotate(self, path, name, value):
        for each in self.pods:
            if path == path_of("pods", "kafka", each["metadata"]["name"]):
                annotations = each["metadata"]["annotations"]
                annotations.update({name: value}) if value else annotations.pop(name, None)


class Watch(PodWatch):
    """The test delivers the events."""

    def _follow(self, *_):
        pass

    see = PodWatch._see


class LocalShell:
    """Runs the real functions on this machine, and sees no JVM."""

    def call(self, *words):
        script = Path(node_shell.__file__).with_suffix(".sh")
        command = ["bash", "-c", 'source "$0"; find_jvm() { false; }; "$@"', script, *words]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return SimpleNamespace(text=done.stdout, is_ok=done.returncode == 0)


class Cluster(KubernetesCluster):
    """Three brokers with their disks in `folder`. Topics are given with their replicas."""

    operations = None

    def __init__(self, folder, listed=(), hidden=(), *, has_operator=True, claim="data-main-{}"):
        listed = {OWN: EVERYWHERE, **dict(listed)}
        for topic, replicas in {**listed, **dict(hidden), "__cluster_metadata": EVERYWHERE}.items():
            for number in replicas:
                (folder / str(number) / f"{topic}-0").mkdir(parents=True)
        found = found_cluster(has_operator=has_operator)
        nodes = tuple(
            replace(
                each,
                node=replace(each.node, log_dirs=(str(folder / str(n)),)),
                claims=(claim.format(n),),
                container=SimpleNamespace(name="kafka"),
            )
            for n, each in enumerate(found.nodes)
        )
        templates = [{"metadata": {"name": "data"}}] * (not has_operator)
        resource = {**found.resource, "spec": {"volumeClaimTemplates": templates}}
        self.api = FakeApi([pod(n, claim.format(n)) for n in EVERYWHERE], resource)
        self.found = replace(found, api=self.api, nodes=nodes, resource=resource, selectors=("",))
        self.spec = self.found.describe(
            ClusterSpec(**read_flags(FLAGS).cluster, agent_image="agent")
        )
        states = {
            (topic, 0): SimpleNamespace(replicas=replicas, isr=replicas, leader=replicas[0])
            for topic, replicas in listed.items()
        }
        self.admin = self._source = self._whole = self.operations = SimpleNamespace(
            all_topic_names=lambda: set(listed),
            partitions=lambda: states,
            topics=lambda: [OWN],
            topic_config=lambda _: {"min.insync.replicas": "2"},
        )
        self.saved = []
        self.ledger = SimpleNamespace(
            changes=Changes(), save=lambda: self.saved.append([*self.ledger.changes.annotations])
        )
        self.watch = self._watch = Watch(self.found)
        self.pods = PodActions(self.found, self.spec, self.watch, self.ledger)
        self._own_topics, self._other_topics, self._names = {OWN}, set(), None
        self._pod_nodes = dict(enumerate(nodes))
        self._connection = SimpleNamespace(shells=dict.fromkeys(EVERYWHERE, LocalShell()))
        self._lease, self._fault_states = Lease(fault_id="1", hold_s=1.0, limit_s=30.0), {}

    def quorum(self):
        return SimpleNamespace(behind=frozenset(), log_ends=dict.fromkeys(EVERYWHERE, 9))
