"""The driver's work on a run's events must stay affordable when a run has thousands of faults."""

import cProfile

import pytest

from tests.unit.event_story import Story
from verifiers.facts.causes.effects import effects
from verifiers.facts.situations.situation import reached


def effects_of_all(events):
    return effects(events, (), {fault.id: True for fault in events.faults})


def function_calls(evaluate, folder, faults):
    """Count the calls for a run in which each fault moves the leader and the controller."""
    folder.mkdir()
    story = Story(path=folder).state(0, 1, (1, 2, 3)).controller(0, 1)
    for number in range(faults):
        at_s, victim, successor = 10 + 10 * number, 1 + number % 2, 2 - number % 2
        story.fault(at_s, at_s + 5, victim).controller(at_s + 1, successor)
        story.state(at_s + 2, successor, (successor, 3)).state(at_s + 6, successor, (1, 2, 3))
    events = story.events()
    with cProfile.Profile() as profile:
        evaluate(events)
    return sum(entry.callcount for entry in profile.getstats())


@pytest.mark.parametrize("evaluate", [reached, effects_of_all])
def test_ten_times_the_faults_need_at_most_thirty_times_the_calls(evaluate, tmp_path):
    function_calls(evaluate, tmp_path / "imports", 1)

    short, long = (function_calls(evaluate, tmp_path / str(faults), faults) for faults in (8, 80))

    assert long < 30 * short
