"""Start a cluster and inject faults from a program or a test."""

import logging
import secrets
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from random import Random
from typing import cast

from harness.cluster.docker.docker_cluster import DockerCluster
from harness.cluster.pool import open_cluster as start_cluster
from harness.core.cluster import Broker, Cluster, Lease
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import NotInjected, UsageError, WaitTimeout
from harness.core.fault import FAULTS, Evidence, Fault, Target, lacking_capability
from harness.core.hit import has_missed, without_hits
from harness.core.support.progress import Say
from harness.core.wait import wait_until
from harness.run.injector import why_unsafe
from harness.run.runner import KeepCluster

_LOG = logging.getLogger(__name__)
_LEASE_MARGIN_S = 60.0
_VICTIMS_S = 30.0
"""How long to wait for a target to resolve. Brokers learn of a new leader at different times."""


@contextmanager
def launch(
    spec: ClusterSpec | None = None,
    *,
    folder: Path | str | None = None,
    keep_cluster: KeepCluster = "never",
    say: Say = _LOG.info,
) -> Iterator[DockerCluster]:
    """Start a cluster in Docker, and remove it when the block ends.

    With `spec.kubernetes`, connect to that cluster instead. The block's end then deletes the topics
    that it has created, and only the methods that Kubernetes allows are available.

    Args:
        spec: the cluster; by default three brokers of the default version.
        folder: receives the Compose file and, at the end, the nodes' logs. The default is a
            temporary folder that is removed with the cluster.
        keep_cluster: "failed" keeps the cluster running if the block raises, "always" in any case.
            `kafka-chaos clean` removes it.
        say: receives a progress message before each long step.

    Yields:
        The cluster, once its brokers are registered and a topic can be created.

    Raises:
        ClusterBroken: the cluster did not start, or could not be removed.
        EnvironmentBroken: there is no Docker engine, or an image could not be built.
    """
    name = f"launch-{secrets.token_hex(4)}"
    with ExitStack() as stack:
        if folder is None:
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="kafka-chaos-"))
        spec = spec or ClusterSpec()
        cluster = start_cluster(spec, run=name, folder=Path(folder), say=say)
        failed = True
        try:
            yield cast("DockerCluster", cluster)
            failed = False
        finally:
            cluster.close_entrance()
            is_kept = keep_cluster == "always" or (failed and keep_cluster == "failed")
            if is_kept and not spec.kubernetes:
                say(f"The cluster is kept: {cluster.bootstrap} (kafka-chaos clean removes it).")
            else:
                stack.callback(cluster.shut_down)
            cluster.save_logs()


class Chaos:
    """Injects faults into a cluster for the duration of a `with` block.

    Args:
        cluster: a running cluster.
        seed: chooses the victims where a target leaves a choice.

    Attributes:
        evidence: the independent checks of each injection and each heal, in order.
    """

    def __init__(self, cluster: Cluster, seed: int | str) -> None:
        self._cluster = cluster
        self._random = Random(seed)  # noqa: S311 (victims, not secrets)
        self._count = 0
        self._down: list[tuple[Broker, ...]] = []
        self.evidence: list[Evidence] = []

    @contextmanager
    def __call__(
        self, fault: Fault | str, target: Target | Broker, *, hold_s: float = 10.0
    ) -> Iterator[tuple[Broker, ...]]:
        """Inject a fault on entry, and heal it on exit, even if the block raises.

        Args:
            fault: a fault, or its name to use the default parameters.
            target: a target or a broker.
            hold_s: the longest that the block is expected to take. The agent heals the fault
                itself a minute after that.

        Yields:
            The victims.

        Raises:
            AssertionError: the target matches no broker, or the fault could not be confirmed, so
                the block would prove nothing about it.
            UsageError: there is no fault of that name.
        """
        chosen = FAULTS[fault]() if isinstance(fault, str) else fault
        victims = (target,) if isinstance(target, Broker) else self._resolve(target)
        self._require_possible(chosen, victims)
        self._count += 1
        lease = Lease(
            fault_id=f"chaos-{self._count}", hold_s=hold_s, limit_s=hold_s + _LEASE_MARGIN_S
        )
        cluster = self._cluster.leased(lease)
        try:
            evidence = chosen.inject(cluster, victims)
        except NotInjected:
            raise
        except BaseException:
            chosen.heal(cluster, victims)
            raise
        self._down.append(victims)
        try:
            self._confirm(evidence)
            yield victims
        finally:
            self._down.remove(victims)
            healed = chosen.heal(cluster, victims)
        self._confirm(healed)

    def _require_possible(self, fault: Fault, victims: tuple[Broker, ...]) -> None:
        if reason := lacking_capability(fault, self._cluster.spec):
            raise UsageError(reason)
        down = {node.node_id for nodes in self._down for node in nodes}
        if reason := why_unsafe(self._cluster, fault, victims, down):
            raise NotInjected(reason)

    def _resolve(self, target: Target) -> tuple[Broker, ...]:
        try:
            return wait_until(
                lambda: tuple(target.choose(self._cluster, self._random)),
                timeout_s=_VICTIMS_S,
                what=f"a broker that matches {target}",
            )
        except WaitTimeout as error:
            raise AssertionError(f"No broker currently matches {target}.") from error

    def _confirm(self, evidence: Evidence) -> None:
        self.evidence.append(evidence)
        if not evidence.observed:
            details = without_hits(evidence.details)
            what = "The fault hit nothing, so it" if has_missed(details) else evidence.phase
            raise AssertionError(f"{what} was not confirmed: {details}")
