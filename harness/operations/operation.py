"""Operations: planned administrative work that runs in its own thread while faults continue."""

import math
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any, TypeVar

from harness.core.changes import Change
from harness.core.cluster import Broker, Cluster
from harness.core.errors import ClusterBroken, HealFailed, KafkaChaosError, UsageError, WaitTimeout
from harness.core.fault import Evidence, Fault
from harness.core.support.patience import Patience
from harness.core.wait import pause, wait_until
from harness.journals.operations import RequestedChange, Response
from harness.operations.change_checks import CHECK_TIMEOUT_S, check_changes
from harness.operations.heal_guard import HealGuard

T = TypeVar("T")

HOST = "operation host"
"""The key in `Cluster.fault_state` under which the injector leaves an `OperationHost`."""
RUN = "operation run"
"""The key of the `OperationRun`, from `inject` to `heal`."""

_REQUEST_S = 180.0
"""How long a request is retried. Another fault may keep its broker or the controller down."""
_UNDO_S = 30.0
_RETRY_S = 0.5
_POLL_S = 0.1
_CONCLUDE_S = 15.0
"""Added to the wait limit of a check, which needs a minute of readings to be conclusive."""
_OVERRUN_S = 900.0
"""How long after its lease an operation may still be waiting for the cluster."""


Observe = Callable[[Fault, Sequence[Broker], int, Mapping[str, Any]], bool]
"""Journals, confirms and heals a fault that something else began, and returns whether it was
confirmed. It takes the victims, the time of the beginning and the fault's `fault_state`."""


