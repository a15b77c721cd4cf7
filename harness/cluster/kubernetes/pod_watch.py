"""Follows the pods of a cluster, and remembers each deletion and each container that ended."""

import logging
import threading
import time
from dataclasses import dataclass
from datetime import datetime
from http import HTTPStatus
from typing import Any

from harness.cluster.kubernetes.api import ApiError, Object, path_of
from harness.cluster.kubernetes.discovery import FoundCluster
from harness.core.deployment.pods import Pod
from harness.core.wait import pause

log = logging.getLogger(__name__)

_RETRY_S = 0.5
_KILLED = 137


@dataclass(frozen=True, slots=True, kw_only=True)
class ContainerExit:
    """`finished_s` is on its node's clock, rounded down, and `seen_ns` on the harness's."""

    pod_uid: str
    status: int
    finished_s: float | None
    seen_ns: int
    is_deleted: bool


class PodWatch:
    """The latest state of each node's pod, by node id."""

    def __init__(self, found: FoundCluster) -> None:
        from kubernetes.watch import Watch

        self._api, self._namespace = found.api, found.namespace
        self._nodes = {each.node.service: each for each in found.nodes}
        self._lock, self._closed = threading.Lock(), threading.Event()
        self._pods: dict[int, Object] = {}
        self._containers: dict[int, dict[str, ContainerExit | None]] = {}
        self._deleted_ns: dict[str, int] = {}
        self._watches: dict[str, Any] = {each: Watch("object") for each in found.selectors}
        versions = {selector: self._list(selector) for selector in found.selectors}
        self._earlier = {
            name for own in self._containers.values() for name, end in own.items() if end
        }
        for selector, version in versions.items():
            threading.Thread(
                target=self._follow, args=(selector, version), name="pod watch", daemon=True
            ).start()

    def pod(self, node_id: int) -> Pod | None:
        """Return a node's pod; None between its deletion and the creation of the next."""
        if (pod := self._pods.get(node_id)) is None:
            return None
        metadata, status, own = pod["metadata"], pod.get("status", {}), self.status(node_id)
        conditions = {each["type"]: each for each in status.get("conditions", ())}
        waiting = own.get("state", {}).get("waiting") or conditions.get("PodScheduled", {})
        is_deleted = "deletionTimestamp" in metadata
        return Pod(
            name=metadata["name"],
            uid=metadata["uid"],
            host=pod["spec"].get("nodeName"),
            address=status.get("podIP"),
            is_ready=conditions.get("Ready", {}).get("status") == "True" and not is_deleted,
            is_deleted=is_deleted,
            grace_s=pod["spec"].get("terminationGracePeriodSeconds", 30),
            annotations=metadata.get("annotations", {}),
            problem=waiting.get("message") or waiting.get("reason", ""),
        )

    def status(self, node_id: int) -> Object:
        """Return the status of a node's container; empty if it has none."""
        pod = self._pods.get(node_id)
        return self._status_in(pod) if pod else {}

    def running_container(self, node_id: int) -> str | None:
        status = self.status(node_id)
        return status.get("containerID") if "running" in status.get("state", {}) else None

    def containers(self, node_id: int) -> dict[str, ContainerExit | None]:
        """Return a node's containers since the watch began, by id and in order, and their exits."""
        with self._lock:
            own = self._containers.get(node_id, {})
            return {name: end for name, end in own.items() if name not in self._earlier}

    def exits(self, node_id: int) -> list[ContainerExit]:
        return list(filter(None, self.containers(node_id).values()))

    def deleted_ns(self, uid: str) -> int | None:
        """Return when the watch first saw that a pod was being deleted."""
        return self._deleted_ns.get(uid)

    def close(self) -> None:
        self._closed.set()
        for watch in self._watches.values():
            watch.stop()

    def _list(self, selector: str) -> str:
        pods = self._api.listing(path_of("pods", self._namespace), selector)
        for pod in pods["items"]:
            self._see(pod)
        return str(pods["metadata"]["resourceVersion"])

    def _follow(self, selector: str, version: str) -> None:
        watch = self._watches[selector]
        while not self._closed.is_set():
            try:
                version = version or self._list(selector)
                for kind, pod in self._api.pod_events(watch, self._namespace, selector, version):
                    version = pod["metadata"]["resourceVersion"]
                    self._see(pod, is_gone=kind == "DELETED")
            except ApiError as error:
                log.info("The watch of the pods is restarted: %s", error)
                version = "" if error.status == HTTPStatus.GONE else version
                pause(_RETRY_S, self._closed)

    def _status_in(self, pod: Object) -> Object:
        name = self._nodes[pod["metadata"]["name"]].container.name
        statuses = pod.get("status", {}).get("containerStatuses", ())
        return next((each for each in statuses if each["name"] == name), {})

    def _see(self, pod: Object, *, is_gone: bool = False) -> None:
        if (known := self._nodes.get(pod["metadata"].get("name"))) is None:
            return
        node_id, uid, now_ns = known.node.node_id, pod["metadata"]["uid"], time.monotonic_ns()
        with self._lock:
            before = self._pods.get(node_id)
            if before and before["metadata"]["uid"] != uid:
                self._note_gone(node_id, before["metadata"]["uid"], now_ns)
            if "deletionTimestamp" in pod["metadata"]:
                self._deleted_ns.setdefault(uid, now_ns)
            self._note_containers(node_id, pod, now_ns)
            self._pods[node_id] = pod
            if is_gone:
                self._note_gone(node_id, uid, now_ns)
                del self._pods[node_id]

    def _note_containers(self, node_id: int, pod: Object, now_ns: int) -> None:
        uid, status = pod["metadata"]["uid"], self._status_in(pod)
        containers = self._containers.setdefault(node_id, {})
        for state in (status.get("lastState", {}), status.get("state", {})):
            if "running" in state:
                containers.setdefault(status["containerID"], None)
            ended = state.get("terminated", {})
            if (name := ended.get("containerID")) and not containers.get(name):
                finished = ended.get("finishedAt")
                containers[name] = ContainerExit(
                    pod_uid=uid,
                    status=ended["exitCode"],
                    seen_ns=now_ns,
                    finished_s=finished and datetime.fromisoformat(finished).timestamp(),
                    is_deleted=uid in self._deleted_ns or _is_disrupted(pod),
                )

    def _note_gone(self, node_id: int, uid: str, now_ns: int) -> None:
        """A pod that is removed by force never reports how its container ended."""
        self._deleted_ns.setdefault(uid, now_ns)
        containers = self._containers.get(node_id, {})
        for name in [name for name, end in containers.items() if end is None]:
            containers[name] = ContainerExit(
                pod_uid=uid, status=_KILLED, finished_s=None, seen_ns=now_ns, is_deleted=True
            )


def _is_disrupted(pod: Object) -> bool:
    """The kubelet ends a pod without deleting it if its node is short of memory, or shuts down."""
    conditions = pod.get("status", {}).get("conditions", ())
    return any(
        (each["type"], each["status"]) == ("DisruptionTarget", "True") for each in conditions
    )
