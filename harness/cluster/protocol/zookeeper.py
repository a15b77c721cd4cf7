"""Read and change the metadata of a ZooKeeper-mode cluster. Only this module uses kazoo."""

import contextlib
import json
import logging
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException, NodeExistsError, NoNodeError
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.retry import KazooRetry

from harness.core.errors import ClusterBroken
from harness.core.view import PartitionState
from harness.core.wait import wait_until

_SESSION_S = 6.0
_CLIENT_ERRORS = (KazooException, KazooTimeoutError, OSError)
# An unreachable ZooKeeper is expected here and not worth logging.
_quiet = logging.getLogger(f"{__name__}.kazoo")
_quiet.setLevel(logging.CRITICAL)
log = logging.getLogger(__name__)


class ZooKeeper:
    """A client that keeps reconnecting from `start` to `close`. Every request has a timeout.

    Znodes hold the controller's decisions, which may not have reached the brokers yet. If
    ZooKeeper does not respond, `broker_ids`, `controller_id` and `partitions` return an empty
    result; the other methods raise ClusterBroken. `address` is `host:port,…[/chroot]`.
    """

    def __init__(self, address: str) -> None:
        forever = KazooRetry(max_tries=-1, delay=0.1, backoff=1, max_jitter=0, max_delay=0.5)
        self._client = KazooClient(
            hosts=address, timeout=_SESSION_S, connection_retry=forever, logger=_quiet
        )

    def start(self) -> None:
        """Connect in the background."""
        self._client.start_async()

    def close(self) -> None:
        with contextlib.suppress(*_CLIENT_ERRORS):
            self._client.stop()
        with contextlib.suppress(*_CLIENT_ERRORS):
            self._client.close()

    def broker_ids(self, *, timeout_s: float = 3.0) -> set[int]:
        try:
            return {int(name) for name in self._children("/brokers/ids", timeout_s)}
        except _CLIENT_ERRORS as error:
            log.debug("No response from ZooKeeper: %r", error)
            return set()

    def controller_id(self, *, timeout_s: float = 3.0) -> int | None:
        try:
            (znode,) = self._read(["/controller"], timeout_s)
        except _CLIENT_ERRORS as error:
            log.debug("No response from ZooKeeper: %r", error)
            return None
        return int(znode["brokerid"]) if znode else None

    def partitions(
        self, topic: str | None = None, *, timeout_s: float = 3.0
    ) -> dict[tuple[str, int], PartitionState]:
        """Return the partition states; one without a state znode has no leader and no ISR."""
        deadline = time.monotonic() + timeout_s
        try:
            names = [topic] if topic else self._children("/brokers/topics", timeout_s)
            entries = self._read(
                [f"/brokers/topics/{name}" for name in names], _remaining_s(deadline)
            )
            assigned = {
                (name, int(number)): tuple(replicas)
                for name, entry in zip(names, entries, strict=True)
                if entry
                for number, replicas in entry["partitions"].items()
            }
            paths = [f"/brokers/topics/{name}/partitions/{n}/state" for name, n in assigned]
            states = self._read_versions(paths, _remaining_s(deadline))
        except _CLIENT_ERRORS as error:
            log.debug("No response from ZooKeeper: %r", error)
            return {}
        return {
            key: _partition_state(state[0], assigned[key], version=state[1])
            if state
            else _partition_state({}, assigned[key])
            for key, state in zip(assigned, states, strict=True)
        }

    def topic_config(self, topic: str, *, timeout_s: float = 15.0) -> dict[str, str]:
        """Return a topic's overrides; empty if the topic does not exist yet."""
        with _required_request(f"return the config of {topic!r}"):
            (znode,) = self._read([f"/config/topics/{topic}"], timeout_s)
        return {key: str(value) for key, value in (znode or {}).get("config", {}).items()}

    def alter_topic_config(
        self, topic: str, settings: Mapping[str, str], *, timeout_s: float = 15.0
    ) -> None:
        """Change topic settings as Kafka's own tool did before 0.11."""
        config = self.topic_config(topic, timeout_s=timeout_s) | dict(settings)
        entry = _json({"version": 1, "config": config})
        change = _json({"version": 2, "entity_path": f"topics/{topic}"})
        with _required_request(f"store the config of {topic!r}"):
            self._client.set_async(f"/config/topics/{topic}", entry).get(timeout=timeout_s)
            # Brokers watch for this notification, and then read the entry.
            self._client.create_async("/config/changes/config_change_", change, sequence=True).get(
                timeout=timeout_s
            )

    def elect_preferred_leader(self, topic: str, partition: int, *, timeout_s: float) -> None:
        """Request a preferred leader election, and wait for the controller to run it."""
        path = "/admin/preferred_replica_election"
        election = _json({"version": 1, "partitions": [{"topic": topic, "partition": partition}]})

        def is_submitted() -> bool:
            try:
                self._client.create_async(path, election).get(timeout=timeout_s)
            except NodeExistsError:
                return False
            return True

        with _required_request("accept the election request"):
            wait_until(is_submitted, timeout_s=timeout_s, what="an earlier election to end")
            # The controller deletes the znode after the election.
            wait_until(
                lambda: self._client.exists_async(path).get(timeout=timeout_s) is None,
                timeout_s=timeout_s,
                what=f"the controller to elect a leader of {topic!r} {partition}",
            )

    def remove_controller(self, *, timeout_s: float = 3.0) -> None:
        """Force a controller election by deleting `/controller`, if it exists."""
        with _required_request("remove the controller"), contextlib.suppress(NoNodeError):
            self._client.delete_async("/controller").get(timeout=timeout_s)

    def _children(self, path: str, timeout_s: float) -> list[str]:
        try:
            return sorted(self._client.get_children_async(path).get(timeout=timeout_s))
        except NoNodeError:
            return []

    def _read(self, paths: Sequence[str], timeout_s: float) -> list[dict[str, Any] | None]:
        return [znode and znode[0] for znode in self._read_versions(paths, timeout_s)]

    def _read_versions(
        self, paths: Sequence[str], timeout_s: float
    ) -> list[tuple[dict[str, Any], int] | None]:
        """Return the JSON and the version of each znode, None for one that does not exist."""
        deadline = time.monotonic() + timeout_s
        responses = [self._client.get_async(path) for path in paths]
        znodes: list[tuple[dict[str, Any], int] | None] = []
        for response in responses:
            try:
                content, stat = response.get(timeout=_remaining_s(deadline))
            except NoNodeError:
                znodes.append(None)
            else:
                znodes.append((json.loads(content), int(stat.version)))
        return znodes


@contextlib.contextmanager
def _required_request(request: str) -> Iterator[None]:
    try:
        yield
    except _CLIENT_ERRORS as error:
        raise ClusterBroken(f"ZooKeeper did not {request}.") from error


def _partition_state(
    state: Mapping[str, Any], replicas: tuple[int, ...], *, version: int | None = None
) -> PartitionState:
    leader = state.get("leader", -1)
    return PartitionState(
        leader=leader if leader >= 0 else None,
        isr=tuple(state.get("isr", ())),
        replicas=replicas,
        leader_epoch=state.get("leader_epoch"),
        version=version,
    )


def _json(content: Mapping[str, Any]) -> bytes:
    return json.dumps(content).encode()


def _remaining_s(deadline: float) -> float:
    return max(0.01, deadline - time.monotonic())
