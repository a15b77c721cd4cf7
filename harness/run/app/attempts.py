"""Decides the steps of one case: its attempts, until what it needs has happened in each part."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import count
from random import Random

from harness.core.app.case import Attempt, Case
from harness.core.app.model import EXPIRED, INPUTS_PAUSED
from harness.core.app.needs import PART, REREAD, CaseEvidence, Facts, lacking
from harness.core.app.traffic import Membership
from harness.core.cluster import Broker, Cluster
from harness.core.fault import Evidence, Fault
from harness.core.fault_hooks import fault_hooks
from harness.core.hit import has_missed
from harness.core.scenario import Step
from harness.journals.app import case_label
from harness.run.app.actions import (
    CheckTakeover,
    Freeze,
    Heal,
    HoldInputs,
    Inject,
    Report,
    Settle,
    Steps,
    Wait,
)
from harness.run.app.matching import Settled
from harness.run.app.pipeline import Pipeline
from harness.run.app.session import AppSession
from harness.run.injector import Active, Header

EFFECT_S = 45.0
"""The longest wait for a hit or an election while a fault is active, beside that for commits."""

_MISSES = 3
_COMMITS = 3
_REBALANCES = 3
"""Some programs fetch their offsets all the time, so an attempt waits for no more replays."""
_REASSIGNMENT_S = 10.0
_BACKLOG_S = 1.0


@dataclass(slots=True)
class Tried:
    """A case of the plan.

    Attributes:
        number: that of its step; 0 for each further stage.
        apps: the programs on which it is tried. It is shared if there are several.
        app: the one at which the next attempt aims, and `left` the others that still need one.
        faults: the ids of the faults that were injected for it.
        parts: the keys of `Case.by_service` that it has, or the brokers of a rolling case.
        facts: those of each attempt, and `observed` the part of them that no fault has journalled.
    """

    number: int
    step: Step
    case: Case
    apps: Sequence[AppSession]
    app: AppSession
    left: list[AppSession] = field(default_factory=list)
    faults: list[str] = field(default_factory=list)
    parts: list[str] = field(default_factory=list)
    facts: list[Facts] = field(default_factory=list)
    observed: dict[str, Facts] = field(default_factory=dict)
    is_confirmed: bool = False

    @property
    def stage(self) -> str | None:
        return None if self.apps[1:] else self.app.spec.name or None

    @property
    def label(self) -> str:
        return case_label(self.case.name, self.stage)


@dataclass(slots=True, kw_only=True)
class Attempts:
    """The attempts at the cases of one checklist.

    Attributes:
        last_id: that of the plan's last step, or of the latest further attempt.
        announce: returns the console's line for a case, given the name of its part.
        await_cluster: the steps after a heal; they return whether all ISRs are full.
        obstacle: why no further case can be tried; empty if one can.
    """

    path: Pipeline
    cluster: Cluster
    seed: int
    now_ns: Callable[[], int]
    last_id: int
    announce: Callable[[Tried, str], str]
    await_cluster: Callable[[], Steps[bool]]
    obstacle: str = ""
    _replayed_fetches: dict[str, int] = field(default_factory=dict)

    def evidence(self, tried: Tried) -> CaseEvidence:
        app = tried.app
        return CaseEvidence(
            attempts=tried.facts, commit_s=app.measured_commit_s, uses_offsets=app.uses_offsets()
        )

    def reach(self, tried: Tried, part: str, broker: Broker | None, *, is_last: bool) -> Steps[str]:
        """Repeat the attempt while it gets closer to the need; return what is lacking, or ""."""
        app, need, misses = tried.app, tried.case.need, 0
        lacks = lacking(need, self.evidence(tried), part)
        if need == "errors" and not lacks:
            return ""
        for number in count():
            if need == "no-replay" or (need, part) == ("errors", "Produce"):
                yield from self._await_replay(app)
            hangs, began_ns, attempts = (
                len(self.path.recovery.hangs),
                self.now_ns(),
                len(tried.facts),
            )
            fetches = _offset_fetches(app)
            with self.path.matching.in_attempt():
                missed = yield from self._attempt(tried, part, broker, number, began_ns)
                # A rolling restart waits for the brokers, and not for their clients.
                is_followed = broker is not None and not (is_last or missed)
                problem = yield from self.settle(tried.label, began_ns, is_followed=is_followed)
            has_started = app.instances.since_start_s() * 1e9 < self.now_ns() - began_ns
            has_fetched = _offset_fetches(app) > fetches
            if len(tried.facts) > attempts and has_fetched and not has_started:
                tried.facts[-1] = {**tried.facts[-1], REREAD: True}
                tried.observed[tried.faults[-1]] = {
                    **tried.observed[tried.faults[-1]],
                    REREAD: True,
                }
            before, lacks = lacks, lacking(need, self.evidence(tried), part)
            missed = problem or missed or next(iter(lacks), "")
            # Each hang takes --app-stuck-after, and one has decided the case.
            has_hung = len(self.path.recovery.hangs) > hangs and not app.spec.liveness_s
            is_closer = need == "errors" and bool(set(before) - set(lacks))
            misses = 0 if is_closer else misses + 1
            if not missed or problem or has_hung or misses == _MISSES or self._is_over:
                break
            if not is_closer:
                yield Report([f"case {tried.label} missed: {missed}"])
        return missed

    def _await_replay(self, app: AppSession) -> Steps[None]:
        """After a rebalance, wait until the program has passed the inputs that it reads again.

        An error that hit only their repeated outputs would lose nothing, whatever the program did.
        """
        if app.spec.queries:
            return
        for _ in range(_REBALANCES):
            fetches = _offset_fetches(app)
            if fetches == self._replayed_fetches.get(app.spec.name, 0):
                return
            self._replayed_fetches[app.spec.name] = fetches
            has_passed = partial(_has_processed, app, self.now_ns())
            yield Wait(has_passed, EFFECT_S, "the program to pass the inputs that it reads again")

    def inject(
        self, tried: Tried, fault: Fault, victims: Sequence[Broker], part: str = ""
    ) -> Steps[Active | None]:
        """The first fault of a case has the id of its step. Further ones follow the plan's last."""
        is_further = bool(tried.faults) or not tried.number
        self.last_id += is_further
        tried.faults.append(str(self.last_id if is_further else tried.number))
        header = Header(
            fault_id=tried.faults[-1],
            fault=fault,
            target=tried.label,
            at_s=0,
            hold_s=tried.step.hold_s,
            stage=tried.app.spec.name,
        )
        is_known = tried.case.is_first and is_further
        if not (is_known or any(facts[PART] == part for facts in tried.facts)):
            yield Report([self.announce(tried, part)])
        active: Active | None = yield Inject(header, victims)
        return active

    def heal(self, tried: Tried, active: Active, observed: Facts) -> Steps[str]:
        """Heal a fault, and keep the facts of its attempt; return why it was missed, or ""."""
        healed: Evidence = yield Heal(active)
        tried.observed[active.header.fault_id] = observed
        tried.facts.append({**active.evidence.details, **healed.details, **observed})
        unconfirmed = [each for each in (active.evidence, healed) if not each.observed]
        tried.is_confirmed |= not unconfirmed
        # The need says whether any error fits these requests.
        if not unconfirmed or (tried.case.need == "errors" and has_missed(unconfirmed[0].details)):
            return ""
        return f"its fault was not confirmed; {unconfirmed[0].question}".rstrip("; ")

    def settle(self, after: str, began_ns: int, *, is_followed: bool = False) -> Steps[str]:
        """Wait for the cluster and the program; return why the case has no result, or ""."""
        if self._is_over:
            return ""
        if not (yield from self.await_cluster()):
            self.obstacle = f"the cluster did not recover after {after}"
            return ""
        return self.take(after, (yield Settle(began_ns, is_followed)))

    def take(self, after: str, settled: Settled) -> str:
        if settled.is_stuck and not self.path.stop.is_set():
            self.obstacle = f"the program did not catch up after {after}"
        return settled.problem

    @property
    def _is_over(self) -> bool:
        return bool(self.obstacle) or self.path.stop.is_set()

    def _attempt(
        self, tried: Tried, part: str, broker: Broker | None, number: int, began_ns: int
    ) -> Steps[str]:
        """Inject, hold and heal the fault; return why the case was missed, or ""."""
        app, case, members = tried.app, tried.case, Membership()
        if case.needs_members:
            yield Wait(app.have_joined, EFFECT_S, "the instances to join their group")
            yield Wait(lambda: app.membership().is_stable, EFFECT_S, "the end of a rebalance")
            members = app.membership()
        if not (victims := (broker,) if broker else self._victims(tried, number)):
            return "no broker had that role"
        fault, before, begin_ns = (
            case.adapt(case.narrow(tried.step.fault, tried.facts), app, number),
            app.traffic(),
            self.now_ns(),
        )
        others = {
            each: each.traffic()
            for each in tried.left
            if not case.candidates or {*victims} <= {*case.candidates(each, self.cluster)}
        }
        if (active := (yield from self._inject_with_backlog(tried, fault, victims, part))) is None:
            return "its fault failed"
        injected = {each: each.traffic() for each in others}
        hits = fault_hooks(fault).hits
        attempt = Attempt(
            app=app,
            cluster=self.cluster,
            victims=victims,
            part=part,
            members=members,
            before=before,
            injected=app.traffic(),
            details=active.evidence.details,
            injection_s=(self.now_ns() - begin_ns) / 1e9,
            now_ns=self.now_ns,
            hits=partial(hits, active.cluster, victims) if hits else tuple,
        )
        observed = yield from self._hold(tried, attempt, has_hits=hits is not None)
        served = [
            each
            for each in others
            if _has_served(
                case, replace(attempt, app=each, before=others[each], injected=injected[each])
            )
        ]
        problem = yield from self._check_progress(case, attempt, began_ns)
        missed = (yield from self.heal(tried, active, {PART: part, **observed})) or problem
        tried.left = [each for each in tried.left if missed or each not in served]
        return missed

    def _inject_with_backlog(
        self, tried: Tried, fault: Fault, victims: Sequence[Broker], part: str
    ) -> Steps[Active | None]:
        """A leader that is cut off blocks the first stage, so the others would write nothing."""
        later = [each for each in (tried.app, *tried.left) if each.spec.upstream]
        if not later or tried.case.need != "new-leader" or fault_hooks(fault).uses_aliases:
            return (yield from self.inject(tried, fault, victims, part))
        yield Freeze(later, is_on=True)
        yield Wait(bool, _BACKLOG_S, "a backlog of each stage")
        active = yield from self.inject(tried, fault, victims, part)
        yield Freeze(later, is_on=False)
        return active

    def _victims(self, tried: Tried, number: int) -> tuple[Broker, ...]:
        if tried.case.candidates:
            candidates = tried.case.candidates(tried.app, self.cluster)
            return tuple(candidates[number % len(candidates) :][:1] if candidates else ())
        random = Random(f"{self.seed}/{tried.case.name}/{number}")  # noqa: S311 (seeded)
        return tried.step.target.choose(self.cluster, random)

    def _hold(self, tried: Tried, attempt: Attempt, *, has_hits: bool) -> Steps[Facts]:
        """Wait for the effect of a fault, and for its hold. Hold the inputs back once it has hit.

        If nothing shows that moment, they stop in the middle of the hold.
        """
        case, half_s = tried.case, tried.step.hold_s / 2

        def has_hit() -> bool:
            return case.has_hit(attempt) if case.has_hit else bool(attempt.hits())

        def has_effect() -> bool:
            is_met = not has_hits or case.need == "errors" or bool(attempt.hits())
            return is_met and case.until(attempt)

        limit_s = EFFECT_S + _COMMITS * (tried.app.commit_s or 0)
        effect = Wait(has_effect, limit_s, f"the effect of the case {case.name}")
        if has_hits or case.has_hit:
            first = partial(_either, has_hit, has_effect)
            has_begun = yield replace(effect, until=first, poll_s=self.path.matching.hit_poll_s)
            if has_hit():
                yield HoldInputs()
            effect = replace(effect, limit_s=limit_s * has_begun)
        yield effect
        achieved = case.during(attempt)
        rest = Wait(partial(case.is_over, attempt), half_s, f"the end of the case {case.name}")
        yield rest
        if INPUTS_PAUSED not in attempt.details or EXPIRED in attempt.details:
            yield HoldInputs()
        yield rest
        return {**achieved, **case.observe(attempt)}

    def _check_progress(self, case: Case, attempt: Attempt, began_ns: int) -> Steps[str]:
        """Look for a hang that the rebalance after the heal would end; return a problem, or ""."""
        if case.progress_check == "always":
            problem = yield from self.settle(case.name, began_ns)
            yield HoldInputs()
            return problem
        if case.progress_check and len(attempt.members.members) > 1:
            is_reassigned = partial(_is_reassigned, attempt)
            if (yield Wait(is_reassigned, _REASSIGNMENT_S, "the group to rebalance")):
                yield CheckTakeover()
        return ""


def _offset_fetches(app: AppSession) -> int:
    """A member fetches its offsets after each rebalance that gives it partitions."""
    return app.traffic().requests.get("OffsetFetch", 0)


def _has_processed(app: AppSession, since_ns: int) -> bool:
    return all(app.ledger.processed_since(since_ns))


def _has_served(case: Case, attempt: Attempt) -> bool:
    """Return whether a fault on the brokers has given a further stage what the case needs."""
    return not lacking(case.need, CaseEvidence(attempts=[{PART: "", **case.observe(attempt)}]))


def _either(first: Callable[[], bool], second: Callable[[], bool]) -> bool:
    return first() or second()


def _is_reassigned(attempt: Attempt) -> bool:
    """Return whether a member has left, and the others have all the partitions."""
    before, now = attempt.members.members, attempt.app.membership()
    had, have = (frozenset[object]().union(*each.values()) for each in (before, now.members))
    return now.is_stable and bool(before.keys() - now.members.keys()) and bool(had) and had <= have
