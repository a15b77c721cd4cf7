"""Inject and heal single faults, journalling each before it starts."""

import math
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from functools import partial
from typing import Any, Protocol, runtime_checkable

from harness.core.app.model import APP, Application, Program, application_in
from harness.core.cluster import LEASE_MARGIN_S, Broker, Cluster, Lease
from harness.core.errors import HealFailed, KafkaChaosError, NotInjected, UsageError
from harness.core.evidence import format_details, sources_of
from harness.core.fault import (
    FAULTS,
    Evidence,
    Fault,
    FaultTraits,
    Track,
    brief,
    describe,
    evidence_labels,
    fault_traits,
    track_of,
    unmet_requirement,
)
from harness.core.fault_hooks import fault_hooks
from harness.core.hit import Hit, has_missed, recorded_hits
from harness.core.support.patience import Patience
from harness.core.wait import wait_until
from harness.journals.faults import FaultEvent
from harness.journals.run_dir import Journal
from harness.operations.operation import HOST, RUN, OperationHost

_NOT_YET_NS = sys.maxsize
"""The due time of a fault that is still being injected."""
_MAX_THREADS = 64
"""Heals wait for each other, so none may wait for a thread."""
_DENSE_WAIT_S = 90.0
"""How long a dense fault waits for a hit. Another fault may stop all requests for most of that."""
_HIT_POLL_S = 0.25
_COMMIT_INTERVALS = 8


@dataclass(slots=True, kw_only=True)
class Active:
    """An active fault. `cluster` holds its lease; `due_ns` is when to heal it (monotonic clock)."""

    header: "Header"
    cluster: Cluster
    victims: tuple[Broker, ...]
    due_ns: int
    evidence: Evidence
    first_hit: Hit | None = None

    @property
    def traits(self) -> FaultTraits:
        return fault_traits(self.header.fault)

    @property
    def track(self) -> Track | None:
        """The track that heals it; None for a fault of an operation, which heals it itself."""
        if self.header.parent:
            return None
        return "dense" if self.header.dense else track_of(self.header.fault)

    @property
    def has_ended(self) -> bool:
        """Whether it is an operation that has finished before its hold is over."""
        run = self.cluster.fault_state.get(RUN) if self.traits.is_operation else None
        return run is not None and run.has_ended and self.due_ns != _NOT_YET_NS


