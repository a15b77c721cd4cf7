"""Checks that a run can use a cluster. It changes nothing."""

from collections.abc import Callable, Iterator
from contextlib import closing, suppress

from harness.cluster.kubernetes.api import Api, ApiError
from harness.cluster.kubernetes.client_access import ClientAccess
from harness.cluster.kubernetes.discovery import discover, find_resource
from harness.cluster.kubernetes.rights import is_granted, rights
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import KafkaChaosError
from harness.host.java import find_java
from harness.provision.doctor import CheckResult


def diagnose(spec: ClusterSpec) -> Iterator[CheckResult]:
    """Yield a result for each right, for the cluster and for Java. Raises ApiError."""
    target = str(spec.kubernetes)
    with closing(Api(str(spec.kube_context))) as api:
        has_operator = None
        with suppress(ApiError):
            has_operator = find_resource(api, target).has_operator
        flag = " --agent-image IMAGE" if spec.agent_image else ""
        for right in rights(target, spec.agent_image and spec.agent_namespace):
            if has_operator is None or right.is_of_strimzi in (None, has_operator):
                yield CheckResult(
                    name="right",
                    ok=is_granted(api, right),
                    detail=str(right),
                    cost=f"needed for {right.needed_for}",
                    remedy=f"`kafka-chaos init --kubernetes {target}{flag}` writes the Role",
                )

        def reach_brokers() -> str:
            found = discover(api, target)
            with closing(ClientAccess(found, spec)) as access:
                version = found.describe(spec).kafka
                return f"{len(found.brokers)} brokers of Kafka {version}, through {access.route}"

        yield result_of(target, reach_brokers, "no run can start")
    yield result_of("Java", lambda: str(find_java().program), "no run can be verified")


def result_of(name: str, attempt: Callable[[], str], cost: str) -> CheckResult:
    try:
        is_ok, detail = True, attempt()
    except KafkaChaosError as error:
        is_ok, detail = False, str(error)
    return CheckResult(name=name, ok=is_ok, detail=detail, cost=cost, remedy="as described above")
