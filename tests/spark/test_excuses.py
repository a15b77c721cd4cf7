"""An event excuses only its own time, place and effect, unless reach.py says why.

Every test case in which an event excuses a violation is verified again with all events moved.
That cannot show a window that fits any effect, or that should not exist. So the windows themselves
are checked too, also with the faults moved to a follower.
"""

from dataclasses import replace

import pytest

from tests.spark.stories import STORIES
from tests.spark.test_stories import verified
from verifiers.facts.causes.window import END_NS
from verifiers.oracle import reach
from verifiers.oracle.causes import Cause
from verifiers.oracle.table import TABLE
from verifiers.verdict import loaded_run

DAY_NS = 86_400 * 10**9


def a_day_earlier(window):
    times = {name: getattr(window, name) for name in ("at_ns", "from_ns", "to_ns", "settled_ns")}
    return replace(window, **{k: t - DAY_NS for k, t in times.items() if t not in (None, END_NS)})


def elsewhere(window):
    def other(number):
        return None if number is None else number + 50

    tp = window.tp and (window.tp[0], other(window.tp[1]))
    return replace(window, tp=tp, node=other(window.node), process=other(window.process))


MOVES = {
    "later": (a_day_earlier, reach.WITHOUT_END),
    "elsewhere": (elsewhere, reach.WITHOUT_PLACE),
}
NO_WINDOW = {"", Cause.CLIENT_REPORT, Cause.UNKNOWN}
"""A client's report is a part of the violation's own history, and the last names no event."""


def excuses_in(story):
    return {
        (anomaly, cause)
        for anomaly, rulings in story.rulings.items()
        for ruling, cause in rulings
        if ruling != "forbidden" and cause not in NO_WINDOW
    }


EXCUSED = [story for story in STORIES if excuses_in(story)]
ACCEPTED = {cause for rules in TABLE for rule in rules.rows for cause in rule.after} - NO_WINDOW
PERMITTING = {c for rules in TABLE for rule in rules.rows if rule.permitted for c in rule.after}
FOLLOWER = 9


@pytest.fixture(scope="module")
def still_excused(spark, tmp_path_factory):
    """By move, the (cause, anomaly, title) of the violations that an event still excuses."""
    stories = [replace(s, title=f"{move}: {s.title}") for move in MOVES for s in EXCUSED]
    cause_windows = loaded_run.cause_windows

    def moved(events, causes):
        move, _ = MOVES[stories[int(events.run.path.name)].title.partition(":")[0]]
        return tuple(map(move, cause_windows(events, causes)))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(loaded_run, "cause_windows", moved)
        results = verified(stories, tmp_path_factory.mktemp("moved"), exact=False)
    found = {move: set() for move in MOVES}
    for title, result in results.items():
        assert "crashed" not in result.report.checkers.values()
        found[title.partition(":")[0]] |= {
            (each.cause_code, anomaly, title)
            for anomaly, finding in result.report.anomalies.items()
            for each in finding.examples
            if each.cause_code not in NO_WINDOW and not finding.forbids(each.kind, each.cause_code)
        }
    return found


def test_every_event_that_a_rule_accepts_excuses_a_violation_in_some_case():
    assert {cause for story in EXCUSED for _, cause in excuses_in(story)} == ACCEPTED


def permitting_windows(story, folder):
    windows = loaded_run.load_run(story.write(folder)).windows
    return [window for window in windows if window.is_certain and window.cause in PERMITTING]


def test_only_the_declared_events_permit_any_effect_at_any_offset(tmp_path):
    unlimited = {
        window.cause
        for number, story in enumerate(EXCUSED)
        for window in permitting_windows(story, tmp_path / str(number))
        if window.effect is window.lowest_offset is window.end_offset is None
    }

    assert unlimited == reach.declared(reach.WITHOUT_EFFECT)


def with_follower(story, faults):
    """Give every partition one more replica, which never leads."""
    files = {**story.files, "faults.jsonl": faults}
    for name in files.keys() & {"timeline.jsonl", "internal-timeline.jsonl"}:
        files[name] = [
            line | {key: [*line.get(key, ()), FOLLOWER] for key in ("replicas", "isr")}
            for line in files[name]
        ]
    return replace(story, files=files)


def test_only_the_declared_events_follow_from_a_fault_on_a_follower(tmp_path):
    causes = set()
    for number, story in enumerate(EXCUSED):
        lines = story.files.get("faults.jsonl", ())
        on_nodes = {
            line["id"]
            for line in lines
            if line.get("victims") and not (line.get("traits") or {}).get("hits_requests")
        }
        if not on_nodes:
            continue
        moved = [e | {"victims": [FOLLOWER]} if e["id"] in on_nodes else e for e in lines]
        dropped = [line for line in lines if line["id"] not in on_nodes]
        hit, healthy = (
            permitting_windows(with_follower(story, faults), tmp_path / f"{number}-{name}")
            for name, faults in (("hit", moved), ("healthy", dropped))
        )
        # A window with a node explains only the failures of that follower.
        causes |= {w.cause for w in hit if w.node is None} - {w.cause for w in healthy}

    assert causes == reach.declared(reach.WITHOUT_ROLE)


@pytest.mark.nightly
@pytest.mark.parametrize("move", MOVES)
def test_only_the_declared_events_excuse_a_moved_violation(move, still_excused):
    declared = reach.declared(MOVES[move][1])

    titles = {
        (cause if cause in declared else (anomaly, cause)): title
        for cause, anomaly, title in still_excused[move]
    }

    assert {excuse: title for excuse, title in titles.items() if excuse not in declared} == {}
    assert declared - titles.keys() == set()
