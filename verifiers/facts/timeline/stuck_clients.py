"""The rows of `stuck_clients`: the clients that the run found to make no progress."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Any

from harness.journals.clients import StuckClient
from verifiers.facts.timeline.late_requests import delivered_late
from verifiers.facts.timeline.returned_errors import errors_of
from verifiers.run_folder.folder import RunInput

_STARVED_SHARE = 0.75
"""A thread that waits for a CPU for this share of the time may be unable to meet its timeouts."""
_PEERS_SHARE = 0.5
"""If this share of its peers worked meanwhile, the machine had time for a client, and else not."""


def stuck_clients(run: RunInput, failures: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """`failures` are the rows of `broker_failures`."""
    return [
        {
            **asdict(stuck),
            "kind": _kind(stuck, run, failures),
            "had_working_peers": (stuck.peers_share or 0) >= _PEERS_SHARE,
            "partition": next(iter(stuck.partitions), None),
            "partitions": ",".join(map(str, stuck.partitions)) or None,
        }
        for stuck in run.stuck_clients
    ]


def _kind(stuck: StuckClient, run: RunInput, failures: Sequence[Mapping[str, Any]]) -> str:
    if stuck.waited_s < stuck.limit_s:
        return "unfinished"
    is_one_of_many = stuck.peers_share is not None and stuck.peers_share < _PEERS_SHARE
    if stuck.cpu_wait_share >= _STARVED_SHARE or is_one_of_many:
        return "starved"
    if any(failure["from_ns"] <= stuck.time_ns for failure in failures):
        return "broker-failed"
    if any(
        error["stop_ns"] and error["from_ns"] <= stuck.time_ns and stuck.since_ns <= error["to_ns"]
        for error in errors_of(run.decided_faults, stuck.process)
    ):
        return "injected"
    earlier = (fault for fault in run.decided_faults if fault.decided_ns <= stuck.time_ns)
    if any(fault.traits.destroys_data or fault.traits.damages_data for fault in earlier):
        return "damaged"
    if stuck.task == "transaction" and any(map(delivered_late, run.decided_faults)):
        return "late"
    return stuck.beside or stuck.task
