"""Attributes the hits on a restarted static member, which keeps its first client id."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from harness.core.hit import HITS
from harness.journals.clients import client_settings, read_clients
from harness.journals.faults import FOR_EVER_NS, RecordedFault
from harness.journals.run_dir import RunDir

SENDER = "sender_process"
"""The key of a hit's details that takes precedence over its client id."""


def with_senders(faults: Sequence[RecordedFault], folder: RunDir) -> tuple[RecordedFault, ...]:
    """Return the faults with the process that had each hit's instance id at the time."""
    ends_ns = {client.process: client.ended_ns for client in read_clients(folder.path)}
    holders: dict[str, list[int]] = {}
    for process, settings in sorted(client_settings(folder).items()):
        config = settings.get("config")
        if isinstance(config, Mapping) and "group.instance.id" in config:
            holders.setdefault(str(config["group.instance.id"]), []).append(process)

    def attributed(hit: Mapping[str, Any]) -> Mapping[str, Any]:
        processes = holders.get(hit.get("client_id", ""), ())
        alive = (p for p in processes if hit["hit_ns"] <= (ends_ns.get(p) or FOR_EVER_NS))
        return {**hit, SENDER: next(alive, processes[-1])} if processes else hit

    def of_phase(phase: Mapping[str, Any]) -> Mapping[str, Any]:
        details = phase.get("details", {})
        if HITS not in details:
            return phase
        return {**phase, "details": {**details, HITS: [*map(attributed, details[HITS])]}}

    return tuple(
        replace(fault, evidence={name: of_phase(each) for name, each in fault.evidence.items()})
        if "client_id" in next((hit.details for hit in fault.hits), {})
        else fault
        for fault in faults
    )
