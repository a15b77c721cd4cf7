"""Time limits that the machine's events leave undecided, and near misses that stay forbidden."""

from dataclasses import replace

from tests.spark.app_runs import AWAITED_S
from tests.spark.ops import info, ok
from tests.spark.removal_runs import at, expiring, log_start
from tests.spark.run_events import Fault, journals, ns
from tests.spark.stories import (
    applications,
    cluster,
    operations,
    ownership,
    retention,
    share_groups,
    timeline,
)
from tests.spark.stories.causes import AFTER_LOSSES, FORBIDDEN, UNDECIDED
from tests.spark.story import Story

WHY = "the machine explains a missed time limit only if it lost enough of that time"
STALLED, OVERLOADED = [("unknown", "machine-stall")], [("unknown", "cpu-pressure")]


def stall(from_s, to_s):
    return {"event": "stall", "from_ns": ns(from_s), "to_ns": ns(to_s)}


def pressure(slowdown, from_s=0, to_s=10_000):
    return stall(from_s, to_s) | {"event": "cpu-pressure", "slowdown": slowdown}


def step(by_s, at_s):
    return stall(at_s - 0.2, at_s) | {"event": "clock-step", "by_ns": ns(by_s)}


def during(story, what, anomaly, ruling, *events, **more):
    return replace(
        story,
        title=f"the machine {what}: {story.title}",
        why=WHY,
        finds=None,
        rulings={anomaly: ruling},
        files={**story.files, "machine.jsonl": list(events)},
        **{"reasons": (), **more},
    )


def titled(module, words):
    return next(story for story in module.STORIES if words in story.title)


def gap(length_s, *, ends):
    """The limit is 30 s, and the gap begins at 100.5 s."""
    last = ok(1, 1, 1) if ends else info(1, 1)
    return Story(
        title=f"a gap of {length_s} s {'ends' if ends else 'lasts'}",
        why=WHY,
        ops=timeline.read(at(100, ok(1, 0, 0)), at(100 + length_s, last)),
        timeline={"availability_windows": [timeline.demand(99, 101 + length_s, 30)]},
    )


def gaps():
    late, stuck = gap(36, ends=True), gap(31, ends=False)
    for story, what, ruling, *events in (
        (late, "stalled twice for 2 s", STALLED, stall(105, 107), stall(120, 122)),
        (late, "stalled for 2 s", FORBIDDEN, stall(105, 107)),
        (late, "stalled before and after", FORBIDDEN, stall(20, 89), stall(137, 190)),
        (late, "was overloaded for 20 s", OVERLOADED, pressure(36, 100, 120)),
        (late, "was overloaded for 10 s", FORBIDDEN, pressure(36, 100, 110)),
        (late, "stepped back 8 s", [("unknown", "clock-step")], step(-8, 110)),
        (late, "stepped forward 51 s", [("unknown", "clock-step")], step(51, 110)),
        (late, "stepped back 15 ms", FORBIDDEN, step(-0.015, 110)),
        (stuck, "was busy", FORBIDDEN, pressure(30)),
        (stuck, "was overloaded", OVERLOADED, pressure(48)),
        (gap(120, ends=False), "was overloaded", FORBIDDEN, pressure(48)),
        (gap(120, ends=False), "stepped forward an hour", FORBIDDEN, step(3600, 110)),
        (gap(20, ends=True), "was overloaded", [], pressure(48)),
    ):
        yield during(story, what, "unavailable", ruling, *events)
    reason = (
        "unavailable: 1 gap without an acknowledgement was longer than the scenario allows: the "
        "machine stalled for 4.0 s at"
    )
    yield during(late, "is named", "unavailable", STALLED, stall(105, 109), reasons=[reason])


def thread_delays():
    for story, delayed_s, ruling in (
        (gap(36, ends=True), 30, [("unknown", "thread-delay")]),
        (gap(36, ends=True), 10, FORBIDDEN),
        (gap(31, ends=False), 30, FORBIDDEN),
    ):
        healed = {"delayed_s": {"1": 1, "2": delayed_s}}
        fault = Fault("thread_delay", 90, 190, (), {"delays_threads": True}, healed=healed)
        story = replace(story, files={"faults.jsonl": fault.lines(1)})
        yield during(story, f"delayed threads for {delayed_s} s of 100", "unavailable", ruling)


def waits():
    for anomaly, story, ended_s, others in (
        ("group-stuck", titled(timeline, "stands still with live members"), 90, []),
        ("app-stuck", titled(applications, "it stalls"), AWAITED_S, []),
        ("operation-stuck", titled(operations, "stays in progress"), 80, []),
        ("hanging-transaction", titled(cluster, "whose time has run out"), 100, []),
        ("isr-not-whole", titled(cluster, "kind by kind"), 121, UNDECIDED),
        ("share-undelivered", titled(share_groups, "released record must come back"), 9000, []),
    ):
        for what, ruling, *events in (
            ("stalled for 50 s", STALLED, stall(ended_s - 50, ended_s)),
            ("was busy", FORBIDDEN, pressure(24), stall(ended_s - 2, ended_s + 60)),
        ):
            yield during(story, what, anomaly, sorted(ruling + others), *events)


def sessions():
    """A session lasts 6 s, and the violations are between 108 s and 112 s."""
    for anomaly, words in (
        ("double-owner", "must not own one partition"),
        ("static-reassignment", "must not rebalance the group"),
    ):
        for what, ruling, *events in (
            ("stalled for a session", [("unknown", "session-stall")], stall(101, 107)),
            ("stalled for less", FORBIDDEN, stall(103, 107), pressure(120)),
            ("stalled long before", FORBIDDEN, stall(10, 60)),
        ):
            yield during(titled(ownership, words), what, anomaly, ruling, *events)


def never_excused():
    stories = {
        name: Story(title=name, why=WHY, ops=AFTER_LOSSES[name], files=journals())
        for name in ("lost-write", "duplicate", "inconsistent-offsets")
    }
    stories["hanging-transaction"] = titled(cluster, "no part of its producer's transaction")
    for anomaly, story in stories.items():
        yield during(story, "never ran", anomaly, FORBIDDEN, stall(0, 10_000), step(51, 205))
    skipped = titled(share_groups, "must not skip a record or stop early")
    yield during(skipped, "never ran", "share-undelivered", FORBIDDEN + STALLED, stall(0, 10_000))


def deletions():
    title = "a record from 3 s that is kept for 8 s is deleted at 7 s"
    story = retention.case(title, 4, log_start("leader", 4, 7), topic=expiring(8))
    for what, ruling, *events in (
        ("stepped forward 51 s", [], step(51, 6)),
        ("stepped forward 2.5 s twice", [], step(2.5, 5), step(2.5, 6)),
        ("stepped forward 2.5 s", FORBIDDEN, step(2.5, 6)),
        ("stepped forward before the send", FORBIDDEN, step(51, 2)),
        ("stepped forward after the deletion", FORBIDDEN, step(51, 9)),
        ("stepped back", FORBIDDEN, step(-51, 6)),
    ):
        yield during(story, what, "unjustified-deletion", ruling, *events)
    samples = [
        {"sample": "clock", "asked_ns": ns(s), "answered_ns": ns(s), "host_ns": ns(shown_s)}
        for s, shown_s in ((4, 4), (5, 5), (6, 57), (7, 58))
    ]
    sampled = replace(story, files={**story.files, "samples.jsonl": samples})
    yield during(sampled, "of the brokers stepped forward", "unjustified-deletion", [])


STORIES = (*gaps(), *thread_delays(), *waits(), *sessions(), *never_excused(), *deletions())
