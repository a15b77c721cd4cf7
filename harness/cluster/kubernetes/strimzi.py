"""Asks Strimzi's operator for work, and reads its progress. Implements `core.pods.Operator`.

Source: Strimzi's guide "Deploying and Managing": rolling updates by annotation, renewing CA
certificates, upgrading Kafka, and deleting a node with its storage.
"""

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress

from harness.cluster.kubernetes.api import FORBIDDEN, NOT_FOUND, ApiError, Object, path_of
from harness.cluster.kubernetes.discovery import FoundCluster
from harness.cluster.kubernetes.ledger import RUN_LABEL, Ledger
from harness.cluster.kubernetes.pod_watch import PodWatch
from harness.core.deployment.pods import Pod
from harness.core.errors import ClusterBroken

_ROLL = "strimzi.io/manual-rolling-update"
_DELETE = "strimzi.io/delete-pod-and-pvc"
_RENEW = "strimzi.io/force-renew"
_GENERATION = "strimzi.io/ca-cert-generation"
_POD_GENERATION = "strimzi.io/cluster-ca-cert-generation"
_POD_VERSION = "strimzi.io/kafka-version"


class Strimzi:
    """Each request returns a function that tells whether the work is complete."""

    def __init__(self, found: FoundCluster, watch: PodWatch, ledger: Ledger) -> None:
        self._found, self._api, self._watch, self._ledger = found, found.api, watch, ledger

    def roll(self, pods: Sequence[Pod]) -> Callable[[], bool]:
        self._request([self._path_of(pod) for pod in pods], _ROLL)
        old = {pod.uid for pod in pods}
        return _patient(lambda: self._is_complete(lambda pod: pod.uid not in old))

    def renew_ca(self) -> Callable[[], bool]:
        path = path_of("secrets", self._found.namespace, f"{self._found.name}-cluster-ca-cert")
        if not self._kafka()["spec"].get("clusterCa", {}).get("generateCertificateAuthority", True):
            raise ClusterBroken("Strimzi does not renew the cluster's CA, because it is your own.")

        def generation() -> str:
            return str(self._api.send("GET", path)["metadata"]["annotations"][_GENERATION])

        old = generation()
        self._request([path], _RENEW)

        def is_complete() -> bool:
            new = generation()
            return new != old and self._is_complete(
                lambda pod: pod.annotations.get(_POD_GENERATION) == new
            )

        return _patient(is_complete)

    def upgrade(self, version: str) -> Callable[[], bool]:
        before = self._kafka()
        if before.get("status", {}).get("kafkaVersion") == version:
            raise ClusterBroken(f"The cluster runs Kafka {version} already.")
        if not before["spec"]["kafka"].get("metadataVersion"):
            raise ClusterBroken(
                "Strimzi would also raise the metadata version, which rules out a downgrade: set "
                "spec.kafka.metadataVersion to the cluster's status.kafkaMetadataVersion."
            )
        old = before["spec"]["kafka"].get("version")
        self._api.send("PATCH", self._found.path, {"spec": {"kafka": {"version": version}}})

        def is_complete() -> bool:
            kafka = self._kafka()
            problem = _condition(kafka, "NotReady")
            has_begun = any(pod.annotations.get(_POD_VERSION) == version for pod in self._pods())
            if problem and _is_current(kafka) and not has_begun:
                # Otherwise the operator would do nothing for this cluster until someone notices.
                self._api.send("PATCH", self._found.path, {"spec": {"kafka": {"version": old}}})
                raise ClusterBroken(f"Strimzi refused the upgrade: {problem.get('message')}")
            return kafka.get("status", {}).get("kafkaVersion") == version and self._is_complete(
                lambda pod: pod.annotations.get(_POD_VERSION) == version
            )

        return _patient(is_complete)

    def delete_with_volumes(self, pod: Pod) -> None:
        self._request([self._path_of(pod)], _DELETE)

    def evict(self, pod: Pod, request: Callable[[Pod], str]) -> str:
        """Drain Cleaner refuses an eviction, and annotates the pod so that Strimzi restarts it."""
        if _ROLL in pod.annotations:
            return f"Someone else has asked Strimzi to restart the pod {pod.name}."
        requests, entry = self._ledger.changes.annotations, [self._path_of(pod), _ROLL]
        requests.append(entry)
        self._ledger.save()
        try:
            if (refusal := request(pod)) and self._is_to_be_rolled(pod):
                self._request([], _ROLL)
                return ""
        except ApiError:
            self.withdraw([pod])
            raise
        requests.remove(entry)
        self._ledger.save()
        return refusal

    def _is_to_be_rolled(self, pod: Pod) -> bool:
        """The watch may not have seen the annotation yet."""
        pods = self._api.items(path_of("pods", self._found.namespace), self._found.selectors[0])
        own = (each["metadata"] for each in pods if each["metadata"]["uid"] == pod.uid)
        return any(_ROLL in metadata.get("annotations", {}) for metadata in own)

    def withdraw(self, pods: Collection[Pod] | None = None) -> None:
        requests, paths = self._ledger.changes.annotations, set(map(self._path_of, pods or ()))
        for path, name in [each for each in requests if pods is None or each[0] in paths]:
            # The run's cleanup tries again.
            with suppress(ApiError, ValueError):
                self._api.annotate(path, name, None)
                requests.remove([path, name])

    def _request(self, paths: Sequence[str], annotation: str) -> None:
        kafka = self._found.path
        self._ledger.changes.annotations += [[path, annotation] for path in paths]
        self._ledger.changes.annotations.append([kafka, RUN_LABEL])
        self._ledger.save()
        for path in paths:
            self._api.annotate(path, annotation, "true")
        # Unless the `Kafka` changes, the operator looks only every two minutes.
        self._api.annotate(kafka, RUN_LABEL, self._ledger.changes.token)
        self._api.annotate(kafka, RUN_LABEL, None)

    def _is_complete(self, is_done: Callable[[Pod], bool]) -> bool:
        pods = self._pods()
        if len(pods) < len(self._found.nodes) or not all(p.is_ready and is_done(p) for p in pods):
            return False
        kafka = self._kafka()
        return _is_current(kafka) and bool(_condition(kafka, "Ready"))

    def _pods(self) -> list[Pod]:
        return list(filter(None, (self._watch.pod(n.node.node_id) for n in self._found.nodes)))

    def _kafka(self) -> Object:
        return self._api.send("GET", self._found.path)

    def _path_of(self, pod: Pod) -> str:
        return path_of("pods", self._found.namespace, pod.name)


def _patient(is_complete: Callable[[], bool]) -> Callable[[], bool]:
    """The operator continues while the API server fails, so the run must keep following it."""

    def check() -> bool:
        try:
            return is_complete()
        except ApiError as error:
            if error.status in (FORBIDDEN, NOT_FOUND):
                raise
            return False

    return check


def _is_current(kafka: Object) -> bool:
    observed = kafka.get("status", {}).get("observedGeneration")
    return bool(observed == kafka["metadata"]["generation"])


def _condition(kafka: Object, kind: str) -> Object | None:
    conditions = kafka.get("status", {}).get("conditions", ())
    return next((c for c in conditions if (c["type"], c["status"]) == (kind, "True")), None)
