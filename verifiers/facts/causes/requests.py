"""The windows of request faults, from the hits that the proxy journalled."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from harness.core.hit import HIT_COUNT, Hit
from harness.core.support.grouping import by_key
from harness.journals.faults import RecordedFault
from harness.journals.reasons import fault_text
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import RECONNECT_NS, CauseWindow, S, at, fault_window
from verifiers.facts.timeline.late_requests import is_of_producer, sender_of
from verifiers.oracle.causes import Cause

_GROUP_APIS = frozenset(
    {
        "FindCoordinator",
        "JoinGroup",
        "SyncGroup",
        "Heartbeat",
        "LeaveGroup",
        "ConsumerGroupHeartbeat",
        "OffsetCommit",
        "OffsetFetch",
    }
)
_SHARE_APIS = frozenset({"ShareFetch", "ShareAcknowledge", "ShareGroupHeartbeat", "Metadata"})
_PRODUCE_APIS = frozenset({"Produce", "Metadata"})
"""The requests that share a connection. Whatever happens to one affects the others."""

_TIMES = ("hit_ns", "delivered_ns", "answered_ns", "abandoned_ns", "reconnected_ns")
_REACTION_NS = S
"""The time that a broker gets to notice a closed connection, or a client to act on a response."""
_ANY_NUMBER = 1000


def request_hits(events: RunEvents, session_ns: int) -> Iterator[CauseWindow]:
    """Yield a window for the hits of each fault on each client.

    `session_ns` is the session timeout of the run's consumer group, which a hit can let expire.
    """
    for fault in events.run.decided_faults:
        if not fault.traits.hits_requests:
            continue
        if not fault.traits.cuts_clients:
            # A send waits for replication, so it can time out.
            yield from _windows(events, fault, Cause.PRODUCE_HIT, None, _REACTION_NS)
            continue
        yield from _windows(events, fault, Cause.PRODUCE_HIT, _PRODUCE_APIS, _REACTION_NS)
        yield from _windows(events, fault, Cause.GROUP_HIT, _GROUP_APIS, _REACTION_NS + session_ns)
        yield from _windows(events, fault, Cause.SHARE_HIT, _SHARE_APIS, _REACTION_NS)


def _windows(
    events: RunEvents,
    fault: RecordedFault,
    cause: Cause,
    apis: frozenset[str] | None,
    aftermath_ns: int,
) -> Iterator[CauseWindow]:
    def is_relevant(api: object) -> bool:
        return apis is None or api is None or api in apis

    journalled = fault.hits
    counted = {**fault.details("inject"), **fault.details("heal")}.get(HIT_COUNT)
    if counted is None or counted > len(journalled):
        # The journal is missing or full.
        if is_relevant(fault.parameters.get("api")):
            window = fault_window(events, cause, fault, RECONNECT_NS + aftermath_ns)
            yield replace(window, attempts=_ANY_NUMBER, is_certain=bool(journalled))
        return
    hits = [hit for hit in journalled if is_relevant(hit.details.get("api"))]
    if cause is Cause.SHARE_HIT:
        members = events.run.sharing
        hits = [hit for hit in hits if _attempts(hit) and sender_of(hit) in (None, *members)]
    if cause is Cause.GROUP_HIT:
        # A reset connection names no request, but a producer has none to a group's coordinator.
        hits = [hit for hit in hits if not is_of_producer(hit)]
    for process, own in by_key(hits, sender_of).items():
        yield _window(events, fault, cause, own, aftermath_ns, process=process)


def _window(
    events: RunEvents,
    fault: RecordedFault,
    cause: Cause,
    hits: Sequence[Hit],
    aftermath_ns: int,
    *,
    process: int | None,
) -> CauseWindow:
    times_ns = [hit.details.get(name, hit.at_ns) for hit in hits for name in _TIMES]
    error_ns = max(hit.error_ns for hit in hits)
    from_ns = min(times_ns) - error_ns
    more = f" and {len(hits) - 1:,} more" if len(hits) > 1 else ""
    name = fault_text(fault.name, fault.id)
    return CauseWindow(
        cause=cause,
        text=f"{hits[0].what} at {at(events, from_ns)}{more}, by {name}",
        at_ns=from_ns,
        from_ns=from_ns,
        to_ns=max(times_ns) + error_ns + aftermath_ns,
        process=process,
        attempts=sum(map(_attempts, hits)),
    )


def _attempts(hit: Hit) -> int:
    """Return how many delivery attempts of one record a hit can use up unseen."""
    effect = hit.details.get("effect")
    if effect == "delay":
        # The member receives a delayed response, unless it has disconnected.
        return int("delivered_ns" not in hit.details)
    # A held request is served after the response in flight was lost with the connection.
    return 2 if effect == "hold" else 1
