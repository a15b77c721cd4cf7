"""Converts times on the brokers' clock to bounds on the harness's monotonic clock.

A broker's clock may be wrong, so the two are never compared directly. The harness reads it between
two readings of its own clock. These samples give any other broker time an earliest and a latest
time on the harness's clock. A fault that shifts a node's clock widens these bounds, as does a step
of the machine's clock, and the order of a log narrows them again.
"""

import math
from collections import deque
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise
from operator import attrgetter

from harness.journals.clock import (
    NEAREST_SAMPLES,
    UNSAMPLED_NS,
    EngineClock,
    Reading,
    Span,
    span_by,
)
from harness.journals.faults import FOR_EVER_NS, RecordedFault
from harness.journals.machine import ClockStep, clock_step
from harness.journals.samples import ClockSample, Sample, samples_of

_MS_NS = 1_000_000
_DISORDER_NS = 10**9
"""A record's timestamp is taken at most this long before that of the previous record of its log."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Period:
    """The readings between two steps back, and the longest that this period can have lasted."""

    readings: tuple[Reading, ...]
    from_ns: int
    to_ns: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ClockShift:
    """The clocks of `nodes` may have been `by_ms` ahead in an interval of the harness's clock."""

    nodes: frozenset[int]
    by_ms: int
    from_ns: int
    to_ns: int


