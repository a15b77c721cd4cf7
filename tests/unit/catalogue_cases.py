"""For each defect of the catalogue, runs that match it, each with changes that must not."""

from dataclasses import replace

from tests.unit.catalogue_fixture import (
    HEALTHY,
    ORIGIN_S,
    TRANSACTIONS,
    Case,
    batch,
    fault,
    ns,
    power_loss,
    violation,
)
from verifiers.run_folder.group import GroupRecord, MoveRecord


def one(*arguments, **detail):
    return (violation(*arguments, **detail),)


def line(at_s, text, broker=1):
    return ((at_s, broker, text),)


def regained(commit_s=74, at_s=79):
    moves = ((70, "assigned"), (72, "revoked"), (at_s, "assigned"))
    rebalances = ((seconds, 2, "rebalance", move, None) for seconds, move in moves)
    return (*rebalances, (commit_s, 3, "committed", None, 20))


SENT = {"invoke_ns": ns(79.5)}
OFFSETS, TXN_STATE = ("__consumer_offsets", 0), ("__transaction_state", 0)

# -- transactions ----------------------------------------------------------------------------------

MARKER = "Couldn't find leader endpoint for partitions Set({}) while sending for a-transactor-{}, x"
SKIPPED = MARKER.format("orders-1", 2)
WRONG_END = "a-transactor-{}'s state is X, but received transaction marker result to send"
LATE = (("EndTxn", 2, 5.5, 79.7),)
G1A = Case("G1a(read_committed)", one(**SENT), held=LATE)
ABORTED = {"lost-write(aborted)": one(**SENT)}
STALL = (fault(60, 67, 1, cuts_clients=True),)
HANGING = one(at_s=None, broker=1, transactional_id="a-transactor-2", producer_id=5)


def no_next_id(at_s=79, *, client=2, producer=5, next_id=-1, epoch=32767, result="COMMIT"):
    name = f"a-transactor-{client}"
    return line(
        at_s,
        f"Sending txn markers for TransactionalIdCoordinatorEpochAndTransitMetadata({name},3,"
        f"{result},TransactionMetadata(transactionalId={name}, producerId={producer}, "
        f"prevProducerId=-1, nextProducerId={next_id}, producerEpoch={epoch}, "
        "lastProducerEpoch=-1)) after loading partition 0",
    )


EXHAUSTED = Case(
    "client-gave-up(fatal)",
    one(error="UNKNOWN"),
    kafka="4.2.0",
    client="java:4.2.0",
    logged=no_next_id(),
)
LOADED = line(40, "Finished loading 7 transaction metadata from __transaction_state-0 in 9 ms")


def rejected_epoch(at_s=50, current=1, previous=-1):
    text = f"does not match current producer epoch {current} or previous producer epoch {previous}"
    return line(at_s, f"Expected producer epoch 0 {text}")


TRANSACTION_CASES = [
    (
        "KAFKA-20357",
        Case("client-gave-up(fenced)", one(at_s=50.1), logged=(*LOADED, *rejected_epoch())),
        [
            {"logged": rejected_epoch()},
            {"logged": (*LOADED, *rejected_epoch(at_s=45))},
            {"logged": (*LOADED, *rejected_epoch(current=2))},
            {"logged": (*LOADED, *rejected_epoch(previous=5))},
        ],
    ),
    (
        "KAFKA-20310",
        EXHAUSTED,
        [
            {"logged": no_next_id(client=20)},
            {"logged": no_next_id(next_id=6)},
            {"logged": no_next_id(epoch=3276)},
            {"logged": no_next_id(10)},
            {"logged": no_next_id(85)},
            {"logged": no_next_id(result="ABORT")},
            {"violations": one(error="INVALID_REQUEST")},
            {"logged": line(79, no_next_id()[0][2].replace("Sending txn markers", "Other"))},
            {"kafka": "4.3.0"},
            {"kafka": "3.9.1"},
        ],
    ),
    (
        "KAFKA-20310",
        replace(
            EXHAUSTED,
            anomaly="hanging-transaction(overdue)",
            violations=HANGING,
            batches=(batch(10, epoch=32767),),
        ),
        [
            {"batches": (batch(10, epoch=32766),)},
            {"logged": no_next_id(producer=50)},
            {"logged": no_next_id(10)},
            {"logged": no_next_id(85)},
            {"batches": ()},
            {"anomaly": "hanging-transaction(ended)"},
        ],
    ),
    (
        "KAFKA-20734",
        Case("G1a(read_committed)", one(**SENT), logged=line(80.1, SKIPPED)),
        [
            {"logged": line(80.1, MARKER.format("orders-10", 2))},
            {"logged": line(80.1, MARKER.format("orders-1", 20))},
            {"logged": line(80.1, MARKER.format("big-orders-1", 2))},
            {"logged": line(6.1, SKIPPED)},
            {"logged": line(91, SKIPPED)},
            {"kafka": "4.2.0"},
            {"transactions": ()},
        ],
    ),
    (
        "KAFKA-20734",
        Case("wrong-transaction-marker(every-replica)", one(**SENT), logged=line(80.1, SKIPPED)),
        [{"logged": line(80.1, MARKER.format("orders-10", 2))}, {"logged": line(6.1, SKIPPED)}],
    ),
    (
        "KAFKA-20734",
        Case("hanging-transaction(ended)", HANGING, batches=(batch(10),), logged=line(80, SKIPPED)),
        [
            {"logged": line(70, SKIPPED)},
            {"logged": line(80, MARKER.format("orders-1", "2-7"))},
            {"batches": ()},
        ],
    ),
    (
        "KAFKA-17754",
        G1A,
        [
            {"held": (("Produce", 2, 5.5, 79.7),)},
            {"held": (("EndTxn", 3, 5.5, 79.7),)},
            # A record of 5 s and a request that was held at 80 s; a request that arrived between
            # transactions; the transaction's own request.
            {"violations": one(at_s=6, invoke_ns=ns(5)), "held": (("EndTxn", 2, 80, 81.5),)},
            {"held": (("EndTxn", 2, 5.5, 50),)},
            {"held": (("EndTxn", 2, 79.8, 79.9),)},
            {"client": "java:4.3.1"},
            {"anomaly": "lost-write(explained)"},
            {"client": "java:4.3.1", "kafka": "3.9.1", "upgrade": ("4.4.0", 10)},
        ],
    ),
    (
        "KAFKA-17754",
        replace(G1A, anomaly="consume-skip(transactional)"),
        [{"held": (("EndTxn", 3, 5.5, 79.7),)}, {"anomaly": "consume-skip(before-processing)"}],
    ),
    (
        "KAFKA-17754",
        replace(G1A, anomaly="wrong-transaction-marker(every-replica)"),
        [{"held": (("EndTxn", 3, 5.5, 79.7),)}],
    ),
    (
        "KAFKA-17754",
        replace(G1A, client="java:4.3.1", kafka="3.9.1", upgrade=("4.4.0", 72)),
        [{"upgrade": ("4.4.0", 68)}],
    ),
    (
        "KAFKA-17754",
        replace(G1A, held=(), faults=STALL, logged=line(80.1, WRONG_END.format(2))),
        [
            {"faults": ()},
            {"logged": line(80.1, WRONG_END.format(3))},
            {"logged": line(68, WRONG_END.format(2))},
            {"logged": line(90, WRONG_END.format(2))},
        ],
    ),
    (
        "KAFKA-17754",
        Case("dirty-read", one(at_s=95, **SENT), held=LATE, others=ABORTED),
        [
            {"others": {}},
            {"others": {"lost-write(explained)": one(**SENT)}},
            {"held": ()},
            {"others": {"lost-write(aborted)": one(11, **SENT)}},
        ],
    ),
    (
        "KAFKA-17754",
        Case("client-gave-up(state)", one(error="INVALID_TXN_STATE"), held=LATE),
        [
            {"violations": one(error="_FENCED")},
            {"violations": one(at_s=91, error="INVALID_TXN_STATE")},
        ],
    ),
    (
        "KAFKA-17754",
        Case("torn-transaction(decided)", one(txn=1), held=LATE),
        [{"violations": one(txn=2)}, {"violations": one(txn=9)}],
    ),
    (
        "KAFKA-17754",
        Case("precommitted-read(read_committed)", one(txn=1), held=LATE),
        [{"violations": one(txn=0)}],
    ),
    (
        "KAFKA-17754",
        Case("G1c", one(cycle="3/1 > 2/1"), held=LATE),
        [{"violations": one(cycle="3/1 > 2/2")}],
    ),
    (
        "KAFKA-12671",
        Case(
            "hanging-transaction(ended)",
            HANGING,
            kafka="3.5.2",
            batches=(batch(9, at_s=80, is_control=True), batch(10)),
        ),
        [
            {"batches": (batch(9, at_s=70, is_control=True), batch(10))},
            {"batches": (batch(10),)},
            {"batches": (batch(9, producer=6, at_s=80, is_control=True), batch(10))},
            {"kafka": "4.0.0"},
            {"anomaly": "hanging-transaction(overdue)"},
        ],
    ),
]

# -- producers -------------------------------------------------------------------------------------


def shutdown(at_s, until_s, *brokers):
    return fault(at_s, until_s, *brokers, ends_lead_by="shutdown", stops_process=True)


