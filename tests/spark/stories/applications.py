"""A user's program: what is its fault, what is Kafka's, and what the guarantee permits."""

from dataclasses import replace

from harness.core.app.model import DUMP, ENDPOINT, FEED
from tests.spark.app_runs import (
    DUE_S,
    OUTPUT,
    app_journal,
    baseline,
    change,
    control,
    fed,
    inputs,
    outputs,
    pending,
    spec,
    vanished,
)
from tests.spark.ops import TOPIC, Rec, fail, final, info, ok
from tests.spark.removal_runs import at
from tests.spark.run_events import FULL, Fault, journals, ns, unclean, under
from tests.spark.story import Story, row

WHY = "docs/guides/applications.md"
FORBIDDEN, PERMITTED, UNDECIDED = [("forbidden", "")], [("permitted", "")], [("unknown", "")]
EXACTLY, AT_MOST = spec("exactly-once"), spec("at-most-once")
ORDERED = spec(ordered=True)
FOUR = inputs(0, 1, 2, 3)
ANOMALIES = (
    "app-missing",
    "app-stuck",
    "app-crash",
    "app-duplicate",
    "app-disorder",
    "app-phantom",
)
CLEAN_ELECTION = ((0, FULL), (205, (2, 3)), (208, (2, 3, 1)))


def case(title, ops, expected=None, *, meta=None, files=None, finds=None, **journal):
    """Return a story. `expected` is the program's only anomaly, with its kind and its ruling."""
    anomaly, kind, ruling = expected or (None, None, None)
    return Story(
        title=f"a program: {title}",
        why=WHY,
        ops=ops,
        finds=finds,
        meta=meta or spec(),
        rulings={name: ruling if name == anomaly else [] for name in ANOMALIES},
        kinds={anomaly: [kind]} if kind else {},
        files={**(files or journals()), **app_journal(**journal)},
    )


def input_row(anomaly, kind, sequence, **detail):
    place = {"offset": sequence, "value": (1, sequence), "at_s": 200 + sequence}
    return row(anomaly, kind, **place, key="0", **detail)


def missing():
    yield case("every input arrives", [*FOUR, outputs(0, 1, 2, 3)], meta=EXACTLY, finds=[])
    yield case("one output has many ids", [*FOUR, outputs((0, 1, 2), 3)], meta=EXACTLY)
    yield case(
        "a dead-letter topic counts",
        [*FOUR, outputs(0, 1, 3), outputs(2, topic="dead")],
        meta=spec(outputs=(OUTPUT, "dead")),
    )
    gap = [*FOUR, outputs(0, 1, 3)]
    yield case(
        "its group has committed past an input",
        gap,
        ("app-missing", "skipped", FORBIDDEN),
        committed=4,
        finds=[input_row("app-missing", "skipped", 2, group="billing", committed_offset="4")],
    )
    yield case("it drops an input, without a group", gap, ("app-missing", "dropped", FORBIDDEN))
    yield case("at most once", gap, ("app-missing", "dropped", PERMITTED), meta=AT_MOST)
    yield case(
        "a gap in an output that was not read",
        gap,
        ("app-missing", "unfinished", UNDECIDED),
        problems=["invoices-0 has no leader."],
    )
    yield case(
        "a gap while it was still working",
        gap,
        ("app-missing", "unfinished", UNDECIDED),
        outcome="unfinished",
    )
    yield case(
        "an input from before it was ready is not required",
        [at(50, ok(1, 0, 0)), *FOUR[1:], outputs(1, 2, 3)],
    )
    yield case(
        "an input from after the last heal is not required",
        [*inputs(0, 1, from_s=DUE_S - 0.6), outputs(0)],
    )
    yield case(
        "an input that Kafka lost is not its loss",
        [*FOUR[:-1], at(900, final(Rec(1, 0, 0), Rec(1, 1, 1), Rec(1, 3, 3))), outputs(0, 1, 3)],
    )
    yield case(
        "an unanswered input that Kafka kept is required",
        [at(200, info(1, 0)), *FOUR[1:], outputs(1, 2, 3)],
        ("app-missing", "dropped", FORBIDDEN),
    )


