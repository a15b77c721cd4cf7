"""A lookup of intervals returns what a scan of all of them would."""

from hypothesis import given
from hypothesis import strategies as st

from verifiers.facts.causes.intervals import Intervals

SPANS = st.tuples(st.integers(0, 20), st.integers(0, 20))


@given(st.lists(SPANS), SPANS)
def test_a_lookup_equals_a_scan_even_for_intervals_that_end_before_they_begin(spans, asked):
    expected = [span for span in spans if span[0] <= asked[1] and asked[0] <= span[1]]
    later = [span for span in sorted(spans, key=lambda span: span[0]) if asked[0] <= span[1]]
    intervals = Intervals(spans, lambda span: span)

    assert intervals.during(*asked) == expected
    assert list(intervals.since(asked[0])) == later
