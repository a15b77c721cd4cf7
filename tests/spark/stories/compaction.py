"""Compacted topics: what the cleaner may remove, and what every in-sync replica must keep."""

from tests.batches import emptied, marker
from tests.spark.ops import Rec, end, event, fail, final, info, ok, poll, txn
from tests.spark.removal_runs import S, at, compacted, isr_states, replicas, stored, updates
from tests.spark.story import Story, of, row

A0, B0, A1, A_GONE, B1 = updates("abaAb")
T0, T1 = updates("ab", producer=2)
GUARANTEES = "Kafka documentation, log compaction guarantees"
OUTAGE = isr_states((0, (1, 2, 3)), (1, (1, 2)), (9, (1, 2, 3)))


def case(title, high, *, why=GUARANTEES, topic=None, **more):
    more.setdefault("ends", [end(high=high)])
    return Story(title=title, why=why, topic=topic or compacted(), **more)


def in_txn(offset, record):
    return stored(offset, record, producer=7)


def commit(offset):
    return marker(offset, producer=7)


def abort(offset):
    return marker(offset, producer=7, commit=False)


# fmt: off
STORIES = (
    case("an empty compacted topic has no anomaly", 0, disks=replicas([])),
    case(
        "replicas and consumers may see different stages of compaction", 5,
        ops=[
            ok(*A0, 0), ok(*B0, 1), ok(*A1, 2), ok(*A_GONE, 3), ok(*B1, 4),
            poll(8, 0, Rec(*A0, 0), Rec(*B0, 1), Rec(*A1, 2), Rec(*A_GONE, 3), Rec(*B1, 4)),
            poll(9, 0, Rec(*A0, 0), Rec(*B1, 4)),
            final(Rec(*A_GONE, 3), Rec(*B1, 4)),
        ],
        disks=replicas(
            [stored(3, A_GONE), stored(4, B1)],
            [stored(4, B1)],
            [stored(0, A0), stored(1, B0), stored(2, A1), stored(3, A_GONE), stored(4, B1)],
        ),
    ),
    case(
        "a partly compacted transaction is not torn", 4,
        ops=[ok(*T0, 0, txn=0), ok(*T1, 1, txn=0), txn("ok", 2, 0), ok(*A0, 3),
             final(Rec(*T1, 1), Rec(*A0, 3))],
        disks=replicas([in_txn(1, T1), commit(2), stored(3, A0)]),
    ),
    case(
        "a tombstone with an unknown outcome may have deleted a key", 3,
        ops=[ok(*A0, 0), info(*A_GONE), ok(*B1, 2), final(Rec(*B1, 2))],
        disks=replicas([stored(2, B1)]),
    ),
    case(
        "a value with an unknown outcome may be the last one", 2,
        ops=[ok(*A0, 0), info(*A1), final(Rec(*A1, 1))],
        disks=replicas([stored(1, A1)], [stored(0, A0), stored(1, A1)]),
    ),
    case(
        "a value with an unknown outcome does not excuse an absent key", 3,
        ops=[ok(*A0, 0), info(*A1), ok(*B1, 2), final(Rec(*B1, 2))],
        disks=replicas([stored(2, B1)]),
        finds=[row("lost-last-value", "every-replica", offset=0, value=A0, process=1, at_s=0.5,
                   brokers="1,2,3", key="0")],
    ),
    case(
        "one follower has only an older value", 3,
        ops=[ok(*A0, 0), ok(*A1, 1), ok(*B1, 2), final(Rec(*A1, 1), Rec(*B1, 2))],
        disks=replicas(*[[stored(1, A1), stored(2, B1)]] * 2, [stored(0, A0), stored(2, B1)]),
        finds=[row("lost-last-value", "some-replicas", offset=1, value=A1, process=1, at_s=1.5,
                   brokers="3", key="0", found_offset="0", found_value=of(*A0))],
    ),
    case(
        "a compacted replica outside the ISR may lack anything", 2,
        ops=[ok(*A0, 0), ok(*A1, 1), final(Rec(*A1, 1))],
        disks=replicas(*[[stored(1, A1)]] * 2, [stored(0, A0)]), isr=(1, 2),
    ),
    case(
        "tables are not compared before the final read is complete", 2,
        ops=[ok(*A0, 0), ok(*A1, 1), poll(9, 0, Rec(*A0, 0), Rec(*A1, 1))],
        ends=[end(high=2, reached=0)],
        disks=replicas(*[[stored(1, A1)]] * 2, [stored(0, A0)]),
        reasons=["The final read did not reach the end"],
    ),
    case(
        "a follower that was away misses a tombstone", 3,
        ops=[ok(*A0, 0), ok(*A_GONE, 1), ok(*B1, 2), final(Rec(*B1, 2))],
        disks=replicas(*[[stored(2, B1)]] * 2, [stored(0, A0), stored(2, B1)]), files=OUTAGE,
        finds=[row("deleted-key-returned", "after-outage", offset=1, value=A_GONE, process=1,
                   at_s=1.5, brokers="3", key="0", found_offset="0", found_value=of(*A0))],
    ),
    case(
        "a quick reread must see the tombstone of a value that it saw", 3,
        topic=compacted(**{"delete.retention.ms": "10000"}),
        ops=[
            ok(*A0, 0), ok(*A_GONE, 1), ok(*B1, 2),
            at(50, event(9, "seek", topic="orders", partition=0, offset=0)),
            at(51, poll(9, 0, Rec(*A0, 0), Rec(*B1, 2))),
            at(50, event(8, "seek", topic="orders", partition=0, offset=0)),
            at(51, poll(8, 0, Rec(*A0, 0))), at(70, poll(8, 1, Rec(*B1, 2))),
            final(Rec(*B1, 2)),
        ],
        disks=replicas([stored(2, B1)]),
        finds=[row("deleted-key-returned", "read", offset=1, value=A_GONE, process=1, at_s=1.5,
                   key="0", found_offset="0", found_value=of(*A0))],
    ),
    case(
        "a follower that misses an abort marker commits the record", 4, why="KIP-98",
        ops=[fail(*T0, txn=0), txn("fail", 2, 0), ok(*T1, 2, txn=1), txn("ok", 2, 1),
             final(Rec(*T1, 2))],
        disks=replicas(
            *[[in_txn(2, T1), commit(3)]] * 2, [in_txn(0, T0), in_txn(2, T1), commit(3)]
        ),
        finds=[row("wrong-transaction-marker", "some-replicas", offset=0, value=T0, process=2,
                   at_s=0.5, brokers="3", key="0", marker="commit", send_type="fail")],
    ),
    case(
        "a follower that misses a commit marker hides the record", 4, why="KIP-98",
        ops=[ok(*T0, 0, txn=0), txn("ok", 2, 0), fail(*T1, txn=1), txn("fail", 2, 1),
             final(Rec(*T0, 0))],
        disks=replicas(*[[in_txn(0, T0), commit(1), abort(3)]] * 2, [in_txn(0, T0), abort(3)]),
        finds=[
            row("wrong-transaction-marker", "some-replicas", offset=0, value=T0, process=2,
                at_s=0.5, brokers="3", key="0", marker="abort", send_type="ok"),
            row("lost-last-value", "some-replicas", offset=0, value=T0, process=2, at_s=0.5,
                brokers="3", key="0"),
        ],
    ),
    case(
        "replicas may agree on either outcome of a transaction in doubt", 2, why="KIP-98",
        ops=[info(*T0, 0, txn=0), txn("info", 2, 0)],
        disks=replicas([in_txn(0, T0), abort(1)], [abort(1)]),
    ),
    case(
        "an emptied marker does not end a transaction", 257, why="KIP-98",
        ops=[fail(*T0, txn=0), txn("fail", 2, 0), ok(*B1, 256), final(Rec(*B1, 256))],
        disks=replicas(
            *[[emptied(abort(1)), stored(256, B1)]] * 2,
            [in_txn(0, T0), emptied(abort(1)), stored(256, B1)],
        ),
        finds=[row("stuck-last-stable-offset", "some-replicas", offset=0, brokers="3",
                   producer_id="7")],
    ),
    case(
        "a record that was acknowledged without an offset has not moved", 2,
        ops=[ok(*A0, None), ok(*B0, 1), final(Rec(*A0, 0), Rec(*B0, 1))],
        disks=replicas([stored(0, A0), stored(1, B0)]),
    ),
    case(
        "a replica moves one record and changes the key of another", 3,
        ops=[ok(*A0, 0), ok(*B0, 2), final(Rec(*A0, 0), Rec(*B0, 2))],
        disks=replicas(
            *[[stored(0, A0), stored(2, B0)]] * 2, [stored(1, A0), stored(2, B0, key=5)]
        ),
        finds=[
            row("altered-record", "moved", offset=1, value=A0, at_s=0.5, brokers="3", key="0",
                acked_offset="0"),
            row("altered-record", "changed", offset=2, value=B0, at_s=1.5, brokers="3", key="1",
                acked_offset="2"),
        ],
    ),
    case(
        "a record is skipped before its key is sent again", 4,
        ops=[ok(*T1, 0), ok(*A0, 1), ok(*B0, 2), poll(9, 0, Rec(*T1, 0), Rec(*B0, 2)), ok(*A1, 3),
             final(Rec(*B0, 2), Rec(*A1, 3))],
        finds=[row("early-compaction", offset=1, value=A0, process=1, at_s=3, key="0", reader="9",
                   removable_ns=str(4 * S))],
    ),
    case(
        "a replaced record is skipped within the compaction lag", 3, why="KIP-58",
        topic=compacted(**{"min.compaction.lag.ms": "10050"}),
        ops=[ok(*T1, 0), ok(*A0, 1), ok(*A1, 2), poll(9, 0, Rec(*T1, 0), Rec(*A1, 2)),
             at(12, poll(8, 0, Rec(*T1, 0), Rec(*A1, 2))), final(Rec(*T1, 0), Rec(*A1, 2))],
        finds=[row("early-compaction", offset=1, value=A0, process=1, at_s=3, key="0", reader="9",
                   removable_ns=str(11 * S))],
    ),
)
# fmt: on
