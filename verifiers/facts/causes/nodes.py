"""The windows that explain what one node logged about itself."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise

from harness.journals.internal_topics import INTERNAL_TOPICS
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import (
    END_NS,
    CauseWindow,
    S,
    at,
    fault_window,
    later,
    node_faults,
    unknown_window,
)
from verifiers.facts.timeline.processes import affected_by
from verifiers.oracle.causes import Cause
from verifiers.run_folder.folder import partition_name

_CATCH_UP_NS = 30 * S
"""After a heal, a node gets this long to recover its logs and to replay the metadata."""


def disk_faults(events: RunEvents) -> Iterator[CauseWindow]:
    """Yield a window for each victim. Corrupt bytes may be read at any later time."""
    for fault in node_faults(events):
        window = fault_window(events, Cause.DISK_FAILURE, fault, _CATCH_UP_NS)
        for node in sorted(affected_by(fault)):
            if fault.traits.fails_disk:
                yield replace(window, node=node)
            if fault.traits.damages_data:
                yield replace(window, node=node, cause=Cause.DATA_DAMAGE, to_ns=END_NS)


def coordinator_moves(events: RunEvents) -> Iterator[CauseWindow]:
    """Yield when a deposed coordinator may truncate or delete a log that it is still loading."""
    if not any(topic in INTERNAL_TOPICS for topic, _ in events.timeline.states):
        yield unknown_window(Cause.COORDINATOR_MOVE, "the leaders of the internal topics")
    for tp, states in events.states(of=INTERNAL_TOPICS):
        for before, after in pairwise(states):
            if before.leader is None or before.leader == after.leader:
                continue
            fault = events.fault_on(before.leader, after.from_ns)
            yield CauseWindow(
                cause=Cause.COORDINATOR_MOVE,
                text=f"broker {before.leader} lost the leadership of {partition_name(tp)} at "
                f"{at(events, after.from_ns)}",
                at_ns=after.after_ns,
                from_ns=after.after_ns,
                to_ns=later(max(after.from_ns, fault.end_ns if fault else 0), _CATCH_UP_NS),
                node=before.leader,
            )
