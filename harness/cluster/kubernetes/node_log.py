"""Follows a node's log through all of its containers. Kubernetes drops that of a deleted pod."""

import logging
import re
import tempfile
import threading
from collections.abc import Iterator
from datetime import datetime

from harness.cluster.kubernetes.api import ApiError, Lines, path_of
from harness.cluster.kubernetes.discovery import PodNode
from harness.cluster.kubernetes.pod_watch import PodWatch
from harness.core.wait import pause

log = logging.getLogger(__name__)

_POLL_S = 0.2
_JOIN_S = 30.0
_STAMP = re.compile(rb"(\d{4}-\d\d-\d\dT[\d:]+)(?:\.(\d+))?(Z|[+-]\d\d:\d\d) ")
_FROM_BEFORE = re.compile(rb"Completed transition to |Kafka startTimeMs: ")
"""Of the time before the run, the verifier needs only the node's role and its time zone."""


class NodeLog:
    """Collects the lines in a file without a name, because they still name other topics."""

    def __init__(self, node: PodNode, watch: PodWatch) -> None:
        self._container, self._node_id, self._watch = node.container, node.node.node_id, watch
        self._file = tempfile.TemporaryFile()  # noqa: SIM115 (see `close`)
        self._last: re.Match[bytes] | None = None
        self._stream: Lines | None = None
        self._read_to_end: set[str] = set()
        self._stop = threading.Event()
        self._file.writelines(filter(_FROM_BEFORE.search, self._new_lines()))
        self._thread = threading.Thread(target=self._follow, name="pod log", daemon=True)
        self._thread.start()

    def finish(self) -> Iterator[bytes]:
        """Stop following, and yield all lines."""
        self._stop_following()
        self._read_pending(follow=False)
        self._file.seek(0)
        yield from self._file

    @property
    def is_complete(self) -> bool:
        """After `finish`, whether each container's log was read to its end."""
        return self._read_to_end >= self._watch.containers(self._node_id).keys()

    def close(self) -> None:
        self._stop_following()
        self._file.close()

    def _stop_following(self) -> None:
        self._stop.set()
        for _ in range(round(_JOIN_S / _POLL_S)):
            if self._stream:
                self._stream.interrupt()
            self._thread.join(_POLL_S)
            if not self._thread.is_alive():
                return

    def _follow(self) -> None:
        while not self._stop.is_set():
            self._read_pending(follow=True)
            pause(_POLL_S, self._stop)

    def _read_pending(self, *, follow: bool) -> None:
        status = self._watch.status(self._node_id)
        containers = self._watch.containers(self._node_id)
        state, last = status.get("state", {}), status.get("lastState", {}).get("terminated", {})
        previous = last.get("containerID")
        if previous in containers and previous not in self._read_to_end:
            self._read(previous, previous="true")
        current = status.get("containerID") if state.keys() & {"running", "terminated"} else None
        if current in containers and not (containers[current] and current in self._read_to_end):
            self._read(current, follow=str(follow).lower())

    def _read(self, container_id: str, **query: str) -> None:
        has_opened = False
        try:
            lines = self._new_lines(**query)
            has_opened = True
            self._read_to_end.discard(container_id)
            self._file.writelines(lines)
        except ApiError as error:
            # The request for a container that has just ended fails, and loses nothing.
            log.info("The log of %s %s: %s", self._container.pod, has_opened * "broke off", error)
        else:
            if not self._stop.is_set() or query.get("follow") != "true":
                self._read_to_end.add(container_id)

    def _new_lines(self, **query: str) -> Iterator[bytes]:
        """Open the log at once, and return the lines that follow those that were read."""
        container = self._container
        if self._last:
            query["sinceTime"] = (self._last[1] + self._last[3]).decode()
        self._stream = container.api.follow(
            path_of("pods", container.namespace, container.pod, "log"),
            container=container.name,
            timestamps="true",
            **query,
        )
        return self._after_last(self._stream)

    def _after_last(self, stream: Lines) -> Iterator[bytes]:
        known = self._last and _time_of(self._last)
        for line in stream:
            # The kubelet reports its own errors in lines without a time.
            if not (stamp := _STAMP.match(line)) or (known and _time_of(stamp) <= known):
                continue
            known, self._last = None, stamp
            yield line[stamp.end() :] + b"\n"


def _time_of(stamp: re.Match[bytes]) -> tuple[datetime, bytes]:
    return datetime.fromisoformat((stamp[1] + stamp[3]).decode()), (stamp[2] or b"").ljust(9, b"0")
