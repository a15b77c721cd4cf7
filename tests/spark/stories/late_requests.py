"""What a request that a fault delivered late explains, and the near misses that it does not."""

from tests.spark.ops import TOPIC, Rec, event, final, info, ok, txn
from tests.spark.stories.clients import ended, fatal
from tests.spark.stories.groups import (
    FIRST,
    SECOND,
    commits,
    fetches,
    given,
    joins,
    log,
    processes,
)
from tests.spark.stories.timeline import group_end
from tests.spark.story import Story, of, row

S = 1_000_000_000
_WHY = "a request that its sender gave up on may still take effect"


def held(process, api, held_s, delivered_s, answered_s=None, *, held_by_s=None):
    times = (held_s, held_by_s or held_s, delivered_s, answered_s or delivered_s + 0.1)
    in_ns = zip(("held_ns", "held_by_ns", "delivered_ns", "answered_ns"), times, strict=True)
    request = {"process": process, "api": api, **{name: round(s * S) for name, s in in_ns}}
    return {"late_requests": [request]}


def assigned(process):
    return event(process, "rebalance", topic=TOPIC, partition=0, detail="assigned")


# Commits of 1, 2, 3 and 4 are acknowledged at 1 s, 2 s, 3 s and 4 s.
COMMITS = [joins(FIRST), *(commits(FIRST, offset) for offset in (1, 2, 3, 4))]
LATE_COMMIT = held(FIRST, "OffsetCommit", 2.5, 4.5)
_WORDS = "_FENCED: Local: fenced"
_FENCED = {"topic": None, "partition": None, "process": 1, "error": "_FENCED", "words": _WORDS}

