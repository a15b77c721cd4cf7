"""The settings of a run's clients, and how each process exited."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.journals.run_dir import RunDir
from verifiers.run_folder.parsing import as_unreadable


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
    exits = _exits(folder)
    settings = client_settings(folder)
    return tuple(
        _client(process, settings.get(process, {}), exits.get(process, {}))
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


def _exits(folder: RunDir) -> dict[int, Mapping[str, Any]]:
    exits: dict[int, Mapping[str, Any]] = {}
    for number, line in enumerate(folder.lines("clients.jsonl"), start=1):
        with as_unreadable(f"clients.jsonl, line {number} is not a client exit"):
            exits[int(line["process"])] = line
    return exits


def _client(process: int, settings: Mapping[str, Any], end: Mapping[str, Any]) -> ClientRecord:
    timeout_s = settings.get("timeout_s")
    return ClientRecord(
        process=process,
        role=end.get("role", settings.get("role")),
        txn_timeout_s=float(timeout_s) if isinstance(timeout_s, int | float) else None,
        exit_code=end.get("exit_code"),
        asked_to_stop=end.get("asked_to_stop") is True,
        killed=end.get("killed") is True,
        ended_ns=end.get("time_ns"),
    )
