"""Signal a JVM as soon as it logs a line of its shutdown or start-up."""

import os
import re
import time
from typing import BinaryIO

from fault_agent import AgentError, actions
from fault_agent.files import open_regular_file
from fault_agent.processes import jvm_of, require_jvm, send, start_jvm
from fault_agent.registry import Response, command

_POLL_S = 0.001
_LIVENESS_EVERY_S = 1.0
_LONGEST_S = 90.0
_SHOWN_BYTES = 200


@command
def interrupt(  # noqa: PLR0913 (the fields of the JSON argument)
    container_pid: int,
    path: str,
    pattern: str,
    first: str,
    second: str,
    limit_s: float,
    lease: object = None,
) -> Response:
    """Start the JVM or send it SIGTERM, then send `second` at the first new line that matches.

    `line` is null if none matched in time, or if the JVM had exited by then.
    """
    if first not in ("start", "SIGTERM") or second not in ("SIGTERM", "SIGKILL"):
        raise AgentError(f"Cannot interrupt {first!r} with {second!r}.")
    if not 0 < limit_s <= _LONGEST_S:
        raise AgentError(f"limit_s must be above 0 and at most {_LONGEST_S:g}.")
    try:
        wanted = re.compile(pattern.encode())
    except re.error as error:
        raise AgentError(f"The pattern {pattern!r} is invalid: {error}") from error
    actions.record(lease, "start", container_pid)
    with open_regular_file(container_pid, path) as log:
        log.seek(0, os.SEEK_END)
        if first == "start":
            start_jvm(container_pid)
        else:
            send(require_jvm(container_pid), first)
        line = _await_line(log, wanted, container_pid, limit_s)
    if line is None:
        return {"line": None}
    try:
        send(require_jvm(container_pid), second)
    except AgentError:
        return {"line": None}
    return {"line": line[:_SHOWN_BYTES].decode(errors="replace")}


def _await_line(
    log: BinaryIO, wanted: re.Pattern[bytes], container_pid: int, limit_s: float
) -> bytes | None:
    end_s, checked_s, has_run, rest = time.monotonic() + limit_s, 0.0, False, b""
    while (now_s := time.monotonic()) < end_s:
        *lines, rest = (rest + log.read()).split(b"\n")
        if line := next(filter(wanted.search, lines), None):
            return line
        if now_s - checked_s > _LIVENESS_EVERY_S:
            # In ZooKeeper mode the JVM starts only once the old registration has expired.
            is_running = jvm_of(container_pid) is not None
            if has_run and not is_running:
                return None
            checked_s, has_run = now_s, is_running
        time.sleep(_POLL_S)  # noqa: TID251 (the harness's wait_until is not in this container)
    return None
