"""Expiring topics: what may advance the log start offset, and what consumers do then."""

from tests.batches import v2
from tests.spark.ops import Rec, event, final, info, ok, poll, txn
from tests.spark.removal_runs import (
    RECORD_BYTES,
    S,
    at,
    expiring,
    from_offsets,
    isr_states,
    log_start,
    policy,
    read_from,
)
from tests.spark.story import Story, row

HIGH = 10
RETENTION = "Kafka documentation, retention.ms and retention.bytes"
RESET = "Kafka documentation, auto.offset.reset"
FULL_ISR = isr_states((0, (1, 2, 3)))
TIERED = {
    "topic": expiring(5, **{"remote.storage.enable": "true"}),
    "meta": {"cluster": {"tiered": True}},
}


def case(title, low, *lines, why=RETENTION, topic=None, ops=(), files=None, **more):
    """Return a run in which record n is sent at second n, and the final read begins at `low`."""
    sends = [ok(1, n, n) for n in range(HIGH)]
    read = final(*(Rec(1, n, n) for n in range(low, HIGH)))
    return Story(
        title=title,
        why=why,
        topic=topic or expiring(5),
        ops=[*sends, *ops, read],
        ends=read_from(low, HIGH),
        files={"log-starts.jsonl": list(lines), **(files or {})},
        **more,
    )


def jump(first, landed, at_s):
    return [
        at(first + 1, poll(9, 0, Rec(1, first, first))),
        at(at_s, poll(9, 1, Rec(1, landed, landed))),
    ]


def deletion(kind, start, at_s, *, later, **detail):
    return row(
        "unjustified-deletion",
        kind,
        offset=start - 1,
        value=(1, start - 1),
        at_s=at_s,
        log_start=str(start),
        age_ns=str(round((at_s - start + 1) * S)),
        later_bytes=str((later + 4) * RECORD_BYTES),
        **detail,
    )


def confirmed(offset, at_s):
    return log_start("delete-requested", offset, at_s - 0.1), log_start(
        "delete-confirmed", offset, at_s
    )


WATERMARK = {
    "watermarks": [
        {
            "topic": "orders",
            "partition": 0,
            "leader_epoch": 0,
            "asked_ns": 5 * S,
            "answered_ns": 5 * S,
            "offset": 5,
        }
    ]
}
NO_OFFSETS = [{**read_from(-1, -1)[0], "reached": -1, "complete": False}]
# The only fault of a story ends at 1 s, and a deposed leader may respond for 5 s more.
LATE_JUMP = [at(7, poll(9, 0, Rec(1, 1, 1))), at(20, poll(9, 1, Rec(1, 4, 4)))]

