"""Deletes the inputs that a program has not read yet, as retention does while it is down."""

import time
from collections.abc import Callable

from harness.cluster.protocol.admin import Admin
from harness.cluster.protocol.log_offsets import EARLIEST, LogOffsets
from harness.core.app.model import AppSpec
from harness.core.errors import ClusterBroken
from harness.core.wait import occurs
from harness.journals.app import AppEvent, InputsExpired
from harness.run.app.commits import CommitWatch
from harness.run.context import RunContext

_REQUEST_S = 10.0


class InputExpiry:
    """Implements `core.app.model.Expiry`. `save_inputs` copies the inputs for the queries."""

    def __init__(
        self,
        spec: AppSpec,
        context: RunContext,
        commits: CommitWatch,
        record: Callable[[AppEvent], None],
        save_inputs: Callable[[], None],
    ) -> None:
        self._topic, self._partitions, self._cluster = spec.input, spec.partitions, context.cluster
        self._commits, self._record, self._save_inputs = commits, record, save_inputs
        self._firsts: dict[int, int] = {}
        self._ends: dict[int, int] = {}

    def is_committed(self) -> bool:
        ends = self._firsts = self._cluster.log_ends(self._topic)
        is_left = (
            self._commits.may_get_again((self._topic, n), end - 1) for n, end in ends.items()
        )
        return len(ends) == self._partitions and not any(is_left)

    def save(self) -> None:
        self._save_inputs()

    def delete(self) -> int:
        ends = self._ends = self._cluster.log_ends(self._topic)
        if len(ends) < self._partitions:
            raise ClusterBroken(f"The end of {self._topic} is not known.")
        # Written first, because a request may take effect without a response.
        self._record(InputsExpired(time_ns=time.monotonic_ns(), firsts=self._firsts, ends=ends))
        is_deleted = occurs(self._try_to_delete, timeout_s=3 * _REQUEST_S, what="the deletion")
        return sum(end - self._firsts[n] for n, end in ends.items()) if is_deleted else 0

    def skip(self) -> None:
        admin = Admin(self._cluster.access)
        for group in self._commits.committing:
            own = admin.group_offsets(group, self._topic, list(self._ends), timeout_s=_REQUEST_S)
            # The program may have moved on in some partitions.
            if expired := {n: end for n, end in self._ends.items() if own.get(n, -1) < end}:
                admin.set_group_offsets(group, self._topic, expired)

    def _try_to_delete(self) -> bool:
        starts, security = dict[int, int](), self._cluster.access.security()
        for address in filter(None, map(self._cluster.address_of, self._cluster.brokers)):
            log = LogOffsets(address, security, self._topic)
            for number in log.listed(
                EARLIEST, self._partitions, leaders_only=True, timeout_s=_REQUEST_S
            ):
                log.delete_before(number, self._ends[number], timeout_s=_REQUEST_S)
            starts |= log.listed(
                EARLIEST, self._partitions, leaders_only=True, timeout_s=_REQUEST_S
            )
        return starts == self._ends
