"""Converts times on the brokers' clock to bounds on the harness's monotonic clock.

A broker's clock may be wrong, so the two are never compared directly. The harness reads it between
two readings of its own clock. These samples give any other broker time an earliest and a latest
time on the harness's clock. A fault that shifts a node's clock widens these bounds, and the order
of a log narrows them again.
"""

import math
from bisect import bisect_left
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise

from harness.journals.faults import FOR_EVER_NS, RecordedFault
from harness.journals.samples import ClockSample, Sample, samples_of

_DRIFT_IN = 1000
"""Two synchronised clocks drift apart by less than one part in 1,000."""
_NEAREST_SAMPLES = 4
_MS_NS = 1_000_000
_UNSAMPLED_NS = 600 * 10**9
"""Nodes write timestamps for less than this before the first sample and after the last."""
_DISORDER_NS = 10**9
"""A record's timestamp is taken at most this long before that of the previous record of its log."""

Span = tuple[int, int]
"""The earliest and the latest time of an event on the harness's clock."""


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
    """

    readings: tuple[tuple[int, int, int], ...] = ()
    shifts: tuple[ClockShift, ...] = ()
    narrowed: Mapping[int, Span] = field(default_factory=dict)

    @classmethod
    def read(cls, samples: Iterable[Sample], faults: Iterable[RecordedFault] = ()) -> "BrokerClock":
        """Return the clock that the lines of samples.jsonl describe."""
        readings = [
            (each.host_ns, each.asked_ns - each.host_ns, each.answered_ns - each.host_ns)
            for each in samples_of(ClockSample, samples)
        ]
        return cls(readings=tuple(sorted(readings)), shifts=clock_shifts(faults))

    def of_nodes(self, nodes: Collection[int]) -> "BrokerClock":
        """Return the clock for timestamps that one of these nodes wrote."""
        if not self.shifts:
            return self
        return replace(self, shifts=tuple(s for s in self.shifts if not s.nodes.isdisjoint(nodes)))

    def in_order(self, times_ms: Sequence[int]) -> "BrokerClock":
        """Return the clock for the timestamps of one log, given in log order.

        A timestamp near a shift has several possible times. The order of the log rules most out.
        """
        if not self.shifts:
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
        spans = []
        for shift in self.shifts:
            span = self._unshifted_span_ns(at_ms - shift.by_ms)
            if span is None:
                return []
            if span[0] <= shift.to_ns and shift.from_ns <= span[1]:
                spans.append(span)
        if not spans or self._is_during_run(at_ms):
            span = self._unshifted_span_ns(at_ms)
            if span is None:
                return []
            spans.append(span)
        return spans

    def _is_during_run(self, at_ms: int) -> bool:
        first_ns, last_ns = self.readings[0][0], self.readings[-1][0]
        return first_ns - _UNSAMPLED_NS <= at_ms * _MS_NS <= last_ns + _UNSAMPLED_NS

    def _unshifted_span_ns(self, at_ms: int) -> Span | None:
        shown_ns = at_ms * _MS_NS
        place = bisect_left(self.readings, (shown_ns,))
        around = self.readings[max(0, place - _NEAREST_SAMPLES) : place + _NEAREST_SAMPLES]
        if not around:
            return None
        drifts = [abs(shown_ns - host_ns) // _DRIFT_IN for host_ns, _, _ in around]
        least = max(low - drift for (_, low, _), drift in zip(around, drifts, strict=True))
        most = min(high + drift for (_, _, high), drift in zip(around, drifts, strict=True))
        if least <= most:
            return shown_ns + least, shown_ns + _MS_NS + most
        # The samples contradict each other, so the clock was set in between. A virtual machine
        # does that to catch up after a pause. If it never went back, it still shows the order.
        if any(low > high for (_, _, high), (_, low, _) in pairwise(around)):
            return None
        before = [host_ns + low for host_ns, low, _ in around if host_ns <= shown_ns]
        after = [host_ns + high for host_ns, _, high in around if host_ns >= shown_ns + _MS_NS]
        return (
            max(before) if before else after[0] - _UNSAMPLED_NS,
            min(after) if after else before[-1] + _UNSAMPLED_NS,
        )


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
