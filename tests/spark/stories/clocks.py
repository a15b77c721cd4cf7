"""What a shifted broker clock explains, and what it does not."""

from tests.spark.ops import info, txn
from tests.spark.stories.clients import S, ended, explained, fatal, refused
from tests.spark.story import Story, row


def _shift(from_s, to_s, by_s):
    return {"shift_begins_ns": [from_s * S], "shift_ends_ns": [to_s * S], "shifts_ns": [by_s * S]}


STORIES = (
    *(
        Story(
            title=f"a producer is fenced 1 s into a transaction of 20 s, {when}",
            why="a coordinator times transactions by its wall clock",
            ops=[txn("info", 1, 0), fatal(1, "_FENCED: Local: fenced", op=0)],
            timeline={"clients": [ended(1, 0, timeout_s=20.0) | shift]},
            finds=[
                row(
                    "client-gave-up",
                    kind,
                    topic=None,
                    partition=None,
                    process=1,
                    at_s=1,
                    error="_FENCED",
                    words="_FENCED: Local: fenced",
                    open_s="1.0",
                ),
            ],
        )
        for when, kind, shift in (
            ("while a clock is 30 s off", "timed-out", _shift(0, 5, 30)),
            ("while a clock is 10 s off", "fenced", _shift(0, 5, 10)),
            ("before a clock jumps", "fenced", _shift(3, 5, 30)),
        )
    ),
    Story(
        title="a broker whose clock is shifted may reject a timestamp",
        why="KIP-937",
        ops=[refused(info(1, 0), "INVALID_TIMESTAMP")],
        timeline={"error_windows": [explained(1, "timestamp", 0, 9)]},
    ),
    Story(
        title="without a shifted clock, a rejected timestamp is a matter of settings",
        why="message.timestamp.after.max.ms",
        ops=[refused(info(1, 0), "INVALID_TIMESTAMP")],
        finds=[
            row(
                "unexplained-answer",
                "settings",
                value=(1, 0),
                process=1,
                at_s=0.5,
                error="INVALID_TIMESTAMP",
                to="send",
            ),
        ],
        reasons=["unexplained-answer: 1 error response is not explained by any fault."],
    ),
)