# fmt: off
STORIES = (
    *(
        Story(
            title=f"a lost commit is {kind} if {case}",
            why=_WHY,
            ops=[*COMMITS, joins(SECOND), fetches(SECOND, fetched, asked_s=5.5)],
            timeline=timeline,
            finds=[
                row("lost-commit", kind, offset=4, process=SECOND, at_s=6, group="g one",
                    committed_by="200", committed_ns=str(4 * S),
                    **({} if fetched is None else {"fetched": str(fetched)})),
            ],
        )
        for case, kind, fetched, timeline in (
            ("an earlier commit arrived after it", "late", 3, LATE_COMMIT),
            ("an earlier commit may have arrived after it", "late", 3,
             held(FIRST, "OffsetCommit", 2.5, 3.5)),
            ("the offset is below the held commit's", "in-sync", 1, LATE_COMMIT),
            ("the coordinator has no offset", "in-sync", None, LATE_COMMIT),
            ("the held commit arrived before it was sent", "in-sync", 3,
             held(FIRST, "OffsetCommit", 1.5, 2.5)),
            ("the held commit arrived after the fetch", "in-sync", 3,
             held(FIRST, "OffsetCommit", 2.5, 7)),
            ("the held commit is a later one", "in-sync", 3, held(FIRST, "OffsetCommit", 4.2, 4.5)),
            ("the held commit is another member's", "in-sync", 3,
             held(SECOND, "OffsetCommit", 2.5, 4.5)),
            ("the held request is a heartbeat", "in-sync", 3, held(FIRST, "Heartbeat", 2.5, 4.5)),
        )
    ),
    *(
        Story(
            title=f"a second lost commit is {kind} if {case}",
            why="a member that resumes below the last commit also commits below it",
            ops=[
                *COMMITS, joins(SECOND), *start, commits(SECOND, 3), commits(SECOND, 5),
                fetches(FIRST, fetched, asked_s=9.9),
            ],
            timeline=held(SECOND, "OffsetCommit", held_s, 9.5),
            finds=[
                row("lost-commit", kind, offset=5, process=FIRST, at_s=10, group="g one",
                    committed_by="201", committed_ns=str(9 * S), fetched=str(fetched)),
            ],
        )
        for case, kind, start, held_s, fetched in (
            ("the first commit of the new owner was held", "late",
             [assigned(SECOND), commits(SECOND, 2)], 6.5, 2),
            ("the new owner had only processed a record", "late",
             [assigned(SECOND), processes(SECOND, 1, op=None)], 7.5, 2),
            ("the offset is below the new owner's first", "in-sync",
             [assigned(SECOND), commits(SECOND, 2)], 6.5, 1),
            ("the new owner had committed more before the held request", "in-sync",
             [assigned(SECOND), commits(SECOND, 2)], 8.5, 2),
            ("the request was held before the assignment", "in-sync",
             [assigned(SECOND), commits(SECOND, 2)], 5.5, 2),
            ("another member resumed at that offset", "in-sync",
             [assigned(FIRST), commits(FIRST, 2)], 6.5, 2),
        )
    ),
    *(
        Story(
            title=f"a repeat of offset {offset} after a late commit of offset 2 is {kind}",
            why=_WHY,
            ops=[
                *log(0, 1, 2), joins(FIRST), given(FIRST, 0, 0, 1, 2),
                *(op for n in range(3) for op in (processes(FIRST, n), commits(FIRST, n + 1))),
                joins(SECOND), given(SECOND, 0, offset), processes(SECOND, offset),
            ],
            timeline=held(FIRST, "OffsetCommit", 8.5, 11.5),
            finds=[
                row("consume-repeat", kind, offset=offset, process=SECOND, at_s=14, group="g one",
                    after_ns=str((6 + 2 * offset) * S), after_process="200", committed="3",
                    poll="0"),
            ],
        )
        for offset, kind in ((2, "late"), (0, "committed"))
    ),
    *(
        Story(
            title=f"a group that committed 4 of {end} before a late commit is {kind}",
            why=_WHY,
            ops=COMMITS,
            timeline={
                **LATE_COMMIT,
                "group_ends": [group_end("stalled", committed=3) | {"group": "g one", "end": end}],
            },
            finds=[
                row("group-stuck", kind, offset=3, at_s=90, group="g one", end=str(end),
                    still_s="76.5", bound_s="76.0", members="200 201", state="STABLE"),
            ],
        )
        for end, kind in ((4, "late"), (5, "stalled"))
    ),
    *(
        Story(
            title=f"reversed sends are {kind} if {case}",
            why=_WHY,
            ops=[
                ok(1, 0, 2), earlier, ok(1, 2, 3), final(Rec(1, 0, 2), Rec(1, 2, 3), Rec(1, 1, 5)),
            ],
            timeline=timeline,
            finds=[
                row("nonmonotonic-send", kind, offset=3, value=(1, 2), process=1, at_s=2.5,
                    after_offset="5", after_sequence="1", after_value=of(1, 1), producer="1",
                    sequence="2"),
            ],
        )
        for case, kind, earlier, timeline in (
            ("the first was held and failed", "late", info(1, 1), held(1, "Produce", 1.2, 3)),
            ("the first was held with acks=0", "late", ok(1, 1, None), held(1, "Produce", 1.7, 3)),
            ("the first was acknowledged", "order", ok(1, 1, 5), held(1, "Produce", 1.2, 3)),
            ("a request before both was held", "order", info(1, 1), held(1, "Produce", 0.2, 3)),
            ("the clock's error reaches the first", "late", info(1, 1),
             held(1, "Produce", 0.2, 3, held_by_s=1.2)),
            ("the clock's error ends before both", "order", info(1, 1),
             held(1, "Produce", 0.2, 3, held_by_s=0.9)),
            ("a request after both was held", "order", info(1, 1), held(1, "Produce", 2.7, 3)),
            ("another producer was held", "order", info(1, 1), held(2, "Produce", 1.2, 3)),
            ("a Metadata request was held", "order", info(1, 1), held(1, "Metadata", 1.2, 3)),
        )
    ),
    *(
        Story(
            title=f"a fenced producer is {kind} if {case}",
            why=_WHY,
            ops=[
                event(1, "init", detail="0.500", time_ns=S // 2),
                event(1, "init", detail="0.500"),
                txn("ok", 1, 0), txn("ok", 1, 1), txn("info", 1, 2),
                fatal(1, _WORDS, op=2),
            ],
            timeline={**timeline, "clients": [ended(1, 0, timeout_s=1.5)]},
            finds=[row("client-gave-up", kind, at_s=5, open_s="1.0", **_FENCED)],
        )
        for case, kind, timeline in (
            ("its InitProducerId arrived late", "late", held(1, "InitProducerId", 0.6, 4.2)),
            ("it took the id again after that", "fenced", held(1, "InitProducerId", 0.1, 0.3)),
            ("that arrived after the error", "fenced", held(1, "InitProducerId", 0.6, 5.2)),
            ("that was another producer's", "fenced", held(2, "InitProducerId", 0.6, 4.2)),
            ("its EndTxn arrived late", "fenced", held(1, "EndTxn", 3.1, 3.4)),
            ("a late request began its timeout", "late", held(1, "AddPartitionsToTxn", 3.1, 3.4)),
            ("that timeout had not passed", "fenced", held(1, "AddPartitionsToTxn", 3.1, 3.9)),
            ("it ended a transaction since", "fenced", held(1, "AddPartitionsToTxn", 2.1, 2.4)),
        )
    ),
    *(
        Story(
            title=f"a commit that fails with INVALID_TXN_STATE is {kind} if {case}",
            why=_WHY,
            ops=[
                txn("ok", 1, 0), txn("ok", 1, 1), txn("info", 1, 2),
                fatal(1, "INVALID_TXN_STATE: odd", op=2),
            ],
            timeline={**timeline, "clients": [ended(1, 0, timeout_s=20.0)]},
            finds=[
                row("client-gave-up", kind, topic=None, partition=None, process=1, at_s=3,
                    open_s="1.0", error="INVALID_TXN_STATE", words="INVALID_TXN_STATE: odd"),
            ],
        )
        for case, kind, timeline in (
            ("a held EndTxn arrived during it", "late-end", held(1, "EndTxn", 1.2, 2.4)),
            ("its own EndTxn was held", "state", held(1, "EndTxn", 2.2, 2.4)),
            ("that arrived before it began", "state", held(1, "EndTxn", 0.2, 1.4)),
            ("that arrived after the error", "state", held(1, "EndTxn", 1.2, 3.4)),
            ("that was another producer's", "state", held(2, "EndTxn", 1.2, 2.4)),
            ("a Produce request was held", "state", held(1, "Produce", 1.2, 2.4)),
        )
    ),
)
# fmt: on
