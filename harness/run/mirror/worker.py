"""The process of MirrorMaker, which runs on this machine and reaches both clusters by gateways."""

import re
import shlex
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Literal, cast

import javaproperties

from harness.cluster.gateway import Gateway
from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.mirror import MirrorSpec, Side
from harness.core.secrets.settings import storable
from harness.core.support.progress import Say
from harness.host.temporary import owned_folder
from harness.journals.app import AppEvent
from harness.journals.mirror import MirrorEvent
from harness.parsers.mirror.config import read_config
from harness.parsers.mirror.replacements import run_properties
from harness.provision.mirror_maker import mirror_command
from harness.run.app.command_runtime import CommandRuntime, log_file
from harness.run.app.instances import InstanceSet

_PROPERTIES = "mm2.properties"
_TASK_START = b"Creating task Mirror"
_TASK_FAILURE = "Task is being killed and will not recover"
_UNCAUGHT = re.compile(r"uncaught and unrecoverable exception(?! during).*\n((?:[^\[].*\n)*)")
_EXCEPTION = re.compile(r"^(?:Caused by: )?(?:[a-z]\w*\.)+([A-Z].*)", re.MULTILINE)
_ERROR_CHARS = 300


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
        self._stored, self.log = folder / _PROPERTIES, log_file(folder, 0)
        self._file = scope.enter_context(owned_folder("mirror")) / _PROPERTIES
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
        properties = run_properties(spec, read_config(spec).flow, bootstrap, topics, brokers)
        self._file.touch(mode=0o600)
        for file, content in ((self._file, properties), (self._stored, storable(properties))):
            file.write_text(javaproperties.dumps(content, timestamp=False), encoding="ascii")
        self._say(f"Starting MirrorMaker {spec.release} from {spec.source} to {spec.target}")
        self.instances.start(0)
        self.instances.watcher.start()

    def view_of(self, side: Side) -> KafkaCluster:
        return self._clusters[side].through(self._entrances[side])

    def require_routes(self) -> None:
        """Raise ClusterBroken if a gateway has failed."""
        for entrance in self._entrances.values():
            entrance.gateway.require_intact()

    def task_failure(self) -> str | None:
        return task_failure(self.log.read_text(encoding="utf-8", errors="replace"))

    def task_starts(self, connector: Literal["", "Checkpoint"] = "") -> int:
        """Count those of one connector or of all. A rebalance restarts a task too."""
        return self.log.read_bytes().count(_TASK_START + connector.encode())


def task_failure(log: str) -> str | None:
    """Return the root cause if a task has failed since MirrorMaker's latest start."""
    latest = log.rpartition("Kafka MirrorMaker init")[2]
    if _TASK_FAILURE not in latest:
        return None
    causes = _EXCEPTION.findall(trace[1]) if (trace := _UNCAUGHT.search(latest)) else []
    return causes[-1][:_ERROR_CHARS] if causes else "see MirrorMaker's log"