def clock_shifts(faults: Iterable[RecordedFault]) -> tuple[ClockShift, ...]:
    """Return the shifts that faults caused. One lasts until its heal is confirmed."""
    return tuple(
        ClockShift(
            nodes=fault.victims,
            by_ms=round(fault.traits.clock_shift_s * 1000),
            from_ns=fault.decided_ns,
            to_ns=fault.end_ns if fault.was_observed("heal") else FOR_EVER_NS,
        )
        for fault in faults
        if fault.traits.clock_shift_s and fault.victims
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerClock:
    """Samples of the brokers' clock, in its own order.

    A reading is its time in ns since the epoch, and the lowest and highest possible offset from
    that to the harness's clock. `narrowed` has the spans that `in_order` found, by timestamp.
    A clock that was set back has shown some times twice, so it also has `periods`. `monotonic`
    is the other clock of the same machine.
    """

    readings: tuple[Reading, ...] = ()
    periods: tuple[_Period, ...] = ()
    shifts: tuple[ClockShift, ...] = ()
    narrowed: Mapping[int, Span] = field(default_factory=dict)
    monotonic: EngineClock = field(default_factory=EngineClock, compare=False)

    @classmethod
    def read(cls, samples: Iterable[Sample], faults: Iterable[RecordedFault] = ()) -> "BrokerClock":
        """Return the clock that the lines of samples.jsonl describe."""
        own = samples_of(ClockSample, samples)
        return cls(
            readings=_readings(own),
            periods=_periods(own),
            shifts=clock_shifts(faults),
            monotonic=EngineClock(own),
        )

    def of_nodes(self, nodes: Collection[int]) -> "BrokerClock":
        """Return the clock for timestamps that one of these nodes wrote."""
        if not self.shifts:
            return self
        return replace(self, shifts=tuple(s for s in self.shifts if not s.nodes.isdisjoint(nodes)))

    def in_order(self, times_ms: Sequence[int]) -> "BrokerClock":
        """Return the clock for the timestamps of one log, given in log order.

        A timestamp near a shift has several possible times. The order of the log rules most out.
        """
        if not self.shifts and not self.periods:
            return self
        timed = [(at_ms, spans) for at_ms in times_ms if (spans := self._possible_spans(at_ms))]
        forwards = _without_earlier([spans for _, spans in timed])
        both_ways = _reversed_in_time(_without_earlier(_reversed_in_time(forwards)))
        if not all(both_ways):
            # No choice of times fits the order, so the order proves nothing.
            return self
        narrowed: dict[int, Span] = {}
        for (at_ms, _), spans in zip(timed, both_ways, strict=True):
            narrowed[at_ms] = _covering([*spans, narrowed.get(at_ms, spans[0])])
        return replace(self, narrowed=narrowed)

    def latest_ns(self, at_ms: int) -> int | None:
        """Return the upper bound of `span_ns`."""
        span_ns = self.span_ns(at_ms)
        return None if span_ns is None else span_ns[1]

    def span_ns(self, at_ms: int) -> Span | None:
        """Return the earliest and latest harness time of a broker timestamp, or None if unknown.

        `at_ms` is in milliseconds since the epoch, rounded down. If a shifted clock may have
        written it, the span covers every time at which that was possible.
        """
        if at_ms in self.narrowed:
            return self.narrowed[at_ms]
        spans = self._possible_spans(at_ms)
        return _covering(spans) if spans else None

    def _possible_spans(self, at_ms: int) -> list[Span]:
        """Return a span for each clock that may have written a timestamp; none if unknown."""
        spans = [
            span
            for shift in self.shifts
            for span in self._unshifted_spans(at_ms - shift.by_ms)
            if span[0] <= shift.to_ns and shift.from_ns <= span[1]
        ]
        if not spans or _is_during(self.readings, at_ms):
            spans += self._unshifted_spans(at_ms)
        return spans

    def _unshifted_spans(self, at_ms: int) -> list[Span]:
        """Return a span for each time that the machine's own clock showed a timestamp."""
        if not self.periods:
            return [span_by(self.readings, at_ms * _MS_NS, _MS_NS)] if self.readings else []
        near, far = list[Span](), list[Span]()
        for period in self.periods:
            first_ns, last_ns = span_by(period.readings, at_ms * _MS_NS, _MS_NS)
            span = max(first_ns, period.from_ns), min(last_ns, period.to_ns)
            if span[0] <= span[1]:
                (near if _is_during(period.readings, at_ms) else far).append(span)
        return near or far


def sampled_steps(samples: Iterable[Sample]) -> list[ClockStep]:
    """Return the steps of the brokers' clock that its samples show, in order."""
    steps, recent = [], deque[ClockSample](maxlen=2 * NEAREST_SAMPLES)
    for sample in sorted(samples_of(ClockSample, samples), key=attrgetter("asked_ns")):
        # A slow sample agrees with those on both sides of a small step.
        if step := next(filter(None, (clock_step(each, sample) for each in recent)), None):
            steps.append(step)
            recent.clear()
        recent.appendleft(sample)
    return steps


def _readings(samples: Iterable[ClockSample]) -> tuple[Reading, ...]:
    return tuple(
        sorted((s.host_ns, s.asked_ns - s.host_ns, s.answered_ns - s.host_ns) for s in samples)
    )


def _periods(samples: Sequence[ClockSample]) -> tuple[_Period, ...]:
    steps = [(step.from_ns, step.to_ns) for step in sampled_steps(samples) if step.by_ns < 0]
    edges = [(-FOR_EVER_NS, -FOR_EVER_NS), *steps, (FOR_EVER_NS, FOR_EVER_NS)] if steps else []
    return tuple(
        _Period(
            readings=_readings(
                each for each in samples if begun_ns <= each.answered_ns and each.asked_ns <= end_ns
            ),
            from_ns=from_ns,
            to_ns=to_ns,
        )
        for (from_ns, begun_ns), (end_ns, to_ns) in pairwise(edges)
    )


def _is_during(readings: Sequence[Reading], at_ms: int) -> bool:
    return readings[0][0] - UNSAMPLED_NS <= at_ms * _MS_NS <= readings[-1][0] + UNSAMPLED_NS


def _covering(spans: Sequence[Span]) -> Span:
    return min(first for first, _ in spans), max(last for _, last in spans)


def _without_earlier(records: Sequence[Sequence[Span]]) -> list[list[Span]]:
    """Drop each record's spans that end before a previous record can have been written."""
    kept: list[list[Span]] = []
    earliest_ns = -math.inf
    for spans in records:
        kept.append([span for span in spans if span[1] + _DISORDER_NS >= earliest_ns])
        earliest_ns = max(earliest_ns, min((first for first, _ in kept[-1]), default=earliest_ns))
    return kept


def _reversed_in_time(records: Sequence[Sequence[Span]]) -> list[list[Span]]:
    return [[(-last, -first) for first, last in spans] for spans in reversed(records)]
