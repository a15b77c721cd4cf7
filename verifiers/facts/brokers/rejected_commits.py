"""The EndTxn requests that a transaction coordinator rejected with INVALID_TXN_STATE."""

import re
from collections import defaultdict
from collections.abc import Iterator

from harness.core.coordinators import coordinating_partition, transactional_id_in_run
from harness.journals.clients import client_settings
from harness.journals.run_dir import RunDir
from verifiers.facts.brokers.log_entries import (
    INVALID_END_TXN,
    TXN_COORDINATOR,
    LogEntry,
    NodeLogs,
)
from verifiers.run_folder.folder import RunInput

_ROLE = re.compile(rf"(Elected|Resigned){TXN_COORDINATOR}(\d+) at epoch (?:Some\()?(\d+)")
_REJECTION = re.compile(rf"TransactionalId: (\S+)'s state is (\w+){INVALID_END_TXN}")


def rejected_commits(run: RunInput, logs: NodeLogs) -> dict[int, dict[str, list[int]]]:
    """Return two columns of the `clients` frame by process, with the latest possible times."""
    aborted = [
        (rejection[1], entry)
        for entry in logs.entries
        if (rejection := _REJECTION.search(entry.message)) and "ABORT" in rejection[2].upper()
    ]
    columns = {"aborted_ns": aborted, "deposed_ns": list(_by_deposed(logs))}
    clients = client_settings(RunDir(run.path)) if any(columns.values()) else {}
    ids = {
        process: transactional_id_in_run(name, settings.get("run_id", ""))
        for process, settings in clients.items()
        if (name := settings.get("transactional_id"))
    }
    return {
        process: {
            column: [entry.to_ns for name, entry in rejections if name == own_id]
            for column, rejections in columns.items()
        }
        for process, own_id in ids.items()
    }


def _by_deposed(logs: NodeLogs) -> Iterator[tuple[str, LogEntry]]:
    roles = [(entry, role) for entry in logs.entries if (role := _ROLE.search(entry.message))]
    elected = {role.group(2, 3): entry for entry, role in roles if role[1] == "Elected"}
    partitions = 1 + max((int(partition) for partition, _ in elected), default=0)
    pending = defaultdict[tuple[int, int], list[tuple[str, LogEntry]]](list)
    for entry in logs.entries:
        if rejection := _REJECTION.search(entry.message):
            name = rejection[1]
            pending[entry.node, coordinating_partition(name, partitions)].append((name, entry))
        elif role := _ROLE.search(entry.message):
            # A node that resigns names the epoch of its successor.
            successor = elected.get(role.group(2, 3)) if role[1] == "Resigned" else None
            for name, rejected in pending.pop((entry.node, int(role[2])), ()):
                if successor and successor.to_ns < rejected.from_ns:
                    yield name, rejected