def several_outputs():
    two, both = (OUTPUT, DUMP), [baseline([OUTPUT], [DUMP])]
    stored, dropped = (
        [*FOUR, outputs(0, 1, 2, 3, topic=DUMP)],
        ("app-missing", "dropped", FORBIDDEN),
    )
    unpublished, meta = [*stored, outputs(0, 1, 3)], spec(outputs=two)
    yield case(
        "a dual write loses its second half",
        unpublished,
        dropped,
        meta=meta,
        more=both,
        finds=[input_row("app-missing", "dropped", 2, missing_from=f"'{OUTPUT}'")],
    )
    yield case(
        "both halves of a dual write are one loss",
        [*FOUR, outputs(0, 1, 3), outputs(0, 1, 3, topic=DUMP)],
        dropped,
        meta=meta,
        more=both,
        finds=[input_row("app-missing", "dropped", 2, missing_from=f"'{OUTPUT}'")],
    )
    yield case(
        "the flag accepts any output",
        unpublished,
        meta=spec(outputs=two, required=[two]),
        more=[baseline(two)],
    )
    sample = [*stored, outputs(1, 3)]
    story = case("an output never had every input", sample, meta=meta, more=[baseline(two)])
    yield replace(story, reasons=["It is unclear which outputs must have each input"])
    yield case(
        "an output lacks an input that the baseline had",
        sample,
        dropped,
        meta=meta,
        more=[control([OUTPUT], [DUMP])],
    )
    routed = [*FOUR, outputs(0, 2, topic="a"), outputs(1, 3, topic="b")]
    router = spec(outputs=("a", "b", DUMP))
    yield case("a router stores every input", [*routed, stored[-1]], meta=router, more=[baseline()])
    yield case(
        "the table of a router lacks an input",
        [*routed, outputs(0, 1, 3, topic=DUMP)],
        dropped,
        meta=router,
        more=[baseline(["a", "b"], [DUMP])],
    )
    yield case(
        "the flag requires an output that never had every input",
        sample,
        dropped,
        more=both,
        meta=spec(outputs=two, required=[[OUTPUT], [DUMP]]),
    )
    yield case(
        "a dead letter replaces a required output",
        [*unpublished, outputs(2, topic="dead")],
        meta=spec(outputs=(*two, "dead")),
        more=[baseline([OUTPUT, "dead"], [DUMP, "dead"])],
    )
    behind = [*stored, outputs(0, 1, 2)]
    yield case(
        "an output that the run did not wait for is behind",
        behind,
        meta=meta,
        committed=4,
        more=[baseline(two)],
    )
    yield case(
        "an output that the run waited for is behind",
        behind,
        ("app-missing", "skipped", FORBIDDEN),
        meta=meta,
        committed=4,
        more=both,
    )
    seen = [outputs(0, 1, 2, 3, topic=name, seen_s=210) for name in two]
    yield case(
        "its database is empty at the end, and its topic is not",
        [*FOUR, *seen, outputs(0, 1, 2, 3)],
        ("app-missing", "vanished", FORBIDDEN),
        meta=meta,
        more=both,
    )


def held_inputs():
    gap, waited = [*FOUR, outputs(0, 1, 3)], {"outcome": "quiet", "more": [baseline()]}
    late = [*inputs(0, 1, 2, 3, from_s=DUE_S - 1.5), outputs(0, 1, 3)]
    yield case("an input is neither committed nor due", late, outcome="quiet", committed=2)
    yield case("a later stage holds an input when the load ends", late, committed=4, **waited)
    yield case(
        "an uncommitted input is overdue",
        gap,
        ("app-stuck", "stalled", FORBIDDEN),
        committed=2,
        **waited,
    )
    yield case(
        "an uncommitted input was awaited without load",
        gap,
        ("app-stuck", "unfinished", UNDECIDED),
        outcome="quiet",
        committed=2,
    )
    for title, sequence, kind, ruling in (
        ("the missing input", 2, "pending", UNDECIDED),
        ("another input", 1, "skipped", FORBIDDEN),
    ):
        yield case(
            f"a retry topic has {title}",
            gap,
            ("app-missing", kind, ruling),
            outcome="quiet",
            committed=4,
            more=[baseline(), pending(sequence)],
        )


def stuck():
    half = [*FOUR, outputs(0, 1, 2)]
    yield case(
        "it stalls",
        half,
        ("app-stuck", "stalled", FORBIDDEN),
        outcome="stalled",
        committed=3,
        finds=[
            input_row(
                "app-stuck", "stalled", 3, group="billing", committed_offset="3", still_s="90"
            ),
        ],
    )
    yield case(
        "it stalls at most once",
        half,
        ("app-stuck", "stalled", FORBIDDEN),
        outcome="stalled",
        meta=AT_MOST,
    )
    yield case("it is slow", half, ("app-stuck", "unfinished", UNDECIDED), outcome="unfinished")