def rejection(ending, *, at_s=79.9, producer=5, log="orders-1", sequence=7, offset=11, broker=1):
    text = (
        f"Error processing append operation on partition {log}\n"
        f"OutOfOrderSequenceException: Out of order sequence number for producer {producer} at "
        f"offset {offset} in partition {log}: {sequence} (incoming seq. number), {ending}"
    )
    return line(at_s, text, broker)


def other_rejections(ending):
    """Of another producer, partition or batch, long before, and in an earlier run."""
    changes = ({"producer": 50}, {"log": "run-1-4"}, {"sequence": 70}, {"at_s": 10})
    return [
        *({"logged": DELETED + rejection(ending, **change)} for change in changes),
        {"logged": DELETED + rejection(ending, at_s=2), "violations": one(at_s=20, words=WORDS)},
    ]


def unanswered(sequence, ago_ms):
    """Return a fatal error whose text names an earlier request without a response."""
    earlier = f"MsgPossiblyPersisted, base seq {sequence}..{sequence}, base msgid 8, {ago_ms}ms ago"
    return one(at_s=82, words=f"{WORDS}, last partition error _TRANSPORT (actions {earlier})")


WORDS = "ProduceRequest for orders [1] with 3 message(s) failed (PID{Id:5,Epoch:6}, base seq 7, 0 r"
FATAL = Case("client-gave-up(sequence)", one(words=WORDS))
STALE, BEHIND = "3 (earliest seen sequence)", "9 (current end sequence number)"
AHEAD, NO_SEQUENCE = "3 (current end sequence number)", "-1 (current end sequence number)"
DELETED = line(4, "[UnifiedLog partition=orders-1, dir=/d] Incremented log start offset to 5")
FORGOTTEN = (
    "Error processing append operation on partition orders-1\n"
    "UnknownProducerIdException: Found no record of producerId={} on the broker."
)
KILLED = (fault(70, 75, 1, by="crash", stops_process=True),)
DUPLICATE = Case(
    "duplicate(log)", one(last_offset=11, **SENT), batches=(batch(10), batch(11, epoch=1))
)
BOTH_CLEANED = replace(
    DUPLICATE, batches=(batch(9), batch(14, epoch=1, sequence=3)), acked=((2, 9), (2, 11), (2, 14))
)
EXPIRED = ((2, 0, 60, 79.8, "_MSG_TIMED_OUT"),)
NOT_REBUILT = one(words="Unable to reconstruct MessageSet")
REUSED = Case(
    "lost-write(unexplained)",
    one(at_s=82, invoke_ns=ns(81.5)),
    batches=(batch(10),),
    failed=((2, 1, 79.5, 80, "_PURGE_QUEUE"),),
)

NOT_RETRIED = "Could not execute transactional request for unknown reasons: "
TIMED_OUT = "[Error 7] RequestTimedOutError: Request timed out after 5000 ms"

DEPOSED = ((0, 1, (1, 2, 3)), (60, 2, (2, 3)))

PRODUCER_CASES = [
    (
        "finding-43",
        replace(FATAL, logged=rejection(AHEAD), states=DEPOSED),
        [
            *other_rejections(AHEAD),
            {"states": HEALTHY},
            {"logged": rejection(AHEAD, broker=2)},
            {"states": (*HEALTHY, (85, 2, (2, 3)))},
            {"client": "java:4.3.1"},
        ],
    ),
    (
        "finding-42",
        Case(
            "lost-write(explained)", one(None, **SENT), batches=(batch(10, at_s=79.7, sequence=51),)
        ),
        [
            {"violations": one(**SENT)},
            {"client": "java:4.3.1"},
            {"batches": ()},
            {"batches": (batch(10, at_s=79.7),)},
            {"batches": (batch(10, at_s=70, sequence=51),)},
            {"batches": (batch(10, at_s=85, sequence=51),)},
            {"batches": (batch(9, at_s=70), batch(10, at_s=79.7, sequence=51))},
        ],
    ),
    (
        "finding-31",
        Case("client-gave-up(client-side)", one(words=NOT_RETRIED + TIMED_OUT)),
        [{"violations": one(words=NOT_RETRIED + "None")}, {"violations": one(words=TIMED_OUT)}],
    ),
    (
        "finding-3",
        replace(FATAL, logged=rejection(STALE)),
        [
            *other_rejections(STALE),
            {"logged": rejection(AHEAD)},
            {"kafka": "3.5.2"},
            {"violations": one(words="Broker: Invalid message")},
            {"kafka": "3.5.2", "upgrade": ("4.4.0", 85)},
            {"kafka": ""},
        ],
    ),
    (
        "finding-3",
        replace(FATAL, logged=rejection(STALE), kafka="3.5.2", upgrade=("4.4.0", 79)),
        [{"logged": rejection(STALE, broker=3)}],
    ),
    (
        "finding-5",
        replace(FATAL, logged=rejection(BEHIND), faults=KILLED),
        [
            *other_rejections(BEHIND),
            {"logged": rejection(AHEAD)},
            {"faults": ()},
            {"logged": rejection(BEHIND, broker=2)},
            {"faults": (*KILLED, power_loss(50, 1))},
            {"faults": (fault(90, 95, 1, by="crash", stops_process=True),)},
        ],
    ),
    (
        "finding-22",
        replace(FATAL, logged=DELETED + rejection(NO_SEQUENCE)),
        [
            *other_rejections(NO_SEQUENCE),
            {"logged": rejection(NO_SEQUENCE)},
            {"logged": DELETED + rejection(AHEAD)},
            {"logged": rejection(NO_SEQUENCE) + line(90, DELETED[0][2])},
        ],
    ),
    (
        "KIP-360",
        replace(FATAL, kafka="2.4.1", logged=DELETED + line(79.9, FORGOTTEN.format(5))),
        [
            {"logged": DELETED + line(79.9, FORGOTTEN.format(50))},
            {"kafka": "2.5.0"},
            {"logged": line(79.9, FORGOTTEN.format(5))},
            {"faults": (power_loss(50, 1),)},
        ],
    ),
    (
        "KAFKA-5494",
        replace(FATAL, kafka="0.11.0.3", logged=rejection(BEHIND)),
        [
            *other_rejections(BEHIND),
            {"in_flight": 1},
            {"logged": rejection(AHEAD)},
            {"kafka": "1.0.0"},
        ],
    ),
    (
        "KAFKA-5494",
        replace(
            DUPLICATE,
            kafka="0.11.0.3",
            logged=rejection(BEHIND),
            batches=(batch(10), batch(11, producer=6)),
        ),
        [
            {"logged": rejection(BEHIND, producer=7)},
            {"logged": rejection(BEHIND, at_s=90)},
            {"in_flight": 1},
        ],
    ),
    (
        "finding-8",
        replace(DUPLICATE, logged=rejection(AHEAD, log="orders-0")),
        [
            {"batches": (batch(10), batch(11))},
            {"batches": (batch(10), batch(11, 6, 1))},
            {"logged": ()},
            {"logged": rejection(AHEAD, producer=50)},
            {"client": "java:4.3.1"},
            {"logged": rejection(AHEAD, at_s=10)},
            {"logged": rejection(AHEAD, at_s=90)},
        ],
    ),
    (
        "finding-8",
        replace(DUPLICATE, logged=rejection(AHEAD), batches=(batch(9), batch(11, epoch=1))),
        [{"batches": (batch(9, epoch=1), batch(11, epoch=1))}, {"batches": (batch(11),)}],
    ),
    (
        "finding-8",
        replace(DUPLICATE, logged=rejection(AHEAD), batches=(batch(30),)),
        [
            {"logged": rejection(AHEAD, offset=10)},
            {"logged": rejection(AHEAD, offset=12)},
            {"logged": rejection(AHEAD, log="orders-0")},
            {"logged": rejection(AHEAD, at_s=10)},
            {"batches": ()},
        ],
    ),
    (
        "finding-8",
        replace(
            DUPLICATE,
            anomaly="altered-record(moved)",
            violations=one(acked_offset=11, **SENT),
            logged=rejection(AHEAD),
        ),
        [{"batches": (batch(10), batch(11))}, {"logged": ()}, {"violations": one(**SENT)}],
    ),
    (
        "finding-8",
        replace(BOTH_CLEANED, logged=rejection(AHEAD, log="orders-0")),
        [
            {"batches": (batch(9), batch(14, sequence=3))},
            # The epoch began at or before the first copy.
            {"batches": (batch(14, epoch=1, sequence=4),)},
            {"batches": (batch(9, epoch=1), batch(14, epoch=1, sequence=3))},
            # The new epoch, or the rejection, is another client's.
            {"acked": ((2, 11), (3, 14))},
            {"logged": rejection(AHEAD, log="orders-0", producer=50)},
            {"logged": rejection(AHEAD, log="orders-0", at_s=90)},
        ],
    ),
    (
        "librdkafka-4953",
        replace(BOTH_CLEANED, failed=EXPIRED),
        [{"batches": (batch(9), batch(14, sequence=3))}, {"acked": ()}, {"failed": ()}],
    ),
    (
        "librdkafka-4953",
        replace(DUPLICATE, failed=EXPIRED),
        [
            {"batches": (batch(10), batch(11))},
            {"failed": ()},
            {"batches": ()},
            {"failed": ((3, 0, 60, 79.8, "_MSG_TIMED_OUT"),)},
            {"failed": ((2, 0, 60, 90, "_MSG_TIMED_OUT"),)},
            {"failed": ((2, 0, 4, 10, "_MSG_TIMED_OUT"),)},
        ],
    ),
    (
        "finding-10",
        REUSED,
        [
            {"batches": (batch(10, at_s=81.5),)},
            {"batches": (batch(10, at_s=5),)},
            {"batches": ()},
            {"failed": ((3, 1, 79.5, 80, "_PURGE_QUEUE"),)},
            {"failed": ((2, 0, 79.5, 80, "_PURGE_QUEUE"),)},
            {"failed": ((2, 1, 79.5, 80, "_MSG_TIMED_OUT"),)},
        ],
    ),
    (
        "finding-10",
        replace(
            REUSED,
            anomaly="poll-skip(assign)",
            violations=one(12, after_offset=9, skipped=1),
            others={REUSED.anomaly: REUSED.violations},
        ),
        [
            {"violations": one(12, after_offset=9, skipped=2)},
            {"failed": ()},
            {"violations": one(12, after_offset=10, skipped=1)},
        ],
    ),
    (
        "finding-10",
        replace(
            REUSED,
            anomaly=FATAL.anomaly,
            violations=unanswered(7, 2300),
            batches=(),
            logged=rejection(BEHIND, at_s=81.9),
        ),
        [
            {"violations": unanswered(6, 2300)},
            {"violations": unanswered(70, 2300)},
            {"violations": unanswered(7, 500)},
            {"violations": unanswered(7, 9000)},
            {"failed": ()},
        ],
    ),
    (
        "finding-10",
        replace(
            REUSED,
            anomaly=FATAL.anomaly,
            violations=one(at_s=82, words=WORDS),
            batches=(
                batch(8),
                batch(9, producer=6, at_s=5),
                batch(10, at_s=81.6, is_control=True),
                batch(11, epoch=1, at_s=83),
            ),
            logged=rejection(BEHIND, at_s=81.9),
        ),
        [
            *(
                {"logged": rejection(BEHIND, at_s=81.9, **change)}
                for change in ({"producer": 6}, {"log": "orders-0"}, {"sequence": 8}, {"offset": 8})
            ),
            {"logged": rejection(AHEAD, at_s=81.9)},
            {"failed": ()},
            {"batches": ()},
            # The producer's last batch is from the failing transaction, or
            # from an acknowledged send.
            {"batches": (batch(8), batch(10, at_s=81.6))},
            {"batches": (batch(8, at_s=5),)},
            {"failed": ((3, 1, 79.5, 80, "_PURGE_QUEUE"),)},
            {"failed": ((2, 0, 79.5, 80, "_PURGE_QUEUE"),)},
        ],
    ),
    (
        "finding-11",
        Case("client-gave-up(sequence)", NOT_REBUILT, failed=EXPIRED),
        [
            {"violations": one(words="Broker: Invalid message")},
            {"failed": ()},
            {"failed": ((3, 0, 60, 79.8, "_MSG_TIMED_OUT"),)},
        ],
    ),
]

