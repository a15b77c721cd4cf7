"""Pipelines: each violation belongs to the first stage that has caused it."""

from dataclasses import replace

from harness.core.app.model import DUMP
from tests.spark.app_runs import OUTPUT, control, outputs, spec
from tests.spark.ops import TOPIC, fail
from tests.spark.removal_runs import at
from tests.spark.run_events import ns
from tests.spark.stories.applications import FORBIDDEN, FOUR, PERMITTED, case, input_row

LINK, ONCE = "payments", "exactly-once"
ALL = 0, 1, 2, 3


def stage(name, source, *sinks, guarantee="at-least-once"):
    return {
        "name": name,
        "command": f"./{name}",
        "instances": 1,
        "inputs": source.split(","),
        "outputs": list(sinks),
        "guarantee": guarantee,
    }


def path(whole="at-least-once", pay="at-least-once", bill="at-least-once", **more):
    stages = [stage("pay", TOPIC, LINK, guarantee=pay), stage("bill", LINK, OUTPUT, guarantee=bill)]
    return spec(whole, command=None, stages=stages, **more)


def flow(link, end):
    return [*FOUR, outputs(*link, topic=LINK), outputs(*end)]


def commit(name, topic, offset):
    place = {"topic": topic, "offsets": {"0": offset}}
    return {"event": "committed", "time_ns": ns(290), "group": name, "stage": name, **place}


def of(title, ops, expected=None, **more):
    return case(f"in a pipeline, {title}", ops, expected, **more)


def losses():
    yield of("every input passes", flow(ALL, ALL), meta=path(ONCE, ONCE, ONCE), finds=[])
    skipped, both = ("app-missing", "skipped", FORBIDDEN), [commit("pay", TOPIC, 4)]
    yield of(
        "the second stage is not blamed for a gap in its input",
        flow((0, 1, 3), (0, 1, 3)),
        skipped,
        meta=path(),
        more=[*both, commit("bill", LINK, 3)],
        finds=[input_row(*skipped[:2], 2, group="pay", committed_offset="4", stage="pay")],
    )
    # The input is at offset 2 of the first topic, and at offset 3 of the link.
    shifted = flow((0, 0, 1, 2, 3), (0, 0, 1, 3))
    repeat = input_row("app-duplicate", "allowed", 0, output_topic=LINK, times="2", stage="pay")
    story = of(
        "the second stage has committed past an input",
        shifted,
        skipped,
        meta=path(),
        more=[*both, commit("bill", LINK, 5)],
        finds=[
            repeat,
            input_row(*skipped[:2], 2, group="bill", committed_offset="5", stage="bill"),
        ],
    )
    yield with_repeat(story)
    story = of(
        "the second stage has not committed its offset of an input",
        shifted,
        ("app-stuck", "stalled", FORBIDDEN),
        meta=path(),
        outcome="quiet",
        more=[control(), *both, commit("bill", LINK, 3)],
    )
    yield with_repeat(story)
    lossy = path("at-most-once", pay="at-most-once")
    yield of(
        "a stage that is at most once loses an input",
        flow((0, 1, 3), (0, 1, 3)),
        ("app-missing", "allowed", PERMITTED),
        meta=lossy,
    )
    dropped = ("app-missing", "dropped", FORBIDDEN)
    yield of(
        "the stage after one that is at most once loses an input",
        flow(ALL, (0, 1, 3)),
        dropped,
        meta=lossy,
        finds=[input_row(*dropped[:2], 2, stage="bill")],
    )
    stages = [stage("pay", TOPIC, LINK), stage("store", LINK, DUMP), stage("bill", LINK, OUTPUT)]
    yield of(
        "one of two readers of a link loses an input",
        [*flow(ALL, ALL), outputs(0, 1, 3, topic=DUMP)],
        dropped,
        meta=spec(command=None, stages=stages, outputs=(OUTPUT, DUMP)),
        more=[control([OUTPUT], [DUMP])],
        finds=[input_row(*dropped[:2], 2, missing_from="the dump", stage="store")],
    )


def with_repeat(story):
    return replace(story, rulings={**story.rulings, "app-duplicate": PERMITTED})