def repeated():
    twice = [*FOUR, outputs(0, 1, 1, 2, 3)]
    yield case("a repeat at least once", twice, ("app-duplicate", None, PERMITTED))
    yield case("a repeat at most once", twice, ("app-duplicate", None, FORBIDDEN), meta=AT_MOST)
    yield case(
        "a repeat exactly once",
        twice,
        ("app-duplicate", None, FORBIDDEN),
        meta=EXACTLY,
        finds=[input_row("app-duplicate", None, 1, output_topic=OUTPUT, times="2")],
    )
    yield case(
        "an input goes to two outputs",
        [*FOUR, outputs(0, 1, 2, 3), outputs(1, topic="audit")],
        meta=spec("exactly-once", outputs=(OUTPUT, "audit")),
    )
    written_twice = [FOUR[0], at(900, final(Rec(1, 0, 0), Rec(1, 0, 1)))]
    yield case("an input that Kafka has twice", [*written_twice, outputs(0, 0)], meta=EXACTLY)
    yield case(
        "an input that Kafka has twice arrives three times",
        [*written_twice, outputs(0, 0, 0)],
        ("app-duplicate", None, FORBIDDEN),
        meta=EXACTLY,
    )


def nearest_fault():
    broker = Fault("broker_kill", 195, 230)
    kill = Fault("app_kill", 229, 240, (), {"hits_app": True}, details={"instances": [1]})
    exited = {"event": "exited", "time_ns": ns(229), "instance": 1, "exit_code": 137}
    killed = {"fault_id": "2", "nearest_fault": "instance 1 was killed at 229.0 s (fault 2)"}
    repeat = input_row("app-duplicate", None, 1, output_topic=OUTPUT, times="2", **killed)
    yield case(
        "a repeat is attributed to the kill between its two outputs",
        [*FOUR, outputs(1, seen_s=205), outputs(1, seen_s=250), outputs(0, 1, 1, 2, 3)],
        ("app-duplicate", None, PERMITTED),
        files=journals(broker, kill),
        more=[exited],
        finds=[repeat | {"time_ns": ns(229)}],
    )
    cases = [
        {
            "event": "case",
            "time_ns": 0,
            "name": name,
            "what": "",
            "outcome": "reached",
            "reason": "",
            "faults": [fault_id],
            "from_ns": ns(from_s),
        }
        for name, fault_id, from_s in (("leader-deposed", "1", 190), ("sigterm", "2", 201.5))
    ]
    yield case(
        "a loss belongs to the case in which it was sent, not to the nearest fault",
        [*FOUR, outputs(0, 1, 3)],
        ("app-missing", "dropped", FORBIDDEN),
        files=journals(broker, kill),
        more=[exited, *cases],
        finds=[input_row("app-missing", "dropped", 2, **killed) | {"time_ns": ns(229)}],
    )
    cases[1] = cases[1] | {"from_ns": ns(220)}
    seen = [outputs(0, 2, 3, seen_s=205), outputs(1, seen_s=250)]
    overtaken = input_row(
        "app-disorder",
        "overtaken",
        1,
        output_topic=OUTPUT,
        output_partition="0",
        output_offset="3",
        after_position="3",
        fault_id="1",
        nearest_fault="fault 1 (broker_kill on broker 1) began at 195.0 s",
    )
    yield case(
        "an input belongs to the case in which it was overtaken, not to that of its replay",
        [*FOUR, *seen, outputs(0, 2, 3, 1)],
        ("app-disorder", "overtaken", FORBIDDEN),
        files=journals(broker, kill),
        more=[exited, *cases],
        meta=ORDERED,
        finds=[overtaken | {"time_ns": ns(205)}],
    )


def order():
    swapped = [*FOUR, outputs(0, 2, 1, 3)]
    yield case("no order is required", swapped)
    yield case(
        "an input is overtaken",
        swapped,
        ("app-disorder", "overtaken", FORBIDDEN),
        meta=ORDERED,
        finds=[
            input_row(
                "app-disorder",
                "overtaken",
                1,
                output_topic=OUTPUT,
                output_partition="0",
                output_offset="2",
                after_position="2",
            ),
        ],
    )
    yield case("keys have no common order", [*inputs(3, 4), outputs(4, 3)], meta=ORDERED)
    yield case(
        "a replay keeps the order",
        [*FOUR, outputs(0, 1, 2, 1, 2, 3)],
        ("app-duplicate", None, PERMITTED),
        meta=ORDERED,
    )
    yield case(
        "a key is spread over partitions",
        [*FOUR, outputs(0, 1), outputs(2, 3, partition=1)],
        ("app-disorder", "spread", UNDECIDED),
        meta=ORDERED,
    )


