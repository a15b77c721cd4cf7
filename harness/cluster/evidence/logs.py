"""Read the nodes' server logs, GC logs and exit statuses."""

import json
import logging
import re
from collections.abc import Mapping
from pathlib import Path

from harness.cluster.agent import Agent
from harness.cluster.node import COVERAGE_FOLDER, REPLICA_STATES_PATH, Node
from harness.journals.coverage import EXECUTION_DATA
from harness.journals.replica_states import REPLICA_STATES

log = logging.getLogger(__name__)

_SETTINGS = re.compile(r"KafkaConfig values: ?\n((?:\t.*\n)+)")
_LIFECYCLE = re.compile(
    r"\b(?:(?P<up>starting|started)|shutting[ _]down) \((?:kafka\.server\.)?\w*Server\)$", re.I
)
EXITS = "/run/kafka-chaos/exits"
"""The supervisor appends one JSON line here for each JVM that exits."""


def shuts_down(log: str) -> bool:
    """Return whether the last lifecycle line in a broker's log is a shutdown."""
    matches = filter(None, map(_LIFECYCLE.search, reversed(log.splitlines())))
    last = next(matches, None)
    return last is not None and last["up"] is None


class ClusterLogs:
    """Reads the nodes' files through the fault agent; `pids` maps node ids to container pids."""

    def __init__(self, agent: Agent, pids: Mapping[int, int]) -> None:
        self._agent = agent
        self._pids = pids
        self._saved_bytes = dict.fromkeys(pids, 0)
        self._earlier_bytes = dict(self._saved_bytes)
        self._log_starts = dict(self._saved_bytes)

    def server_log(self, node: Node) -> bytes:
        if node.server_log is None:
            return b""
        start = self._log_starts[node.node_id]
        return self._agent.read(self._pids[node.node_id], node.server_log, offset=start)

    def skip_server_log(self, node: Node) -> None:
        """Leave the complete lines so far out of `server_log`."""
        self._log_starts[node.node_id] += self.server_log(node).rfind(b"\n") + 1

    def exits(self, node: Node) -> list[Mapping[str, int]]:
        """Return the in-container pid and the status of each JVM that has exited."""
        lines = self._agent.read(self._pids[node.node_id], EXITS)
        return [json.loads(line) for line in lines.splitlines()]

    def save(self, node: Node, folder: Path) -> None:
        """Copy a node's replica states and all its GC logs into a folder."""
        pid = self._pids[node.node_id]
        earlier = self._earlier_bytes[node.node_id]
        states = self._agent.read(pid, REPLICA_STATES_PATH, offset=earlier)
        (folder / REPLICA_STATES).write_bytes(states)
        self._saved_bytes[node.node_id] = earlier + len(states)
        for name, path in self._gc_logs(node).items():
            content = self._agent.read(pid, path)
            # A JVM that never logged a collection has no file.
            if content:
                (folder / name).write_bytes(content)

    def save_coverage(self, node: Node, folder: Path) -> None:
        """Copy the JaCoCo data of all of a node's JVMs. Its files can be concatenated."""
        source = f"/proc/{self._pids[node.node_id]}/root{COVERAGE_FOLDER}"
        # cat exits with 1 if no JVM has started.
        parts = self._agent.stream(["sh", "-c", 'cat "$0"/*.exec', source], may_end_in={0, 1})
        (folder / EXECUTION_DATA).write_bytes(b"".join(parts))

    def begin_run(self) -> None:
        """Leave the replica states of the earlier runs out of the next `save`."""
        self._earlier_bytes = dict(self._saved_bytes)

    def _gc_logs(self, node: Node) -> dict[str, str]:
        """Return GC log paths by saved name: `gc.log` is current, `gc-1.log` the first JVM's."""
        if node.gc_log is None:
            return {}
        paths = {}
        for number, ended in enumerate(self.exits(node), start=1):
            path = Path(node.gc_log)
            # The built-in image renames an exited JVM's log to `gc-<n>.log`.
            earlier = path.with_name(path.name.replace("%p", str(ended["pid"])))
            if "%p" not in node.gc_log:
                earlier = path.with_name(f"{path.stem}-{number}{path.suffix}")
            paths[f"gc-{number}.log"] = str(earlier)
        if present := self.gc_log(node):
            paths["gc.log"] = present
        return paths

    def gc_log(self, node: Node) -> str | None:
        """Return the path of the running JVM's GC log, or None if it is unknown."""
        if node.gc_log is None or "%p" not in node.gc_log:
            return node.gc_log
        jvm = self._agent.jvm(self._pids[node.node_id])
        return node.gc_log.replace("%p", str(jvm.pid_inside)) if jvm else None

    def has_gc_log(self, node: Node) -> bool:
        path = self.gc_log(node)
        return path is not None and self._agent.size(self._pids[node.node_id], path) > 0


def settings_in(log_text: str) -> dict[str, str]:
    """Return the non-null settings of the last configuration in a broker's log.

    Brokers before 0.11 lack DescribeConfigs, but log their configuration at startup.
    """
    blocks = _SETTINGS.findall(log_text)
    pairs = (line.strip().partition(" = ") for line in (blocks[-1] if blocks else "").splitlines())
    return {key: value for key, _, value in pairs if value != "null"}
