"""Commits that a member's own abandoned request may have overwritten, and the near misses."""

from tests.spark.ops import TOPIC, event
from tests.spark.stories.groups import FIRST, SECOND, commits, fetches, given, joins, log, processes
from tests.spark.stories.timeline import group_end
from tests.spark.story import Story, row

S = 1_000_000_000
_WHY = "a broker may handle a request after its sender has continued on a new connection"


def fails(process, error="_TIMED_OUT"):
    return event(process, "error", detail=f"commit: {error}: Commit failed")


def commits_asked_at(asked_s, offset):
    place = {"topic": TOPIC, "partition": 0, "offset": offset}
    return event(FIRST, "committed", detail=str(round(asked_s * S)), **place)


# Operation n occurs at n seconds.
_TIMED_OUT = [commits(FIRST, 10), fails(FIRST), commits(FIRST, 30)]
_RETRIED = [commits(FIRST, 10), commits_asked_at(0.9, 20), commits(FIRST, 30)]
_IDLE = [event(SECOND, "error", detail="poll: _TRANSPORT: down")] * 60

# fmt: off
STORIES = (
    *(
        Story(
            title=f"a lost commit is {kind} if {case}",
            why=_WHY,
            ops=[joins(FIRST), *ops, joins(SECOND), fetches(SECOND, fetched, asked_s=len(ops) + 1)],
            finds=[
                row("lost-commit", kind, offset=30, process=SECOND, at_s=len(ops) + 2,
                    group="g one", committed_by="200", committed_ns=str(len(ops) * S),
                    fetched=str(fetched)),
            ],
        )
        for case, kind, fetched, ops in (
            ("the offset may be that of a commit that timed out", "unanswered", 20, _TIMED_OUT),
            ("the offset precedes the commit that timed out", "in-sync", 10, _TIMED_OUT),
            ("the offset follows the commit that timed out", "in-sync", 20,
             [fails(FIRST), commits(FIRST, 10), commits(FIRST, 30)]),
            ("the coordinator rejected that commit", "in-sync", 20,
             [commits(FIRST, 10), fails(FIRST, "REBALANCE_IN_PROGRESS"), commits(FIRST, 30)]),
            ("another member's commit timed out", "in-sync", 20,
             [commits(FIRST, 10), fails(SECOND), commits(FIRST, 30)]),
            ("the offset is that of a slow commit", "unanswered", 20, _RETRIED),
            ("the offset precedes a slow commit", "in-sync", 19, _RETRIED),
            ("the offset is that of a quick commit", "in-sync", 20,
             [commits(FIRST, 10), commits_asked_at(1.5, 20), commits(FIRST, 30)]),
            ("the slow commit is over a minute older", "in-sync", 20,
             [*_RETRIED[:2], *_IDLE, commits(FIRST, 30)]),
        )
    ),
    *(
        Story(
            title=f"repeats from offset {start} after a commit above 1 timed out are {kind}",
            why=_WHY,
            ops=[
                *log(0, 1, 2), joins(FIRST), given(FIRST, 0, 0, 1, 2),
                processes(FIRST, 0), commits(FIRST, 1), processes(FIRST, 1), fails(FIRST),
                processes(FIRST, 2), commits(FIRST, 3),
                joins(SECOND), given(SECOND, 0, *range(start, 3)),
                *(processes(SECOND, offset) for offset in range(start, 3)),
            ],
            finds=[
                row("consume-repeat", kind, offset=offset, process=SECOND, at_s=14 + offset - start,
                    group="g one", after_ns=str((6 + 2 * offset) * S), after_process="200",
                    committed="3", poll="0")
                for offset in range(start, 3)
            ],
        )
        for start, kind in ((2, "unanswered"), (1, "committed"))
    ),
    *(
        Story(
            title=f"a group that went back to {committed} after a commit timed out is {kind}",
            why=_WHY,
            ops=[joins(FIRST), *_TIMED_OUT],
            timeline={
                "group_ends": [
                    group_end("stalled", committed=committed) | {"group": "g one", "end": 30}
                ],
            },
            finds=[
                row("group-stuck", kind, offset=committed, at_s=90, group="g one", end="30",
                    still_s="76.5", bound_s="76.0", members="200 201", state="STABLE"),
            ],
        )
        for committed, kind in ((20, "unanswered"), (10, "stalled"))
    ),
)
# fmt: on
