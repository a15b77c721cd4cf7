"""The nemesis executes a fault schedule: one thread starts the steps, and workers heal them."""

import math
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any

from harness.core.cluster import Broker
from harness.core.coordinators import transactional_id_in_run
from harness.core.errors import HealFailed, KafkaChaosError, WaitTimeout
from harness.core.event import Awaited, Event
from harness.core.fault import Evidence, Fault, Track, describe, fault_traits, phrase, target_traits
from harness.core.fault_hooks import fault_hooks
from harness.core.hit import HIT_COUNT, has_missed
from harness.core.scenario import Scenario, Step, step_json
from harness.core.schedule import map_fields
from harness.core.wait import pause, wait_until
from harness.core.workload import transactional_ids_of
from harness.core.workload_hooks import workload_hooks
from harness.journals.plan import Plan
from harness.journals.records import as_json
from harness.journals.run_dir import canonical_json
from harness.run.injector import Active, Header, Injector
from harness.run.overlaps import can_overlap, keeps_quorum, keeps_writing
from harness.run.pending_steps import LISTEN_EVERY_NS, PendingStep, next_attempt, opens_pattern
from harness.run.step_limits import AFTER_SKIPPED, NO_TARGET, StepLimits

_VICTIM_S = 40.0
"""Timeout for finding an eligible victim, counted from when the active faults are due to heal."""
_CHOOSE_EVERY_S = 0.03
_OPERATION_POLL_NS = 200_000_000
_WATCH_LOAD_S = 5.0
_FULL_ISR_S = 90.0
_FULL_ISR_RETRY_S = 5.0
"""The shorter timeout that applies once a wait for full ISRs has failed."""
_SKIPPING_FULL_ISR_S, _SKIPPING_VICTIM_S = 45.0, 5.0
"""The shorter timeouts of a run that skips the step instead of failing."""
_ATTEMPTS = 3
"""How often such a run arms a failpoint that has no hit."""
_BROKER_EXITED = "a broker exited unexpectedly."


def plan(scenario: Scenario, seed: int) -> tuple[Step, ...]:
    """Return the steps, which depend only on the scenario and the seed."""
    steps = scenario.schedule.steps(seed, scenario.duration_s)
    return tuple(
        _resolved(step, scenario, f"{seed}/{number}/parameters")
        for number, step in enumerate(steps, start=1)
    )


def with_run_ids(steps: tuple[Step, ...], scenario: Scenario, run_id: str) -> tuple[Step, ...]:
    """Return the steps with the workload's transactional ids as the brokers of one run see them.

    The whole id determines the coordinator. A plan omits the prefix, which differs in each run.
    """
    own = transactional_ids_of(scenario.workload)

    def in_run(name: str, value: object) -> object:
        is_own = name == "transactional_id" and value in own
        return transactional_id_in_run(str(value), run_id) if is_own else value

    changed: tuple[Step, ...] = map_fields(steps, in_run)
    return changed


def _resolved(step: Step, scenario: Scenario, stream: str) -> Step:
    """Return the step with the fault parameters that were left to the seed, and --app-outage."""
    if step.case and step.case.outage_s and (app := workload_hooks(scenario.workload).application):
        step = replace(step, hold_s=app.outage_s or step.hold_s)
    hooks, random = fault_hooks(step.fault), Random(stream)  # noqa: S311 (seeded, not a secret)
    if hooks.resolve_step:
        return hooks.resolve_step(step, random, scenario)
    return replace(step, fault=hooks.resolve(random, scenario)) if hooks.resolve else step


def plan_json(scenario: Scenario, seed: int) -> str:
    """Return the text of plan.json: the same bytes for the same scenario and seed."""
    steps = enumerate(plan(scenario, seed), start=1)
    document = Plan(
        scenario=scenario.name,
        seed=seed,
        duration_s=float(scenario.duration_s),
        max_at_once=scenario.max_at_once,
        steps=tuple({"id": str(number), **step_json(step)} for number, step in steps),
        moves=scenario.moves(seed) or None,
    )
    return canonical_json(as_json(document))


def never_heard(event: Event) -> Awaited:
    """Return an event that never occurs, for runs without a cluster watch."""
    return Awaited(event=event)


