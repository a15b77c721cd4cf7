"""What a run folder shows about the cause of a violation. Files are read only when needed."""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property, wraps
from operator import attrgetter
from typing import Any, NamedTuple, TypeVar, cast

from harness.core.clients.library import ClientLibrary
from harness.core.op import producer_of
from harness.journals.verdict import Report, ViolationExample
from verifiers.catalogue.datasets import read_violations
from verifiers.facts.causes.run_events import LeaderChange, RunEvents
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.versions import VersionHistory, version_history

SECOND_NS = 10**9
RESPONSE_NS = 60 * SECOND_NS
"""The longest that a client waits for a response: librdkafka's `socket.timeout.ms`."""

Place = tuple[str | None, int | None]
"""A topic and a partition."""
_Lookup = TypeVar("_Lookup", bound=Callable[..., Any])
_AT = attrgetter("at_ns")


class Event(NamedTuple):
    """Something that happened in this run, such as a line of a log.

    Attributes:
        at_ns: its latest possible time on the harness's clock.
        margin_ns: how much earlier it may have been.
        node: the node on which it happened, if it concerns only one.
        text: the line, if it was logged.
        is_conclusive: false if another defect could have left the same evidence.
    """

    at_ns: int
    margin_ns: int = 0
    node: int | None = None
    text: str = ""
    is_conclusive: bool = True


@dataclass(frozen=True, eq=False)
class RunEvidence:
    """A verified run. Evidence that is missing matches nothing."""

    events: RunEvents
    report: Report
    lookups: dict[tuple[object, ...], Any] = field(default_factory=dict)

    @property
    def run(self) -> RunInput:
        return self.events.run

    @cached_property
    def client(self) -> str:
        """The kind of the client library: such as librdkafka, java, sarama or command."""
        name = self.run.info.client
        return "librdkafka" if name is None else ClientLibrary.parse(name).kind

    @cached_property
    def versions(self) -> VersionHistory:
        return version_history(self.run)

    @cached_property
    def began_ns(self) -> int:
        """When this run began. The brokers of a shared cluster have logged earlier runs too."""
        return min([self.run.origin_ns, *(phase.from_ns for phase in self.run.info.phases)])

    def violations(self, anomaly: str, *kinds: str) -> Iterator[ViolationExample]:
        """Yield every violation of these kinds of an anomaly; by default, of all kinds."""
        finding = self.report.anomalies.get(anomaly)
        for kind in finding.kinds if finding else ():
            if not kinds or kind in kinds:
                yield from read_violations(self.run.path, anomaly, kind)


def once(lookup: _Lookup) -> _Lookup:
    """Cache a function of a RunEvidence and hashable arguments, for as long as the evidence lives.

    A sign may be evaluated for millions of violations, so it must not read or scan for each.
    """

    @wraps(lookup)
    def cached(evidence: RunEvidence, *arguments: object) -> object:
        key = (lookup, *arguments)
        try:
            return evidence.lookups[key]
        except KeyError:
            return evidence.lookups.setdefault(key, lookup(evidence, *arguments))

    return cast("_Lookup", cached)


def in_order(events: Iterable[Event]) -> list[Event]:
    return sorted(events, key=_AT)


def as_events(changes: Iterable[LeaderChange]) -> list[Event]:
    """Return leader changes `in_order`, each with the interval in which it happened."""
    return in_order(
        Event(at_ns=change.at_ns, margin_ns=max(0, change.at_ns - change.after_ns))
        for change in changes
    )


def between(events: Sequence[Event], from_ns: int, to_ns: int) -> Iterator[Event]:
    """Yield the events, which must be `in_order`, that may have happened in an interval."""
    for position in range(bisect_left(events, from_ns, key=_AT), len(events)):
        event = events[position]
        if event.at_ns - event.margin_ns > to_ns:
            return
        yield event


def shortly_before(
    events: Sequence[Event], violation: ViolationExample, within_ns: int = RESPONSE_NS
) -> Iterator[Event]:
    """Yield the events that preceded a violation by at most `within_ns`."""
    if violation.time_ns is not None:
        yield from between(events, violation.time_ns - within_ns, violation.time_ns + SECOND_NS)


def first(events: Iterable[Event | None]) -> Event | None:
    return next(filter(None, events), None)


def place_of(violation: ViolationExample) -> Place:
    return violation.topic, violation.partition


def number(violation: ViolationExample, key: str) -> int | None:
    """Return an integer of a violation's detail; None if it has none."""
    text = violation.detail.get(key, "")
    return int(text) if text.isdecimal() else None


def sender(violation: ViolationExample) -> int | None:
    """Return the client that sent a violation's record, or else the violation's own client."""
    return violation.process if violation.value is None else producer_of(violation.value)
