"""What was certainly committed in one partition at each time, and what each replica had.

A record is committed once a leader's high watermark has passed it, even if that leader has been
deposed. An unclean election, or a leader whose data a fault has destroyed, may discard committed
records. It begins a new *lineage*, which owes nothing to the earlier ones.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import pairwise
from operator import attrgetter, itemgetter

from harness.journals.faults import FOR_EVER_NS
from harness.journals.replica_states import ReplicaState
from verifiers.facts.causes.intervals import Intervals
from verifiers.facts.causes.run_events import is_unclean
from verifiers.facts.invariants.findings import Step, reading_step
from verifiers.facts.timeline.partition_states import CommittedState
from verifiers.run_folder.folder import TopicPartition

_REACHED, _LAST = attrgetter("reached_ns"), attrgetter("last_ns")


@dataclass(frozen=True, slots=True, kw_only=True)
class Damage:
    """A broker may have lost records to a fault from `at_ns` on. It was down until `back_ns`.

    If the fault stopped it, it had registered with the controller again by `registered_ns`.
    """

    broker: int
    at_ns: int
    back_ns: int
    registered_ns: int = 0


@dataclass(frozen=True, kw_only=True)
class PartitionHistory:
    """`readings` are by broker, and like `states` in the order of time."""

    tp: TopicPartition
    readings: Mapping[int, Sequence[ReplicaState]]
    states: Sequence[CommittedState] = ()
    damage: Sequence[Damage] = ()

    def before(self, broker: int, time_ns: int) -> ReplicaState | None:
        """Return the last values that a replica had certainly reached by a time."""
        own = self.readings.get(broker, ())
        place = bisect_right(own, time_ns, key=_REACHED)
        return own[place - 1] if place else None

    def since(self, broker: int, time_ns: int) -> Iterator[ReplicaState]:
        """Yield the values that a replica certainly had at or after a time."""
        own = self.readings.get(broker, ())
        return (own[n] for n in range(bisect_left(own, time_ns, key=_LAST), len(own)))

    def states_before(self, time_ns: int) -> Iterator[CommittedState]:
        """Yield the states that may have begun by a time, the latest first."""
        count = bisect_right(self.states, time_ns, key=attrgetter("after_ns"))
        return (self.states[n] for n in reversed(range(count)))

    def written_ns(self, offset: int, since_ns: int) -> int | None:
        """Return when a replica certainly had an offset that was appended after `since_ns`."""
        later = (
            (r for r in self.since(node, since_ns) if r.end > offset) for node in self.readings
        )
        firsts = filter(None, (next(readings, None) for readings in later))
        return min(
            (each.reached_ns for each in firsts if each.reached_ns >= since_ns), default=None
        )

    def snapshot(self, time_ns: int, *shown: ReplicaState) -> Iterator[Step]:
        """Yield the latest reading of each replica besides those that are shown."""
        for broker in sorted(self.readings.keys() - {each.broker for each in shown}):
            if reading := self.before(broker, time_ns):
                yield reading_step(reading, min(reading.last_ns, time_ns))

    def committed(self, epoch: int, time_ns: int) -> ReplicaState | None:
        """Return the highest high watermark until a time that a leader epoch must preserve."""
        rises = self._rises.get(self.lineage(epoch), [])
        place = bisect_right(rises, time_ns, key=_REACHED)
        return rises[place - 1] if place else None

    def before_damage(self) -> Iterator[tuple[int, "PartitionHistory"]]:
        """Yield the time of each damage that discards an epoch under way, and the history until it.

        What that epoch had committed was owed until then. Each history's readings begin where those
        of the previous one end, and its states when the partition had last recovered before that.
        """
        times_ns = {each.at_ns for each, state in self._damaged_leads if state.from_ns < each.at_ns}
        for from_ns, to_ns in pairwise([0, *sorted(times_ns)]):
            readings = {
                node: own[
                    bisect_left(own, from_ns, key=_LAST) : bisect_left(own, to_ns, key=_REACHED)
                ]
                for node, own in self.readings.items()
            }
            states, since_ns = list[CommittedState](), -FOR_EVER_NS
            for state in self.states_before(to_ns):
                states.append(replace(state, to_ns=min(state.to_ns, to_ns)))
                if state.to_ns < from_ns and self._is_recovered(state):
                    since_ns = state.from_ns
                    break
            damage = [each for each in self.damage if since_ns <= each.at_ns < to_ns]
            yield to_ns, replace(self, readings=readings, states=states[::-1], damage=damage)

    def _is_recovered(self, state: CommittedState) -> bool:
        """Return whether every replica is in sync and repaired when a state begins."""
        return all(
            broker in state.isr
            and not self.is_damaged(broker, state.from_ns)
            and not self.is_unregistered(broker, state.from_ns)
            for broker in {*state.replicas, *state.isr}
        )

    def lineage(self, epoch: int) -> int:
        return bisect_right(self._first_epochs, epoch)

    def is_damaged(self, broker: int, time_ns: int) -> bool:
        """Return whether a fault has hit a replica's data since it last joined the ISR."""
        spans = self._damaged_spans.get(broker, [])
        place = bisect_right(spans, time_ns, key=itemgetter(0))
        return place > 0 and time_ns < spans[place - 1][1]

    def is_unregistered(self, broker: int, time_ns: int) -> bool:
        """Return whether a broker may not have registered since a fault hit its data."""
        return any(each.broker == broker for each in self._unregistered.at(time_ns))

    @cached_property
    def _unregistered(self) -> Intervals[Damage]:
        return Intervals(self.damage, lambda each: (each.at_ns, each.registered_ns - 1))

    @cached_property
    def _damaged_spans(self) -> dict[int, list[tuple[int, int]]]:
        """By broker, the time of each damage, and the latest repair of it and the earlier ones."""
        spans: dict[int, list[tuple[int, int]]] = {}
        for damage, end_ns in sorted(self._damaged, key=lambda each: each[0].at_ns):
            own = spans.setdefault(damage.broker, [])
            own.append((damage.at_ns, max(end_ns, own[-1][1] if own else end_ns)))
        return spans

    @cached_property
    def _damaged(self) -> list[tuple[Damage, int]]:
        joins: dict[int, list[CommittedState]] = defaultdict(list)
        for before, after in pairwise(self.states if self.damage else ()):
            for broker in set(after.isr).difference((*before.isr, after.leader)):
                joins[broker].append(after)

        def repaired_ns(damage: Damage) -> int:
            own = joins[damage.broker]
            place = bisect_left(own, damage.back_ns, key=attrgetter("after_ns"))
            return own[place].from_ns if place < len(own) else FOR_EVER_NS

        return [(each, repaired_ns(each)) for each in self.damage]

    @cached_property
    def _damaged_leads(self) -> list[tuple[Damage, CommittedState]]:
        """The first state in which each damaged replica can have led without a repair."""
        ends_ns = [*(state.from_ns for state in self.states[1:]), FOR_EVER_NS]
        states = Intervals(
            zip(self.states, ends_ns, strict=False), lambda each: (each[0].after_ns, each[1])
        )
        leads = []
        for damage, repaired_ns in self._damaged:
            unrepaired = states.during(damage.back_ns + 1, repaired_ns - 1)
            if own := [state for state, _ in unrepaired if state.leader == damage.broker]:
                # It may lose the leadership again before it has finished starting.
                leads += [(damage, state) for state in self._until_seen_leading(own, damage)]
        return leads

    def _until_seen_leading(
        self, states: list[CommittedState], damage: Damage
    ) -> Iterator[CommittedState]:
        # While it catches up with the metadata, it may act as the leader of an older epoch.
        epochs, later = {s.leader_epoch for s in states}, self.since(damage.broker, damage.back_ns)
        seen = next((each for each in later if each.isr and each.epoch in epochs), None)
        return (state for state in states if seen is None or state.leader_epoch <= seen.epoch)

    @cached_property
    def _first_epochs(self) -> list[int]:
        """The epochs that begin a lineage. A change that was not recorded may have been unclean."""
        unclean = {
            epoch
            for before, after in pairwise(self.states)
            if is_unclean(before, after) or not before.joins_next
            for epoch in range(before.leader_epoch + 1, after.leader_epoch + 1)
        }
        return sorted(unclean | {state.leader_epoch for _, state in self._damaged_leads})

    @cached_property
    def _rises(self) -> dict[int, list[ReplicaState]]:
        leaders = {state.leader_epoch: state.leader for state in self.states}
        # A leader that restarts within its epoch may have lost what it committed before.
        valid_from_ns = {state.leader_epoch: each.back_ns for each, state in self._damaged_leads}
        readings = (each for own in self.readings.values() for each in own if each.isr)
        rises: dict[int, list[ReplicaState]] = {}
        for reading in sorted(readings, key=_REACHED):
            is_valid = reading.first_ns >= valid_from_ns.get(reading.epoch, 0)
            if is_valid and leaders.get(reading.epoch) == reading.broker:
                own = rises.setdefault(self.lineage(reading.epoch), [])
                if reading.watermark > (own[-1].watermark if own else 0):
                    own.append(reading)
        return rises