# fmt: off
STORIES = (
    Story(title="an empty expiring topic has no anomaly", why=RETENTION, topic=expiring(5),
          ends=read_from(0, 0)),
    case("old records may expire, on each replica at its own time", 4, log_start("leader", 4, 8.1),
         disks=from_offsets(HIGH, 4, 2, 5)),
    case("a record that was acknowledged without an offset may have expired", 4,
         log_start("leader", 4, 8.1), ops=[ok(2, 0, None)]),
    case("a record without an offset is lost if nothing has expired", 0, ops=[ok(2, 0, None)],
         finds=[row("lost-write", value=(2, 0), process=2, at_s=10.5, complete_ns="10500000000",
                    invoke_ns="10000000000", polled="0", producer="2", sequence="0")]),
    case("a young record is deleted", 4, log_start("leader", 4, 7),
         finds=[deletion("leader", 4, 7, later=4, broker="1")]),
    case("records beyond retention.bytes may be deleted", 4, log_start("leader", 4, 9),
         topic=expiring(None, 1000)),
    case("less than retention.bytes remains", 4, log_start("leader", 4, 9),
         topic=expiring(None, 1001), finds=[deletion("leader", 4, 9, later=6, broker="1")]),
    case("a send with an unknown outcome may fill the log", 4, log_start("leader", 4, 11),
         topic=expiring(None, 1001), ops=[info(1, HIGH, partition=None)]),
    case("DeleteRecords without a response may have deleted records", 4,
         log_start("delete-requested", 4, 5), log_start("leader", 4, 6), topic=expiring()),
    case("a follower deletes more than was requested", 4,
         log_start("delete-requested", 4, 5), topic=expiring(), meta={"ended_ns": 30 * S},
         disks=from_offsets(HIGH, 4, 4, 6),
         finds=[deletion("replica", 6, 30, later=4, broker="3", requested="4")]),
    Story(
        title="a transaction may begin below the log start", why=RETENTION, topic=expiring(1),
        ops=[ok(1, 0, 0, txn=0), ok(1, 1, 1, txn=0), txn("ok", 1, 0), final(Rec(1, 1, 1))],
        ends=read_from(1, 3),
    ),
    case("the log start moves back after DeleteRecords", 2, *confirmed(4, 8),
         log_start("leader", 4, 9), log_start("leader", 2, 12, broker=2), why="KIP-107",
         files=FULL_ISR,
         finds=[row("undeleted-record", "leader", offset=2, at_s=12, requested="4", broker="2",
                    confirmed_ns=str(8 * S))]),
    case("the last in-sync replica forgets DeleteRecords", 2, *confirmed(4, 8),
         log_start("leader", 2, 12), why="UnifiedLog.maybeIncrementLogStartOffset",
         files=isr_states((0, (1, 2, 3)), (10, (1,))),
         finds=[row("undeleted-record", "small-isr", offset=2, at_s=12, requested="4", broker="1",
                    confirmed_ns=str(8 * S))]),
    case("only a read that starts after DeleteRecords must lack its records", 4, *confirmed(4, 8),
         why="KIP-107", files=FULL_ISR,
         ops=[at(12, event(9, "seek", topic="orders", partition=0, offset=3)),
              at(13, poll(9, 0, Rec(1, 3, 3))), at(12, poll(8, 0, Rec(1, 3, 3)))],
         finds=[row("undeleted-record", "read", offset=3, process=9, at_s=13, requested="4",
                    confirmed_ns=str(8 * S))]),
    case("earliest continues at the log start", 4, why=RESET, ops=jump(0, 4, 9),
         files=policy(9, "earliest")),
    case("earliest continues beyond the log start", 4, why=RESET, ops=jump(0, 8, 9),
         files=policy(9, "earliest"),
         finds=[row("wrong-offset-reset", "earliest", offset=8, process=9, at_s=9, position="1")]),
    case("a consumer resets although its position exists", 4, why=RESET, ops=jump(0, 3, 4),
         files=policy(9, "latest"),
         finds=[row("wrong-offset-reset", "in-range", offset=3, process=9, at_s=4, position="1")]),
    *(
        Story(title=f"a consumer passes an offset whose record is sent {when}", why=RESET,
              topic=expiring(5), ends=read_from(3, 3), files=policy(9, "error"), finds=None,
              ops=[ok(1, 0, 0), ok(1, 2, 2), at(sent_s, ok(2, 0, 1)),
                   at(3, poll(9, 0, Rec(1, 0, 0))), at(4, poll(9, 1, Rec(1, 2, 2)))],
              rulings={"poll-skip": [], "wrong-offset-reset": ruling})
        for when, sent_s, ruling in (("later", 20, []), ("before", 1, [("forbidden", "")]))
    ),
    *(
        Story(title=f"without {lacks}, a consumer jumps over {what} records", why=RESET,
              topic=expiring(5), ends=ends, files=policy(9, "earliest"), finds=None,
              ops=[*(ok(1, n, n) for n in range(HIGH)), *jump(0, 4, at_s)],
              rulings={"poll-skip": [], "wrong-offset-reset": ruling})
        for what, at_s, ruling in (("expired", 9, []), ("young", 5, [("forbidden", "")]))
        for lacks, ends in (("a final read", []), ("a final log start offset", NO_OFFSETS))
    ),
    case("latest continues at the log end", 4, log_start("leader", 0, 6), why=RESET,
         ops=[LATE_JUMP[0], at(20, poll(9, 1, Rec(1, 9, 9)))], files=policy(9, "latest"),
         timeline=WATERMARK),
    case("latest continues at the log start", 4, log_start("leader", 0, 6), why=RESET,
         ops=LATE_JUMP, files=policy(9, "latest"), timeline=WATERMARK,
         finds=[row("wrong-offset-reset", "latest", offset=4, process=9, at_s=20, position="2",
                    high_watermark="5")]),
    case("latest is not checked without a high watermark", 4, why=RESET, ops=LATE_JUMP,
         files=policy(9, "latest")),
    case("local logs may begin where remote storage ends", 2, why="KIP-405", **TIERED,
         disks=from_offsets(HIGH, 6, 7, 3),
         files={"cluster/remote/orders-0/00000000000000000005-x.log": v2(5, [5, 6])}),
    case("a follower deletes a segment before its upload", 2, why="KIP-405", **TIERED,
         disks=from_offsets(HIGH, 6, 8, 3),
         files={"cluster/remote/orders-0/00000000000000000005-x.log": v2(5, [5, 6])},
         finds=[row("unjustified-deletion", "not-uploaded", offset=7, broker="2", log_start="8")]),
)
# fmt: on