def phantoms():
    yield case(
        "it writes an id that was never sent",
        [*FOUR, outputs(0, 1, 2, 3, 4)],
        ("app-phantom", "unsent", FORBIDDEN),
        finds=[row("app-phantom", "unsent", partition=None, value=(1, 4), key="1", outputs="1")],
    )
    yield case(
        "it writes an id whose send failed",
        [*FOUR, at(204, fail(1, 4)), outputs(0, 1, 2, 3, 4)],
        ("app-phantom", "failed", FORBIDDEN),
    )
    yield case(
        "it writes an id whose send was not answered",
        [*FOUR, at(204, info(1, 4)), outputs(0, 1, 2, 3, 4)],
    )


def feeds_and_dumps():
    source = spec("exactly-once", source=FEED)
    three = [fed("ok", 0), fed("info", 1), fed("ok", 2)]
    yield case("an unconfirmed input is absent", [*three, outputs(0, 2)], meta=source, finds=[])
    yield case("an unconfirmed input is present", [*three, outputs(0, 1, 2)], meta=source)
    yield case(
        "a confirmed input is absent",
        [*three, outputs(2)],
        ("app-missing", "dropped", FORBIDDEN),
        meta=source,
    )
    yield case(
        "its database forgets an input",
        [*FOUR, outputs(2, topic=DUMP, seen_s=210), outputs(0, 1, 3, topic=DUMP)],
        ("app-missing", "vanished", FORBIDDEN),
        meta=spec(outputs=(DUMP,)),
    )
    for title, lines, meta in (
        ("a duplicate", [(0, 1, 1), (2, 3)], spec("exactly-once", outputs=(DUMP,))),
        ("the order", [(0, 2, 1, 3)], spec(outputs=(DUMP,), ordered=True)),
        ("a bulk", [(0, 2, 1, 1, 3)], spec("exactly-once", outputs=(ENDPOINT,))),
    ):
        written = outputs(*lines, topic=meta["app"]["outputs"][0])
        story = case(f"a line with several ids hides {title}", [*FOUR, written], meta=meta)
        yield replace(story, reasons=["The dump or the endpoint has several ids on 1 of"])


def losses_of_kafka():
    """Only an event in which Kafka may have lost records excuses the program."""
    kill, meta = Fault("broker_kill", 204, 207), under(unclean_election=True) | EXACTLY
    seen_and_lost = [*FOUR, outputs(2, seen_s=203), outputs(0, 1, 3)]
    for name, ops, anomaly, kind, excused in (
        ("a lost output", seen_and_lost, "app-missing", "output-lost", "permitted"),
        ("a gap", [*FOUR, outputs(0, 1, 3)], "app-missing", "dropped", "unknown"),
        ("a repeat", [*FOUR, outputs(0, 1, 1, 2, 3)], "app-duplicate", None, "unknown"),
    ):
        for election, leaders, ruling in (
            ("an unclean election", unclean(190, 205), [(excused, "kafka-loss")]),
            ("a clean election", CLEAN_ELECTION, FORBIDDEN),
            ("an unclean election long before the send", unclean(10, 20), FORBIDDEN),
        ):
            yield case(
                f"{name} and {election}",
                ops,
                (anomaly, kind, ruling),
                meta=meta,
                files=journals(kill, leaders=leaders),
            )


