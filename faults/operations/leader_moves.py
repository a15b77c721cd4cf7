"""Preferred elections that follow each other quickly, and do not wait for a slow one."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from time import monotonic_ns

from faults.operations.assignments import (
    Assignments,
    elect,
    leader_changes,
    replica_changes,
)
from harness.core.changes import Change, Reading
from harness.core.errors import ClusterBroken
from harness.core.view import Partition, PartitionState
from harness.core.wait import occurs
from harness.journals.operations import Check, RequestedChange
from harness.operations.client import LeaderMover
from harness.operations.operation import OperationRun

_VISIBLE_S = 0.5
_POLL_S = 0.02


@dataclass(slots=True)
class LeaderMoves:
    """Journals each request like any other change, but sends it only once."""

    run: OperationRun
    _unconfirmed: dict[Partition, tuple[int, ...]] = field(default_factory=dict)

    def move(self, mover: LeaderMover, orders: Assignments) -> list[Partition]:
        """Reorder the replicas and elect the first; return the partitions that then showed it."""
        self._unconfirmed |= orders
        requested = self._request(mover, replica_changes(orders))
        requested += self._request(mover, leader_changes(orders)) if requested else []
        states: dict[Partition, PartitionState] = {}

        def moved() -> list[Partition]:
            return [each for each in orders if _shows(states.get(each), orders[each])]

        def is_visible() -> bool:
            states.update(mover.partitions() or {})
            return len(moved()) == len(orders)

        if requested:
            occurs(is_visible, timeout_s=_VISIBLE_S, interval_s=_POLL_S, what="the new leaders")
        shown = moved()
        for each in requested:
            if each.change.topic_partition in shown:
                check = Check(time_ns=monotonic_ns(), reading=Reading(value=each.change.value))
                self.run.cluster.operations.journal.checked(each, check)
                self._unconfirmed.pop(each.change.topic_partition, None)
        return shown

    def complete(self) -> None:
        """Repeat each partition's last move if it was not seen, and wait for it."""
        if self._unconfirmed:
            self.run.require(replica_changes(self._unconfirmed))
            elect(self.run, self._unconfirmed)

    def _request(self, mover: LeaderMover, changes: Sequence[Change]) -> list[RequestedChange]:
        """Return the journal's entries if Kafka has acknowledged the request."""
        journal = self.run.cluster.operations.journal
        requested = journal.requested(self.run.cluster.lease.fault_id, changes)
        try:
            mover.apply(changes)
        except ClusterBroken as error:
            journal.responded(requested, "unanswered", attempts=1, error=str(error))
            return []
        journal.responded(requested, "acknowledged", attempts=1, error="")
        return requested


def _shows(state: PartitionState | None, order: tuple[int, ...]) -> bool:
    return state is not None and (state.leader, state.replicas) == (order[0], order)