# -- destroyed data and replication ----------------------------------------------------------------

EARLY = {"invoke_ns": ns(40)}
LAST_KNOWN = (*HEALTHY, (51, None, ()), (56, 1, (1,)), (60, 1, (1, 2, 3)))
ALONE = (*HEALTHY, (45, 1, (1,)), (60, 1, (1, 2, 3)))
FINDING_1 = Case(
    "lost-write(last-known)", one(at_s=41, **EARLY), faults=(power_loss(50, 1),), states=LAST_KNOWN
)
ELR_VERSION = "eligible.leader.replicas.version"
KIP_966 = replace(FINDING_1, anomaly="lost-write(partly-destroyed)", states=ALONE, kafka="3.9.1")
ISR_REJECTED = line(50, "[Controller id=3] Failed to update ISR for partition orders-1 (k)", 3)
ISR_UPDATED = "[Partition orders-1 broker=1] ISR updated to 1,2 and version updated to {}"
ISR_APPLIED = (
    "Skipped the become-leader state change for orders-1 with (partitionEpoch={}) since it is "
    "already the leader. Current high watermark 10, ISR [{}], adding replicas []"
)
APPLIED_TWICE = (*line(49, ISR_UPDATED.format(19)), *line(50, ISR_APPLIED.format(19, "1,2")))
MIN_ISR = "Updating topic orders with new configuration : min.insync.replicas -> {},segment.ms -> 9"
NO_POSITION = "IllegalStateException: Cannot set a new position without a valid current position"
SHRUNK = line(49, ISR_UPDATED.format(19))
SEGFAULT = "Fatal Python error: Segmentation fault\n\nThread 0x7f (most recent call first):\n"
NATIVE_STACK = (
    "Current thread's C stack trace:\n  Binary file x, at rd_kafka_metadata_update_op+0x1"
)
NEGATIVE_TIME = "ArrayIndexOutOfBoundsException: Histogram recorded value cannot be negative."
DEADLOCK = """Thread 2 (LWP 12 "rdk:main"):
#0 pthread_rwlock_wrlock ()
#1 rd_kafka_metadata_refresh_topics ()
#2 rd_kafka_toppar_handle_OffsetForLeaderEpoch ()
Thread 3 (LWP 13 "rdk:broker1"):
#0 pthread_mutex_lock ()
#1 rd_kafka_toppar_undelegate ()
#2 rd_kafka_broker_fail ()
"""
NO_BROKER = "".join(
    f'Thread {number} (LWP 1{number} "rdk:{name}"):\n#0 poll ()\n'
    for number, name in enumerate(("main", "main", "broker1", "broker2", "broker-1"))
)
OTHER_LOSSES = [
    {"faults": ()},
    {"faults": (power_loss(50, 2),)},
    {"states": HEALTHY},
    {"faults": (power_loss(50, 1, log="orders-0"),)},
    {"faults": (power_loss(50, 1, to=11),)},
    {"faults": (power_loss(50, 1, end=10),)},
    {"faults": (power_loss(95, 1),)},
]
COMMIT = one(group="g", committed_ns=ns(40))
ERASED = (
    "[LeaderEpochCache {}] New epoch entry EpochEntry(epoch={}, startOffset={}) caused truncation "
    "of conflicting entries"
)
ERASED_4_4 = ERASED.replace("(", "[").replace(")", "]")


def epoch_lists(node, own, other):
    """Return the steps of a divergence between a node and broker 2."""
    legend = "leader epochs (epoch:first offset)"
    return f'[[1, "node {node}", "{legend}: {own}"], [1, "node 2", "{legend}: {other}"]]'


OLD_EPOCH = ERASED_4_4.format("orders-1", 0, 20) + " [EpochEntry[epoch=2, startOffset=15]]"
NEW_METADATA = (fault(45, 55, 1, replaces_metadata=True),)
DIVERGED = one(at_s=None, last_offset=10, broker=1, other_broker=2)
TRUNCATED = "Truncating log orders-{} to offset {}."
UNCLEAN = ((0, 1, (1,)), (50, 2, (2,)))
STUCK = one(None, leader=1, missing=2, bound_s=30)
CACHED = "Partition [orders,{}] on broker 1: Cached zkVersion [3] not equal to that in zookeeper"
UNKNOWN_EPOCH = "leader replied with epoch 1 unknown to the replica for orders-{}. Will truncate"
SHRINK = "[Partition orders-1 broker=1] Shrinking ISR from 1,2 to 1."
NAMED = (
    "Received request or response with leader OptionalInt[{}] and epoch 11 which is inconsistent "
    "with current leader OptionalInt.empty and epoch {}"
)
REFUSAL = "Exiting because log truncation is not allowed for partition orders-1, current leader"

