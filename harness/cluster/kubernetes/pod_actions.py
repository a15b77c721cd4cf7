"""Changes pods, volumes and nodes through the API server. Implements the protocol `Pods`."""

import re
from collections.abc import Mapping

from harness.cluster.kubernetes import cleanup
from harness.cluster.kubernetes.api import FORBIDDEN, TOO_MANY_REQUESTS, ApiError, path_of
from harness.cluster.kubernetes.discovery import FoundCluster
from harness.cluster.kubernetes.ledger import RUN_LABEL, Ledger
from harness.cluster.kubernetes.pod_watch import PodWatch
from harness.cluster.kubernetes.strimzi import Strimzi
from harness.core.cluster import Broker
from harness.core.deployment.pods import Pod
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, NotInjected
from harness.operations.heal_guard import HealGuard


class PodActions:
    """The pods of one cluster, for the faults of one run."""

    def __init__(
        self, found: FoundCluster, spec: ClusterSpec, watch: PodWatch, ledger: Ledger
    ) -> None:
        self._api, self._namespace, self._spec = found.api, found.namespace, spec
        self._nodes = {each.node.node_id: each for each in found.nodes}
        self._watch, self._ledger, self._has_operator = watch, ledger, found.has_operator
        self._found = found
        self._guards: dict[str, HealGuard] = {}
        self.operator = Strimzi(found, watch, ledger)

    def pod_of(self, node: Broker) -> Pod | None:
        return self._watch.pod(node.node_id)

    def deleted_ns(self, pod: Pod) -> int | None:
        return self._watch.deleted_ns(pod.uid)

    def exit_status(self, node: Broker, pod: Pod) -> int | None:
        current = self.pod_of(node)
        if current and current.uid == pod.uid and self._watch.running_container(node.node_id):
            return None
        exits = [each for each in self._watch.exits(node.node_id) if each.pod_uid == pod.uid]
        return exits[-1].status if exits else None

    def is_persistent(self, node: Broker) -> bool:
        return bool(self._nodes[node.node_id].claims)

    def delete(self, pod: Pod) -> None:
        self._api.delete(path_of("pods", self._namespace, pod.name), uid=pod.uid)

    def evict(self, pod: Pod) -> str:
        return self.operator.evict(pod, self._evict) if self._has_operator else self._evict(pod)

    def _evict(self, pod: Pod) -> str:
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": pod.name},
            "deleteOptions": {"preconditions": {"uid": pod.uid}},
        }
        try:
            self._api.send("POST", path_of("pods", self._namespace, pod.name, "eviction"), eviction)
        except ApiError as error:
            # An admission webhook chooses its own status.
            is_denied = "denied the request" in str(error)
            if not is_denied and error.status not in (TOO_MANY_REQUESTS, FORBIDDEN):
                raise
            return str(error)
        return ""

    def volumes_of(self, node: Broker) -> Mapping[str, str]:
        claims = (self._api.get(self._claim(name)) for name in self._nodes[node.node_id].claims)
        return {each["metadata"]["name"]: each["metadata"]["uid"] for each in claims if each}

    def why_irreplaceable(self, node: Broker) -> str:
        own = self._nodes[node.node_id]
        pod, templates = own.node.service, self._found.resource["spec"].get("volumeClaimTemplates")
        names = [re.escape(each["metadata"]["name"]) for each in templates or ()]
        if self._has_operator:
            names = [r"data(-\d+)?"]
        shared = {
            volume.get("persistentVolumeClaim", {}).get("claimName")
            for other in self._api.items(path_of("pods", self._namespace), "")
            for volume in other["spec"].get("volumes", ())
            if other["metadata"]["name"] != pod
        }
        for claim in own.claims:
            if not any(re.fullmatch(f"{name}-{re.escape(pod)}", claim) for name in names):
                return (
                    f"The claim {claim} comes from no template, so nothing would create it again."
                )
            if claim in shared:
                return f"Another pod uses the claim {claim}."
        return ""

    def delete_with_volumes(self, pod: Pod, volumes: Mapping[str, str]) -> None:
        if self._has_operator:
            self.operator.delete_with_volumes(pod)
            return
        # A claim stays until its pod is gone, and the StatefulSet then creates both again.
        for name, uid in volumes.items():
            self._api.delete(self._claim(name), uid=uid)
        self.delete(pod)

    def cordon(self, host: str, *, limit_s: float) -> None:
        path, token = path_of("nodes", None, host), self._ledger.changes.token
        try:
            node = self._api.send("GET", path)
        except ClusterBroken as error:
            raise NotInjected(str(error)) from error
        if node["spec"].get("unschedulable"):
            raise NotInjected(f"The node {host} is cordoned already.")
        self._ledger.changes.cordons.append(host)
        self._ledger.save()
        self._guards[host] = cleanup.guard(self._spec, token, limit_s=limit_s, host=host)
        patch = {"metadata": {"annotations": {RUN_LABEL: token}}, "spec": {"unschedulable": True}}
        self._api.send("PATCH", path, patch)

    def uncordon(self, host: str) -> None:
        if host in self._guards:
            cleanup.uncordon(self._api, host, self._ledger.changes.token)
            self._guards.pop(host).dismiss()

    def _claim(self, name: str) -> str:
        return path_of("persistentvolumeclaims", self._namespace, name)
