"""A Lease in the cluster's namespace. It keeps other runs out, and lists what its run must remove.

It is in the cluster, so that any machine can clean up after a run whose own machine is gone.
"""

import json
import logging
import secrets
import threading
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime

from harness.cluster.kubernetes.api import CONFLICT, NOT_FOUND, ApiError, Object, path_of
from harness.cluster.kubernetes.discovery import FoundCluster
from harness.core.errors import ClusterBroken
from harness.core.wait import pause
from harness.host.owner import is_foreign, is_running, owner

log = logging.getLogger(__name__)

RUN_LABEL = "kafka-chaos/run"
"""On the objects that a run creates, and as an annotation on the nodes that it cordons."""
_ENTRIES = "kafka-chaos/changes"
_RENEW_S, _DURATION_S = 10.0, 60


@dataclass(slots=True, kw_only=True)
class Changes:
    """What a run has changed, or is about to.

    Attributes:
        token: identifies the run.
        topics: the id of each topic by name; None while it is being created.
        prefix: that of a program's topics and groups.
        annotations: the path of an object, and the name of its annotation.
        cordons: the names of Kubernetes nodes.
        agent_namespace: where its agent pods are, if it has any.
    """

    token: str = field(default_factory=lambda: secrets.token_hex(4))
    topics: dict[str, str | None] = field(default_factory=dict)
    prefix: str | None = None
    annotations: list[list[str]] = field(default_factory=list)
    cordons: list[str] = field(default_factory=list)
    agent_namespace: str | None = None


def lease_name(cluster_name: str) -> str:
    return f"kafka-chaos-{cluster_name}"


class Ledger:
    """One cluster's Lease. Record a change with `save` before it is made."""

    def __init__(self, found: FoundCluster, lease: Object) -> None:
        self._api, self._lease = found.api, lease
        self._path = path_of("leases", found.namespace, lease_name(found.name))
        self._lock, self._released = threading.Lock(), threading.Event()
        self.changes = Changes(**json.loads(lease["metadata"]["annotations"][_ENTRIES]))

    @classmethod
    def read(cls, found: FoundCluster) -> "Ledger | None":
        lease = found.api.get(path_of("leases", found.namespace, lease_name(found.name)))
        return cls(found, lease) if lease else None

    @classmethod
    def acquire(cls, found: FoundCluster) -> "Ledger":
        """Create the Lease and keep renewing it. Raises ClusterBroken if it exists."""
        annotations = {_ENTRIES: json.dumps(asdict(Changes()))}
        lease = {
            "metadata": {"name": lease_name(found.name), "annotations": annotations},
            "spec": {
                "holderIdentity": owner(),
                "leaseDurationSeconds": _DURATION_S,
                "renewTime": _now(),
            },
        }
        try:
            ledger = cls(found, found.api.send("POST", path_of("leases", found.namespace), lease))
        except ApiError as error:
            if error.status != CONFLICT:
                raise
            raise ClusterBroken(
                f"Another run is using {found.namespace}/{found.name}: wait for its end. If it was "
                f"killed, the next run cleans up after {_DURATION_S} s."
            ) from error
        threading.Thread(target=ledger._renew, name="lease", daemon=True).start()
        return ledger

    @property
    def is_abandoned(self) -> bool:
        """Whether its run had ended when it was read."""
        spec = self._lease["spec"]
        if not is_foreign(holder := spec["holderIdentity"]):
            return not is_running(holder)
        age = datetime.now(UTC) - datetime.fromisoformat(spec["renewTime"])
        return bool(age.total_seconds() > spec["leaseDurationSeconds"])

    def is_draining(self) -> bool:
        """Return whether a Kubernetes node still has its run's cordon."""
        nodes = (self._api.get(path_of("nodes", None, host)) for host in self.changes.cordons)
        tokens = (node["metadata"].get("annotations", {}).get(RUN_LABEL) for node in nodes if node)
        return self.changes.token in tokens

    def save(self) -> None:
        with self._lock:
            self._patch({"annotations": {_ENTRIES: json.dumps(asdict(self.changes))}})

    def stop_renewing(self) -> None:
        self._released.set()

    def release(self) -> None:
        self.stop_renewing()
        self._api.delete(self._path, uid=self._lease["metadata"]["uid"])

    def _patch(self, metadata: Object) -> None:
        # With the uid, it fails if another run has the cluster by now.
        metadata = {"uid": self._lease["metadata"]["uid"], **metadata}
        self._api.send("PATCH", self._path, {"metadata": metadata, "spec": {"renewTime": _now()}})

    def _renew(self) -> None:
        while not pause(_RENEW_S, self._released):
            try:
                self._patch({})
            except ApiError as error:
                if error.status == NOT_FOUND:
                    return
                log.warning("Cannot renew the run's Lease: %s", error)


def _now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