REPLICA_CASES = [
    (
        "finding-1",
        FINDING_1,
        [
            *OTHER_LOSSES,
            {"kafka": "3.9.1"},
            {"violations": one(invoke_ns=ns(70))},
            {
                "faults": (power_loss(10, 1),),
                "violations": one(invoke_ns=ns(5)),
                "states": (*HEALTHY, (11, 2, (2, 3)), (20, 1, (1, 2, 3)), *LAST_KNOWN[1:]),
            },
        ],
    ),
    (
        "finding-1",
        replace(FINDING_1, anomaly="inconsistent-offsets(reads)", violations=one(at_s=None)),
        OTHER_LOSSES,
    ),
    (
        "finding-1",
        replace(FINDING_1, anomaly="hw-regression", violations=one(5, was=15)),
        [
            {"violations": one(5, at_s=30, was=15)},
            {"violations": one(25, was=30)},
            {"violations": one(3, was=15)},
        ],
    ),
    (
        "finding-1",
        replace(FINDING_1, anomaly="duplicate(moved)", violations=one(**EARLY)),
        [
            *OTHER_LOSSES,
            {"violations": one(invoke_ns=ns(55))},
            {"violations": one(at_s=45, **EARLY)},
            {"violations": one(3, last_offset=10, **EARLY)},
        ],
    ),
    (
        "finding-1",
        replace(FINDING_1, anomaly="nonmonotonic-poll(assign)", violations=one(5, after_offset=10)),
        [
            *OTHER_LOSSES,
            {"violations": one(5, after_offset=25)},
            {"violations": one(5, at_s=45, after_offset=10)},
        ],
    ),
    (
        "finding-1",
        replace(
            FINDING_1,
            anomaly=FATAL.anomaly,
            violations=FATAL.violations,
            logged=rejection(AHEAD, offset=10),
        ),
        [
            *OTHER_LOSSES,
            {"logged": rejection(AHEAD, offset=20)},
            {"logged": rejection(BEHIND)},
            {"logged": rejection(AHEAD, producer=50)},
        ],
    ),
    (
        "KIP-966",
        KIP_966,
        [*OTHER_LOSSES, {"kafka": "4.1.0"}, {"upgrade": ("4.4.0", 10)}, {"kafka": ""}],
    ),
    (
        "KIP-966",
        replace(KIP_966, violations=one(None, invoke_ns=ns(49), complete_ns=ns(60))),
        [
            {"violations": one(None, invoke_ns=ns(55), complete_ns=ns(60))},
            {"violations": one(None)},
            {"violations": one(None, invoke_ns=ns(49), complete_ns=ns(60), last_read_offset=900)},
        ],
    ),
    (
        "KAFKA-12686",
        Case(
            "isr-not-whole(caught-up)", one(at_s=90, leader=1), kafka="2.8.2", logged=ISR_REJECTED
        ),
        [
            {
                "logged": (
                    *ISR_REJECTED,
                    *line(60, "[Partition orders-1 broker=1] ISR updated to 1,2"),
                )
            },
            {"kafka": "3.0.0"},
        ],
    ),
    (
        "finding-32",
        Case("unsafe-high-watermark(past-isr)", one(10, at_s=51, broker=3), logged=APPLIED_TWICE),
        [
            {"logged": APPLIED_TWICE[1:]},
            {"violations": one(9, at_s=51, broker=3)},
            {"violations": one(10, at_s=51, broker=2)},
            {"violations": one(10, at_s=60, broker=3)},
            {"logged": (*APPLIED_TWICE, *line(52, ISR_UPDATED.format(20)))},
        ],
    ),
    (
        "finding-32",
        Case(
            "unsafe-high-watermark(past-isr)",
            one(10, at_s=56, broker=3),
            logged=(*APPLIED_TWICE, *line(57, ISR_APPLIED.format(20, "1,2,3"))),
        ),
        [{"violations": one(10, at_s=58, broker=3)}],
    ),
    (
        "finding-32",
        Case("incomplete-replica(elr)", one(10, at_s=51, broker=3), logged=APPLIED_TWICE),
        [{"logged": APPLIED_TWICE[1:]}, {"violations": one(10, at_s=51, broker=2)}],
    ),
    (
        "finding-45",
        Case("client-gave-up(deposed)", one(at_s=51), client="java:4.4.0"),
        [{"client": None}, {"kafka": "3.9.1"}],
    ),
    (
        "finding-44",
        Case(
            "incomplete-replica(elr)",
            one(10, at_s=52, broker=3),
            logged=(*SHRUNK, *line(50, MIN_ISR.format(3))),
        ),
        [
            {"logged": (*line(4, MIN_ISR.format(3)), *SHRUNK, *line(50, MIN_ISR.format(3)))},
            {"logged": (*line(4, MIN_ISR.format(4)), *SHRUNK, *line(50, MIN_ISR.format(3)))},
            {"logged": SHRUNK},
            {"logged": (*line(48, MIN_ISR.format(3)), *SHRUNK)},
            {"logged": (*SHRUNK, *line(50, MIN_ISR.format(2)))},
            {"logged": (*SHRUNK, *line(50, MIN_ISR.format(3), broker=2))},
            {"violations": one(10, at_s=52, broker=2)},
            {"violations": one(10, at_s=45, broker=3)},
        ],
    ),
    (
        "librdkafka-5280",
        Case(
            "client-gave-up(crashed)",
            one(at_s=55),
            states=(*HEALTHY, (50, 2, (2, 3))),
            last_words=SEGFAULT + NATIVE_STACK,
        ),
        [
            {"last_words": SEGFAULT},
            {"last_words": SEGFAULT + NATIVE_STACK.replace("metadata", "x")},
            {"states": HEALTHY},
            {"violations": one(at_s=70)},
            {"client": "java:4.4.0"},
            {"kafka": "3.6.2"},
            {"last_words": ""},
            {"last_words": "Fatal Python error: Aborted\n\nThread 0x7f"},
            {
                "last_words": "Fatal Python error: Segmentation "
                "fault\n\nThread 0x7\nCurrent thread 0x8"
            },
        ],
    ),
    (
        "KAFKA-19888",
        Case("coordinator-load-failed(group)", one(node=1, exception=NEGATIVE_TIME), kafka="4.1.1"),
        [{"kafka": "4.1.2"}, {"kafka": "4.2.0"}, {"violations": one(node=1, exception="odd")}],
    ),
    (
        "librdkafka-5476",
        Case("client-stuck(poll)", one(stacks="clients/process-2.stacks"), stacks=DEADLOCK),
        [
            {"stacks": ""},
            {"stacks": DEADLOCK.replace("mutex_lock", "x")},
            {"client": "java:4.4.0"},
            {"stacks": DEADLOCK.replace("#2 rd_kafka_toppar", "Thread 4 (\n#0 rd_kafka_toppar")},
            {"process_2": {"process": 2, "role": "producer"}},
            {"violations": one(stacks="clients/process-3.stacks")},
        ],
    ),
    (
        "librdkafka-5476",
        Case(
            "client-stuck(poll)",
            one(stacks="clients/process-2.stacks"),
            stacks=DEADLOCK.replace("undelegate", "forget_leader"),
        ),
        [
            {"stacks": DEADLOCK.replace("rd_kafka_broker_fail", "x")},
            {"stacks": DEADLOCK.replace("undelegate", "destroy")},
        ],
    ),
    (
        "librdkafka-5301",
        Case(
            "client-stuck(poll)",
            one(stacks="clients/process-2.stacks"),
            stacks=NO_BROKER,
            faults=(shutdown(20, 30, 1, 2), shutdown(21, 31, 3)),
        ),
        [
            {"stacks": ""},
            {"stacks": NO_BROKER.replace("broker-1", "broker1")},
            {"faults": ()},
            {"faults": (shutdown(20, 30, 1, 2),)},
            {"faults": (shutdown(85, 95, 1, 2, 3),)},
            {"faults": (shutdown(20, 30, 1, 2), shutdown(31, 40, 3))},
            {"faults": (fault(20, 30, 1, 2, 3, stops_process=True),)},
            {"violations": one(stacks="clients/process-2.stacks", since_ns=ns(4))},
            {"client": "java:4.4.0"},
        ],
    ),
    (
        "finding-33",
        Case(
            "client-gave-up(fatal)",
            one(at_s=51, error="GROUP_ID_NOT_FOUND"),
            logged=line(50, "[GroupId g] Converted the consumer group to a classic group."),
        ),
        [
            {"logged": ()},
            {"violations": one(at_s=51, error="INVALID_REQUEST")},
            {"violations": one(at_s=80, error="GROUP_ID_NOT_FOUND")},
        ],
    ),
    (
        "finding-33",
        Case(
            "client-gave-up(fatal)",
            one(at_s=51, error="GROUP_ID_NOT_FOUND"),
            logged=line(50, "[GroupId g] Converted the empty consumer group to a classic group."),
        ),
        [{"logged": line(50, "[GroupId g] Converted the classic group to a consumer group.")}],
    ),
    (
        "KIP-966",
        replace(KIP_966, kafka="4.4.0", features=((ELR_VERSION, 0),)),
        [{"features": ((ELR_VERSION, 1),)}, {"features": (("transaction.version", 1),)}],
    ),
    # The record was acknowledged under the old version, which decides nothing.
    (
        "KIP-966",
        replace(KIP_966, violations=one(at_s=5, invoke_ns=ns(4)), upgrade=("4.4.0", 70)),
        [{"upgrade": ("4.4.0", 10)}],
    ),
    (
        "KIP-966",
        Case(
            "lost-commit(partly-destroyed)",
            COMMIT,
            kafka="3.9.1",
            internal={OFFSETS: ALONE},
            faults=(power_loss(50, 1, log="__consumer_offsets-0"),),
        ),
        [
            {"internal": {OFFSETS: HEALTHY}},
            {"violations": one(group="g", committed_ns=ns(70))},
            {"faults": (power_loss(50, 1),)},
        ],
    ),
    (
        "KIP-966",
        Case(
            "G1a(partly-destroyed)",
            one(invoke_ns=ns(48)),
            kafka="3.9.1",
            internal={TXN_STATE: ALONE},
            transactions=((47, 70, "fail"), *TRANSACTIONS[2:]),
            faults=(power_loss(50, 1, log="__transaction_state-0"),),
        ),
        [{"internal": {TXN_STATE: HEALTHY}}, {"violations": one(invoke_ns=ns(81.5))}],
    ),
    (
        "KIP-966",
        replace(
            KIP_966,
            anomaly="hanging-transaction(ended)",
            violations=HANGING,
            faults=(power_loss(50, 1, to=11),),
            batches=(batch(10, at_s=49),),
        ),
        [{"batches": (batch(10, at_s=70),)}, {"faults": (power_loss(50, 1, to=9),)}],
    ),
    (
        "finding-6",
        Case(
            "epoch-disorder(checkpoint)",
            one(at_s=None, broker=1, epoch=3),
            logged=line(50, ERASED.format("orders-1", 3, 20)),
        ),
        [
            {"logged": line(50, ERASED.format("orders-2", 3, 20))},
            {"kafka": "2.0.0"},
            {"logged": line(50, ERASED.format("orders-1", 4, 20))},
            {"logged": line(50, ERASED.format("orders-1", 3, 10))},
            {"logged": line(50, ERASED.format("orders-1", 3, 20), broker=2)},
            {"logged": line(2, ERASED.format("orders-1", 3, 20))},
        ],
    ),
    (
        "finding-6",
        Case(
            "epoch-disorder(checkpoint)",
            one(at_s=None, broker=1, epoch=3),
            logged=line(50, ERASED_4_4.format("orders-1", 3, 20)),
        ),
        [{"logged": line(50, ERASED_4_4.format("orders-1", 4, 20))}],
    ),
    (
        "finding-39",
        Case(
            "epoch-disorder(checkpoint)",
            one(16, at_s=None, broker=1, epoch=1),
            logged=line(50, OLD_EPOCH),
            faults=NEW_METADATA,
        ),
        [
            {"violations": one(90_000, at_s=None, broker=1, epoch=9)},
            {"faults": (fault(45, 55, 1),)},
            {"logged": line(60, OLD_EPOCH)},
            {"faults": (fault(45, 55, 2, replaces_metadata=True),)},
            {"logged": line(50, OLD_EPOCH.replace("epoch=0", "epoch=3"))},
            {"violations": one(16, at_s=None, broker=2, epoch=1)},
        ],
    ),
    (
        "finding-39",
        Case(
            "derived-state-divergence(leader-epochs)",
            one(1500, broker=2, epoch=3, steps=epoch_lists(1, "0:0,3:900", "0:0,2:15,3:900")),
            logged=line(50, OLD_EPOCH),
            faults=NEW_METADATA,
        ),
        [
            {"violations": one(1500, broker=2, epoch=3, steps=epoch_lists(3, "0:0", "0:0,2:15"))},
            {
                "violations": one(
                    1500, broker=2, epoch=3, steps=epoch_lists(1, "2:15", "2:15,3:900")
                )
            },
            {"violations": one(500, at_s=10, broker=2, steps=epoch_lists(1, "0:0", "0:0,2:15"))},
        ],
    ),
    (
        "finding-39",
        Case(
            "committed-truncation(truncated)",
            one(at_s=52, broker=1, steps='[[1, "node 2", ""]]'),
            logged=line(50, OLD_EPOCH),
            faults=NEW_METADATA,
        ),
        [
            {"violations": one(at_s=52, broker=2, steps='[[1, "node 1", ""]]')},
            {"faults": ()},
            {"violations": one(at_s=47, broker=1)},
        ],
    ),
    *(
        (
            "finding-65",
            Case(anomaly, one(at_s=50, node=1, **{key: NAMED.format(1, 0)}), faults=NEW_METADATA),
            [
                {"faults": (fault(45, 55, 1),)},
                {"faults": (fault(45, 55, 2, replaces_metadata=True),)},
                {"violations": one(at_s=60, node=1, **{key: NAMED.format(1, 0)})},
                {"violations": one(at_s=50, node=1, **{key: NAMED.format(12, 0)})},
                {"violations": one(at_s=50, node=1, **{key: NAMED.format(1, 11)})},
            ],
        )
        for anomaly, key in (
            ("broker-ended(exited)", "said"),
            ("dead-thread(fatal-fault)", "exception"),
        )
    ),
    (
        "finding-7",
        Case(
            "replica-divergence(in-sync)",
            DIVERGED,
            kafka="2.8.2",
            faults=(power_loss(50, 1),),
            others={"epoch-disorder(ambiguous)": DIVERGED},
        ),
        [
            {"faults": ()},
            {"others": {}},
            {"kafka": "3.0.0"},
            {"violations": one(90, last_offset=95)},
            {"others": {"epoch-disorder(ambiguous)": one(90)}},
            {"upgrade": ("3.9.1", 10)},
        ],
    ),
    (
        "KIP-101",
        Case(
            "lost-write(explained)",
            one(**EARLY),
            kafka="0.10.2.2",
            lost=True,
            logged=line(50, TRUNCATED.format(1, 5)),
        ),
        [
            {"logged": line(50, TRUNCATED.format(0, 5))},
            {"logged": line(50, TRUNCATED.format(1, 11))},
            {"logged": line(30, TRUNCATED.format(1, 5))},
            {"lost": False},
            {"kafka": "0.11.0.0"},
        ],
    ),
    (
        "KIP-101",
        Case(
            "replica-divergence(in-sync)",
            DIVERGED,
            kafka="0.10.2.2",
            logged=line(50, TRUNCATED.format(1, 15)),
        ),
        [
            {"logged": line(50, TRUNCATED.format(1, 15), broker=3)},
            {"logged": line(2, TRUNCATED.format(1, 0))},
        ],
    ),
    (
        "KIP-279",
        Case("replica-divergence(in-sync)", DIVERGED, kafka="1.1.1", states=UNCLEAN),
        [
            {"states": HEALTHY, "internal": {("orders", 0): UNCLEAN}},
            {"kafka": "2.0.0"},
            {"faults": (power_loss(40, 1),)},
        ],
    ),
    (
        "KAFKA-2729",
        Case(
            "isr-not-whole(caught-up)", STUCK, kafka="0.11.0.3", logged=line(70, CACHED.format(1))
        ),
        [
            {"logged": line(70, CACHED.format(10))},
            {"logged": line(20, CACHED.format(1))},
            {"kafka": "1.1.0"},
        ],
    ),
    (
        "KAFKA-10706",
        Case(
            "isr-not-whole(truncating)",
            STUCK,
            kafka="2.6.0",
            logged=line(70, UNKNOWN_EPOCH.format(1), broker=2),
        ),
        [
            {"logged": line(70, UNKNOWN_EPOCH.format(0), broker=2)},
            {"kafka": "2.6.1"},
            {"logged": line(70, UNKNOWN_EPOCH.format(1), broker=3)},
            {"logged": line(20, UNKNOWN_EPOCH.format(1), broker=2)},
        ],
    ),
    (
        "KAFKA-12686",
        Case("isr-not-whole(caught-up)", STUCK, kafka="2.8.2", logged=line(20, SHRINK)),
        [
            {
                "logged": line(20, SHRINK)
                + line(21, "[Partition orders-1 broker=1] ISR updated to 1")
            },
            {"logged": line(20, SHRINK.replace("orders-1", "orders-2"))},
            {"logged": line(2, SHRINK)},
            {"logged": line(20, SHRINK, broker=2)},
            {"kafka": "3.0.0"},
            {"kafka": "2.6.0"},
        ],
    ),
    (
        "KAFKA-7414",
        Case("broker-ended(exited)", one(node=1, said=REFUSAL), kafka="2.0.1"),
        [
            {"violations": one(node=1, said="Fatal error during startup")},
            {"kafka": "2.1.0"},
            {"upgrade": ("2.8.2", 10)},
        ],
    ),
]

