"""The voters that can have committed an offset of the metadata log (KIP-853)."""

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass
from operator import attrgetter

from harness.journals.clock import Span
from harness.journals.faults import FOR_EVER_NS
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.timeline.metadata_log import VoterSet
from verifiers.facts.timeline.partition_states import clock_of_log


@dataclass(frozen=True, slots=True, kw_only=True)
class Voters:
    """The voters from `offset` on. No leader can have used them before `after_ns`."""

    nodes: frozenset[int]
    offset: int = -1
    after_ns: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Electorate:
    """`sets` are in the order of the log. `replaced` has when a node had a new, partial log."""

    sets: Sequence[Voters]
    replaced: Sequence[tuple[int, Span]] = ()

    @classmethod
    def of(cls, events: RunEvents) -> "Electorate":
        recorded = events.timeline.log.voter_sets if events.timeline.log else ()
        return cls(
            sets=[Voters(nodes=events.controllers), *(_timed(each, events) for each in recorded)],
            replaced=[
                (node, (fault.decided_ns, fault.end_ns))
                for fault in events.run.decided_faults
                if fault.traits.replaces_metadata
                for node in fault.victims
            ],
        )

    @property
    def nodes(self) -> frozenset[int]:
        return frozenset[int]().union(*(each.nodes for each in self.sets))

    def committing(self, watermark: int, by_ns: int) -> list[frozenset[int]]:
        """Return the sets of which one must have had a majority for a high watermark.

        A leader counts the voters of its last record about them. That may be above the high
        watermark, but only one such record can be uncommitted at a time.
        """
        place = bisect_left(self.sets, watermark, key=attrgetter("offset"))
        following = [each for each in self.sets[place : place + 1] if each.after_ns <= by_ns]
        return [each.nodes for each in (self.sets[max(0, place - 1)], *following)]

    def may_have_forgotten(self, node: int, since_ns: int, until_ns: int) -> bool:
        return any(
            node == victim and from_ns <= until_ns and since_ns <= to_ns
            for victim, (from_ns, to_ns) in self.replaced
        )


def _timed(voters: VoterSet, events: RunEvents) -> Voters:
    """An earlier attempt of the same request may have been appended, used and truncated."""
    timeline = events.timeline
    span = timeline.log and clock_of_log(timeline.log, timeline.clock).span_ns(voters.at_ms)
    logged_ns = span[0] if span else 0
    requests_ns = (
        each.requested_ns
        for each in events.run.changes
        if each.change.kind == "voter" and logged_ns <= (each.completed_ns or FOR_EVER_NS)
    )
    after_ns = min([logged_ns, *requests_ns])
    return Voters(nodes=voters.nodes, offset=voters.offset, after_ns=after_ns)
