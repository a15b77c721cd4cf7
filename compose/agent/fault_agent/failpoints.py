"""Commands that arm Byteman failpoints in a JVM. failpoints/Failpoint.java describes the files."""

import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from fault_agent import AgentError, actions, attach
from fault_agent.leases import Action
from fault_agent.processes import (
    Process,
    exact_process,
    jvm_of,
    path_inside,
    process_fields,
    require_jvm,
    send,
    start_jvm,
    wait_for,
)
from fault_agent.registry import Response, command, doctor_check, query, reversible, undoes

JAR = Path("/opt/kafka-chaos/failpoints.jar")
BYTEMAN_JAR = Path("/opt/kafka-chaos/byteman.jar")
_ACTIONS = ("crash", "pause", "io_error")
_NAME = re.compile(r"[A-Za-z0-9_-]{1,40}")
_START_S = 65.0
"""In ZooKeeper mode, the start script waits up to 60 s for the old registration to expire."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Hit:
    at_ns: int
    partition: str
    thread: str


@reversible
def failpoint_arm(  # noqa: PLR0913 (the fields of the command)
    container_pid: int,
    lease: object,
    *,
    name: str,
    action: str,
    sites: tuple[object, ...],
    partitions: str = ".*",
    skip: int = 0,
    at_start: bool = False,
) -> Response:
    """Arm a failpoint in the running JVM or, with `at_start`, in one that this command starts."""
    if action not in _ACTIONS:
        raise AgentError(f"The action {action!r} is not one of {', '.join(_ACTIONS)}.")
    inside = folder_inside(name)
    settings = {"action": action, "partitions": partitions, "skip": skip}
    text = _settings_text(settings | ({"at_start": True} if at_start else {}), sites)
    # Copy first: a starting broker does not wait.
    for jar in (BYTEMAN_JAR, JAR):
        attach.copy_jar(container_pid, jar)
    target = _started_jvm(container_pid) if at_start else require_jvm(container_pid)
    actions.record(lease, "failpoint", container_pid, resource=name)
    if action != "pause":
        actions.record(lease, "failpoint_restart", container_pid, jvm=target, resource=name)
    folder = path_inside(container_pid, inside)
    write_armed(folder, text)
    try:
        attach.load(target, JAR, inside)
        if error := read_error(folder):
            raise AgentError(f"{error}.")  # noqa: TRY301 (handled like a failure to load)
    except AgentError:
        # A crash can come before the JVM has responded. No hit can follow the file.
        _prevent_hit(folder)
        if _read_hit(folder) is None:
            raise
    return {"process": process_fields(target)}


@query
def failpoint_hit(container_pid: int, name: str) -> Response:
    folder = path_inside(container_pid, folder_inside(name))
    hit = _read_hit(folder)
    return {"hit": hit and asdict(hit), "rule_error": read_error(folder)}


@query
def failpoint_stack(container_pid: int, name: str) -> Response:
    """Take a thread dump, and return the frames of the thread that the failpoint stalls."""
    dump = attach.command(require_jvm(container_pid), "threaddump")
    return {"frames": stalled_frames(dump, name)}


@command
def failpoint_disarm(container_pid: int, lease: object) -> Response:
    """Disarm the lease's failpoint. If it has ended the JVM, the lease still restarts that."""
    response = actions.undo_now(lease, "failpoint", container_pid)
    for action in actions.recorded(lease, "failpoint_restart"):
        if action.container_pid == container_pid and _read_hit(_folder_of(action)):
            actions.record(lease, "start", container_pid)
    actions.discard(lease, "failpoint_restart", container_pid)
    return response


def write_armed(folder: Path, text: str) -> None:
    folder.mkdir()
    folder.chmod(0o777)  # the JVM may not be root
    (folder / "armed").write_text(text, encoding="utf-8")
    (folder / "armed").chmod(0o644)


