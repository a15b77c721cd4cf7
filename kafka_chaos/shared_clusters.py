"""Clusters that several tests share, with or without background faults."""

import threading
from contextlib import ExitStack
from pathlib import Path

from harness.cluster.docker.docker_cluster import PROBE_TOPIC, DockerCluster
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import KafkaChaosError
from harness.core.scenario import Scenario
from harness.core.support.progress import Progress, Say
from harness.run.context import RunContext
from harness.run.runner import KeepCluster, Runner
from harness.run.up_run import OpenRun
from kafka_chaos.clusters import launch
from kafka_chaos.configuration.configure import configure
from kafka_chaos.configuration.descriptions import split_calls
from kafka_chaos.configuration.setting_fields import read_fields

_RECOVERY_S = 120.0
_TARGETS = ("random", "controller")
"""Targets that need no topic, because the topics of the user's tests are unknown."""


class Clusters:
    """Starts one cluster per spec on demand, and removes them all on `close`."""

    def __init__(self, folder: Path, *, keep_cluster: KeepCluster, say: Say) -> None:
        self._folder, self._keep_cluster, self._say = folder, keep_cluster, say
        self._stack = ExitStack()
        self._clusters: dict[ClusterSpec, DockerCluster] = {}

    def of(self, spec: ClusterSpec) -> DockerCluster:
        """Return the spec's cluster. A reused one must first recover a full ISR."""
        if spec in self._clusters and not spec.kubernetes:
            self._clusters[spec].await_full_isr([PROBE_TOPIC], timeout_s=_RECOVERY_S)
        elif spec not in self._clusters:
            folder = self._folder / f"cluster-{len(self._clusters) + 1}"
            folder.mkdir(parents=True)
            self._clusters[spec] = self._stack.enter_context(
                launch(spec, folder=folder, keep_cluster=self._keep_cluster, say=self._say)
            )
        return self._clusters[spec]

    def close(self) -> None:
        """Remove the clusters, or raise ClusterBroken."""
        self._stack.close()


class BackgroundRun:
    """A cluster with faults injected in the background, as by `kafka-chaos up`.

    Attributes:
        folder: the run folder, whose faults.csv lists the faults.
    """

    def __init__(  # noqa: PLR0913 (one for each pytest option)
        self,
        faults: str,
        *,
        seed: int,
        store: Path,
        kafka: str | None = None,
        kafka_dist: str | None = None,
        kafka_patch: str | None = None,
        say: Say,
        **on_kubernetes: str,
    ) -> None:
        """Start the cluster and wait until it is ready. `faults` is as in `--faults`, or empty."""
        self.bootstrap = ""
        self.folder: Path | None = None
        self.seed = seed
        self._error: Exception | None = None
        self._stop, self._started = threading.Event(), threading.Event()
        build = {"kafka": kafka, "kafka_dist": kafka_dist, "kafka_patch": kafka_patch}
        run = OpenRun(_scenario(faults, build | on_kubernetes), self._ready)
        runner = Runner(
            run=run, seed=seed, store=store, progress=Progress(say=say), stop=self._stop
        )
        self._thread = threading.Thread(target=self._execute, args=(runner,), name="chaos")
        self._thread.start()
        self._started.wait()
        self._raise_if_failed()

    def close(self) -> None:
        """Heal and remove the cluster. Raises KafkaChaosError if the run or a heal failed."""
        self._stop.set()
        self._thread.join()
        self._raise_if_failed()

    def _ready(self, context: RunContext) -> None:
        self.bootstrap, self.folder = context.cluster.bootstrap, context.run_dir.path
        self._started.set()

    def _execute(self, runner: Runner) -> None:
        try:
            runner.execute()
        except KafkaChaosError as error:
            self._error = error
        finally:
            self._started.set()

    def _raise_if_failed(self) -> None:
        if self._error is not None:
            raise self._error


def _scenario(faults: str, build: dict[str, str | None]) -> Scenario:
    cluster = {name: value for name, value in build.items() if value}
    fault_calls = split_calls(faults)
    if not fault_calls:
        return configure(read_fields("up", cluster=cluster, steps=()))
    return configure(read_fields("up", cluster=cluster, faults=fault_calls, targets=_TARGETS))