class Interrupted(KafkaChaosError):
    """The run was stopped while an operation was waiting."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OperationHost:
    """What an operation needs from the run around it. The defaults suit a cluster without a run.

    Attributes:
        stop: set when the run is interrupted.
        inject: see `OperationRun.inject`; None injects under the operation's own lease.
        alone: see `OperationRun.alone`; None if nothing else injects faults.
        is_quiet: returns whether no fault is active.
        partitions_added: called with a topic and its old and new partition counts.
        wait_limit_s: ends each of the operation's waits once no fault was active for this long.
    """

    random: Random = field(default_factory=lambda: Random(0))  # noqa: S311 (not a secret)
    stop: threading.Event = field(default_factory=threading.Event)
    report: Callable[[str], None] = lambda _: None
    inject: Callable[[Fault, Sequence[Broker], float, bool], bool] | None = None
    alone: Callable[[], AbstractContextManager[Observe]] | None = None
    is_quiet: Callable[[], bool] = lambda: True
    partitions_added: Callable[[str, int, int], None] = lambda *_: None
    wait_limit_s: float = math.inf

    def patience(self, *, extra_s: float = 0.0) -> Patience:
        """Return the limit of a wait that begins now."""
        return Patience(limit_s=self.wait_limit_s + extra_s, is_quiet=self.is_quiet)


class Operation(ABC):
    """Base class of the faults with the trait `is_operation`.

    `inject` starts `perform` in a thread and returns once it has begun. `heal` ends the hold and
    waits for `perform` to return. An optional `own_target` replaces the targets of a mix.
    """

    __slots__ = ()

    @abstractmethod
    def perform(self, run: "OperationRun") -> None:
        """Do the work. After a KafkaChaosError it is undone and counts as not confirmed."""

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        host = cluster.fault_state.get(HOST) or OperationHost()
        run = cluster.fault_state[RUN] = OperationRun(cluster, victims, host)
        return run.start(self.perform)

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:  # noqa: ARG002 (protocol signature)
        run: OperationRun | None = cluster.fault_state.pop(RUN, None)
        return Evidence("heal", observed=True) if run is None else run.finish()


class OperationRun:
    """One execution of an operation. Its waits raise `Interrupted` when the run is stopped."""

    def __init__(self, cluster: Cluster, victims: Sequence[Broker], host: OperationHost) -> None:
        self.cluster = cluster
        self.victims = tuple(victims)
        self.host = host
        self.random = host.random
        self.hold_s = cluster.lease.hold_s
        self._begun: Future[Evidence] = Future()
        self._ended: Future[Evidence] = Future()
        self._evidence = Evidence("heal", observed=False)
        self._hold_over = threading.Event()
        self._requested: dict[Change, RequestedChange] = {}
        self._undo: tuple[Change, ...] = ()
        self._guard: HealGuard | None = None

    # -- for `perform` -----------------------------------------------------------------------------

    def begun(self, *, observed: bool = True, question: str = "", **details: Any) -> None:  # noqa: ANN401 (JSON values)
        """Give the evidence that the operation has started. The hold is counted from here."""
        self._begun.set_result(Evidence("inject", observed, details, question))

    def finished(self, *, observed: bool = True, question: str = "", **details: Any) -> None:  # noqa: ANN401 (JSON values)
        """Give the evidence that the operation is complete."""
        self._evidence = Evidence("heal", observed, details, question)

    def report(self, message: str) -> None:
        """Print a progress message under the operation's id."""
        self.host.report(f"fault {self.cluster.lease.fault_id}: {message}")

    def inject(
        self, fault: Fault, victims: Sequence[Broker], hold_s: float = 0.0, *, alone: bool = False
    ) -> bool:
        """Inject, hold and heal a fault of the operation; return whether it was confirmed.

        It waits for its turn like a planned fault, counts towards `max_at_once`, and has its own
        lease and journal entry. With `alone`, it also waits until no other fault is active.
        """
        if self.host.inject is not None:
            return self.host.inject(fault, victims, hold_s, alone)
        try:
            is_observed = fault.inject(self.cluster, victims).observed
            self.pause(hold_s)
        finally:
            is_healed = fault.heal(self.cluster, victims).observed
        return is_observed and is_healed

    def alone(self) -> AbstractContextManager[Observe]:
        """Wait until no fault is active, and let none start during a block."""
        return self.host.alone() if self.host.alone else nullcontext(self._observe)

    def _observe(
        self, fault: Fault, victims: Sequence[Broker], since_ns: int, state: Mapping[str, Any]
    ) -> bool:
        cluster = self.cluster.leased(replace(self.cluster.lease, fault_id=f"at-{since_ns}"))
        cluster.fault_state.update(state)
        is_observed = fault.inject(cluster, victims).observed
        return fault.heal(cluster, victims).observed and is_observed

    def request(self, changes: Sequence[Change]) -> bool:
        """Journal and request changes; return whether Kafka acknowledged them.

        The request is retried until it is answered.
        Earlier results for the same subjects are read back first, since they are about to change.
        """
        subjects = {change.subject for change in changes}
        self._check(
            [
                earlier
                for earlier in self.cluster.operations.journal.current()
                if earlier.change.subject in subjects
                and earlier.change.is_durable
                and earlier.completed_ns is not None
            ]
        )
        error = self._send(changes, timeout_s=_REQUEST_S, stop=self.host.stop)
        self._raise_if_stopped()
        if error:
            self.report(error)
        return not error

    def await_completion(
        self, changes: Sequence[Change], *, timeout_s: float = CHECK_TIMEOUT_S
    ) -> bool:
        """Wait until requested changes are visible; return whether all of them are."""
        requested = [self._requested[change] for change in changes]
        self._check(requested, timeout_s)
        return all(each.completed_ns is not None for each in requested)

    def require(self, changes: Sequence[Change], *, completed: bool = True) -> None:
        """Request changes and, if `completed`, wait for them. Raises ClusterBroken on failure."""
        if changes and not self.request(changes):
            raise ClusterBroken(f"Kafka did not acknowledge the new {changes[0].what}.")
        if completed:
            self.require_completion(changes)

    def require_completion(self, changes: Sequence[Change]) -> None:
        """Wait until requested changes are visible. Raises ClusterBroken if one is not."""
        if not self.await_completion(changes):
            missing = next(c for c in changes if self._requested[c].completed_ns is None)
            raise ClusterBroken(f"The change to the {missing.what} did not complete.")

    def undo_with(self, changes: Sequence[Change]) -> None:
        """Set the changes to apply if `perform` fails or the harness dies, before they are needed.

        They replace the earlier ones, and are dropped when `perform` returns.
        """
        previous, self._undo, self._guard = self._guard, tuple(changes), None
        if changes:
            command, variables = self.cluster.operations.undo_command(changes)
            limit_s = self.cluster.lease.limit_s + _OVERRUN_S
            self._guard = HealGuard(command, variables, limit_s=limit_s)
        if previous is not None:
            previous.dismiss()

    @contextmanager
    def owning_assignments(self) -> Iterator[None]:
        """Keep other operations from changing replica assignments while the block runs."""
        lock = self.cluster.operations.assignment_lock
        self.wait_until(
            lambda: lock.acquire(blocking=False),
            timeout_s=_OVERRUN_S,
            what="another operation to finish moving replicas",
        )
        try:
            yield
        finally:
            lock.release()

    def hold(self) -> None:
        """Wait until the planned hold is over."""
        while self.is_held_after(_POLL_S):
            pass

    def is_held_after(self, seconds: float) -> bool:
        """Wait for `seconds` or until the hold is over, and return whether it continues."""
        is_over = self._hold_over.wait(seconds)
        self._raise_if_stopped()
        return not is_over

    def pause(self, seconds: float) -> None:
        pause(seconds, self.host.stop)
        self._raise_if_stopped()

    def wait_until(self, condition: Callable[[], T | None], *, timeout_s: float, what: str) -> T:
        """Like `harness.core.wait.wait_until`, within the host's wait limit."""
        limited = self.host.patience().limited(condition, what=what)
        try:
            return wait_until(limited, timeout_s=timeout_s, what=what, stop=self.host.stop)
        except WaitTimeout:
            self._raise_if_stopped()
            raise

    # -- for `Operation` and the nemesis -----------------------------------------------------------

    @property
    def has_ended(self) -> bool:
        return self._ended.done()

    def start(self, perform: Callable[["OperationRun"], None]) -> Evidence:
        """Start the thread and wait until the operation has begun; raises an earlier error."""
        name = f"operation-{self.cluster.lease.fault_id}"
        threading.Thread(target=self._run, args=(perform,), name=name, daemon=True).start()
        return self._begun.result()

    def finish(self) -> Evidence:
        """End the hold and wait for the thread."""
        self._hold_over.set()
        return self._ended.result()

    def _run(self, perform: Callable[["OperationRun"], None]) -> None:
        try:
            try:
                perform(self)
            except BaseException:
                self._roll_back()
                raise
            self.undo_with(())
        except BaseException as error:  # noqa: BLE001 (raised again by `start` or `finish`)
            is_expected = isinstance(error, KafkaChaosError) and not isinstance(error, HealFailed)
            if is_expected:
                self._ended.set_result(
                    Evidence("heal", observed=False, details={"error": str(error)})
                )
            else:
                self._ended.set_exception(error)
            if not self._begun.done():
                self._begun.set_exception(error if is_expected else ClusterBroken(repr(error)))
        else:
            if not self._begun.done():
                self.begun(observed=False)
            self._ended.set_result(self._evidence)

    def _roll_back(self) -> None:
        """Request the undo changes, or leave them to the guard if the cluster does not respond."""
        if self._guard is None:
            return
        # A broker that has joined stays in a run that continues, where faults may have chosen it.
        changes = [change for change in self._undo if change.kind != "broker"]
        if changes and self._send(changes, timeout_s=_UNDO_S, stop=None):
            self._guard.trigger()
        else:
            self._guard.dismiss()

    def _send(
        self, changes: Sequence[Change], *, timeout_s: float, stop: threading.Event | None
    ) -> str:
        """Return the last error, or an empty string if the request was acknowledged."""
        client = self.cluster.operations
        requested = client.journal.requested(self.cluster.lease.fault_id, changes)
        self._requested |= dict(zip(changes, requested, strict=True))
        end_s, attempts = time.monotonic() + timeout_s, 0
        response: Response = "unanswered"
        patience = self.host.patience()
        while response == "unanswered":
            attempts, error = attempts + 1, ""
            try:
                client.apply(changes)
                response = "acknowledged"
            except UsageError as rejection:
                response, error = "rejected", str(rejection)
            except (ClusterBroken, WaitTimeout) as failure:
                error = str(failure)
                if time.monotonic() >= end_s or patience.is_over() or pause(_RETRY_S, stop):
                    break
        client.journal.responded(requested, response, attempts=attempts, error=error)
        return error

    def _check(
        self, changes: Sequence[RequestedChange], timeout_s: float = CHECK_TIMEOUT_S
    ) -> None:
        client, host = self.cluster.operations, self.host
        check_changes(
            client,
            changes,
            patience=host.patience(extra_s=_CONCLUDE_S),
            stop=host.stop,
            timeout_s=timeout_s,
        )
        self._raise_if_stopped()

    def _raise_if_stopped(self) -> None:
        if self.host.stop.is_set():
            raise Interrupted("The run was stopped before the operation was complete.")
