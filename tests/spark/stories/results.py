"""A program whose result is stated in SQL: which differences count against it."""

from harness.core.app.model import FEED, AppSpec
from harness.journals.parsing import parse
from harness.journals.records import as_json
from tests.spark.app_runs import OUTPUT, app_journal, control, fed, inputs, outputs, spec
from tests.spark.ops import TOPIC
from tests.spark.result_runs import stored_tables
from tests.spark.run_events import Fault, journals, ns, unclean, under
from tests.spark.story import Story, row

FORBIDDEN, PERMITTED, UNDECIDED = [("forbidden", "")], [("permitted", "")], [("unknown", "")]
LAST_S, WAITED = 390, {"still_s": 90.0}


def state(sent, written, source=TOPIC):
    return {source: sent, OUTPUT: [{"total": total} for total in written]}


def case(title, *later, expected=None, source=TOPIC, files=None, **more):
    """`later` pairs the totals of a sum of 1 and 2 with the fields of their comparison."""
    queries = {
        "expect": f"SELECT sum(n) AS total FROM {source.strip('()')}",
        "actual": more.pop("actual", f"SELECT total FROM {OUTPUT}"),
    }
    meta = spec(more.pop("guarantee", "at-least-once"), source=source, queries=queries)
    meta |= under(unclean_election=True) if files else {}
    sent = [{"n": 1}, {"n": 2}, *more.pop("unconfirmed", ())]
    states = [(state(sent[:1], [1], source), {"time_ns": ns(201)})]
    states += [
        (state(sent, totals, source), {"time_ns": ns(LAST_S), **own}) for totals, own in later
    ]
    tables, comparisons = stored_tables(parse(AppSpec, meta["app"]), states)
    sends = [fed("ok", 0), fed("ok", 1)] if source == FEED else inputs(0, 1, 2)
    kind, ruling = expected or (None, [])
    return Story(
        title=f"a result: {title}",
        why="docs/guides/results.md",
        meta=meta,
        # Neither the repeated id nor the missing ones are violations.
        ops=[*sends, outputs(1, 1)],
        kinds={"app-result": [kind]} if kind else {},
        rulings={"app-result": ruling, "app-missing": [], "app-duplicate": [], "app-stuck": []},
        files={
            **(files or journals()),
            **tables,
            **app_journal(committed=3, more=[control(), *map(as_json, comparisons)]),
        },
        **{"finds": None, **more},
    )


STORIES = (
    case("a right sum", ([3], {}), guarantee="exactly-once", finds=[]),
    case(
        "a sum that stays too high",
        ([5], WAITED),
        expected=("too-high", FORBIDDEN),
        finds=[
            row(
                "app-result",
                "too-high",
                partition=None,
                at_s=LAST_S,
                row="",
                expected="total=3",
                actual="total=5",
                difference="+2",
            ),
        ],
    ),
    case("a sum that is late", ([1], {"still_s": 89.9}), expected=("unfinished", UNDECIDED)),
    case(
        "the same difference in two short waits that are far apart",
        ([1], {"time_ns": ns(LAST_S - 90)}),
        ([1], {}),
        expected=("too-low", FORBIDDEN),
    ),
    case(
        "a wrong sum that is later overwritten",
        ([5], {"time_ns": ns(300), **WAITED}),
        ([3], {}),
        expected=("too-high", FORBIDDEN),
    ),
    *(
        case(
            f"an unclean election {when}",
            ([5], WAITED),
            expected=("too-high", ruling),
            files=journals(Fault("broker_kill", 204, 207), leaders=leaders),
        )
        for when, leaders, ruling in (
            ("since the last comparison", unclean(190, 205), [("unknown", "kafka-loss")]),
            ("long before it", unclean(10, 20), FORBIDDEN),
        )
    ),
    case("a sum in 32-bit floats", ([3.00001], WAITED), expected=("rounding", UNDECIDED)),
    case("a sum that is further off", ([3.001], WAITED), expected=("too-high", FORBIDDEN)),
    case("a repeated row", ([3, 3], WAITED), expected=("repeated", PERMITTED)),
    case(
        "a repeated row under exactly-once",
        ([3, 3], WAITED),
        expected=("repeated", FORBIDDEN),
        guarantee="exactly-once",
    ),
    case("a second row with another result", ([3, 4], WAITED), expected=("unexpected", FORBIDDEN)),
    case(
        "a record of another type that a sum would drop",
        ([3, "n/a"], WAITED),
        actual=f"SELECT sum(total) FROM {OUTPUT}",
        expected=("unreadable", FORBIDDEN),
    ),
    case(
        "an output that was not read",
        ([1], {"problems": ("It has no leader.",), **WAITED}),
        reasons=["The program's result was not compared in full. It has no leader."],
    ),
    case(
        "an unconfirmed input may have been stored",
        ([7], WAITED),
        source=FEED,
        unconfirmed=[(None, {"n": 4}, {"is_unknown": True})],
        expected=("unconfirmed", UNDECIDED),
    ),
    case(
        "an unconfirmed input that changes nothing",
        ([7], WAITED),
        source=FEED,
        unconfirmed=[(None, {"n": 0}, {"is_unknown": True})],
        expected=("too-high", FORBIDDEN),
    ),
)
