"""Situations that involve an operation."""

from collections.abc import Iterator
from itertools import pairwise
from operator import attrgetter

from verifiers.facts.causes.intervals import Intervals
from verifiers.facts.causes.planned_changes import planned_by
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.situations.situation import Occurrence, situation
from verifiers.run_folder.folder import partition_name


@situation("leader-moved-by-operation")
def leader_moved_by_operation(events: RunEvents) -> Iterator[Occurrence]:
    """An election or a reassignment moves leadership away from a healthy broker."""
    for change in events.tested_leader_changes:
        if planned_by(events, change):
            yield Occurrence(at_ns=change.at_ns, where=change.where)


@situation("new-replica-in-sync")
def new_replica_in_sync(events: RunEvents) -> Iterator[Occurrence]:
    """A replica that a reassignment added catches up and joins the ISR."""
    for partition, states in events.states():
        added: set[int] = set()
        for before, after in pairwise(states):
            if before.replicas:
                added |= set(after.replicas) - set(before.replicas)
            if added & set(after.isr):
                yield Occurrence(at_ns=after.from_ns, where=partition_name(partition))
            added = added & set(after.replicas) - set(after.isr)


@situation("leader-lost-during-reassignment")
def leader_lost_during_reassignment(events: RunEvents) -> Iterator[Occurrence]:
    """A fault takes the leader of a partition that has more replicas than usual."""
    for change in events.losses:
        is_growing = len(change.before.replicas) > events.run.contract.replication_factor
        if is_growing and not planned_by(events, change):
            yield Occurrence(at_ns=change.at_ns, where=change.where)


@situation("reassignment-cancelled")
def reassignment_cancelled(events: RunEvents) -> Iterator[Occurrence]:
    """A reassignment is cancelled, and the partition returns to its previous replicas."""
    for each in events.run.changes:
        if each.change.kind == "cancelled" and each.completed_ns is not None:
            where = partition_name(each.change.topic_partition)
            yield Occurrence(at_ns=each.completed_ns, where=where)


@situation("fault-during-operation")
def fault_during_operation(events: RunEvents) -> Iterator[Occurrence]:
    """A planned fault is active while an operation is in progress."""
    operations = Intervals(events.run.operations, attrgetter("decided_ns", "end_ns"))
    for fault in events.faults:
        begins_ns = [
            max(fault.decided_ns, operation.decided_ns)
            for operation in operations.during(fault.decided_ns, fault.end_ns)
        ]
        if begins_ns and fault.parent is None:
            yield Occurrence(at_ns=min(begins_ns), where=f"fault {fault.id}")
