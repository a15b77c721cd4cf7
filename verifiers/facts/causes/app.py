"""The events to which the violations of a user's application are attributed."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from harness.core.app.dependencies import DUMPED_NS, KILLED_SERVICE
from harness.journals.app import InstanceChange
from harness.journals.faults import RecordedFault
from harness.journals.reasons import fault_text
from verifiers.facts.causes.loss_causes import destroyed_copies
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import END_NS, CauseWindow, S, at, later
from verifiers.oracle.causes import Cause
from verifiers.run_folder.app import AppRecord

_LOSSES = (Cause.UNCLEAN_ELECTION, Cause.COPIES_DESTROYED, Cause.BELOW_MIN_ISR)
_AFTER_LOSS_NS = 30 * S
"""How long a deposed leader may acknowledge records, or a client need to notice a truncation."""
_VERBS = {"paused": "frozen", "started": "added"}
_SIGKILL_EXIT = 137


@dataclass(frozen=True, slots=True, kw_only=True)
class Suspect:
    """A fault that can be named as the nearest one to a violation.

    Attributes:
        text: a clause, such as "instance 1 was killed at 31.2 s (fault 3)".
        at_ns: when it took effect. It was active from `from_ns` to `to_ns`.
        handicap_ns: added to its distance, so that a fault on the program wins a close call.
        is_case: it stands for a case of the checklist, and the interval is exactly that case's.
    """

    fault_id: str
    text: str
    at_ns: int
    from_ns: int
    to_ns: int
    handicap_ns: int
    is_case: bool = False


def suspects(events: RunEvents, app: AppRecord) -> list[Suspect]:
    """Return every fault that was injected or, for a case of the checklist, its first one."""
    faults = [
        Suspect(
            fault_id=fault.id,
            text=_text(fault, app.first_change(fault), at(events, app.hit_ns(fault))),
            at_ns=app.hit_ns(fault),
            from_ns=fault.decided_ns,
            to_ns=min(fault.end_ns, END_NS),
            handicap_ns=0 if fault.traits.hits_app else 2 * S if fault.traits.hits_requests else S,
        )
        for fault in events.run.decided_faults
        if fault.injected_ns is not None
    ]
    of_cases = {fault_id for case in app.cases for fault_id in case.faults}
    others = [fault for fault in faults if fault.fault_id not in of_cases]
    tried = [
        (c, own[0]) for c in app.cases if (own := [f for f in faults if f.fault_id in c.faults])
    ]
    last_ns = app.cases[-1].time_ns if others and app.cases else END_NS
    ends_ns = [*(case.from_ns for case, _ in tried[1:]), last_ns]
    return others + [
        replace(
            fault,
            from_ns=case.from_ns,
            handicap_ns=0,
            is_case=True,
            to_ns=app.calm_ns[0] if case is app.first_case else end_ns,
        )
        for (case, fault), end_ns in zip(tried, ends_ns, strict=False)
    ]


def own_stops(events: RunEvents, app: AppRecord) -> list[tuple[int, str]]:
    """Return when the run stopped an instance to "heal" a fault, or to "restart" a hung one."""
    exits_ns = [each.time_ns for each in app.changes if each.event == "exited" and each.is_expected]
    heals = [
        (exit_ns, "heal")
        for fault in events.run.decided_faults
        if fault.instances and fault.injected_ns and fault.is_healed
        for exit_ns in exits_ns
        if fault.injected_ns < exit_ns <= fault.end_ns
    ]
    return sorted([*heals, *((hang.time_ns, "restart") for hang in app.hangs)])


def _text(fault: RecordedFault, change: InstanceChange | None, when: str) -> str:
    if change is None:
        return f"{fault_text(fault.name, fault.id, sorted(fault.victims))} began at {when}"
    verb = _VERBS.get(change.event, "killed" if change.exit_code == _SIGKILL_EXIT else "stopped")
    verb += " and lost its state" if fault.details("inject").get("removed") else ""
    *others, last = map(str, fault.instances)
    who = f"instances {', '.join(others)} and {last} were" if others else f"instance {last} was"
    who = who.replace(" w", f" of {change.stage} w") if change.stage else who
    side = "before" if fault.parameters.get("before") not in (None, "Produce") else "after"
    after = "".join(f", just {side} {hit.details.get('api')}" for hit in fault.hits[:1])
    if fault.details("inject").get("delayed"):
        after += ", while its Produce requests were held back"
    return f"{who} {verb} at {when}{after} (fault {fault.id})"


def kafka_losses(events: RunEvents, windows: Sequence[CauseWindow]) -> Iterator[CauseWindow]:
    """Yield the events in which Kafka may have lost committed records of any topic.

    The program may keep offsets and state in topics of its own, so such an event may affect every
    input that was sent until then. `windows` are the run's other windows.
    """
    if events.run.app is None:
        return

    def window(text: str, at_ns: int) -> CauseWindow:
        to_ns = later(at_ns, _AFTER_LOSS_NS)
        return CauseWindow(cause=Cause.KAFKA_LOSS, text=text, at_ns=at_ns, from_ns=0, to_ns=to_ns)

    for known in windows:
        if known.cause in _LOSSES:
            until_ns = max(known.to_ns, known.settled_ns or 0)
            yield replace(known, cause=Cause.KAFKA_LOSS, tp=None, from_ns=0, to_ns=until_ns)
    # After a crash that destroys nothing, the last known leader has every committed record.
    may_lack = events.run.contract.unclean_election or any(cut.cause for _, cut in events.cuts)
    for change in events.unclean_elections:
        if change.before.isr or may_lack:
            text = (
                f"broker {change.after.leader} was elected leader of {change.where} from outside "
                f"the ISR at {at(events, change.at_ns)}"
            )
            yield window(text, change.at_ns)
    for row in destroyed_copies(events, {topic for topic, _ in events.timeline.states}):
        yield window(row["words"], row["at_ns"])


def killed_services(events: RunEvents) -> Iterator[CauseWindow]:
    """Yield each kill of a dependency, and the time after it, in which it may lack its data.

    The store can have lost only the rows that the dump just before the kill still had.
    """
    for fault in events.run.decided_faults:
        if fault.injected_ns and (service := fault.details("inject").get(KILLED_SERVICE)):
            kill = CauseWindow(
                cause=Cause.SERVICE_KILL,
                text=f"{service} was killed at {at(events, fault.injected_ns)} (fault {fault.id})",
                at_ns=fault.decided_ns,
                from_ns=fault.decided_ns,
                to_ns=fault.injected_ns,
            )
            yield from (kill, replace(kill, cause=Cause.SERVICE_RESTART, to_ns=END_NS))
            if dumped_ns := fault.details("inject").get(DUMPED_NS):
                yield replace(kill, cause=Cause.STORE_LOSS, from_ns=dumped_ns)
