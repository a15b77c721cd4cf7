"""The events to which the violations of a user's application are attributed."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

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
_VERBS = {
    "app_kill": "killed",
    "app_stop": "stopped",
    "app_pause": "frozen",
    "app_wipe": "killed and lost its state",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Suspect:
    """A fault that can be named as the nearest one to a violation.

    Attributes:
        text: a clause, such as "instance 1 was killed at 31.2 s (fault 3)".
        at_ns: when it took effect. It was active from `from_ns` to `to_ns`.
        handicap_ns: added to its distance, so that a fault on the program wins a close call.
    """

    fault_id: str
    text: str
    at_ns: int
    from_ns: int
    to_ns: int
    handicap_ns: int


def suspects(events: RunEvents, app: AppRecord) -> list[Suspect]:
    """Return every fault that was injected."""
    return [
        Suspect(
            fault_id=fault.id,
            text=_text(fault, at(events, app.hit_ns(fault))),
            at_ns=app.hit_ns(fault),
            from_ns=fault.decided_ns,
            to_ns=min(fault.end_ns, END_NS),
            handicap_ns=0 if fault.traits.hits_app else 2 * S if fault.traits.hits_requests else S,
        )
        for fault in events.run.decided_faults
        if fault.injected_ns is not None
    ]


def _text(fault: RecordedFault, when: str) -> str:
    if not fault.instances:
        return f"{fault_text(fault.name, fault.id, sorted(fault.victims))} began at {when}"
    is_join = fault.parameters.get("change") == "join"
    verb = _VERBS.get(fault.name, "added" if is_join else "removed")
    *others, last = map(str, fault.instances)
    who = f"instances {', '.join(others)} and {last} were" if others else f"instance {last} was"
    after = "".join(f", just after {hit.details.get('api')}" for hit in fault.hits[:1])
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
