"""Commands for an agent that runs in a pod, where the nodes have no supervisor."""

import os
import shutil
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

from fault_agent import AgentError, actions, holder, leases, watch
from fault_agent.leases import Action
from fault_agent.processes import PROC, Process, exact_process, process, send
from fault_agent.registry import Response, command, query, reversible, undoes

IN_POD = "KUBERNETES_SERVICE_HOST"
"""The kubelet sets this variable in every container."""
_LAST_REQUEST = "last-request"


@query
def find_container(pod_uid: str, container_id: str | None = None) -> Response:
    """Return the first process of a container, and one of its pod that keeps the pod's network."""
    # systemd's cgroup driver writes a uid with underscores.
    marks = (f"pod{pod_uid}", f"pod{pod_uid.replace('-', '_')}")
    inside: list[Process] = []
    others: list[Process] = []
    for entry in filter(str.isdecimal, os.listdir(PROC)):
        with suppress(OSError):
            groups = (PROC / entry / "cgroup").read_text()
            if any(mark in groups for mark in marks) and (seen := process(int(entry))):
                (inside if container_id and container_id in groups else others).append(seen)
    first = min(inside, key=lambda each: (each.start_ticks, each.pid), default=None)
    host = _network(1)
    with_network = [each for each in others if _network(each.pid) not in (None, host)]
    sandbox = min(with_network, key=lambda each: (each.start_ticks, each.pid), default=None)
    return {"container": first and first.pid, "sandbox": sandbox and sandbox.pid}


def _network(pid: int) -> str | None:
    with suppress(OSError):
        return os.readlink(PROC / str(pid) / "ns/net")
    return None


@reversible
def hold_container(container_pid: int, lease: object) -> Response:
    """Keep the kubelet from noticing that a container has ended, and so from restarting it."""
    child = subprocess.Popen(
        [sys.executable, "-SE", holder.__file__, str(container_pid)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )
    # It waits for a line, and ends without one.
    actions.record(lease, "release", container_pid, jvm=process(child.pid))
    assert child.stdin and child.stdout  # noqa: S101, PT018 (follows from PIPE)
    child.stdin.write(b"\n")
    child.stdin.close()
    if problem := child.stdout.read().decode().strip():
        raise AgentError(f"The container of process {container_pid} cannot be held: {problem}.")
    return {}


@command
def release_containers(lease: object) -> Response:
    return actions.undo_now(lease, "release")


@undoes("release", outlives_container=True)
def _release(action: Action) -> str | None:
    if (target := exact_process(action.pid, action.start_ticks)) is None:
        return "the hold had ended"
    with suppress(AgentError):
        send(target, "SIGTERM")
    return None


def note_request() -> None:
    with suppress(OSError):
        (leases.FOLDER / _LAST_REQUEST).touch()


def watch_in_pod(host_folder: str, idle_s: float) -> None:
    """Heal expired leases until SIGTERM, or until there is no lease and no request for `idle_s`.

    `host_folder` is the path of the leases on the machine. It is removed if all were healed.
    """
    store, stop = leases.Leases(), watch.stop_on_signals()
    note_request()

    def stop_when_idle() -> None:
        seen, since_s = 0, time.monotonic()
        while not stop.wait(1.0):
            if (changed := (leases.FOLDER / _LAST_REQUEST).stat().st_mtime_ns) != seen:
                seen, since_s = changed, time.monotonic()
            if time.monotonic() - since_s > idle_s and not store.all():
                stop.set()

    threading.Thread(target=stop_when_idle, daemon=True).start()
    watch.watch(store, stop)
    if not store.all():
        shutil.rmtree(Path(f"{PROC}/1/root{host_folder}"), ignore_errors=True)
