"""The intervals in which a fault explains an unexpected error response."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from harness.journals.faults import FOR_EVER_NS, RecordedFault
from verifiers.facts.history.error_responses import ANY_FAULT, FAMILIES, ErrorFamily
from verifiers.facts.timeline.returned_errors import errors_of
from verifiers.run_folder.large_files import LargeFiles

AFTER_S = 30.0
"""How long after its heal a fault still explains an error: a request sent during the fault can wait
that long (`request.timeout.ms`)."""


def explanations(
    faults: Sequence[RecordedFault],
    processes: Sequence[int],
    holders: frozenset[int] | None = None,
    *,
    is_tiered: bool = False,
) -> Iterator[Mapping[str, Any]]:
    """Yield the rows of the `error_windows` frame.

    A fault counts from the moment it was scheduled, since a partial injection can do harm, until it
    is healed or the run ends. If `holders` gives the brokers with a replica, the disks and clocks
    of other nodes explain nothing. With `is_tiered`, remote storage may keep a corrupt segment
    after its local copy was repaired.
    """
    returned = {process: errors_of(faults, process) for process in processes}
    for family in FAMILIES:
        explaining = [fault for fault in faults if _explains(fault, family, holders)]
        for process in processes:
            yield {
                "process": process,
                "family": family.name,
                "begins_ns": [fault.decided_ns for fault in explaining],
                "ends_ns": [_until_ns(family, fault, is_tiered=is_tiered) for fault in explaining],
                "returned": returned[process],
            }


def _explains(fault: RecordedFault, family: ErrorFamily, holders: frozenset[int] | None) -> bool:
    # Any broker can return stale metadata, and any connection can carry corrupted bytes.
    may_be_in_transit = fault.traits.damages_data and not fault.traits.stops_process
    needs_replica = ANY_FAULT not in family.explained_by and not may_be_in_transit
    if needs_replica and holders is not None and fault.victims and not fault.victims & holders:
        return False
    return any(
        not fault.traits.is_harmless if name == ANY_FAULT else getattr(fault.traits, name)
        for name in family.explained_by
    )


def _until_ns(family: ErrorFamily, fault: RecordedFault, *, is_tiered: bool) -> int:
    # An I/O error at a failpoint leaves no damage, and its heal restarts the broker.
    is_repaired = fault.is_repaired and not (is_tiered and fault.traits.damages_data)
    leaves_no_damage = (fault.traits.hits_code or is_repaired) and not fault.traits.destroys_data
    if (family.lasting and not leaves_no_damage) or not fault.is_healed:
        return FOR_EVER_NS
    return fault.end_ns + round(AFTER_S * 1e9)


def clients_of(run_dir: Path) -> list[int]:
    """Return the processes that have a sealed history."""
    large, history = LargeFiles.of(run_dir), run_dir / "history"
    folders = large.folders_within(history)
    stems = {file.stem for folder in folders for file in large.within(folder, ".parquet")}
    return sorted(int(stem) for stem in stems if stem.isdigit())