# -- compaction ------------------------------------------------------------------------------------


def away(from_s, to_s):
    return (*HEALTHY, (from_s, 1, (1, 2)), (to_s, 1, (1, 2, 3)))


RETURNED = Case(
    "deleted-key-returned(after-outage)", one(brokers=3), states=away(75, 85), transactions=()
)
OTHER_OUTAGES = [
    {"states": HEALTHY},
    {"states": away(5, 8)},
    {"states": away(93, 99)},
    {"delete_retention_ms": 60_000},
    {"states": (*HEALTHY, (75, 1, (1, 3)), (85, 1, (1, 2, 3)))},
]
WRONG_MARKER = replace(
    RETURNED, anomaly="wrong-transaction-marker(after-outage)", transactions=TRANSACTIONS
)

COMPACTION_CASES = [
    (
        "finding-16",
        RETURNED,
        [
            *OTHER_OUTAGES,
            {"anomaly": "deleted-key-returned(some-replicas)"},
            {"violations": one(brokers="2,3")},
            {"violations": one()},
            # A replica that returns still fetches a key's last value.
            {"anomaly": "lost-last-value(after-outage)"},
        ],
    ),
    # A killed broker stays in the ISR until its session expires.
    (
        "finding-16",
        replace(RETURNED, states=away(88, 95), faults=(fault(78, 94, 3),)),
        [{"faults": ()}, {"faults": (fault(78, 94, 2),)}],
    ),
    ("finding-16", WRONG_MARKER, OTHER_OUTAGES),
    (
        "finding-16",
        replace(WRONG_MARKER, anomaly="lost-last-value(after-outage)"),
        [*OTHER_OUTAGES, {"violations": one(brokers=2), "states": away(5, 8)}],
    ),
    (
        "finding-16",
        replace(
            RETURNED,
            anomaly="lost-last-value(after-outage)",
            batches=(batch(12),),
            violations=one(at_s=20, brokers=3, found_offset=12),
        ),
        [
            {"batches": (batch(12, at_s=90),)},
            {"violations": one(13, 20, brokers=3, found_offset=12)},
        ],
    ),
    (
        "finding-16",
        replace(
            RETURNED,
            anomaly="stuck-last-stable-offset(after-outage)",
            violations=one(at_s=None, brokers=3),
            batches=(batch(10, at_s=74), batch(12, at_s=76, is_control=True)),
        ),
        [*OTHER_OUTAGES, {"batches": ()}],
    ),
    (
        "finding-16",
        replace(
            WRONG_MARKER,
            anomaly="G1a(read_committed)",
            others={WRONG_MARKER.anomaly: WRONG_MARKER.violations},
        ),
        [
            {"others": {"wrong-transaction-marker(some-replicas)": one(brokers=3)}},
            {"others": {}},
            {"others": {WRONG_MARKER.anomaly: one(11, brokers=3)}},
            {"states": away(5, 8)},
        ],
    ),
]

