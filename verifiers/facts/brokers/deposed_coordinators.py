"""The EndTxn requests that a transaction coordinator rejected after another had replaced it."""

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
_REJECTION = re.compile(rf"TransactionalId: (\S+)'s state is \w+{INVALID_END_TXN}")


def deposed_rejections(run: RunInput, logs: NodeLogs) -> dict[int, list[int]]:
    """Return, by client process, the latest possible time of each such rejection."""
    times_ns = defaultdict[str, list[int]](list)
    for name, entry in _rejections(logs):
        times_ns[name].append(entry.to_ns)
    clients = client_settings(RunDir(run.path)) if times_ns else {}
    return {
        process: times_ns[transactional_id_in_run(own_id, settings.get("run_id", ""))]
        for process, settings in clients.items()
        if (own_id := settings.get("transactional_id"))
    }


def _rejections(logs: NodeLogs) -> Iterator[tuple[str, LogEntry]]:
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
