"""The intervals in which a send counts as the load of a fault."""

import pytest

from tests.unit.event_story import S, Story


@pytest.mark.parametrize(("until_s", "counted_s"), [(10.2, 15), (30, 30)])
def test_the_sends_just_after_a_short_operation_count(tmp_path, until_s, counted_s):
    events = Story(path=tmp_path).operation(10, until_s).events()

    assert events.sends_wanted.faults == {"1": (10 * S, counted_s * S)}


@pytest.mark.parametrize(
    ("parent", "until_s", "span_s"),
    [("1", 13, (10, 30)), ("1", 20, (12, 20)), (None, 13, (12, 13))],
)
def test_only_a_short_fault_of_an_operation_shares_its_load(tmp_path, parent, until_s, span_s):
    story = Story(path=tmp_path).operation(10, 30).fault(12, until_s, 2)
    story._faults[-3]["parent"] = parent

    assert story.events().sends_wanted.faults["2"] == (span_s[0] * S, span_s[1] * S)
