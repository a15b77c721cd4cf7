"""The process of MirrorMaker, which runs on this machine and reaches both clusters by gateways."""

import shlex
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import cast

import javaproperties

from harness.cluster.gateway import Gateway
from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.mirror import MirrorSpec, Side
from harness.core.support.progress import Say
from harness.journals.app import AppEvent
from harness.journals.mirror import MirrorEvent
from harness.parsers.mirror_properties import run_properties
from harness.provision.mirror_maker import mirror_command
from harness.run.app.command_runtime import CommandRuntime, log_file
from harness.run.app.instances import InstanceSet

_TASK_START = b"Creating task MirrorCheckpointConnector"
_TASK_FAILURE = b"Task is being killed and will not recover"


class Worker:
    """Implements `harness.core.mirror.Mirror`. `scope` ends its processes."""

    def __init__(
        self,
        spec: MirrorSpec,
        clusters: dict[Side, KafkaCluster],
        folder: Path,
        record: Callable[[MirrorEvent], None],
        scope: ExitStack,
        say: Say,
    ) -> None:
        self._spec, self._clusters, self._say = spec, clusters, say
        self._file, self.log = folder / "mm2.properties", log_file(folder, 0)
        self._entrances = {}
        for side, cluster in clusters.items():
            addresses = {
                b.node_id: each for b in cluster.brokers if (each := cluster.address_of(b))
            }
            gateway = scope.enter_context(closing(Gateway(addresses, cluster.access)))
            self._entrances[side] = gateway.open()
        command = shlex.join(["exec", *mirror_command(spec.release, say=say), str(self._file)])
        runtime = CommandRuntime(command, {"APP_STATE_ROOT": str(folder / "state")}, folder)
        self.instances = InstanceSet(
            runtime,
            cast("Callable[[AppEvent], None]", record),
            lambda line: say(f"MirrorMaker: {line}"),
        )
        scope.callback(self.instances.close, kills=True)

    def start(self, topics: Sequence[str]) -> None:
        spec, brokers = self._spec, len(self._clusters["source"].brokers)
        source, target = (self._entrances[side].access.bootstrap for side in self._clusters)
        bootstrap = {spec.source: source, spec.target: target}
        properties, changed = run_properties(spec, bootstrap, list(topics), brokers)
        self._file.write_text(javaproperties.dumps(properties, timestamp=False), encoding="ascii")
        if changed:
            self._say(f"Replaced or left out from {spec.config}: {', '.join(changed)}")
        self._say(f"Starting MirrorMaker {spec.release} from {spec.source} to {spec.target}")
        self.instances.start(0)
        self.instances.watcher.start()

    def view_of(self, side: Side) -> KafkaCluster:
        return self._clusters[side].through(self._entrances[side])

    def require_routes(self) -> None:
        """Raise ClusterBroken if a gateway has failed."""
        for entrance in self._entrances.values():
            entrance.gateway.require_intact()

    def has_failed_task(self) -> bool:
        """Return whether its log shows one since the latest start."""
        return _TASK_FAILURE in self.log.read_bytes().rpartition(b"Kafka MirrorMaker init")[2]

    def task_starts(self) -> int:
        """Count those of the task for checkpoints, which a rebalance restarts too."""
        return self.log.read_bytes().count(_TASK_START)