# -- groups ----------------------------------------------------------------------------------------

RESET = (
    "OFFSET|member-2#consumer-1| [thrd:main]: orders [{}]: offset reset (at offset {} "
    "(leader epoch {}), broker 1): Offset out of range"
)
DEPOSED = (*HEALTHY, (65, 2, (2, 3)))
CONVERSION = "Operation failed\n\tat ConsumerGroup.lambda$fromClassicGroup$1"
SESSION_OVER = "SESSTMOUT|member-2#consumer-1| Consumer group session timed out"
INSTANCE_FENCED = (
    "given member.id {} is identified as a known static member member-{}, but not matching",
    "Request memberId={} for static member with groupInstanceId=member-{} is fenced by",
)


def killed(process, at_s, assignor="consumer"):
    move = MoveRecord(id="m4", kind="crash", process=process, made_at_s=at_s - ORIGIN_S)
    return GroupRecord(
        name="g",
        assignor=assignor,
        commits="auto-polled",
        churned=True,
        moves=(move,),
        caught_up=True,
    )


MORE_PARTITIONS = "PARTCNT|member-2#consumer-1| [thrd:main]: partition count changed from 4 to 5"
ASSIGNED = (70, 2, "rebalance", "assigned", None)


def truncated(at_s=39.9, broker=1, partition=0):
    log = f"[UnifiedLog partition=__consumer_offsets-{partition}, dir=/d]"
    return line(at_s, f"{log} Truncating to offset 3958", broker)


def unloaded(at_s=40.1):
    return line(at_s, "Started unloading metadata for __consumer_offsets-0 with epoch 2.")


LOADED = line(39.95, "Scheduling loading of metadata from __consumer_offsets-0 with epoch 1")
TRUNCATED_COMMIT = Case(
    "lost-commit(in-sync)",
    COMMIT,
    kafka="4.2.0",
    internal={OFFSETS: HEALTHY},
    logged=truncated() + unloaded(),
)


def lost_commit(offset=12, at_s=60, fetched=8, committed_s=40):
    lost = one(offset, at_s, group="g", fetched=fetched, committed_ns=ns(committed_s))
    return {"lost-commit(in-sync)": lost}


def fetched_later(offset=10):
    return ((85, 3, "offset-fetch", None, None), (90, 3, "offset-fetch", None, offset))


def leads_offsets(at_s=79, watermark=5, partition=0):
    return line(
        at_s,
        f"[Broker id=1] Leader __consumer_offsets-{partition} with topic id Some(a) starts at "
        f"leader epoch 2 from offset 9 with partition epoch 4, high watermark {watermark}, ISR [1]",
    )


BEHIND = one(group="g", committed_ns=ns(40), fetched=8)

GROUP_CASES = [
    (
        "finding-60",
        Case(
            "lost-commit(in-sync)",
            COMMIT,
            client="aiokafka:0.15.0",
            events=fetched_later(),
            internal={OFFSETS: (*HEALTHY, (79, 2, (2, 3)))},
        ),
        [
            {"internal": {OFFSETS: DEPOSED}},
            {"events": fetched_later(9)},
            {"events": ()},
            {"violations": BEHIND},
            {"client": "java:4.4.0"},
        ],
    ),
    (
        "finding-62",
        Case(
            "lost-commit(in-sync)",
            BEHIND,
            internal={OFFSETS: HEALTHY},
            logged=leads_offsets(),
            events=fetched_later(),
            client="sarama:1.62.0",
        ),
        [
            {"logged": leads_offsets(60)},
            {"logged": leads_offsets(watermark=9)},
            {"logged": leads_offsets(partition=1)},
            {"events": fetched_later(9)},
            {"events": ()},
            {"violations": COMMIT},
            {"kafka": "3.9.1"},
            {"client": "java:4.4.0"},
            {"client": None},
        ],
    ),
    (
        "KAFKA-20634",
        TRUNCATED_COMMIT,
        [
            {"logged": truncated()},
            {"logged": unloaded()},
            # The usual order; a commit before the truncation, and one after the unloading.
            {"logged": unloaded(39.8) + truncated()},
            {"logged": truncated(41) + unloaded(41.2)},
            {"logged": truncated(37) + unloaded(37.2)},
            # A follower that truncated, and then led for a moment.
            {"logged": truncated() + LOADED + unloaded()},
            {"logged": truncated(broker=2) + unloaded()},
            {"logged": truncated(partition=1) + unloaded()},
            *({"kafka": kafka} for kafka in ("3.9.1", "4.0.3", "4.1.3", "4.2.2", "4.3.1")),
        ],
    ),
    ("KAFKA-20634", replace(TRUNCATED_COMMIT, kafka="4.3.0"), [{"kafka": "4.4.0"}]),
    (
        "KAFKA-20634",
        replace(
            TRUNCATED_COMMIT,
            anomaly="consume-repeat(committed)",
            violations=one(after_ns=ns(39)),
            others=lost_commit(),
        ),
        [
            {"others": {}},
            {"others": lost_commit(offset=10)},
            {"others": lost_commit(fetched=11)},
            {"others": lost_commit(at_s=85)},
            {"others": lost_commit(committed_s=50)},
            {"violations": one(after_ns=ns(70))},
        ],
    ),
    (
        "finding-41",
        Case(
            "double-owner(in-session)",
            one(process=3, after_process=2),
            group=killed(4, 9, "range"),
            events=(ASSIGNED,),
            client_logged=((77, MORE_PARTITIONS),),
        ),
        [
            {"client_logged": ()},
            {"client_logged": ((69, MORE_PARTITIONS),)},
            {"client_logged": ((85, MORE_PARTITIONS),)},
            {"group": killed(4, 9, "cooperative-sticky")},
            {"events": (ASSIGNED, (78, 2, "rebalance", "assigned", None))},
            {"violations": one(process=2, after_process=3)},
        ],
    ),
    (
        "finding-38",
        Case("consume-skip(auto-polled)", client="java:4.2.0", group=killed(2, 81)),
        [
            {"client": "java:4.1.2"},
            {"group": killed(2, 81, "range")},
            {"group": killed(3, 81)},
            {"group": killed(2, 79)},
            {"group": killed(2, 150)},
            {"anomaly": "consume-skip(after-processing)"},
        ],
    ),
    # The member was killed before it had recorded the poll.
    (
        "finding-38",
        Case(
            "consume-skip(auto-polled)",
            one(10, at_s=None),
            client="java:4.2.0",
            group=killed(2, 81),
            events=((80, 2, "processed", None, 9),),
        ),
        [
            {"events": ()},
            {"events": ((80, 2, "processed", None, 10),)},
            {"group": killed(3, 81)},
            {"violations": one(510, at_s=None)},
            {"group": killed(2, 150)},
        ],
    ),
    (
        "finding-46",
        Case(
            "client-gave-up(client-side)",
            one(at_s=51, words=NO_POSITION),
            client="java:4.4.0",
            states=(*HEALTHY, (50, 2, (2, 3))),
        ),
        [
            {"states": HEALTHY},
            {"violations": one(at_s=70, words=NO_POSITION)},
            {
                "violations": one(
                    at_s=51, words="_FAIL: IllegalStateException: No current assignment"
                )
            },
        ],
    ),
    (
        "finding-13",
        Case(
            "consume-repeat(committed)",
            one(after_ns=ns(40)),
            states=DEPOSED,
            client_logged=((70, RESET.format(1, 50, -1)),),
            faults=(fault(60, 75, 1),),
        ),
        [
            {"client_logged": ((70, RESET.format(1, 50, 4)),)},
            {"client_logged": ((70, RESET.format(2, 50, -1)),)},
            {"client_logged": ((70, RESET.format(1, 10, -1)),)},
            {"states": HEALTHY},
            {"violations": one(at_s=50, after_ns=ns(40))},
            {"violations": one(after_ns=ns(75))},
            {"faults": (fault(60, 75, 1, by="crash", stops_process=True),)},
        ],
    ),
    (
        "finding-40",
        Case("consume-repeat(committed)", one(after_ns=ns(73)), events=regained()),
        [
            {"events": regained(commit_s=71)},
            {"events": regained(at_s=76)},
            {"events": regained()[2:]},
            {"violations": one(process=3, after_ns=ns(73))},
            {"violations": one(after_ns=ns(60))},
            {"client": "java:4.4.0"},
        ],
    ),
    (
        "finding-40",
        Case(
            "consume-repeat(committed)",
            one(at_s=99, process=3, after_ns=ns(73)),
            events=(*regained(), (80, 2, "committed", None, 10)),
        ),
        [
            {"events": (*regained(), commit)}
            for commit in ((80, 2, "committed", None, 11), (90, 2, "committed", None, 10))
        ],
    ),
    (
        "finding-19",
        Case("client-gave-up(fatal)", one(error="UNKNOWN"), logged=line(79, CONVERSION)),
        [
            {"logged": ()},
            {"logged": line(10, CONVERSION)},
            {"logged": line(90, CONVERSION)},
            {"violations": one(error="UNKNOWN_PRODUCER_ID")},
            {"violations": one(process=3, error="UNKNOWN")},
        ],
    ),
    *(
        (
            "librdkafka-3437",
            Case(
                "static-reassignment(fenced)",
                client_logged=((78, SESSION_OVER),),
                logged=line(79, text.format("", 2)),
            ),
            [
                {"client_logged": ()},
                {"client_logged": ((10, SESSION_OVER),)},
                {"logged": line(79, text.format("member-2-a", 2))},
                {"logged": line(79, text.format("", 20))},
                {"logged": line(70, text.format("", 2))},
            ],
        )
        for text in INSTANCE_FENCED
    ),
    (
        "KAFKA-5600",
        Case("lost-commit(in-sync)", COMMIT, kafka="0.11.0.0", internal={OFFSETS: DEPOSED}),
        [
            {"internal": {OFFSETS: HEALTHY}},
            {"kafka": "0.11.0.1"},
            {"violations": one(group="g", committed_ns=ns(70))},
            # The group g belongs to the second of two partitions.
            {"internal": {OFFSETS: DEPOSED, ("__consumer_offsets", 1): HEALTHY}},
        ],
    ),
]