def killed_stores():
    """A kill explains only what the store can have held, and a pause or a cut explains nothing."""

    def hit(name, at_s):
        details = {"killed_service": "db"} if name == "service_kill" else {}
        return journals(Fault(name, at_s, at_s + 20, (), {"hits_app": True}, details=details))

    def dump(*records, **more):
        return outputs(*records, topic=DUMP, **more)

    meta, doubt = spec("exactly-once", outputs=(DUMP,)), [("unknown", "service-kill")]
    removed, gap = [*FOUR, dump(2, seen_s=203), dump(0, 1, 3)], [*FOUR, dump(0, 1, 3)]
    twice = [*FOUR, dump(1, seen_s=202), dump(1, seen_s=230), dump(0, 1, 1, 2, 3)]
    for name, ops, anomaly, kind, soon, late in (
        (
            "a row that vanished at an unknown time",
            removed,
            "app-missing",
            "vanished",
            doubt,
            doubt,
        ),
        ("a gap", gap, "app-missing", "dropped", doubt, FORBIDDEN),
        ("a repeat", twice, "app-duplicate", None, doubt, FORBIDDEN),
    ):
        for event, files, ruling in (
            ("a kill just after the send", hit("service_kill", 205), soon),
            ("a kill long after the send", hit("service_kill", 260), late),
            ("a store that was already dead", hit("service_kill", 190), FORBIDDEN),
            ("a pause of the store", hit("service_pause", 205), FORBIDDEN),
        ):
            yield case(f"{name} and {event}", ops, (anomaly, kind, ruling), meta=meta, files=files)
    dumped = {"killed_service": "db", "dumped_ns": ns(250)}
    for title, details, between_s, ruling in (
        ("in the kill", dumped, (249, 275), [("permitted", "store-loss")]),
        ("long before the kill", dumped, (220, 221), FORBIDDEN),
        ("before the last dump", {**dumped, "dumped_ns": ns(250.5)}, (249, 250.2), doubt),
        ("after the kill of another service", dumped, (255, 256), FORBIDDEN),
        ("in a kill without a dump before it", {"killed_service": "db"}, (240, 275), doubt),
        ("after the last dump of the run", dumped, None, FORBIDDEN),
    ):
        gone = [vanished(2, *between_s)] if between_s else []
        kill = Fault("service_kill", 250, 270, (), {"hits_app": True}, details=details)
        yield case(
            f"a row vanishes {title}",
            [*removed, *gone],
            ("app-missing", "vanished", ruling),
            meta=meta,
            files=journals(kill),
            more=[control([DUMP])],
        )
    for name, ruling in (
        ("service_kill", [("unknown", "service-restart")]),
        ("service_cut", FORBIDDEN),
    ):
        yield case(
            f"it hangs after {name}",
            [*FOUR, dump(0, 1, 2)],
            ("app-stuck", "stalled", ruling),
            meta=meta,
            files=hit(name, 150),
            outcome="stalled",
        )


def several_inputs():
    """Producer 1 sends the second input, so the offsets of the first do not apply to it."""
    meta, gap = spec(source="first", more_inputs=[TOPIC]), [*FOUR, outputs(0, 1, 3)]
    commit = {"event": "committed", "time_ns": ns(290), "group": "g", "offsets": {"0": 4}}
    yield case("a second input arrives", [*FOUR, outputs(0, 1, 2, 3)], meta=meta, finds=[])
    for kind, line in (("dropped", commit), ("skipped", commit | {"topic": TOPIC})):
        yield case(
            f"a second input is {kind}",
            gap,
            ("app-missing", kind, FORBIDDEN),
            meta=meta,
            more=[line],
        )


def early_inputs():
    """All four inputs are sent before the program is ready."""
    early, dropped = inputs(0, 1, 2, 3, from_s=50), ("app-missing", "dropped", FORBIDDEN)
    yield case("it begins after two inputs", [*early, outputs(2, 3)])
    yield case("it skips an early input after it has begun", [*early, outputs(1, 3)], dropped)
    yield case(
        "an early input reaches one of two outputs",
        [*early, outputs(3), outputs(2, 3, topic=DUMP)],
        dropped,
        meta=spec(outputs=(OUTPUT, DUMP), required=[[OUTPUT], [DUMP]]),
    )
    for title, launched_s, expected in (("before", 51.5, dropped), ("after", 49, None)):
        yield case(
            f"its first output is for an input from {title} its launch",
            [*early, outputs(1, 2, 3)],
            expected,
            more=[change("started", launched_s)],
        )


def unique_keys():
    """The inputs 3 and 4 have different values of `{key}`, and are in one partition."""
    ops, meta = [*inputs(3, 4), outputs(4)], spec(spread_inputs=[TOPIC])
    yield case(
        "a later input of the partition came out",
        ops,
        ("app-missing", "dropped", FORBIDDEN),
        meta=meta,
    )
    yield case("a later input of another key came out", ops, ("app-stuck", "unfinished", UNDECIDED))


