"""A flush returns only after the earlier sends of its producer have completed."""

from harness.history.format import NO_OUTCOME
from tests.spark.ops import TOPIC, Rec, event, final, info, ok
from tests.spark.stories.clients import refused
from tests.spark.story import Story, row

FIRST = final(Rec(1, 0, 0))
BOTH = final(Rec(1, 0, 0), Rec(1, 1, 1))


def flush(sent, *, process=1, splits=0):
    return event(process, "flush", op=sent, topic=TOPIC, offset=splits)


def case(title, *ops, split_batches=False, **more):
    settings = {"workload": {"flush_every": 2, "split_batches": split_batches}}
    why = "the Javadoc of KafkaProducer.flush"
    return Story(title=title, why=why, ops=ops, meta={"settings": settings}, **more)


def early(outcome, offset):
    return row(
        "early-flush",
        offset=offset,
        value=(1, 1),
        process=1,
        at_s=1,
        type=outcome,
        complete_ns="3500000000",
    )


STORIES = (
    case("a flush waits for its sends", ok(1, 0, 0), ok(1, 1, 1), flush(2), BOTH),
    case("a flush need not wait for the next send", ok(1, 0, 0), flush(1), ok(1, 1, 1), BOTH),
    case("a flush need not wait for another producer", flush(1, process=2), ok(1, 0, 0), FIRST),
    case(
        "two flushes must not overtake a send",
        *(ok(1, 0, 0), flush(2), flush(3), ok(1, 1, 1), BOTH),
        finds=[early("ok", 1)],
    ),
    case(
        "a flush must wait for a send that fails",
        *(ok(1, 0, 0), flush(2), flush(2), info(1, 1), FIRST),
        finds=[early("info", None)],
    ),
    case(
        "a flush is not blamed for an outcome that a killed producer did not write",
        *(ok(1, 0, 0), flush(2), refused(info(1, 1), NO_OUTCOME), FIRST),
    ),
    case("a run without a flush tests none", ok(1, 0, 0), FIRST, reasons=["No flush returned"]),
    case(
        "a flush without a split batch tests no splitting",
        *(ok(1, 0, 0), flush(1), FIRST),
        split_batches=True,
        reasons=["No producer split a batch"],
    ),
)
