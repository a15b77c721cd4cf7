"""The brokers that had a replica, so that a fault on any other node explains nothing about it."""

from collections.abc import Collection

from harness.journals.timeline import TIMELINE
from verifiers.run_folder.folder import RunInput


def replica_holders(run: RunInput, topics: Collection[str]) -> frozenset[int] | None:
    """Return the brokers that had a replica of these topics at any time; None if it may be any.

    Polling can miss a replica that an operation added and removed again.
    """
    states = [state for state in TIMELINE.read(run.path) if state.topic in topics]
    planned = {
        (t.name, n) for t in run.final_topics if t.name in topics for n in range(t.partitions)
    }
    known = {state.topic_partition for state in states if state.replicas}
    if run.changes or not planned or not known >= planned:
        return None
    return frozenset(node for state in states for node in state.replicas)