def hangs():
    done, hang = [*FOUR, outputs(0, 1, 2, 3)], {"event": "hang", "time_ns": ns(290), "still_s": 90}
    yield case(
        "it hangs until it is restarted", done, ("app-stuck", "hung", FORBIDDEN), more=[hang]
    )
    yield case(
        "its liveness probe ends a hang",
        done,
        ("app-stuck", "probed", PERMITTED),
        more=[hang],
        meta=spec(liveness_s=90),
    )
    hung, unconfirmed = ("app-stuck", "hung", FORBIDDEN), ("app-stuck", "unconfirmed", UNDECIDED)
    with_ends = hang | {"ends": {OUTPUT: {"0": 4}}}
    commit = {"event": "committed", "time_ns": ns(280), "group": "g", "offsets": {"0": 4}}
    for title, count, seen_s, lines, expected in (
        ("had read the output to its end", 4, 200, [with_ends], hung),
        ("had stopped", 2, 200, [with_ends], unconfirmed),
        ("caught up only later", 4, 295, [with_ends], unconfirmed),
        ("was not checked, but commits went on", 1, 200, [commit, hang], unconfirmed),
        ("had read it all, and commits went on", 4, 200, [commit, with_ends], hung),
    ):
        ops = [*done, outputs(*range(count), seen_s=seen_s)]
        yield case(f"it seems to hang, and the observer {title}", ops, expected, more=lines)
    exited = {"event": "exited", "time_ns": ns(202), "instance": 1, "is_expected": False}
    yield case("it exits after an error", done, more=[exited | {"exit_code": 1}], finds=[])
    yield case(
        "it crashes",
        done,
        ("app-crash", None, FORBIDDEN),
        more=[exited | {"exit_code": 139, "crash": "SIGSEGV"}],
        finds=[row("app-crash", None, partition=None, at_s=202, instance="1", crash="SIGSEGV")],
    )
    for when, at_s, ruling in (
        ("before", 150, [("unknown", "service-restart")]),
        ("after", 295, FORBIDDEN),
    ):
        kill = Fault(
            "service_kill", at_s, at_s + 2, (), {"hits_app": True}, details={"killed_service": "db"}
        )
        yield case(
            f"a service is killed {when} a hang",
            done,
            ("app-stuck", "hung", ruling),
            more=[hang],
            files=journals(kill),
        )
    for title, passed_s, detail in (("after", 295, {"own_stop": "restart"}), ("before", 204, {})):
        story = case(
            f"it works past a lost input {title} its restart",
            [*FOUR, outputs(3, seen_s=passed_s), outputs(0, 1, 3)],
            more=[hang],
            meta=spec(liveness_s=90),
            finds=[
                input_row("app-missing", "dropped", 2, **detail),
                row("app-stuck", "probed", partition=None, at_s=200, still_s="90.0"),
            ],
        )
        yield replace(story, rulings={"app-missing": FORBIDDEN})


def alternatives():
    def meta(*names, guarantee="exactly-once"):
        return spec(guarantee, outputs=("a", ENDPOINT), required=[names])

    either, twice = meta("a", ENDPOINT), ("app-duplicate", None, FORBIDDEN)
    at_least = meta("a", ENDPOINT, guarantee="at-least-once")
    divided = ("app-duplicate", "divided", FORBIDDEN)
    undivided = ("app-duplicate", "undivided", UNDECIDED)
    for title, first, second, settings, expected in (
        ("two outputs divide the inputs", (0, 2), (1, 3), either, None),
        ("both have a later input", (0, 2, 3), (1, 3), either, divided),
        ("both may have it", (0, 2, 3), (1, 3), at_least, None),
        ("an unused output gets it", (0, 1, 2, 3), (3,), either, undivided),
        ("one output has copies", (0, 1, 2, 3), (1, 3), either, None),
        ("it repeats a call that is not required", (0, 1, 2, 3), (1, 1), meta("a"), None),
        ("it repeats a required call", (), (0, 1, 1, 2, 3), meta(ENDPOINT), twice),
    ):
        ops = [*FOUR, outputs(*first, topic="a"), outputs(*second, topic=ENDPOINT)]
        yield case(title, ops, expected, meta=settings, more=[control(["a", ENDPOINT])])


STORIES = (
    *early_inputs(),
    *unique_keys(),
    *hangs(),
    *alternatives(),
    *killed_stores(),
    *several_inputs(),
    *missing(),
    *several_outputs(),
    *held_inputs(),
    *stuck(),
    *repeated(),
    *nearest_fault(),
    *order(),
    *phantoms(),
    *feeds_and_dumps(),
    *losses_of_kafka(),
)
