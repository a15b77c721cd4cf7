"""All windows of a run."""

from collections.abc import Mapping, Sequence
from typing import Any

from verifiers.facts.causes.app import kafka_losses, killed_services
from verifiers.facts.causes.closed_connections import reconnects
from verifiers.facts.causes.epoch_bumps import epoch_bumps
from verifiers.facts.causes.groups import (
    coordinator_faults,
    member_changes,
    resets_to_end,
    session_ns,
)
from verifiers.facts.causes.leaders import elections, isr_changes, long_absences, offset_resets
from verifiers.facts.causes.lost_records import lost_records, lost_state
from verifiers.facts.causes.machine import machine_windows
from verifiers.facts.causes.nodes import coordinator_moves, disk_faults
from verifiers.facts.causes.replicas import replica_faults
from verifiers.facts.causes.requests import request_hits
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import CauseWindow, tested_partitions


def cause_windows(
    events: RunEvents, loss_causes: Sequence[Mapping[str, Any]]
) -> tuple[CauseWindow, ...]:
    """Return every event that can explain a violation, given the rows of `loss_causes`."""
    of_partitions = (
        window
        for tp in tested_partitions(events)
        for windows_of in (elections, offset_resets, isr_changes, long_absences, replica_faults)
        for window in windows_of(events, tp)
    )
    windows = (
        *of_partitions,
        *lost_records(events, loss_causes),
        *reconnects(loss_causes),
        *lost_state(events),
        *request_hits(events, session_ns(events.run)),
        *coordinator_faults(events),
        *member_changes(events),
        *resets_to_end(events),
        *disk_faults(events),
        *coordinator_moves(events),
        *machine_windows(events),
        *killed_services(events),
        *epoch_bumps(events),
    )
    return tuple(dict.fromkeys((*windows, *kafka_losses(events, windows))))