@dataclass(slots=True, kw_only=True)
class Injector:
    """Injects and heals faults, and tracks the active ones in injection order.

    `executor` runs injections and heals that the caller must not wait for: a restart takes seconds,
    and a controlled shutdown up to half a minute. `host_of` connects an operation to the run, and
    `stop` interrupts the operations. `healed` does not count operations and their faults. `apps`
    are the user's program or the stages of a pipeline, which take each kind of fault in turn.
    `wait_limit_s` is that of the `Scenario`. `await_work` waits until each client has made progress
    or is stuck. Each `fault_state` begins with `state`.
    """

    cluster: Cluster
    journal: Journal[FaultEvent]
    report: Callable[[str], None] = lambda _: None
    lease_margin_s: float = LEASE_MARGIN_S
    executor: Executor = field(
        default_factory=partial(ThreadPoolExecutor, _MAX_THREADS, thread_name_prefix="injector")
    )
    active: list[Active] = field(default_factory=list)
    healed: int = 0
    host_of: Callable[["Header"], OperationHost] | None = None
    apps: Sequence[Application] = ()
    state: Mapping[str, Any] = field(default_factory=dict)
    stop: threading.Event = field(default_factory=threading.Event)
    wait_limit_s: float = math.inf
    await_work: Callable[[], None] = lambda: None
    _healed_ns: int = 0
    _turns: Counter[str] = field(default_factory=Counter)
    _last_request_fault: Active | None = None
    _hit_counts: dict[tuple[str, str], int] = field(default_factory=dict)
    _counting: threading.Lock = field(default_factory=threading.Lock)

    @property
    def faults(self) -> tuple[Active, ...]:
        """The active faults without the operations, thread delays and dense faults."""
        return tuple(
            entry
            for entry in tuple(self.active)
            if not (entry.traits.is_harmless or entry.header.dense)
        )

    @property
    def outage(self) -> Fault | None:
        """The injected fault beside which the clients must work, if there is one."""
        entries = (e for e in tuple(self.active) if e.due_ns != _NOT_YET_NS)
        return next((entry.header.fault for entry in entries if entry.traits.is_survivable), None)

    def disturbed_ns(self) -> int:
        """Return when a fault or an operation last excused the clients from making progress."""
        is_active = any(
            not entry.traits.delays_threads and entry.header.fault is not self.outage
            for entry in tuple(self.active)
        )
        return time.monotonic_ns() if is_active else self._healed_ns

    def patience(self) -> Patience:
        """Return the limit of a wait that begins now."""
        return Patience(limit_s=self.wait_limit_s, is_quiet=lambda: not self.faults)

    def refuse(self, header: "Header", error: Exception) -> None:
        """Journal a fault that cannot be injected."""
        self.journal.append(header.decided((), lease_s=0.0))
        self._note(header.fault_id, "failed", error=str(error))
        self.report(f"fault {header.fault_id}: {header.name} not injected: {error}")

    def inject(self, header: "Header", victims: Sequence[Broker]) -> Active | None:
        """Inject a fault. Returns None if it was rejected, skipped, or failed and healed at once.

        It is skipped if the injection failed and is known to have changed nothing.

        Raises:
            HealFailed: the injection failed, and so did the heal.
        """
        if reason := self._why_refused(header, victims):
            self.refuse(header, UsageError(reason))
            return None
        extra_s = _DENSE_WAIT_S if header.dense else fault_hooks(header.fault).extra_lease_s
        # A fault may wait for the commits of a user's program.
        app = self._app_for(header)
        extra_s += _COMMIT_INTERVALS * ((app and app.commit_s) or 0)
        lease = Lease(
            fault_id=header.fault_id,
            hold_s=header.hold_s,
            limit_s=header.hold_s + self.lease_margin_s + extra_s,
            wait_limit_s=self.wait_limit_s,
        )
        cluster = (app.view_of(self.cluster) if app else self.cluster).leased(lease)
        ids = [broker.node_id for broker in victims]
        if fault_traits(header.fault).is_harmless or fault_traits(header.fault).hits_app:
            # The verifier takes victims for unhealthy nodes.
            ids = []
        if fault_traits(header.fault).is_operation:
            cluster.fault_state[HOST] = self.host_of and self.host_of(header)
        if self.state or header.state:
            cluster.fault_state.update({**self.state, **header.state})
        if app:
            cluster.fault_state[APP] = app
        self.journal.append(header.decided(ids, lease_s=lease.limit_s), sync=True)
        # Kubernetes and its operator decide how long their part takes.
        is_timed = not header.since_ns and fault_hooks(header.fault).capability != "has_operator"
        hit = _hit(header.fault, cluster, victims)
        self.report(
            f"fault {header.fault_id}: {brief(header.fault)} on {hit}"
            + f" for {header.hold_s:g} s" * is_timed
        )
        entry = Active(
            header=header,
            cluster=cluster,
            victims=tuple(victims),
            due_ns=_NOT_YET_NS,
            evidence=Evidence("inject", observed=False),
        )
        if entry.traits.hits_requests and not header.dense:
            self._last_request_fault = entry
        self.active.append(entry)
        try:
            evidence = header.fault.inject(cluster, victims)
        except KafkaChaosError as error:
            if isinstance(error, NotInjected) or _has_changed_nothing(header.fault, cluster):
                self._skip(entry, error)
                return None
            # The fault may be partly active, so heal it now.
            self._note(header.fault_id, "failed", error=f"inject: {error}")
            self.report(f"fault {header.fault_id}: {header.name} failed: {error}")
            self.heal(entry)
            return None
        entry.evidence = evidence
        recorded = _record(header.fault, evidence)
        self._note(header.fault_id, "injected", evidence=recorded)
        self._healed_ns = time.monotonic_ns() if entry.traits.is_survivable else self._healed_ns
        # The hold starts when the effect was observed, not when the fault was decided.
        entry.due_ns = time.monotonic_ns() + int(header.hold_s * 1e9)
        if not evidence.observed:
            summary = _summary(header.fault, evidence)
            self.report(f"fault {header.fault_id}: {header.name} not confirmed: {summary}")
        return entry

    def _app_for(self, header: "Header") -> Application | None:
        apps = [each for each in self.apps if header.stage in (None, each.spec.name)]
        if fault_hooks(header.fault).changes_input:
            apps = apps[:1]
        self._turns[header.name] += 1
        return apps[(self._turns[header.name] - 1) % len(apps)] if apps else None

    def _why_refused(self, header: "Header", victims: Sequence[Broker]) -> str:
        if header.since_ns:
            return ""
        down = {v.node_id for each in self.faults if not each.traits.hits_app for v in each.victims}
        unmet = unmet_requirement(header.fault, self.cluster.spec)
        return unmet or why_unsafe(self.cluster, header.fault, victims, down)

    def _skip(self, entry: Active, error: Exception) -> None:
        fault_id = entry.header.fault_id
        self.active.remove(entry)
        self._note(fault_id, "skipped", error=str(error))
        self.report(f"fault {fault_id}: {entry.header.name} skipped, nothing changed: {error}")

    def heal(self, entry: Active) -> Evidence:
        """Heal a fault. It stops counting as active even if this raises HealFailed."""
        victims = _hit(entry.header.fault, entry.cluster, entry.victims)
        fault_id, what = entry.header.fault_id, f"{entry.header.name} on {victims}"
        try:
            evidence = entry.header.fault.heal(entry.cluster, entry.victims)
        except Exception as error:
            # A custom fault can raise anything.
            with suppress(OSError):
                self._note(fault_id, "failed", error=f"heal: {error}")
            raise HealFailed(
                f"Fault {fault_id}, {what}, could not be healed: {error} The agent tries again "
                "when its lease ends; `kafka-chaos heal` does now."
            ) from error
        else:
            self._note_hits(entry, recorded_hits(evidence.details))
            # Count first: the next step may wait for `healed` as soon as no fault is active.
            self.healed += entry.track == "faults"
        finally:
            if not entry.traits.delays_threads:
                self._healed_ns = time.monotonic_ns()
            self.active.remove(entry)
        fault = entry.header.fault
        self._note(fault_id, "healed", evidence=_record(fault, evidence))
        done = "completed" if entry.traits.is_operation else "healed"
        problem = "hit nothing" if has_missed(evidence.details) else f"not confirmed as {done}"
        unconfirmed = f"{problem}: {_summary(fault, evidence)}"
        if not (entry.header.dense and evidence.observed):
            self.report(f"fault {fault_id}: {what} {done if evidence.observed else unconfirmed}")
        return evidence

    def heal_after_hit(self, entry: Active) -> Evidence:
        """Heal a fault whose hold is over. A request fault without a hit first waits for one.

        Clients pause while they reconnect or restart. A dense fault waits for a confirmed hit,
        since another fault may kill the sender before it reacts. The wait ends within the lease.
        """
        hooks = fault_hooks(entry.header.fault)
        is_hit = (hooks.has_confirmed_hit if entry.header.dense else None) or hooks.hits
        if is_hit and entry.traits.hits_requests and entry.evidence.observed:
            # The heal reports a missing hit, and an agent that does not respond.
            with suppress(KafkaChaosError):
                what = f"a request for fault {entry.header.fault_id} to hit"
                wait_until(
                    self.patience().limited(
                        lambda: is_hit(entry.cluster, entry.victims), what=what
                    ),
                    timeout_s=_DENSE_WAIT_S if entry.header.dense else self.lease_margin_s / 2,
                    interval_s=_HIT_POLL_S,
                    stop=self.stop,
                    what=what,
                )
        if entry.traits.is_survivable and entry.evidence.observed:
            self.await_work()
        return self.heal(entry)

    def heal_all(self, track: Track | None = None) -> None:
        """Heal all faults, or one track's, in parallel; raises HealFailed after trying every one.

        Heals depend on each other: a link probe needs a running broker, and a KRaft broker needs
        its links in order to start.
        """
        entries = [
            e for e in tuple(self.active) if e.track is not None and track in (None, e.track)
        ]
        heals = [self.executor.submit(self.heal, entry) for entry in entries]
        failures = [failure for heal in heals if (failure := heal.exception())]
        # Such a fault has been healed, and only the journal lacks that.
        if unhealed := [str(each) for each in failures if not isinstance(each, OSError)]:
            raise HealFailed(" ".join(unhealed))
        if failures:
            raise failures[0]

    def count_hits(self) -> Mapping[str, int]:
        """Return the number of hits so far by the name of the fault, including healed faults."""
        for entry in tuple(self.active):
            if hits := fault_hooks(entry.header.fault).hits:
                # A victim may be down. The fault's heal reports its hits in any case.
                with suppress(KafkaChaosError):
                    self._note_hits(entry, hits(entry.cluster, entry.victims))
        totals = Counter[str]()
        with self._counting:
            for (name, _), count in self._hit_counts.items():
                totals[name] += count
        return totals

    def last_hit(self) -> tuple[Broker, ...]:
        """Return the node that the latest request fault, other than a dense one, hit first."""
        entry = self._last_request_fault
        if entry is not None and entry.first_hit is None:
            self.count_hits()
        if entry is None or entry.first_hit is None:
            return ()
        return tuple(node for node in entry.victims if node.node_id == entry.first_hit.node)

    def _note_hits(self, entry: Active, hits: Sequence[Hit]) -> None:
        key = entry.header.name, entry.header.fault_id
        with self._counting:
            if len(hits) > self._hit_counts.get(key, 0):
                self._hit_counts[key] = len(hits)
                entry.first_hit = entry.first_hit or hits[0]

    def _note(
        self,
        fault_id: str,
        event: str,
        *,
        evidence: Mapping[str, Any] | None = None,
        error: str | None = None,
    ) -> None:
        now_ns = time.monotonic_ns()
        self.journal.append(
            FaultEvent(id=fault_id, event=event, time_ns=now_ns, evidence=evidence, error=error)
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Header:
    """A planned fault, before its victims are chosen.

    Attributes:
        target: a description for display.
        at_s: the planned time, after the workload became steady.
        after: the event that it waited for, the delay, and when the event occurred.
        parent: the id of the operation that injects it, if any.
        attempt_of: the id of the planned step that it repeats, if any.
        dense: see `Step`.
        since_ns: when it began, if something else has injected it and the run only follows it.
        state: the first entries of its `fault_state`.
        stage: the stage of a pipeline at which it is aimed, if that matters.
    """

    fault_id: str
    fault: Fault
    target: str
    at_s: float
    hold_s: float
    after: Mapping[str, Any] | None = None
    parent: str | None = None
    attempt_of: str | None = None
    dense: bool = False
    since_ns: int | None = None
    state: Mapping[str, Any] = field(default_factory=dict)
    stage: str | None = None

    @property
    def name(self) -> str:
        return str(describe(self.fault)["name"])

    def decided(self, victims: Sequence[int], *, lease_s: float) -> FaultEvent:
        """Return the journal's first line for the fault."""
        return FaultEvent(
            id=self.fault_id,
            event="decided",
            time_ns=self.since_ns or time.monotonic_ns(),
            fault=self.name,
            parameters=describe(self.fault)["parameters"],
            traits=asdict(fault_traits(self.fault)),
            target=self.target,
            victims=tuple(victims),
            at_s=self.at_s,
            hold_s=self.hold_s,
            lease_s=lease_s,
            after=self.after,
            parent=self.parent,
            attempt_of=self.attempt_of,
        )


@runtime_checkable
class _TracksChanges(Protocol):
    """A leased cluster that knows what its agent has done under the lease."""

    def has_changed_nothing(self) -> bool: ...


@runtime_checkable
class _IsShared(Protocol):
    """A cluster that other people may be using."""

    def why_unsafe(self, fault: Fault, victims: Sequence[Broker], down: Collection[int]) -> str: ...


def why_unsafe(
    cluster: Cluster, fault: Fault, victims: Sequence[Broker], down: Collection[int]
) -> str:
    """Return why a fault must not begin while other faults keep the nodes `down`, or ""."""
    if not isinstance(cluster, _IsShared) or fault_traits(fault).hits_app:
        return ""
    also_hits = fault_hooks(fault).also_hits
    others = also_hits(cluster, victims) if also_hits else ()
    return cluster.why_unsafe(fault, [*victims, *others], down)


def _has_changed_nothing(fault: Fault, cluster: Cluster) -> bool:
    """Return whether a fault acts only through the agent, and the agent has changed nothing."""
    traits = fault_traits(fault)
    uses_agent = traits.needs_container or (traits.hits_requests and not cluster.entrance)
    uses_only_agent = FAULTS.is_built_in(fault) and uses_agent
    if traits.is_operation or fault_hooks(fault).replaces_pods or not uses_only_agent:
        return False
    return isinstance(cluster, _TracksChanges) and cluster.has_changed_nothing()


def _hit(fault: Fault, cluster: Cluster, victims: Sequence[Broker]) -> str:
    if fault_hooks(fault).needs_mirror:
        return "the mirror"
    app = application_in(cluster) if Program() in victims else None
    return app.spec.title if app else who(victims)


def who(brokers: Sequence[Broker]) -> str:
    """Return "broker 1", "brokers 1, 2" or "the program"."""
    if Program() in brokers:
        return "the program"
    ids = ", ".join(str(broker.node_id) for broker in brokers)
    return f"broker{'s' if len(brokers) > 1 else ''} {ids}"


def _summary(fault: Fault, evidence: Evidence) -> str:
    return format_details(evidence.details, evidence_labels(fault))


def _record(fault: Fault, evidence: Evidence) -> dict[str, Any]:
    record: dict[str, Any] = {
        "phase": evidence.phase,
        "observed": evidence.observed,
        "details": dict(evidence.details),
    }
    if evidence.question and not evidence.observed:
        record["question"] = evidence.question
    if labels := evidence_labels(fault):
        # For reports on a machine where the fault is not installed.
        record["summary"] = _summary(fault, evidence)
        record["sources"] = sources_of(evidence.details, labels)
    return record