@dataclass(slots=True, kw_only=True)
class Nemesis:
    """Injects, holds and heals the steps of one track of a plan.

    Attributes:
        seed: victims are drawn from random streams derived from it.
        max_at_once: the maximum number of active faults.
        has_full_isr: awaited before the first step of a pattern, and before any step that starts
            alone and does not follow an event. Faults that are only being healed do not count as
            active here; the step waits for them.
        await_load: called after that wait with a time limit, for a load that must also recover.
            If it raises WaitTimeout, the fault is not injected.
        await_pause: the same before an operation that has a `min_gap_s`.
        listen: starts listening for an event.
        destroys_at_most: the maximum number of brokers that may lose data before all ISRs are full
            again; None for no limit.
        is_vain: returns True if, with no fault active, the ISRs can never be full again. The
            nemesis then sets `has_given_up` and starts no more steps.
        track: operations, thread delays and dense faults have their own nemeses, which wait neither
            for ISRs nor for other faults.
        turns: the ids of the faults that wait to start, shared with the operations' own faults.
        begun: the ids of the steps whose victims have been chosen, shared by all tracks. Those that
            it has from the start are not run.
    """

    injector: Injector
    seed: int
    max_at_once: int
    has_full_isr: Callable[[], bool]
    await_load: Callable[[float], None] | None = None
    await_pause: Callable[[float], None] | None = None
    listen: Callable[[Event], Awaited] = field(default=never_heard)
    destroys_at_most: int | None = None
    is_vain: Callable[[], bool] = lambda: False
    track: Track = "faults"
    turns: deque[str] = field(default_factory=deque)
    begun: set[str] = field(default_factory=set)
    limits: StepLimits = field(default_factory=StepLimits)
    has_given_up: bool = field(default=False, init=False)
    _has_skipped_last: bool = False
    _healing: dict[str, Future[Evidence]] = field(default_factory=dict)
    _failpoints: dict[str, PendingStep] = field(default_factory=dict)
    _missed: list[PendingStep] = field(default_factory=list)
    """The failpoints that get another attempt if they have no hit, by id, and those that do."""
    _injecting: list[Future[Active | None]] = field(default_factory=list)
    _destroyed: set[Broker] = field(default_factory=set)
    _restarted: set[Broker] = field(default_factory=set)
    """The brokers that were stopped since all ISRs were last seen full."""
    _isr_timeout_s: float = _FULL_ISR_S

    def for_track(self, track: Track) -> "Nemesis":
        """Return the nemesis of another track of the same plan."""
        if track == self.track:
            return self
        return Nemesis(
            injector=self.injector,
            seed=self.seed,
            max_at_once=1,
            track=track,
            limits=self.limits,
            has_full_isr=self.has_full_isr,
            listen=self.listen,
            begun=self.begun,
            await_pause=self.await_pause,
        )

    def run(self, steps: Sequence[Step], stop: threading.Event) -> None:
        """Execute the steps. When `stop` is set, heal all faults and return.

        Raises HealFailed, and starts no more steps, if a fault cannot be healed.
        """
        begin_ns = time.monotonic_ns()
        own = [(n, step) for n, step in enumerate(steps, 1) if step.track == self.track]
        own = [(number, step) for number, step in own if str(number) not in self.begun]
        waiting = [
            PendingStep(
                str(number),
                step,
                due_ns=begin_ns + int(step.at_s * 1e9),
                opens=opens_pattern(step, own[place - 1][1] if place else None),
            )
            for place, (number, step) in enumerate(own)
        ]
        planned = tuple(waiting)
        try:
            while (waiting or self._own() or self._may_try_again()) and not stop.is_set():
                self._skip_late_steps(waiting)
                self._listen_for_next(waiting)
                self._heal_due()
                self._try_again(waiting, planned, begin_ns)
                now_ns = time.monotonic_ns()
                active = self._own()
                next_ns = [self._due_ns(entry, now_ns) for entry in active]
                if waiting and len(active) < self.max_at_once:
                    next_ns.append(now_ns if self.has_given_up else waiting[0].begins_ns(now_ns))
                    if now_ns >= next_ns[-1] and not self._has_turn(waiting[0]):
                        next_ns[-1] = now_ns + LISTEN_EVERY_NS
                    if now_ns >= next_ns[-1]:
                        begun = waiting.pop(0)
                        try:
                            self._begin(begun, waiting, stop)
                        finally:
                            if begun.fault_id in self.turns:
                                self.turns.remove(begun.fault_id)
                        self._shift_overlapping_steps(begun, waiting, begin_ns)
                        continue
                left_s = (min(next_ns, default=0) - time.monotonic_ns()) / 1e9
                if self.await_load and not active and left_s > _WATCH_LOAD_S:
                    self._watch_load(waiting[0], stop)
                else:
                    pause(left_s, stop)
        finally:
            # Wait for heals in flight, so that no fault is healed twice. Their failures are raised
            # last, so that the other faults are still healed.
            in_flight: list[Future[Any]] = [*self._injecting, *self._healing.values()]
            for each in in_flight:
                each.exception()
            try:
                self.injector.heal_all(self.track)
            finally:
                self._collect_heals()

    def _may_try_again(self) -> bool:
        return bool(self._missed or self._healing.keys() & self._failpoints.keys())

    def _try_again(
        self, waiting: list[PendingStep], planned: Sequence[PendingStep], begin_ns: int
    ) -> None:
        """Put another attempt of each failpoint without a hit before the next pattern."""
        self._collect_heals()
        while self._missed:
            missed = self._missed.pop(0)
            place = next((n for n, each in enumerate(waiting) if each.begins_pattern), len(waiting))
            if place < len(waiting) and waiting[place].fault_id in self.turns:
                # It has queued for its turn, and would keep that from the steps before it.
                self.turns.remove(waiting[place].fault_id)
            taken = {*self.begun, *(entry.fault_id for entry in waiting)}
            attempt = next_attempt(missed, planned, begin_ns)
            # The attempt of a pattern's first failpoint includes its later ones.
            waiting[place:place] = [entry for entry in attempt if entry.fault_id not in taken]

    def _watch_load(self, following: PendingStep, stop: threading.Event) -> None:
        """Wait for the load in a long gap too, because a stall may end before the next fault."""
        pause(_WATCH_LOAD_S, stop)
        if self.await_load and not self.injector.faults and self.has_full_isr():
            step, begins = following.step, following.begins_pattern
            with suppress(WaitTimeout):
                self.await_load(max(0.0, self.limits.left_s(step, begins_pattern=begins)))

    def admits(self, fault: Fault, victims: Sequence[Broker], alone: bool) -> bool:  # noqa: FBT001 (`Admits`)
        """Return whether an operation may inject a fault now; raise WaitTimeout if it never may."""
        active = self.injector.faults
        if active:
            has_room = not alone and len(active) < self.max_at_once
            return has_room and self._is_free(fault, victims)
        if self.has_full_isr():
            return True
        if self.is_vain():
            raise WaitTimeout(f"The in-sync replicas were not full: {_BROKER_EXITED}")
        return False

    def _skip_late_steps(self, waiting: list[PendingStep]) -> None:
        """Remove the next steps while they no longer fit, or follow a skipped one."""
        while waiting:
            entry = waiting[0]
            reason = self.limits.why_too_late(entry.step, begins_pattern=entry.begins_pattern)
            if self._has_skipped_last and not entry.begins_pattern:
                reason = reason or AFTER_SKIPPED
            if reason is None:
                return
            self._skip(waiting.pop(0), reason)

    def _skip(self, entry: PendingStep, reason: str) -> None:
        self._has_skipped_last = True
        self.begun.add(entry.fault_id)
        if entry.fault_id in self.turns:
            self.turns.remove(entry.fault_id)
        self.limits.skip(entry.fault_id, entry.step, reason)

    def _own(self) -> list[Active]:
        return [entry for entry in tuple(self.injector.active) if entry.track == self.track]

    def _has_turn(self, step: PendingStep) -> bool:
        """Queue a due fault behind those of operations, and return whether it may start."""
        if self.track != "faults":
            return True
        if step.fault_id not in self.turns:
            self.turns.append(step.fault_id)
        return self.turns[0] == step.fault_id and len(self.injector.faults) < self.max_at_once

    def _shift_overlapping_steps(
        self, begun: PendingStep, waiting: Sequence[PendingStep], begin_ns: int
    ) -> None:
        """If a step started late, delay the steps planned within its hold by the same amount.

        This keeps their relative timing, such as a power loss 3 s into a partition.
        """
        step = begun.step
        (late_ns,) = [
            entry.due_ns - int((step.hold_s + step.at_s) * 1e9) - begin_ns
            for entry in tuple(self.injector.active)
            if entry.header.fault_id == begun.fault_id
        ] or [0]
        for entry in waiting:
            if entry.step.after is None and entry.step.at_s < step.at_s + step.hold_s:
                planned_ns = begin_ns + int(entry.step.at_s * 1e9)
                entry.due_ns = max(entry.due_ns, planned_ns + late_ns)

    def _listen_for_next(self, waiting: Sequence[PendingStep]) -> None:
        for entry in waiting[:1]:
            number = int(entry.attempt_of or entry.fault_id)
            follows = number == 1 or str(number - 1) in self.begun
            if entry.step.after is not None and entry.awaited is None and follows:
                entry.listening_ns = time.monotonic_ns()
                entry.awaited = self.listen(entry.step.after.event)

    def _heal_due(self) -> None:
        """Start healing the faults that are due; raise HealFailed if an earlier heal failed."""
        self._collect_heals()
        now_ns = time.monotonic_ns()
        for entry in sorted(self._own(), key=lambda entry: entry.due_ns):
            fault_id = entry.header.fault_id
            if fault_id not in self._healing and self._due_ns(entry, now_ns) <= now_ns:
                self._healing[fault_id] = self.injector.executor.submit(
                    self.injector.heal_after_hit, entry
                )

    def _collect_heals(self) -> None:
        """Note the failpoints that had no hit; raise HealFailed if a heal has failed."""
        for fault_id in [fault_id for fault_id, heal in self._healing.items() if heal.done()]:
            evidence = self._healing.pop(fault_id).result()
            if fault_id in self._failpoints and has_missed(evidence.details):
                self._missed.append(self._failpoints[fault_id])

    def _due_ns(self, entry: Active, now_ns: int) -> int:
        """Return when to heal a fault, or when to check it again.

        Healing a partition is confirmed by traffic, so it waits until the stopped brokers behind it
        are being healed. It cannot wait longer, because a broker may need its peers to start.
        """
        if entry.traits.is_operation:
            # An operation can end before its hold does.
            is_over = entry.has_ended or entry.due_ns <= now_ns
            is_due = is_over and entry.header.fault_id not in self._healing
            return now_ns if is_due else now_ns + _OPERATION_POLL_NS
        is_blocked = entry.traits.cuts_links and any(
            other is not entry
            and other.traits.may_silence
            and other.header.fault_id not in self._healing
            and not set(other.victims).isdisjoint(entry.victims)
            for other in tuple(self.injector.active)
        )
        if is_blocked or entry.header.fault_id in self._healing:
            return max(entry.due_ns, now_ns + LISTEN_EVERY_NS)
        return entry.due_ns

    def _is_free(self, fault: Fault, victims: Sequence[Broker]) -> bool:
        """Return whether the fault can be confirmed on these brokers alongside the active ones."""
        new = fault_traits(fault)
        if new.is_harmless or self.track == "dense":
            return True
        if self.limits.skips_impossible:
            cluster = self.injector.cluster
            impaired = [e.victims for e in self.injector.faults if e.traits.takes_roles]
            if new.ends_lead_by == "shutdown" and not keeps_quorum(cluster, victims, *impaired):
                return False
            if new.hits_code and not keeps_writing(cluster, *impaired):
                return False
            # Log recovery flushes everything, so there is nothing to lose until it has fetched.
            is_flushed = new.ends_lead_by == "power loss" and self._restarted.intersection(victims)
            if is_flushed and not self.has_full_isr():
                return False
        return all(
            can_overlap(entry.traits, new, shares_victim=not set(entry.victims).isdisjoint(victims))
            for entry in self.injector.faults
            # A failpoint without a hit may be waiting for this very fault.
            if not entry.traits.hits_code or entry.evidence.details.get(HIT_COUNT)
        )

    def _survives(self, fault: Fault, victims: Sequence[Broker]) -> bool:
        """Return whether the contract tolerates this fault on top of the data already destroyed.

        Destroyed replicas count until replication has filled every ISR again.
        """
        if self.destroys_at_most is None or not fault_traits(fault).destroys_data:
            return True
        if self._destroyed and len(self._destroyed.union(victims)) > self.destroys_at_most:
            is_active = any(e.traits.destroys_data for e in tuple(self.injector.active))
            if is_active or not self.has_full_isr():
                return False
            self._destroyed.clear()
        if len(self._destroyed.union(victims)) > self.destroys_at_most:
            return False
        self._destroyed.update(victims)
        return True

    def _begin(
        self, waiting: PendingStep, later: Sequence[PendingStep], stop: threading.Event
    ) -> None:
        step = waiting.step
        header = Header(
            fault_id=waiting.fault_id,
            fault=step.fault,
            target=phrase(describe(step.target)),
            at_s=step.at_s,
            hold_s=step.hold_s,
            after=waiting.awaited_json(),
            dense=step.dense,
            attempt_of=waiting.attempt_of,
        )
        try:
            victims = self._choose(waiting, stop)
        except HealFailed:
            raise
        except KafkaChaosError as error:
            late = self.limits.why_too_late(step, begins_pattern=waiting.begins_pattern)
            if late or (self.limits.skips_impossible and isinstance(error, WaitTimeout)):
                self._skip(waiting, late or NO_TARGET)
            else:
                self.injector.refuse(header, error)
            return
        finally:
            # The next step waits for an effect of this fault, so listening starts only now: events
            # during victim selection came from earlier faults.
            self.begun.add(waiting.fault_id)
            self._listen_for_next(later)
        if late := self.limits.why_too_late(step, begins_pattern=waiting.begins_pattern):
            self._skip(waiting, late)
            return
        self._has_skipped_last = False
        has_attempts_left = self.limits.skips_impossible and waiting.attempt < _ATTEMPTS
        if has_attempts_left and fault_traits(step.fault).hits_code:
            self._failpoints[waiting.fault_id] = waiting
        if fault_traits(step.fault).stops_process:
            self._restarted.update(victims)
        injecting = self.injector.executor.submit(self.injector.inject, header, victims)
        self._injecting = [injecting]
        while not injecting.done():
            self._heal_due()
            pause(_CHOOSE_EVERY_S)
        injecting.result()

    def _nothing_is_held(self) -> bool:
        """Return whether every active fault is being healed or is due to be."""
        now_ns = time.monotonic_ns()
        return all(entry.due_ns <= now_ns for entry in self.injector.faults)

    def _has_recovered(self) -> bool:
        """Return whether all faults are healed and all ISRs full; raise WaitTimeout if never."""
        self._heal_due()
        if self.injector.faults:
            return False
        if self.has_full_isr():
            self._restarted.clear()
            self._destroyed.clear()
            return True
        if self.is_vain():
            self.has_given_up = True
            raise WaitTimeout(_BROKER_EXITED)
        return False

    def _choose(self, waiting: PendingStep, stop: threading.Event) -> tuple[Broker, ...]:
        fault_id, step = waiting.fault_id, waiting.step
        if self.has_given_up:
            raise KafkaChaosError(_BROKER_EXITED)
        skips = self.limits.skips_impossible

        def within(timeout_s: float) -> float:
            left_s = self.limits.left_s(step, begins_pattern=waiting.begins_pattern)
            return max(0.0, min(timeout_s, left_s))

        starts_alone = waiting.opens or (step.after is None and self._nothing_is_held())
        if starts_alone and self.track == "faults":
            try:
                timeout_s = min(self._isr_timeout_s, _SKIPPING_FULL_ISR_S if skips else _FULL_ISR_S)
                wait_until(
                    self._has_recovered,
                    timeout_s=within(timeout_s),
                    interval_s=0.3,
                    stop=stop,
                    what="full in-sync replicas after the previous fault",
                )
            except WaitTimeout as error:
                self._isr_timeout_s = _FULL_ISR_RETRY_S
                raise WaitTimeout(f"The in-sync replicas were not full: {error}") from error
            if self.await_load:
                self.await_load(within(math.inf))
        if self.await_pause and fault_hooks(step.fault).min_gap_s:
            self.await_pause(within(math.inf))
        # A separate stream per fault, so that an extra draw does not affect other faults.
        random = Random(f"{self.seed}/{fault_id}/victims")  # noqa: S311 (a draw that its seed repeats, no secret)
        target = phrase(describe(step.target))

        def eligible_victims() -> tuple[Broker, ...]:
            # There may be no eligible broker until an active fault is healed.
            self._heal_due()
            if target_traits(step.target).follows_hit:
                victims = self.injector.last_hit()
            else:
                victims = step.target.choose(self.injector.cluster, random)
            is_free = self._is_free(step.fault, victims) and self._survives(step.fault, victims)
            return victims if is_free else ()

        now_ns = time.monotonic_ns()
        last_heal_ns = max((entry.due_ns for entry in self.injector.faults), default=now_ns)
        healing_s = max(0, last_heal_ns - now_ns) / 1e9
        return wait_until(
            eligible_victims,
            timeout_s=within(healing_s + (_SKIPPING_VICTIM_S if skips else _VICTIM_S)),
            interval_s=_CHOOSE_EVERY_S,
            stop=stop,
            what=f"an eligible target: {target}",
        )