# -- tiered storage --------------------------------------------------------------------------------


def copied(at_s, base):
    return line(at_s, f"id:orders-1] Copied 0{base}.log to remote storage with segment-id")


def sized(base, size):
    return line(90, f"[partition=orders-1] Deleting LogSegment(baseOffset={base}, size={size})")


ABOUT = "[partition=id:orders-1] About to delete remote log segment x due to "
BY_SIZE = line(70, f"{ABOUT}retention size 666 breach. Log size after deletion will be 830.")
BY_TIME = line(70, f"{ABOUT}retention time 8000ms breach")
BY_OFFSET = f"{ABOUT}log-start-offset 3 breach"
NEW_START = line(70.1, "orders-1] Incremented log start offset to 5 due to segment deletion")
PASS = BY_SIZE + NEW_START
DELETION = Case("unjustified-deletion(leader)", one(4, log_start=5, later_bytes=500))
TWICE = copied(50, 5) + copied(60, 5)
DURING_PASS = copied(69.9, 5) + PASS + sized(5, 400)
OTHER_DELETION = {"violations": one(8, log_start=9, later_bytes=500)}


def failed_read(log="orders-1", cause="java.nio.channels.ClosedChannelException", at_s=79.9):
    return line(
        at_s,
        f"Error occurred while reading the remote data for {log}\n"
        "KafkaException: Failed read position from the transaction index 0_a.txnindex\n"
        f"Caused by: {cause}",
    )


TIERED_CASES = [
    (
        "KAFKA-15931",
        Case("unexplained-answer(server-at-rest)", one(), kafka="3.8.0", logged=failed_read()),
        [
            {"kafka": "4.1.0"},
            {"logged": failed_read(log="orders-0")},
            {"logged": failed_read(at_s=5)},
            {"logged": failed_read(cause="java.io.EOFException")},
        ],
    ),
    (
        "finding-20",
        replace(DELETION, logged=TWICE + PASS + sized(5, 400)),
        [
            {"logged": copied(50, 5) + copied(60, 9) + PASS + sized(5, 400)},
            OTHER_DELETION,
            {"logged": TWICE + BY_TIME + NEW_START + sized(5, 400)},
            # The duplicate is too small, was uploaded later, or had been deleted long before.
            {"logged": TWICE + PASS + sized(5, 200)},
            {"logged": copied(50, 5) + PASS + copied(80, 5) + sized(5, 400)},
            {"logged": copied(10, 0) + copied(20, 0) + copied(30, 3) + PASS + sized(0, 400)},
            {"anomaly": "unjustified-deletion(not-uploaded)"},
        ],
    ),
    (
        "finding-23",
        replace(DELETION, logged=line(69.9, BY_OFFSET) + PASS),
        [
            OTHER_DELETION,
            {"logged": PASS},
            {"logged": line(69.9, BY_OFFSET) + BY_TIME + NEW_START},
            {"logged": line(20, BY_OFFSET) + PASS},
            {"logged": line(69.9, BY_OFFSET, broker=2) + PASS},
        ],
    ),
    (
        "finding-25",
        replace(DELETION, logged=DURING_PASS),
        [
            {"logged": copied(69, 5) + PASS + sized(5, 400)},
            OTHER_DELETION,
            {"logged": copied(69.9, 5) + PASS + sized(5, 200)},
            {"logged": copied(69.9, 5) + PASS + sized(9, 400)},
            {"violations": one(4, log_start=5)},
        ],
    ),
    (
        "finding-25",
        Case(
            "wrong-offset-reset(earliest)",
            one(5),
            logged=DURING_PASS,
            others={DELETION.anomaly: DELETION.violations},
        ),
        [
            {"violations": one(9)},
            {"others": {}},
            {"logged": ()},
            {"anomaly": "wrong-offset-reset(in-range)"},
        ],
    ),
]

# -- share groups ----------------------------------------------------------------------------------

WENT_BACK = ((70, 0, 20), (75, 0, 10))
REDELIVERY = Case(
    "share-redelivery(accept)",
    one(group="g", confirmed_ns=ns(69)),
    kafka="4.2.0",
    share_writes=(*WENT_BACK, (79, 1, 10), (85, 1, 30)),
)

SHARE_CASES = [
    (
        "kafka-pr-23074",
        REDELIVERY,
        [
            {"kafka": "4.4.0"},
            {"share_writes": ()},
            {"share_writes": (*WENT_BACK, (76, 0, 20))},
            {"share_writes": ((70, 0, 20), (75, 1, 10))},
            {"share_writes": ((70, 0, 20), (75, 0, -1))},
            {"share_writes": ((70, 0, 20), (85, 0, 10))},
            {"share_writes": ((50, 0, 20), (55, 0, 10))},
            {"share_writes": tuple((*each, "g", 0) for each in WENT_BACK)},
            {"violations": one(20, group="g")},
            {"violations": one(9, group="g")},
            {"violations": one(group="other")},
        ],
    ),
    (
        "kafka-pr-23074",
        replace(REDELIVERY, anomaly="share-delivery-count(forgotten)"),
        [{"anomaly": "share-delivery-count(repeated)"}],
    ),
]

# -- aiokafka, kafka-python and KafkaJS ------------------------------------------------------------


def denied(api="AddOffsetsToTxn", client=2, at_s=79.8, error="GROUP_AUTHORIZATION_FAILED"):
    return ((api, client, at_s, error),)


def ended_at(at_s):
    return (batch(10), batch(11, at_s=at_s, is_control=True))


def resumed(last, then, *between):
    """Client 2 processes one offset at 70 s and another at 79 s, with these events in between."""
    events = ((71 + n, 2, kind, detail, None) for n, (kind, detail) in enumerate(between))
    return ((70, 2, "processed", None, last), *events, (79, 2, "processed", None, then))


def rejected(partition=1, client=2, at_s=79, error="OUT_OF_ORDER_SEQUENCE_NUMBER"):
    return (client, partition, at_s - 1, at_s, error)


def marker(offset, producer, kind="abort"):
    return batch(offset, producer, is_control=True) | {"marker": kind}


def lookup_failed(at_s=50, error="KafkaConnectionError"):
    return (
        f"1970-01-01 00:00:{at_s:02},163 aiokafka.producer.sender FindCoordinator Request failed: "
        f"{error}: closed\n"
    )


def not_refreshed(error="[Errno 104] Connection reset by peer"):
    return f"1970-01-01 00:00:12,163 kafka.cluster Metadata refresh: failed {error}\n"


def not_ready(at_s=12, node="coordinator-2"):
    return (
        f"1970-01-01 00:00:{at_s:02},163 kafka.producer.sender Going to back off and retry: "
        f"KafkaConnectionError: Node {node} not ready after 5000 ms\n"
    )


