"""The registry of situations, and how often a run reached each."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from harness.core.support.registry import Registry
from harness.journals.verdict_sections import SituationEntry
from verifiers.facts.causes.run_events import RunEvents

AFTERMATH_NS = 15_000_000_000
"""How long after a fault is healed a situation is still attributed to it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Occurrence:
    """One occurrence of a situation.

    `at_ns` is on the harness's monotonic clock. `where` names the partition, broker, group or
    client, and is empty for the whole cluster.
    """

    at_ns: int
    where: str = ""


Recogniser = Callable[[RunEvents], Iterable[Occurrence]]
"""Returns every occurrence of a situation.

`kafka-chaos list situations` prints the first sentence of its docstring.
"""

SITUATIONS: Registry[Recogniser] = Registry("situation", "verifiers.facts.situations")
situation = SITUATIONS.register


def reached(events: RunEvents) -> dict[str, SituationEntry]:
    """Return `situations` of verdict.json: an entry for every registered situation.

    An entry has `count`; `faults`, the ids of faults that were active or healed less than 15 s
    before; and `first_s` (since the start of the load) and `where` of the first occurrence, both
    null if there was none.
    """
    return {name: _counted(recognise(events), events) for name, recognise in SITUATIONS.items()}


def _counted(occurrences: Iterable[Occurrence], events: RunEvents) -> SituationEntry:
    ordered = sorted(occurrences, key=lambda occurrence: occurrence.at_ns)
    first = ordered[0] if ordered else None
    return {
        "count": len(ordered),
        "faults": _faults_around(ordered, events),
        "first_s": None if first is None else round((first.at_ns - events.run.origin_ns) / 1e9, 3),
        "where": None if first is None else first.where,
    }


def _faults_around(occurrences: Iterable[Occurrence], events: RunEvents) -> list[str]:
    """Return the faults active at each occurrence, or else the one healed just before it."""
    ids: set[str] = set()
    for occurrence in occurrences:
        near = events.fault_spans.during(occurrence.at_ns - AFTERMATH_NS, occurrence.at_ns)
        active = {fault.id for fault in near if occurrence.at_ns <= fault.end_ns}
        if not active and near:
            active = {max(near, key=lambda fault: fault.end_ns).id}
        ids |= active
    return [fault.id for fault in events.faults if fault.id in ids]


def situations_summary(situations: Mapping[str, Mapping[str, Any]]) -> str:
    """Return a summary such as "12 of 32 situations"."""
    count = sum(1 for entry in situations.values() if entry.get("count"))
    return f"{count} of {len(situations)} situations"
