"""The rights that a run needs in Kubernetes: their check, and a manifest that grants them."""

from collections.abc import Iterator
from dataclasses import dataclass

import yaml

from harness.cluster.kubernetes.api import Api, Object, path_of
from harness.cluster.kubernetes.client_access import USER
from harness.cluster.kubernetes.ledger import lease_name
from harness.core.support.grouping import by_key

ACCOUNT = "kafka-chaos"
_RBAC = "rbac.authorization.k8s.io"
_EVERY_RUN = "every run"
_AGENTS = "--agent-image"


@dataclass(frozen=True, slots=True)
class Right:
    """`resource` is written as for `kubectl auth can-i`. An empty `namespace` means all."""

    namespace: str
    verbs: str
    resource: str
    needed_for: str = _EVERY_RUN
    names: tuple[str, ...] = ()
    is_of_strimzi: bool | None = None

    def __str__(self) -> str:
        names = f" {', '.join(self.names)}" if self.names else ""
        where = f" in namespace {self.namespace}" if self.namespace else ""
        return f"{self.verbs.replace(' ', ', ')} {self.resource}{names}{where}"

    def rule(self) -> Object:
        resource, _, group = self.resource.partition(".")
        names = {"resourceNames": list(self.names)} if self.names else {}
        return {"apiGroups": [group], "resources": [resource], **names, "verbs": self.verbs.split()}


def rights(target: str, agent_namespace: str | None) -> list[Right]:
    """Return the rights for `NAMESPACE/NAME`; with an `agent_namespace`, also the privileged."""
    own, _, name = target.partition("/")
    leases, kafkas = "leases.coordination.k8s.io", "kafkas.kafka.strimzi.io"
    authority = (f"{name}-cluster-ca-cert",)
    operations = "Strimzi's operations, and evictions with Drain Cleaner"
    unprivileged = [
        Right(own, "get", kafkas, names=(name,), is_of_strimzi=True),
        Right(own, "get", "statefulsets.apps", is_of_strimzi=False),
        Right(own, "list watch", "pods"),
        Right(own, "get create", "pods/exec"),
        Right(own, "get", "pods/log"),
        Right(own, "create", leases),
        Right(own, "get patch delete", leases, names=(lease_name(name),)),
        Right(own, "get create", "pods/portforward", "a run from outside the cluster"),
        Right(own, "get", "secrets", "a listener with TLS or SASL", (USER, *authority)),
        Right(own, "delete", "pods", "pod_delete"),
        Right(own, "create", "pods/eviction", "pod_evict"),
        Right(own, "get delete", "persistentvolumeclaims", "volume_loss"),
        Right(own, "patch", "pods", operations, is_of_strimzi=True),
        Right(own, "patch", kafkas, operations, (name,), is_of_strimzi=True),
        Right(own, "patch", "secrets", "strimzi_ca_renewal", authority, is_of_strimzi=True),
    ]
    if agent_namespace is None:
        return unprivileged
    return [
        *unprivileged,
        Right(agent_namespace, "create list delete", "jobs.batch", _AGENTS),
        Right(agent_namespace, "list", "pods", _AGENTS),
        Right(agent_namespace, "get create", "pods/exec", _AGENTS),
        Right("", "get patch", "nodes", "node_drain"),
    ]


def is_granted(api: Api, right: Right) -> bool:
    qualified, _, subresource = right.resource.partition("/")
    resource, _, group = qualified.partition(".")
    attributes = {
        "namespace": right.namespace,
        "group": group,
        "resource": resource,
        "subresource": subresource,
    }
    return all(
        api.send(
            "POST",
            path_of("selfsubjectaccessreviews"),
            {"spec": {"resourceAttributes": {**attributes, "verb": verb, "name": name}}},
        )["status"]["allowed"]
        for verb in right.verbs.split()
        for name in right.names or ("",)
    )


def manifest(target: str, agent_namespace: str | None) -> str:
    """Return a ServiceAccount with the rights of `rights`, as YAML."""
    head = (
        f"# The rights of kafka-chaos for {target}. To grant them to a person, add a subject to\n"
        "# each binding. A rule that only some faults need can be removed. This command then\n"
        f"# names those faults:  kafka-chaos doctor --kubernetes {target} --context CONTEXT\n"
    )
    documents = _objects(target, agent_namespace)
    return head + yaml.safe_dump_all(documents, sort_keys=False, default_flow_style=None)


def _objects(target: str, agent_namespace: str | None) -> Iterator[Object]:
    own, _, name = target.partition("/")
    account = {"name": ACCOUNT, "namespace": own}
    yield {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account}
    if agent_namespace not in (None, own):
        labels = {"pod-security.kubernetes.io/enforce": "privileged"}
        metadata = {"name": agent_namespace, "labels": labels}
        yield {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}
    by_namespace = by_key(rights(target, agent_namespace), lambda right: right.namespace)
    for namespace, granted in by_namespace.items():
        kind, role = "Role" if namespace else "ClusterRole", f"{ACCOUNT}-{own}-{name}"
        place = {"namespace": namespace} if namespace else {}
        yield {
            "apiVersion": f"{_RBAC}/v1",
            "kind": kind,
            "metadata": {"name": role, **place},
            "rules": [right.rule() for right in granted],
        }
        yield {
            "apiVersion": f"{_RBAC}/v1",
            "kind": f"{kind}Binding",
            "metadata": {"name": role, **place},
            "roleRef": {"apiGroup": _RBAC, "kind": kind, "name": role},
            "subjects": [{"kind": "ServiceAccount", **account}],
        }
