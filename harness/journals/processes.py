"""cluster/processes.json: the exits and the final state of the nodes' processes."""

from dataclasses import dataclass

from harness.journals.files import JsonFile
from harness.journals.run_dir import SCHEMA


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcessExit:
    """A JVM exited between two times. After a signal, `status` is 128 plus its number.

    Attributes:
        is_deleted: its pod was being deleted or evicted.
    """

    pid: int = 0
    status: int
    from_ns: int
    to_ns: int
    is_deleted: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ContainerState:
    """A container's state. The times are on the engine's clock."""

    running: bool
    exit_code: int = 0
    oom_killed: bool = False
    started_at: str = ""
    finished_at: str = ""
    error: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeProcesses:
    """A node's exits since its container started. `why` says what could not be read."""

    node: int
    service: str
    kind: str = ""
    running: bool | None = None
    exits: tuple[ProcessExit, ...] = ()
    container: ContainerState | None = None
    why: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Processes:
    schema: int = SCHEMA
    asked_ns: int
    answered_ns: int = 0
    nodes: tuple[NodeProcesses, ...]


PROCESSES = JsonFile("cluster/processes.json", "does not say how the nodes exited", Processes)
