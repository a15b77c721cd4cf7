"""Provide a cluster for each run: a new one, or the previous run's."""

import gc
import operator
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import cast

from harness.cluster.docker.docker_cluster import PROBE_TOPIC, DockerCluster
from harness.cluster.docker.launch import launch
from harness.cluster.docker.reset import reset
from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.outside_cluster import connect
from harness.core.deployment.spec import ClusterSpec, clean_command
from harness.core.errors import KafkaChaosError
from harness.core.support.progress import Say
from harness.journals.run_dir import RunDir

MAX_AGE_S = 1800.0
"""An older cluster is not kept, because every run copies and reads the brokers' whole logs."""


def open_cluster(spec: ClusterSpec, *, run: str, folder: Path, say: Say) -> KafkaCluster:
    """Start a cluster or connect to one, with the back end that the spec selects."""
    openers: Mapping[str, Callable[..., KafkaCluster]] = {
        "docker": partial(launch, run=run),
        "outside": connect,
        "kubernetes": _connect_to_pods,
    }
    return openers[spec.backend.engine](spec, folder=folder, say=say)


def _connect_to_pods(spec: ClusterSpec, *, folder: Path, say: Say) -> KafkaCluster:
    # Imported late, because few runs need it.
    from harness.cluster.kubernetes.connect import connect

    return connect(spec, folder=folder, say=say)


@dataclass(slots=True)
class ClusterPool:
    """Starts and removes the clusters of runs. External clusters are only connected to.

    With `keeps`, the next run with the same spec reuses the cluster if every fault was healed and
    every ISR is full; each run has its own topic. Clusters before Kafka 1.0 are never reused: they
    do not delete topics, and a log that one run corrupted can stop a broker from starting. Nor
    are clusters that an upgrade or `broker_replace` may have changed.

    With `resets` as well, a user's program may have used the cluster, and the next run may have the
    same topics. A Compose file's cluster is then never kept, because its services have state too.
    """

    keeps: bool = False
    resets: bool = False
    _kept: DockerCluster | None = None
    _spec: ClusterSpec | None = None
    _launched_s: float = 0.0
    _execute: Callable[[Callable[[], None]], None] = operator.call

    @contextmanager
    def releasing_in_background(self) -> Iterator[None]:
        """Let `release` return at once, and wait for it at the end of the block."""
        releases: list[Future[None]] = []
        with ThreadPoolExecutor(1, "release") as executor:
            self._execute = lambda task: releases.append(executor.submit(task))
            try:
                yield
            finally:
                self._execute = operator.call
        for release in releases:
            release.result()

    def acquire(self, spec: ClusterSpec, run_dir: RunDir, *, say: Say) -> KafkaCluster:
        """Return a ready cluster: the kept one if it is reusable, otherwise a new one."""
        # The admin clients of earlier runs have no close(). They keep their threads and sockets
        # until a full collection, which Python rarely starts by itself.
        gc.collect()
        kept, self._kept = self._kept, None
        if kept is not None:
            if self._spec == spec and kept.has_full_isr([PROBE_TOPIC]):
                say("Reusing the previous run's cluster.")
                kept.move_to(run_dir.path)
                return kept
            remove(kept, say)
        self._spec, self._launched_s = spec, time.monotonic()
        return open_cluster(spec, run=run_dir.name, folder=run_dir.path, say=say)

    def release(
        self, cluster: KafkaCluster, topics: Collection[str], *, is_sound: bool, say: Say
    ) -> None:
        """Remove a cluster, or keep it and delete the run's topics so that its disks do not fill.

        `is_sound` means that every fault was healed and every broker is running.
        """
        self._execute(partial(self._release, cluster, topics, is_sound=is_sound, say=say))

    def _release(
        self, cluster: KafkaCluster, topics: Collection[str], *, is_sound: bool, say: Say
    ) -> None:
        is_unchanged = cluster.spec.upgrade_to is None and not cluster.spec.spare_brokers
        should_keep = self.keeps and is_sound and is_unchanged
        should_keep &= time.monotonic() - self._launched_s < MAX_AGE_S
        should_keep &= not (self.resets and cluster.spec.compose)
        if should_keep and cluster.spec.backend.engine == "docker" and cluster.admin.deletes_topics:
            cluster = cast("DockerCluster", cluster)
            try:
                cluster.agent.heal_all()
                if self.resets:
                    reset(cluster)
                else:
                    cluster.admin.delete_topics(topics)
            except KafkaChaosError as error:
                say(f"Cannot reuse the cluster: {error}")
            else:
                self._kept = cluster
                return
        remove(cluster, say)

    def close(self, *, say: Say) -> None:
        kept, self._kept = self._kept, None
        if kept is not None:
            remove(kept, say)


def remove(cluster: KafkaCluster, say: Say) -> None:
    """Remove a cluster. A failure is logged and does not fail the run."""
    try:
        cluster.shut_down()
    except KafkaChaosError as error:
        say(f"Something was left behind: {error} Use `{clean_command(cluster.spec)}`.")
