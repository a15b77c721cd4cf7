"""The client of the fault agent."""

import base64
import json
import logging
import threading
import time
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Literal
from uuid import uuid4

from tenacity import (
    before_sleep_log,
    retry,
    retry_if_exception_type,
    stop_after_attempt,
)

from harness.cluster.agent_channel import AgentChannel, Server
from harness.core.cluster import Lease
from harness.core.errors import ClusterBroken
from harness.core.hit import ERROR_NS
from harness.journals.clock import EngineClock
from harness.journals.samples import ClockSample

log = logging.getLogger(__name__)

Protocol = Literal["kafka", "zookeeper"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Jvm:
    """A JVM's pid in its container, its command line (`words`) and the jars that it has open."""

    pid_inside: int
    words: Sequence[str]
    jars: Sequence[str]


class Agent(ABC):
    """Sends commands (compose/agent/README.md) to one agent. `serve` starts its server."""

    def __init__(self, name: str, serve: Callable[[], Server]) -> None:
        self.name = name
        self._channel = AgentChannel(serve)
        # By fault id, the requests that may have changed something.
        self._changes: defaultdict[str, set[str]] = defaultdict(set)
        self._clock, self._clock_lock = EngineClock(), threading.Lock()

    def jvm(self, container_pid: int) -> Jvm | None:
        """Return the JVM in a container, or None if it has none."""
        response = self.ask("jvm", container_pid=container_pid)
        facts = {name: response[name] for name in ("pid_inside", "words", "jars")}
        return None if facts["pid_inside"] is None else Jvm(**facts)

    def read(self, container_pid: int, path: str, *, offset: int = 0) -> bytes:
        """Return the bytes of a container's file from `offset` on; none if it does not exist."""
        content = bytearray()
        while True:
            part = self.ask(
                "read",
                container_pid=container_pid,
                path=path,
                offset=offset + len(content),
                limit=_CHUNK_BYTES,
            )
            data = base64.b64decode(part["base64"])
            content += data
            if len(data) < _CHUNK_BYTES:
                return bytes(content)

    def size(self, container_pid: int, path: str) -> int:
        """Return the size of a container's file in bytes; 0 if there is none."""
        return int(self.ask("read", container_pid=container_pid, path=path, limit=1)["size"])

    def mbeans(self, container_pid: int, names: Sequence[str]) -> dict[tuple[str, str], float]:
        """Return a JVM's numeric MBean attributes, by object name and attribute."""
        response = self.ask("mbeans", container_pid=container_pid, names=list(names))
        return {(row["name"], row["attribute"]): float(row["value"]) for row in response["values"]}

    def sample_clock(self) -> ClockSample:
        """Read the clocks of the engine's machine between two readings of ours."""
        asked_ns = time.monotonic_ns()
        clock = self.ask("clock")
        return ClockSample(
            asked_ns=asked_ns,
            answered_ns=time.monotonic_ns(),
            host_ns=clock["wall_ns"],
            monotonic_ns=clock.get("at_ns"),
        )

    def heal_all(self) -> list[str]:
        """Heal all leases and return one line per undone action."""
        healed = self.ask("heal")["healed"]
        return [f"lease {e['lease']}: {e['action']} {e['note'] or ''}".strip() for e in healed]

    def has_changed_nothing(self, lease: Lease) -> bool:
        """Return whether the agent has confirmed that for every command under a lease."""
        return not self._changes[lease.fault_id]

    def forget_changes(self) -> None:
        """Let fault ids be used again."""
        self._changes.clear()

    def ask(
        self,
        verb: str,
        /,
        *,
        lease: Lease | None = None,
        **arguments: Any,  # noqa: ANN401 (JSON)
    ) -> dict[str, Any]:
        """Run an agent command and return its response.

        Except for `clock`, its times are on the harness's clock. If the engine has another clock,
        each object with a time also has `error_ns`, by which the times may be off either way.

        The request is retried if the connection drops. Under a lease the agent stores responses by
        request id, so a retry returns the first response and does not run the command again.

        Raises:
            ClusterBroken: the command failed, or the agent does not respond.
        """
        if lease is not None:
            arguments["lease"] = {"id": lease.fault_id, "limit_s": lease.limit_s}
            arguments["request"] = uuid4().hex
            self._changes[lease.fault_id].add(arguments["request"])
        asked_ns = time.monotonic_ns()
        try:
            response = self._send(verb, json.dumps(arguments))
        except OSError as error:
            raise ClusterBroken(
                f"The fault agent {self.name} does not respond ({error})."
            ) from error
        answered_ns = time.monotonic_ns()
        with self._clock_lock:
            if "at_ns" in response:
                self._clock.add(asked_ns, response["at_ns"], answered_ns)
            if verb != "clock" and not self._clock.is_ours:
                self._convert_times(response)
        if response.pop("unchanged", False) and lease is not None:
            self._changes[lease.fault_id].discard(arguments["request"])
        if "error" in response:
            raise ClusterBroken(f"The fault agent could not {verb}: {response['error']}")
        log.debug("agent %s %s → %s", verb, arguments, response)
        return response

    def _convert_times(self, value: object) -> None:
        """Convert, in place, each integer whose key ends in `_ns`."""
        if isinstance(value, list | dict):
            for inner in value.values() if isinstance(value, dict) else value:
                self._convert_times(inner)
        if isinstance(value, dict):
            for key in [key for key in value if key.endswith("_ns") and type(value[key]) is int]:
                first_ns, last_ns = self._clock.span_ns(value[key])
                value[key] = (first_ns + last_ns) // 2
                value[ERROR_NS] = max(value.get(ERROR_NS, 0), last_ns - value[key])

    @retry(
        retry=retry_if_exception_type(ConnectionError),
        stop=stop_after_attempt(3),
        before_sleep=before_sleep_log(log, logging.WARNING),
        reraise=True,
    )
    def _send(self, verb: str, argument: str) -> dict[str, Any]:
        return self._channel.ask(verb, argument, timeout_s=_RESPONSE_TIMEOUT_S)

    def close(self) -> None:
        """Close the connection; the next command opens a new one."""
        self._channel.close()

    @abstractmethod
    def stream(
        self, command: Sequence[str], *, may_end_in: Collection[int] = (0,)
    ) -> Iterator[bytes]:
        """Run a program in the agent's container and yield its stdout.

        The output may be truncated, so the caller must check that it is complete.

        Raises:
            ClusterBroken: the exit code is not in `may_end_in`, or the container is out of reach.
        """


_RESPONSE_TIMEOUT_S = 120.0
"""Longer than the timeouts of any command (compose/agent/README.md)."""
_CHUNK_BYTES = 1024 * 1024