def repeats():
    twice, thrice = (0, 1, 2, 2, 3), (0, 1, 2, 2, 2, 3)
    for title, meta, link, end, kind, name, times in (
        ("a later stage removes a copy", path(ONCE, bill=ONCE), twice, ALL, "allowed", "pay", 2),
        ("a strict stage passes a copy on", path(bill=ONCE), twice, twice, "allowed", "pay", 2),
        ("no stage removes a copy", path(ONCE), twice, twice, None, "pay", 2),
        ("the last stage makes a copy", path(ONCE), ALL, twice, None, "bill", 2),
        ("a strict stage adds a copy", path(bill=ONCE), twice, thrice, None, "bill", 3),
        ("the copy of a strict stage is removed", path(pay=ONCE), twice, ALL, None, "pay", 2),
    ):
        topic = LINK if name == "pay" else OUTPUT
        found = input_row(
            "app-duplicate", kind, 2, output_topic=topic, times=str(times), stage=name
        )
        yield of(
            title,
            flow(link, end),
            ("app-duplicate", kind, PERMITTED if kind else FORBIDDEN),
            meta=meta,
            finds=[found],
        )
    stages = [stage("a", TOPIC, "x"), stage("b", "x", LINK), stage("c", LINK, OUTPUT)]
    yield of(
        "a copy is removed, and made again",
        [*flow(ALL, twice), outputs(*twice, topic="x")],
        ("app-duplicate", None, FORBIDDEN),
        meta=spec(ONCE, command=None, stages=stages),
        finds=[input_row("app-duplicate", None, 2, output_topic=OUTPUT, times="2", stage="c")],
    )


def others():
    swapped, overtaken = (0, 2, 1, 3), ("app-disorder", "overtaken", FORBIDDEN)
    place = {"output_topic": OUTPUT, "output_partition": "0", "output_offset": "2"}
    for name, link in (("pay", swapped), ("bill", ALL)):
        yield of(
            f"{name} reorders two inputs",
            flow(link, swapped),
            overtaken,
            meta=path(ordered=True),
            finds=[input_row(*overtaken[:2], 1, **place, after_position="2", stage=name)],
        )
    yield of("a later stage restores the order", flow(swapped, ALL), meta=path(ordered=True))
    yield of(
        "the first stage passes on a failed input",
        [at(210, fail(1, 4)), *flow((*ALL, 4), (*ALL, 4))],
        ("app-phantom", "failed", FORBIDDEN),
        meta=path(),
    )


def diamond(whole="at-least-once", *, join="at-least-once"):
    stages = [
        stage("split", TOPIC, "l", "r"),
        stage("left", "l", "l2"),
        stage("right", "r", "r2"),
        stage("join", "l2,r2", OUTPUT, guarantee=join),
    ]
    return spec(whole, command=None, stages=stages)


def branches(left, end):
    same = (outputs(*ALL, topic=topic) for topic in ("l", "r", "r2"))
    return [*FOUR, *same, outputs(*left, topic="l2"), outputs(*end)]


def diamonds():
    both, gap = (0, 0, 1, 1, 2, 2, 3, 3), (0, 1, 3)
    yield of(
        "the copies of two branches are no repeats",
        branches(ALL, both),
        meta=diamond(join=ONCE),
        more=[control()],
        finds=[],
    )
    yield of(
        "an exactly-once output has the copies of two branches",
        branches(ALL, (0, 1, 2, 2, 3)),
        ("app-duplicate", None, FORBIDDEN),
        meta=diamond(ONCE),
        more=[control()],
        finds=[input_row("app-duplicate", None, 2, output_topic=OUTPUT, times="2", stage="join")],
    )
    dropped = ("app-missing", "dropped", FORBIDDEN)
    lost = [input_row(*dropped[:2], 2, missing_from="'l2'", stage="left")]
    for title, end in (("the other branch hides", ALL), ("a join by key passes on", gap)):
        yield of(
            f"{title} the loss of a branch",
            branches(gap, end),
            dropped,
            meta=diamond(),
            more=[control()],
            finds=lost,
        )
    yield of(
        "a branch has not committed an input that it lacks",
        branches(gap, ALL),
        meta=diamond(),
        more=[control(), commit("left", "l", 2)],
        finds=[],
    )
    yield of(
        "a branch that filters in the baseline may do so later",
        branches((0, 3), ALL),
        meta=diamond(),
        more=[control()],
        finds=[],
    )


STORIES = (*losses(), *repeats(), *others(), *diamonds())
