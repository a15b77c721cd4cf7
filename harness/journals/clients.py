"""The settings of a run's clients, and how each process exited."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal, get_args

from harness.journals.files import LinesFile
from harness.journals.records import optional
from harness.journals.run_dir import RunDir


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientExit:
    """A line of clients.jsonl. `library` has the versions that the client reported."""

    event: str = "ended"
    time_ns: int | None = None
    process: int
    role: str | None = None
    exit_code: int | None = None
    asked_to_stop: bool = False
    killed: bool = False
    library: Mapping[str, str] = field(default_factory=dict)


CLIENT_EXITS = LinesFile("clients.jsonl", "a client exit", (ClientExit,))

TaskKind = Literal["transaction", "send", "in-flight", "join", "poll", "commit", "silent"]
"""What a stuck client did not do. If several apply, the first counts.

transaction  no transaction committed, or every send to a partition failed
send         no send succeeded, at all or in a partition
in-flight    a send never completed
join         it got no partition, although its group had one for it, or no member read one
poll         it received none of the new records, at all or of an assigned partition
commit       it received records, and no commit or acknowledgement succeeded
silent       a call of the library did not return
"""
Outage = Literal["broker-down", "partition-offline"]
OUTAGES: tuple[Outage, ...] = get_args(Outage)


@dataclass(frozen=True, slots=True, kw_only=True)
class StuckClient:
    """A line of stuck-clients.jsonl.

    Attributes:
        partitions: those without progress; empty if the task has no partition.
        since_ns: its last progress.
        waited_s: for how long before `time_ns` it had work, no fault was active, every ISR was
            full and every leader responded.
        cpu_wait_share: the largest share of that time that one of its threads waited for a CPU.
        stacks: the file with its threads' stacks, relative to the run folder.
        beside: the imitated outage that was active all that time.
        peers_share: the share of the clients of other lanes that worked in its second half.
    """

    time_ns: int
    process: int
    topic: str
    task: TaskKind
    partitions: tuple[int, ...] = ()
    since_ns: int
    waited_s: float
    limit_s: float
    cpu_wait_share: float = 0.0
    stacks: str
    beside: Outage | None = optional()
    peers_share: float | None = optional()


STUCK_CLIENTS = LinesFile("stuck-clients.jsonl", "a stuck client", (StuckClient,))


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientRecord:
    """One client process. A field is None if the run did not record it.

    `txn_timeout_s` is its `transaction.timeout.ms` in seconds. `exit_code` is -n after signal n.
    `asked_to_stop` and `killed` say what the harness did to it. `ended_ns` is on the monotonic
    clock.
    """

    process: int
    role: str | None = None
    txn_timeout_s: float | None = None
    exit_code: int | None = None
    asked_to_stop: bool = False
    killed: bool = False
    ended_ns: int | None = None


def read_clients(path: Path) -> tuple[ClientRecord, ...]:
    """Return the clients listed in clients/ or clients.jsonl, or raise HistoryUnreadable."""
    folder = RunDir.open(path)
    exits = {end.process: end for end in CLIENT_EXITS.read(folder.path)}
    settings = client_settings(folder)
    return tuple(
        _client(settings.get(process, {}), exits.get(process) or ClientExit(process=process))
        for process in sorted({*settings, *exits})
    )


def client_settings(folder: RunDir) -> dict[int, Mapping[str, Any]]:
    """Return each client's settings by process, or raise HistoryUnreadable."""
    names = settings_files(folder.path).items()
    return {process: folder.read_json(f"clients/{name}") for process, name in names}


def settings_files(run: Path) -> dict[int, str]:
    """Return the name of each client's settings file, by process."""
    names = sorted(file.stem for file in (run / "clients").glob("process-*.json"))
    numbers = {name.removeprefix("process-"): f"{name}.json" for name in names}
    return {int(number): name for number, name in numbers.items() if number.isdigit()}


def acks_all_processes(path: Path) -> list[int]:
    return [
        process
        for process, settings in client_settings(RunDir.open(path)).items()
        if isinstance(config := settings.get("config"), dict)
        and str(config.get("acks")) in ("all", "-1")
    ]


def _client(settings: Mapping[str, Any], end: ClientExit) -> ClientRecord:
    timeout_s = settings.get("timeout_s")
    return ClientRecord(
        process=end.process,
        role=end.role or settings.get("role"),
        txn_timeout_s=float(timeout_s) if isinstance(timeout_s, int | float) else None,
        exit_code=end.exit_code,
        asked_to_stop=end.asked_to_stop,
        killed=end.killed,
        ended_ns=end.time_ns,
    )