OVERTAKEN = (batch(10), batch(11, 6), marker(12, 6), marker(13, 5))
KAFKAJS = Case("lost-write(unexplained)", client="kafkajs:2.2.4")
REJOINED = (("rebalance", "revoked"), ("rebalance", "assigned"))
BY_OTHER, BY_ITSELF = {"after_ns": ns(75), "after_process": 3}, {"after_ns": ns(69)}
LIBRARY_CASES = [
    (
        "finding-48",
        Case(
            "G1a(read_committed)",
            one(**SENT),
            client="aiokafka:0.15.0",
            returned=denied(),
            batches=ended_at(81.9),
        ),
        [
            {"returned": ()},
            {"returned": denied(client=3)},
            {"returned": denied(at_s=70)},
            {"returned": denied(error="NOT_COORDINATOR")},
            {"batches": ended_at(80.1)},
            {"returned": denied("Produce", error="TOPIC_AUTHORIZATION_FAILED")},
            {"batches": (batch(10),)},
            {"client": "kafka-python:3.0.13"},
        ],
    ),
    (
        "finding-49",
        Case(
            "consume-repeat(committed)",
            one(**BY_OTHER),
            client="kafka-python:3.0.13",
            events=resumed(8, 9, *REJOINED),
        ),
        [
            {"events": resumed(8, 9)},
            {"events": resumed(4, 9, *REJOINED)},
            {"events": resumed(10, 11, *REJOINED)},
            {"client": "kafka-python:2.2.9"},
            {"events": resumed(8, 9, ("subscribe", None), *REJOINED)},
            {"client": "aiokafka:0.15.0"},
            {"violations": one(**BY_OTHER | BY_ITSELF)},
            {"violations": one(**BY_OTHER | {"after_process": 2})},
        ],
    ),
    (
        "finding-50",
        Case(
            "consume-repeat(committed)",
            one(**BY_ITSELF),
            client="kafkajs:2.2.4",
            events=resumed(12, 9),
            states=(*HEALTHY, (65, 2, (1, 2, 3))),
        ),
        [
            {"states": HEALTHY},
            {"states": (*HEALTHY, (5, 2, (1, 2, 3)))},
            {"events": resumed(12, 11)},
            {"events": resumed(12, 9, *REJOINED)},
            {"events": resumed(9, 8)},
            {"client": "aiokafka:0.15.0"},
        ],
    ),
    (
        "finding-50",
        replace(
            KAFKAJS,
            anomaly="nonmonotonic-poll(assign)",
            violations=one(**BY_ITSELF),
            states=(*HEALTHY, (65, 2, (1, 2, 3))),
        ),
        [
            {"states": HEALTHY},
            {"states": (*HEALTHY, (5, 2, (1, 2, 3)))},
            {"states": (*HEALTHY, (70, 1, (1, 2)), (75, 2, (1, 2)))},
            {"client": "aiokafka:0.15.0"},
        ],
    ),
    *(
        (
            "finding-26",
            replace(KAFKAJS, anomaly=anomaly, batches=OVERTAKEN),
            [
                {"batches": (*OVERTAKEN[:3], marker(13, 5, "commit"))},
                {"batches": OVERTAKEN[:3]},
                {"batches": (*OVERTAKEN[:2], marker(12, 6, "commit"), marker(13, 5))},
                {"batches": (*OVERTAKEN[:2], marker(12, 5), marker(13, 6))},
                {"client": "sarama:1.62.0"},
            ],
        )
        for anomaly in ("G1a(read_committed)", "dirty-read")
    ),
    (
        "finding-26",
        replace(
            KAFKAJS, anomaly="G1a(read_committed)", batches=(batch(9, 6), batch(10), *OVERTAKEN[2:])
        ),
        [{"batches": (batch(8, 6), marker(9, 6), batch(10), OVERTAKEN[3])}],
    ),
    *(
        (
            "finding-26",
            replace(
                KAFKAJS,
                anomaly=anomaly,
                violations=one(14, after_offset=9, skipped=1),
                batches=OVERTAKEN,
                others={"G1a(read_committed)": one()},
            ),
            [
                {"others": {}},
                {"violations": one(14, after_offset=9, skipped=2)},
                {"violations": one(14, after_offset=10, skipped=1)},
                {"batches": OVERTAKEN[:3]},
            ],
        )
        for anomaly in ("poll-skip(assign)", "int-poll-skip(lost)")
    ),
    (
        "kafkajs-1630",
        replace(
            KAFKAJS,
            anomaly="client-gave-up(client-side)",
            violations=one(words="KafkaJSNonRetriableError: Failed to find group coordinator"),
        ),
        [{"violations": one(words="KafkaJSNonRetriableError: other")}, {"client": "sarama:1.62.0"}],
    ),
    (
        "finding-30",
        replace(KAFKAJS, unplaced=((2, 9, "info", 10),)),
        [
            {"unplaced": ((1, 9, "info", 10),)},
            {"unplaced": ((2, 9, "info", 9),)},
            {"unplaced": ((2, 11, "info", 10),)},
            {"unplaced": ()},
            {"client": "sarama:1.62.0"},
        ],
    ),
    (
        "finding-52",
        replace(KAFKAJS, unplaced=((2, 10, "ok", None),)),
        [
            {"unplaced": ((2, 9, "ok", None),)},
            {"unplaced": ((2, 10, "info", None),)},
            {"acks": "0"},
            {"client": "sarama:1.62.0"},
        ],
    ),
    (
        "finding-52",
        replace(KAFKAJS, anomaly="inconsistent-offsets(acks)", unplaced=((2, 9, "ok", 10),)),
        [{"unplaced": ((1, 9, "ok", 10),)}, {"unplaced": ((2, 9, "ok", 9),)}],
    ),
    (
        "finding-68",
        Case("client-stuck(partition-offline)", one(task="join"), client="sarama:1.62.0"),
        [
            {"client": "sarama:1.48.0"},
            {"client": "aiokafka:0.15.0"},
            {"violations": one(task="poll")},
            {"anomaly": "client-stuck(join)"},
        ],
    ),
    (
        "finding-53",
        Case(
            "client-stuck(transaction)",
            one(since_ns=ns(10)),
            client="kafka-python:3.0.13",
            last_words=not_ready(),
        ),
        [
            {"last_words": not_ready(5)},
            {"last_words": not_ready(node="2")},
            {"last_words": ""},
            {"client": "aiokafka:0.15.0"},
            {"anomaly": "client-stuck(poll)"},
        ],
    ),
    (
        "finding-28",
        Case(
            "client-stuck(transaction)",
            one(since_ns=ns(9)),
            client="aiokafka:0.15.0",
            failed=(rejected(at_s=10, error="LEADER_NOT_AVAILABLE"), rejected()),
        ),
        [
            {"failed": (rejected(),)},
            {"client": "java:4.4.0"},
            {"violations": one(since_ns=ns(11))},
            {"violations": one(since_ns=ns(9), partitions="1,4")},
            {"failed": (rejected(4, at_s=10, error="LEADER_NOT_AVAILABLE"), rejected())},
            {"failed": (rejected(at_s=10, error="LEADER_NOT_AVAILABLE"), rejected(at_s=12))},
        ],
    ),
    (
        "finding-61",
        Case(
            "client-gave-up(client-side)",
            one(),
            client="aiokafka:0.15.0",
            last_words=lookup_failed(),
        ),
        [
            {"last_words": lookup_failed(5)},
            {"last_words": lookup_failed(error="UnknownError")},
            {"events": ((51, 2, "fatal", None, None),)},
            {"client": "kafka-python:3.0.13"},
        ],
    ),
    (
        "finding-58",
        Case(
            "torn-transaction(explained)",
            one(txn=2, type="ok"),
            client="kafka-python:3.0.13",
            failed=(rejected(at_s=82, error="_TIMED_OUT"),),
        ),
        [
            *(
                {"failed": (other,)}
                for other in (
                    rejected(at_s=80, error="_TIMED_OUT"),
                    rejected(4, at_s=82, error="_TIMED_OUT"),
                    rejected(client=3, at_s=82, error="_TIMED_OUT"),
                )
            ),
            {"violations": one(txn=2, type="info")},
            {"client": "java:4.4.0"},
        ],
    ),
    (
        "finding-58",
        Case(
            "torn-transaction(decided)",
            one(txn=2, type="ok"),
            client="kafka-python:3.0.13",
            failed=(rejected(at_s=82, error="NOT_LEADER_FOR_PARTITION"),),
        ),
        [{"failed": (rejected(at_s=82, error="MESSAGE_TOO_LARGE"),)}],
    ),
    (
        "finding-69",
        Case("client-stuck(poll)", one(), client="kafka-python:3.0.13", last_words=not_refreshed()),
        [
            {"last_words": not_refreshed("KafkaConnectionError: 104")},
            {"client": "aiokafka:0.15.0"},
            {"violations": one(at_s=10)},
        ],
    ),
    (
        "finding-70",
        Case(
            "torn-transaction(decided)",
            one(txn=2, type="ok"),
            client="kafka-python:3.0.13",
            failed=(rejected(4, at_s=82),),
        ),
        [
            *(
                {"failed": (other,)}
                for other in (
                    rejected(at_s=80),
                    rejected(client=3, at_s=82),
                    rejected(4, at_s=82, error="_TIMED_OUT"),
                )
            ),
            {"violations": one(txn=2, type="info")},
            {"client": "java:4.4.0"},
        ],
    ),
    (
        "kafkajs-598",
        Case(
            "client-stuck(send)",
            one(partitions="1,4"),
            client="kafkajs:2.2.4",
            failed=(rejected(), rejected(4, error="UNKNOWN_PRODUCER_ID")),
        ),
        [
            *(
                {"failed": (rejected(), other)}
                for other in (
                    rejected(5),
                    rejected(4, client=3),
                    rejected(4, at_s=10),
                    rejected(4, error="_TIMED_OUT"),
                )
            ),
            {"client": "java:4.4.0"},
            {"anomaly": "client-stuck(poll)"},
        ],
    ),
]

CASES = [
    *TRANSACTION_CASES,
    *PRODUCER_CASES,
    *REPLICA_CASES,
    *COMPACTION_CASES,
    *GROUP_CASES,
    *TIERED_CASES,
    *SHARE_CASES,
    *LIBRARY_CASES,
]