def stalled_frames(dump: str, name: str) -> list[str]:
    """Return the broker's frames of the thread that a dump shows in the failpoint, if any."""
    marker = f' [{folder_inside(name).rpartition("/")[2]}]"'
    for thread in dump.split("\n\n"):
        frames = re.findall(r"^\tat (.*)", thread, re.MULTILINE)
        rule = [n for n, frame in enumerate(frames) if frame.startswith("org.jboss.byteman.")]
        if marker in thread.partition("\n")[0] and rule:
            return frames[rule[-1] + 1 :]
    return []


@undoes("failpoint")
def _disarm(action: Action) -> None:
    # Only files are changed, so this also works while the JVM is frozen.
    folder = _folder_of(action)
    _prevent_hit(folder)
    (folder / "armed").unlink(missing_ok=True)


def _prevent_hit(folder: Path) -> None:
    with suppress(FileExistsError, FileNotFoundError):
        (folder / "hit").touch(exist_ok=False)


@undoes("failpoint_restart", on_shutdown=False)
def _restart(action: Action) -> str | None:
    _disarm(action)
    if _read_hit(_folder_of(action)) is None:
        return "the failpoint was not reached"
    # After an I/O error, a log directory stays offline until the broker restarts.
    if survivor := exact_process(action.pid, action.start_ticks):
        send(survivor, "SIGKILL")
    if start_jvm(action.container_pid) is None:
        raise AgentError(f"No JVM started in the container of process {action.container_pid}.")
    return None


@doctor_check("failpoints", required=False, scratch="jvm")
def _check_pause(container_pid: int) -> None:
    lease, site = {"id": "doctor-failpoint", "limit_s": 90}, {"class": "Scratch", "method": "tick"}
    attach.await_jvm(container_pid)
    try:
        failpoint_arm(container_pid, lease, name="doctor", action="pause", sites=(site,))
        wait_for(
            lambda: failpoint_hit(container_pid, "doctor")["hit"],
            limit_s=attach.COMMAND_S,
            what="a failpoint to fire",
            interval_s=0.05,
        )
    finally:
        failpoint_disarm(container_pid, lease)


def _started_jvm(container_pid: int) -> Process:
    if jvm_of(container_pid) is not None:
        raise AgentError(f"The container of process {container_pid} already has a JVM.")
    target = start_jvm(container_pid, limit_s=_START_S)
    if target is None:
        raise AgentError(f"No JVM started in the container of process {container_pid}.")
    attach.await_initialised(target)
    return target


def _settings_text(settings: Mapping[str, object], sites: tuple[object, ...]) -> str:
    if not sites or not all(isinstance(site, dict) and "class" in site for site in sites):
        raise AgentError("sites must be one or more objects with a class and a method.")
    lines = [f"{key}={value}" for key, value in settings.items()] + [
        f"{number}.{key}={value}"
        for number, site in enumerate(sites)
        if isinstance(site, dict)
        for key, value in site.items()
    ]
    if any("\n" in line or "\r" in line for line in lines):
        raise AgentError("The settings of a failpoint cannot contain line breaks.")
    return "".join(f"{line}\n" for line in lines)


def folder_inside(name: str) -> str:
    if not _NAME.fullmatch(name):
        raise AgentError(f"{name!r} is not a name of 1 to 40 letters, digits, '-' and '_'.")
    return f"{attach.TMP_INSIDE}/kafka-chaos-failpoint-{name}"


def _folder_of(action: Action) -> Path:
    return path_inside(action.container_pid, folder_inside(action.resource))


def _read_hit(folder: Path) -> _Hit | None:
    text = _read(folder / "hit")
    if not text:
        return None
    at_ns, partition, thread = text.split("\n", 2)
    return _Hit(at_ns=int(at_ns), partition=partition, thread=thread)


def read_error(folder: Path) -> str:
    return _read(folder / "error").strip().rstrip(".")


def _read(path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8", errors="replace")
    except FileNotFoundError:
        return ""
