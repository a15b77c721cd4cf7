"""What the clients did after each error that `error_sweep` returned."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from harness.core.hit import UNREACHED, Hit
from harness.journals.verdict import ERROR_OUTCOMES, AnomalyFinding, ErrorCell, ViolationExample
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.timeline.late_requests import sender_of
from verifiers.facts.timeline.returned_errors import STOP_NS, returned_errors

_HANGS = ("app-stuck", "group-stuck", "client-stuck")

_Moment = tuple[int | None, int]
"""A process, or None for the user's program, and a time."""


def error_table(events: RunEvents, findings: Mapping[str, AnomalyFinding]) -> tuple[ErrorCell, ...]:
    """Return a cell for each error that a request could have got, with its worst outcome."""
    faults = events.run.decided_faults
    returned = returned_errors(faults)
    hits = [hit for _, hit in returned]
    outcomes: dict[tuple[str, str, bool, str], list[str]] = {
        _key(cell): [] for fault in faults for cell in fault.details("heal").get(UNREACHED, ())
    }
    stopped = _preceding(hits, _stops(events)) if hits else set()
    failures = _forbidden(findings, "client-gave-up")
    failed = _preceding(hits, ((each.process, each.time_ns or 0) for each in failures))
    hangs = [each for name in _HANGS for each in _forbidden(findings, name)]
    for number, (fault, hit) in enumerate(returned):
        has_continued = "continued_ns" in hit.details
        # The hang of a program names its fault.
        is_hung = any(
            (hang.process, hang.detail.get("fault_id", fault.id)) == (sender_of(hit), fault.id)
            and hit.at_ns < (hang.time_ns or 0)
            for hang in hangs
        )
        if number in failed or (is_hung and not has_continued and number not in stopped):
            outcome = "failed"
        else:
            outcome = "stopped" if number in stopped else "went on" if has_continued else "not seen"
        outcomes.setdefault(_key(hit.details), []).append(outcome)
    return tuple(
        ErrorCell(
            api=api,
            error=error,
            is_performed=is_performed,
            kind=kind,
            count=len(own),
            outcome=min(own, key=ERROR_OUTCOMES.index, default="not reached"),
        )
        for (api, error, is_performed, kind), own in sorted(outcomes.items())
    )


def _key(cell: Mapping[str, Any]) -> tuple[str, str, bool, str]:
    return cell["api"], cell["error"], cell["is_performed"], cell["kind"]


def _stops(events: RunEvents) -> list[_Moment]:
    if app := events.run.app:
        exits = (each for each in app.changes if each.event == "exited" and not each.is_expected)
        return [(None, each.time_ns) for each in exits]
    return [(event["process"], event["time_ns"]) for event in events.events_of("fatal")]


def _forbidden(findings: Mapping[str, AnomalyFinding], name: str) -> Iterator[ViolationExample]:
    for example in findings[name].examples if name in findings else ():
        if findings[name].forbids(example.kind, example.cause_code):
            yield example


def _preceding(hits: Sequence[Hit], moments: Iterable[_Moment]) -> set[int]:
    """Return the index of the last error that each client got shortly before its moment.

    The instances of a program share their errors, so those that one has survived come second.
    """
    numbers = set[int]()
    for process, time_ns in moments:
        recent = [
            (process is None and hit.details.get("continued_ns", time_ns) >= time_ns, number)
            for number, hit in enumerate(hits)
            if sender_of(hit) == process and 0 <= time_ns - hit.details["hit_ns"] <= STOP_NS
        ]
        numbers |= {max(recent)[1]} if recent else set()
    return numbers
