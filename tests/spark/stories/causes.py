"""Each permission that needs an event, beside the near misses that stay forbidden."""

from dataclasses import replace

from tests.batches import idempotent, v2, value_of
from tests.spark import app_runs
from tests.spark import ownership_reference as owning
from tests.spark import share_reference as sharing
from tests.spark.disks import Disk, alike
from tests.spark.group_story import at as member_event
from tests.spark.ops import TOPIC, Op, Rec, end, event, fail, final, info, ok, poll, txn
from tests.spark.removal_runs import (
    at,
    compacted,
    expiring,
    log_start,
    read_from,
    replicas,
    stored,
)
from tests.spark.run_events import FULL, Fault, clock_jump, journals, request_fault, unclean, under
from tests.spark.stories import compaction, late_requests, retention
from tests.spark.stories.clients import ended, fatal
from tests.spark.stories.groups import FIRST, SECOND, commits, fetches, given, joins, processes
from tests.spark.story import Story

WHY = "a violation that needs a fault is permitted only if a recorded event explains it"
FORBIDDEN = [("forbidden", "")]
UNDECIDED = [("unknown", "")]
LEADERS_UNKNOWN = [("unknown", "leaders-unknown")]
UNCLEAN_ON = under(unclean_election=True)
NO_EPOCHS = {"client": "aiokafka:0.15.0"}
OLD_KAFKA = {"kafka": "3.6.2"}


def permitted(code):
    return [("permitted", code)]


def case(title, anomaly, ruling, ops, files, meta=None, **more):
    return Story(
        title=title,
        why=WHY,
        ops=ops,
        finds=None,
        rulings={anomaly: ruling},
        files=files,
        meta=meta or {},
        **more,
    )


def sent(*offsets, from_s=200):
    return [at(from_s + n, ok(1, n, n)) for n in offsets]


def read(*offsets):
    return at(900, final(*(Rec(1, n, n) for n in offsets)))


# -- what follows from committed records that are lost ---------------------------------------------

# Everything of interest happens from 200 s to 210 s.
AFTER_LOSSES = {
    "lost-write": [*sent(0, 1), read(0)],
    "dirty-read": [*sent(0), at(201, info(1, 1)), at(202, given(9, 0, 0, 1)), read(0)],
    "inconsistent-offsets": [
        *sent(0, 1),
        at(202, given(9, 0, 0, 1)),
        at(208, ok(2, 0, 1)),
        at(900, final(Rec(1, 0, 0), Rec(2, 0, 1))),
    ],
    "poll-skip": [*sent(0, 1, 2), at(201, given(9, 0, 0)), at(210, given(9, 1, 2)), read(0, 1, 2)],
    "nonmonotonic-poll": [
        *sent(0, 1),
        at(202, given(9, 0, 0, 1)),
        at(210, given(9, 1, 0)),
        read(0, 1),
    ],
    "consume-skip": [
        *sent(0, 1, 2),
        joins(FIRST),
        at(209, given(FIRST, 0, 0, 2)),
        at(209, processes(FIRST, 0)),
        at(210, processes(FIRST, 2)),
        at(211, commits(FIRST, 3)),
        read(0, 1, 2),
    ],
    "consume-repeat": [
        *sent(0),
        joins(FIRST),
        at(201, given(FIRST, 0, 0)),
        at(202, processes(FIRST, 0)),
        at(203, commits(FIRST, 1)),
        at(210, given(FIRST, 1, 0)),
        at(211, processes(FIRST, 0, op=1)),
        read(0),
    ],
    "duplicate": [*sent(0), at(209, poll(9, 0, Rec(1, 0, 0))), at(900, final(Rec(1, 0, 3)))],
    "client-gave-up": [
        *sent(0),
        at(210, fatal(1, "OUT_OF_ORDER_SEQUENCE_NUMBER: out of order")),
        read(0),
    ],
}

KILL = Fault("broker_kill", 204, 207)
CLEAN_ELECTION = ((0, FULL), (205, (2, 3)), (208, (2, 3, 1)))
ELECTIONS = (
    ("an unclean election", permitted("unclean-election"), {"leaders": unclean(190, 205)}),
    ("only a clean election", FORBIDDEN, {"leaders": CLEAN_ELECTION}),
    (
        "an unclean election in another partition",
        FORBIDDEN,
        {"leaders": CLEAN_ELECTION, "others": unclean(190, 205)},
    ),
    ("an unclean election long before", FORBIDDEN, {"leaders": unclean(10, 20)}),
    ("an unclean election long after", FORBIDDEN, {"leaders": unclean(400, 420)}),
)


def unclean_elections():
    for anomaly, ops in AFTER_LOSSES.items():
        for name, ruling, leaders in ELECTIONS:
            # A fatal error does not name its partition.
            if anomaly != "client-gave-up" or "others" not in leaders:
                title = f"{anomaly} with unclean election on, and {name}"
                yield case(title, anomaly, ruling, ops, journals(KILL, **leaders), UNCLEAN_ON)


def jumps_after_unclean_elections():
    """Broker 2 has left the ISR at offset 2, and leads from offset 3 on. A member keeps reading."""
    assigned = event(9, "rebalance", op=0, topic=TOPIC, partition=0, detail="assigned")
    files = journals(KILL, leaders=unclean(190, 205), watermarks=[(189, 2)])
    content = b"".join(
        v2(first, [value_of(1, n) for n in range(first, first + 3)], epoch=epoch)
        for epoch, first in ((0, 0), (1, 3))
    )
    disks = alike(Disk(content=content, epochs=((0, 0), (1, 3))))
    caused = permitted("unclean-election")
    for name, ruling, before, before_s, after in (
        ("is reset to the start", caused, 2, 204, 0),
        ("is reset to the end", caused, 1, 204, 5),
        ("returns to where the logs may diverge", caused, 3, 204, 2),
        ("goes back into the intact log", FORBIDDEN, 2, 204, 1),
        ("skips a record of the new log", FORBIDDEN, 3, 215, 5),
        ("starts over from the new log", FORBIDDEN, 4, 215, 0),
    ):
        ops = [
            at(100, assigned),
            *sent(*range(6), from_s=180),
            at(before_s, given(9, 1, *range(before + 1))),
            at(220, given(9, 2, after)),
            read(*range(6)),
        ]
        anomaly = "poll-skip" if after > before else "nonmonotonic-poll"
        title = f"after an unclean election, a member {name}"
        yield case(title, anomaly, ruling, ops, files, UNCLEAN_ON, subscribed=[9], disks=disks)


def resets_of_members():
    assigned = event(9, "rebalance", op=0, topic=TOPIC, partition=0, detail="assigned")
    ops = [
        at(100, assigned),
        *sent(0, 1),
        at(202, given(9, 1, 0, 1)),
        at(210, given(9, 2, 0)),
        read(0, 1),
    ]
    reset = at(206, event(9, "seek", topic=TOPIC, partition=0, offset=0, detail="reset"))
    assigning = [*ops[1:4], reset, ops[4]]
    yield case(
        "a consumer is reset from a record that was lost",
        "nonmonotonic-poll",
        [],
        [*assigning, read(0)],
        journals(KILL, leaders=CLEAN_ELECTION),
    )
    early = ((0, FULL), (25, (2, 3)), (28, (2, 3, 1)))
    for name, ruling, faults, leaders in (
        (
            "was cut off",
            permitted("isolated-leader"),
            [Fault("partition", 204, 207)],
            CLEAN_ELECTION,
        ),
        (
            "had a link cut",
            permitted("isolated-leader"),
            [Fault("link", 204, 207, (1, 3))],
            CLEAN_ELECTION,
        ),
        (
            "saw a link between others cut",
            FORBIDDEN,
            [Fault("link", 204, 207, (2, 3))],
            CLEAN_ELECTION,
        ),
        ("was killed", FORBIDDEN, [KILL], CLEAN_ELECTION),
        ("resigned", FORBIDDEN, [], CLEAN_ELECTION),
        ("was cut off, but stayed", FORBIDDEN, [Fault("partition", 204, 207)], ((0, FULL),)),
        ("was cut off long before", FORBIDDEN, [Fault("partition", 24, 27)], early),
    ):
        yield case(
            f"a member goes back without a rebalance, and the leader {name}",
            "nonmonotonic-poll",
            ruling,
            ops,
            journals(*faults, leaders=leaders),
            NO_EPOCHS,
            subscribed=[9],
        )
        yield case(
            f"a consumer is reset from a valid position, and the leader {name}",
            "nonmonotonic-poll",
            ruling,
            [*assigning, read(0, 1)],
            journals(*faults, leaders=leaders),
            NO_EPOCHS,
        )


def targets_of_resets():
    """A consumer reads `before` at 202 s, and `after` once a partitioned leader is replaced."""
    assigned = event(9, "rebalance", op=0, topic=TOPIC, partition=0, detail="assigned")
    files = journals(Fault("partition", 204, 207), leaders=CLEAN_ELECTION, watermarks=[(203, 3)])
    to_end = NO_EPOCHS | {"group": {"name": "g one", "topic": TOPIC, "reset": "latest"}}
    reset, unsure = permitted("isolated-leader"), [("unknown", "isolated-leader")]
    for name, ruling, before, after, sought, meta in (
        ("a member skips records", FORBIDDEN, 0, 3, None, NO_EPOCHS),
        ("a member goes back, but not to the start", FORBIDDEN, 2, 1, None, NO_EPOCHS),
        ("a member with leader epochs starts over", FORBIDDEN, 2, 0, None, {}),
        ("a member starts over on old brokers", reset, 2, 0, None, {"kafka": "2.0.1"}),
        ("a member that resets to latest skips to the end", reset, 0, 3, None, to_end),
        ("a member that resets to latest skips to the middle", FORBIDDEN, 0, 2, None, to_end),
        ("a member that resets to latest starts over", FORBIDDEN, 2, 0, None, to_end),
        ("a consumer is reset to the end", reset, 0, 3, 3, NO_EPOCHS),
        ("a consumer passes the target of its reset", FORBIDDEN, 0, 3, 2, NO_EPOCHS),
        ("a consumer with leader epochs is reset", FORBIDDEN, 2, 0, 0, {}),
        ("a custom client is reset", unsure, 2, 0, 0, {"client": "command:./client"}),
    ):
        seek = event(9, "seek", topic=TOPIC, partition=0, offset=sought, detail="reset")
        ops = [
            at(100, assigned) if sought is None else at(206, seek),
            *sent(0, 1, 2, 3, from_s=190),
            at(202, given(9, 1, *range(before + 1))),
            at(210, given(9, 2, after)),
            read(0, 1, 2, 3),
        ]
        yield case(
            f"after a leader was cut off, {name}",
            "poll-skip" if after > before else "nonmonotonic-poll",
            ruling,
            ops,
            files,
            meta,
            subscribed=[9] if sought is None else [],
        )


def former_owners():
    def told(at_s, process, change="assigned"):
        return at(at_s, event(process, "rebalance", op=0, topic=TOPIC, partition=0, detail=change))

    ops = [
        *sent(0),
        joins(FIRST),
        joins(SECOND),
        at(201, given(SECOND, 0, 0)),
        at(202, processes(SECOND, 0)),
        at(203, commits(SECOND, 1)),
        at(210, given(FIRST, 1, 0)),
        at(211, processes(FIRST, 0, op=1)),
        read(0),
    ]
    moved = [told(100, FIRST), told(190, SECOND)]
    cut = Fault("client_link", 170, 211, (3,))
    for name, ruling, changes, *faults in (
        ("before it learns of its eviction", permitted("coordinator-fault"), moved, cut),
        (
            "while its coordinator lacks a follower",
            FORBIDDEN,
            moved,
            Fault("broker_kill", 170, 211),
        ),
        (
            "while its coordinator is down",
            permitted("coordinator-loss"),
            moved,
            Fault("broker_kill", 170, 211, (3,)),
        ),
        (
            "while only threads are delayed",
            FORBIDDEN,
            moved,
            Fault("thread_delay", 170, 220, FULL, {"delays_threads": True}),
        ),
        (
            "in a fault that began after its eviction",
            FORBIDDEN,
            moved,
            Fault("client_link", 205, 220, (3,)),
        ),
        (
            "after a fault that ended too early",
            FORBIDDEN,
            moved,
            Fault("client_link", 170, 204, (3,)),
        ),
        (
            "after two faults in a row",
            permitted("coordinator-fault"),
            moved,
            Fault("client_link", 170, 195, (3,)),
            Fault("client_link", 195, 211, (3,)),
        ),
        (
            "after two faults with a gap",
            FORBIDDEN,
            moved,
            Fault("client_link", 170, 195, (3,)),
            Fault("client_link", 205, 211, (3,)),
        ),
        ("long after its eviction", FORBIDDEN, moved, Fault("client_link", 101, 110, (3,))),
        ("after it was told", FORBIDDEN, [*moved, told(205, FIRST, "lost")], cut),
        ("after it got the partition back", FORBIDDEN, [*moved, told(205, FIRST)], cut),
        ("after it took the partition over", FORBIDDEN, [told(100, SECOND), told(202, FIRST)], cut),
    ):
        title = f"a member processes a committed record {name}"
        meta = {"group": {"name": "g one", "topic": TOPIC}}
        yield case(title, "consume-repeat", ruling, [*ops, *changes], journals(*faults), meta)


def repeated_inputs():
    """The log has one input at offsets 0 and 1. Another send of its producer may have expired."""
    expired = Op("send", (fail(1, 1).rows[0] | {"error": "_MSG_TIMED_OUT"},))
    for name, ruling, epoch, expired_s, meta in (
        ("after an epoch bump", permitted("epoch-bump"), 1, 199, app_runs.spec()),
        ("in one epoch", FORBIDDEN, 0, 199, app_runs.spec()),
        ("long after a send expired", FORBIDDEN, 1, 100, app_runs.spec()),
        ("before a send expired", FORBIDDEN, 1, 300, app_runs.spec()),
        ("in a run without a program", FORBIDDEN, 1, 199, {}),
    ):
        ops = [
            at(200, ok(1, 0, 1)),
            at(expired_s, expired),
            at(900, final(Rec(1, 0, 0), Rec(1, 0, 1))),
        ]
        copies = (idempotent(n, [value_of(1, 0)], producer_epoch=n * epoch) for n in (0, 1))
        yield case(
            f"an input is written again {name}",
            "duplicate",
            ruling,
            ops,
            app_runs.app_journal() if meta else {},
            meta,
            disks=alike(Disk(content=b"".join(copies))),
        )


def concurrent_commits():
    ops = [*sent(0), joins(FIRST), joins(SECOND), at(201, commits(FIRST, 9)), read(0)]
    ops += [at(212, fetches(SECOND, 2, asked_s=210))]
    for name, ruling, commit in (
        ("that offset meanwhile", [], at(211, commits(FIRST, 2))),
        ("another offset meanwhile", FORBIDDEN, at(211, commits(FIRST, 3))),
        ("that offset later", FORBIDDEN, at(213, commits(FIRST, 2))),
    ):
        title = f"a fetch is behind a commit, and a member commits {name}"
        yield case(title, "lost-commit", ruling, [*ops, commit], journals())


def destroyed_copies():
    power_loss = Fault("power_loss", 204, 207, cut=0)
    alone = ((0, FULL), (190, (1,)), (208, FULL))
    watermarks = ((100, 0), (150, 0), (203, 2), (209, 2), (220, 2))
    for anomaly in ("dirty-read", "inconsistent-offsets", "poll-skip", "nonmonotonic-poll"):
        for name, ruling, meta, fault, leaders in (
            (
                "its last copy lost power",
                permitted("copies-destroyed"),
                under(min_isr=1),
                power_loss,
                alone,
            ),
            (
                "its last copy lost power long before",
                FORBIDDEN,
                under(min_isr=1),
                replace(power_loss, from_s=20, to_s=25),
                ((0, FULL), (10, (1,)), (30, FULL)),
            ),
            (
                "Kafka 3.6 served it below the minimum ISR",
                permitted("below-min-isr"),
                OLD_KAFKA,
                power_loss,
                alone,
            ),
            (
                "Kafka 3.6 lost power with a full ISR",
                FORBIDDEN,
                OLD_KAFKA,
                power_loss,
                ((0, FULL),),
            ),
            ("Kafka 4.3 lost power below the minimum ISR", FORBIDDEN, {}, power_loss, alone),
        ):
            files = journals(fault, leaders=leaders, watermarks=watermarks)
            yield case(f"{anomaly} if {name}", anomaly, ruling, AFTER_LOSSES[anomaly], files, meta)


def other_losses():
    skip = AFTER_LOSSES["poll-skip"]
    yield case(
        "a skip before an unclean election is not due to it",
        "poll-skip",
        FORBIDDEN,
        skip,
        journals(leaders=unclean(190, 230)),
        UNCLEAN_ON,
    )
    # Offset 1 held a marker. The record at offset 2 is lost, and a new one takes offset 1.
    before = [*sent(0, 2), at(203, given(9, 0, 0))]
    after = [at(240, ok(2, 0, 1)), at(900, final(Rec(1, 0, 0), Rec(2, 0, 1)))]
    for anomaly, polls in (
        ("poll-skip", [at(205, given(9, 1, 2))]),
        ("int-poll-skip", [at(205, given(8, 0, 0, 2))]),
    ):
        for name, ruling, left_s in (
            ("in the log that it truncated", permitted("unclean-election"), 190),
            ("while its leader was in sync", FORBIDDEN, 220),
        ):
            yield case(
                f"{anomaly} before an unclean election, {name}",
                anomaly,
                ruling,
                [*before, *polls, *after],
                journals(leaders=unclean(left_s, 230)),
                UNCLEAN_ON,
            )
    yield case(
        "without the leaders, a skip may be due to an unclean election",
        "poll-skip",
        LEADERS_UNKNOWN,
        skip,
        {},
        UNCLEAN_ON,
    )
    later = [at(500, given(8, 0, 0)), at(510, given(8, 1, 2))]
    yield case(
        "an unclean election permits one skip and not a later one",
        "poll-skip",
        [*FORBIDDEN, *permitted("unclean-election")],
        [*skip, *later],
        journals(KILL, leaders=unclean(190, 205)),
        UNCLEAN_ON,
    )
    yield case(
        "offsets are reused until the log has passed its former end",
        "poll-skip",
        permitted("unclean-election"),
        skip,
        journals(leaders=unclean(10, 20), watermarks=((19, 50), (100, 1), (300, 50))),
        UNCLEAN_ON,
    )
    reused = [*sent(0, 1), at(208, ok(2, 0, 1)), at(900, final(Rec(1, 0, 0), Rec(2, 0, 1)))]
    for name, ruling, leaders in (
        ("after a leader change", permitted("loss"), CLEAN_ELECTION),
        ("long after a leader change", FORBIDDEN, ((0, FULL), (20, (2, 3, 1)))),
    ):
        title = f"with acks=1, an offset is reused {name}"
        files = journals(leaders=leaders)
        yield case(title, "inconsistent-offsets", ruling, reused, files, under(acks="1"))


# -- a second acknowledgement ----------------------------------------------------------------------


def second_acknowledgements():
    twice = [*sent(0, 1), at(208, ok(2, 0, 1)), at(209, ok(2, 1, 2)), at(900, final(Rec(2, 1, 2)))]
    expired = {"topic": expiring(5), "ends": read_from(2, 3)}
    files = journals(KILL, leaders=unclean(190, 205))
    yield case(
        "a second acknowledgement proves a loss although both records expired",
        "lost-write",
        permitted("unclean-election"),
        twice,
        files,
        UNCLEAN_ON,
        **expired,
    )
    yield case(
        "that loss is forbidden without an election",
        "lost-write",
        FORBIDDEN,
        twice,
        journals(),
        UNCLEAN_ON,
        **expired,
    )
    yield case(
        "an expired record whose offset nothing else took is not lost",
        "lost-write",
        [],
        [*sent(0, 1), at(209, ok(2, 1, 2)), at(900, final(Rec(2, 1, 2)))],
        files,
        **expired,
    )
    yield case(
        "a second acknowledgement proves a loss beyond the final read",
        "lost-write",
        FORBIDDEN,
        twice[:-1],
        journals(),
        ends=[end(high=3, reached=0)],
    )
    old, other, new = compaction.A0, compaction.T1, compaction.A1
    yield case(
        "a second acknowledgement proves a loss although the record was replaced",
        "lost-write",
        FORBIDDEN,
        [ok(*old, 0), ok(*other, 0), ok(*new, 1), final(Rec(*other, 0), Rec(*new, 1))],
        journals(),
        topic=compacted(),
        ends=[end(high=2)],
    )


# -- retries ---------------------------------------------------------------------------------------


def retries():
    twice = [*sent(0), at(900, final(Rec(1, 0, 0), Rec(1, 0, 1)))]
    reversed_ = [at(200, ok(1, 0, 1)), at(200, ok(1, 1, 0)), final(Rec(1, 1, 0), Rec(1, 0, 1))]
    for anomaly, ops in (("duplicate", twice), ("nonmonotonic-send", reversed_)):
        for name, ruling, fault in (
            (
                "its response was dropped",
                permitted("produce-hit"),
                request_fault("drop", "Produce", "producer-1", 200),
            ),
            ("a replica was paused", permitted("replica-fault"), Fault("broker_pause", 195, 199)),
            (
                "another producer's response was dropped",
                UNDECIDED,
                request_fault("drop", "Produce", "producer-2", 200),
            ),
            (
                "a response to EndTxn was dropped",
                UNDECIDED,
                request_fault("drop", "EndTxn", "producer-1", 200),
            ),
            (
                "a broker without a replica was paused",
                UNDECIDED,
                Fault("broker_pause", 195, 199, victims=(5,)),
            ),
            ("a replica was paused long before", UNDECIDED, Fault("broker_pause", 95, 99)),
        ):
            title = f"{anomaly} without idempotence, if {name}"
            yield case(title, anomaly, ruling, ops, journals(fault), under(idempotence=False))


# -- groups ----------------------------------------------------------------------------------------


def internal_topics():
    ops = [
        *sent(0),
        joins(FIRST),
        at(201, given(FIRST, 0, 0)),
        at(202, processes(FIRST, 0)),
        at(203, commits(FIRST, 1)),
        joins(SECOND),
        at(210, fetches(SECOND, 0, asked_s=209)),
    ]
    settings = {"replication_factor": 3, "min_isr": 1, "unclean_election": True}
    meta = {"internal_topics": {"__consumer_offsets": settings}}
    for name, ruling, coordinators in (
        ("an unclean election", permitted("offsets-unclean-election"), unclean(190, 205)),
        ("a clean election", FORBIDDEN, CLEAN_ELECTION),
        ("an unclean election long before", FORBIDDEN, unclean(10, 20)),
    ):
        title = f"a commit is lost after {name} of a coordinator that allows unclean ones"
        yield case(title, "lost-commit", ruling, ops, journals(coordinators=coordinators), meta)


def early_commits():
    ops = [
        *sent(0, 1),
        joins(FIRST, "before-processing"),
        joins(SECOND, "before-processing"),
        at(205, given(FIRST, 0, 0, 1)),
        at(206, commits(FIRST, 2)),
        at(207, processes(FIRST, 0)),
        read(0, 1),
    ]
    for name, ruling, exits in (
        ("its member was killed", permitted("member-exit"), {FIRST: 208, SECOND: 800}),
        ("another member was killed", FORBIDDEN, {FIRST: 800, SECOND: 208}),
    ):
        lines = [
            {"process": process, "time_ns": at_s * 10**9, "exit_code": -9, "killed": True}
            for process, at_s in exits.items()
        ]
        title = f"a record that was committed before processing is skipped, and {name}"
        yield case(title, "consume-skip", ruling, ops, journals() | {"clients.jsonl": lines})


# Offset 1 is sent before the commit, but the group had already passed offset 0.
AFTER_FIRST_COMMIT = [
    *sent(0, 1, 2),
    joins(FIRST),
    at(203, given(FIRST, 0, 0)),
    at(204, processes(FIRST, 0)),
    at(205, commits(FIRST, 1)),
    at(206, given(FIRST, 1, 2)),
    at(207, processes(FIRST, 2, op=1)),
    at(208, commits(FIRST, 3)),
    read(0, 1, 2),
]


def resets_to_the_end():
    def starts_at_1(*earlier):
        return [
            *sent(0, 1),
            joins(FIRST),
            *earlier,
            at(205, given(FIRST, 0, 1)),
            at(206, processes(FIRST, 1)),
            at(207, commits(FIRST, 2)),
            read(0, 1),
        ]

    for name, reset, ruling, ops in (
        ("before the first commit", "latest", permitted("no-commit"), starts_at_1()),
        ("before the first commit", "earliest", FORBIDDEN, starts_at_1()),
        ("after a commit", "latest", FORBIDDEN, starts_at_1(at(150, commits(FIRST, 0)))),
        ("just after the first commit", "latest", FORBIDDEN, AFTER_FIRST_COMMIT),
    ):
        title = f"a group that resets to {reset} skips a record {name}"
        meta = {"group": {"name": "g one", "topic": TOPIC, "reset": reset}}
        yield case(title, "consume-skip", ruling, ops, journals(), meta)


def late_requests_that_must_be_fenced():
    def callback(at_s, process, detail):
        return member_event(at_s, process, "rebalance", detail)

    ops = [*late_requests.COMMITS, joins(SECOND), fetches(SECOND, 3, asked_s=5.5)]
    for name, ruling, callbacks in (
        (
            "before the partition moved",
            [("permitted", "")],
            [callback(4.6, FIRST, "revoked"), callback(4.8, SECOND, "assigned")],
        ),
        (
            "after the partition moved",
            FORBIDDEN,
            [callback(4.2, FIRST, "revoked"), callback(4.4, SECOND, "assigned")],
        ),
    ):
        yield case(
            f"a held commit is accepted {name}",
            "lost-commit",
            ruling,
            [*ops, *callbacks],
            journals(request_fault("hold", "OffsetCommit", "member-200", 4.5)),
            timeline=late_requests.LATE_COMMIT,
        )
    failed = [txn("ok", 1, 0), txn("ok", 1, 1), txn("info", 1, 2)]
    for client, ruling in (("librdkafka:2.16.0", [("permitted", "")]), ("java:4.3.1", FORBIDDEN)):
        yield case(
            f"a late EndTxn ends the next transaction of {client}",
            "client-gave-up",
            ruling,
            [*failed, fatal(1, "INVALID_TXN_STATE: odd", op=2)],
            {},
            {"client": client},
            timeline=late_requests.held(1, "EndTxn", 1.2, 2.4) | {"clients": [ended(1, 0)]},
        )


def owners():
    old, new = owning.Tenure(200, 100, 110), owning.Tenure(201, 108, 120)
    refused = member_event(111, 200, "instance-fenced", "FENCED_INSTANCE_ID")
    for name, code, fault in (
        (
            "the coordinator was paused",
            "coordinator-fault",
            Fault("broker_pause", 101, 107, victims=(3,)),
        ),
        (
            "a heartbeat of a member was held",
            "group-hit",
            request_fault("hold", "Heartbeat", "member-200", 106),
        ),
        ("another broker was paused", None, Fault("broker_pause", 101, 107)),
        (
            "the coordinator was paused long before",
            None,
            Fault("broker_pause", 11, 17, victims=(3,)),
        ),
        (
            "a response to Produce was delayed",
            None,
            request_fault("delay", "Produce", "producer-1", 106),
        ),
    ):
        ruling = permitted(code) if code else FORBIDDEN
        yield owning.ownership_story(
            f"two owners and a fenced static member, if {name}",
            old,
            new,
            ops=[refused],
            finds=None,
            files=journals(fault),
            rulings={"double-owner": ruling, "static-reassignment": ruling},
        )
    for name, ruling, until_s in (
        ("ended", FORBIDDEN, 107),
        ("lasted", permitted("client-report"), 399),
    ):
        yield owning.ownership_story(
            f"two owners for five minutes, and the pause of the coordinator {name}",
            owning.Tenure(200, 90, 400, "lost"),
            owning.Tenure(201, 105, 410),
            finds=None,
            files=journals(Fault("broker_pause", 101, until_s, victims=(3,))),
            rulings={"double-owner": ruling},
        )
    yield owning.ownership_story(
        "a hit on a third member does not explain two owners",
        old,
        new,
        finds=None,
        files=journals(request_fault("hold", "Heartbeat", "member-207", 106)),
        rulings={"double-owner": FORBIDDEN},
    )
    yield owning.ownership_story(
        "faults on the coordinator leave no time to find two owners",
        old,
        finds=None,
        files=journals(Fault("broker_pause", 11, 99, victims=(3,))),
        meta=under(load_s=100) | {"workload": "consumer_group"},
        shares={"double-owner": 0.1},
        reasons=["The checker double-owner could have failed in only 10% of the load"],
    )


def share_groups():
    # The leader is partitioned once. After that, only a broker without a replica is killed.
    kills = [Fault("broker_kill", n, n + 4, victims=(5,)) for n in range(16, 600, 7)]
    files = journals(Fault("partition", 5, 13), *kills, leaders=((0, FULL), (9, (2, 3))))
    for at_s, ruling in ((20, permitted("deposed-leader")), (400, FORBIDDEN)):
        accepted = sharing.Delivery(0, 200, at_s)
        yield sharing.share_story(
            f"an accepted record comes back {at_s - 9} s after an election",
            1,
            accepted,
            sharing.Delivery(0, 201, at_s + 1, count=2),
            finds=None,
            files=files,
            meta=under(load_s=100),
            rulings={"share-redelivery": ruling},
            shares={"share-redelivery": 0.93},
        )
    released = sharing.Delivery(0, 200, 100, ack="release")
    for name, ruling, fault in (
        (
            "two responses to a member were dropped",
            permitted("share-hit"),
            request_fault("drop", "ShareFetch", "member-201", 101, 102),
        ),
        (
            "one response to a member was dropped",
            FORBIDDEN,
            request_fault("drop", "ShareFetch", "member-201", 101),
        ),
        (
            "responses to a member were only delayed",
            FORBIDDEN,
            request_fault("delay", "ShareFetch", "member-201", 101, 102),
        ),
        (
            "responses to Produce were dropped",
            FORBIDDEN,
            request_fault("drop", "Produce", "producer-1", 101, 102),
        ),
        ("the leader was paused", permitted("leader-fault"), Fault("broker_pause", 100.5, 103)),
        ("a follower was paused", FORBIDDEN, Fault("broker_pause", 100.5, 103, victims=(2,))),
    ):
        yield sharing.share_story(
            f"a released record never comes back, and {name}",
            1,
            released,
            finds=None,
            files=journals(fault),
            rulings={"share-undelivered": ruling},
        )
    # A second election brings the first leader's log back.
    ops = [*sent(0, from_s=100), at(206, info(2, 0)), read(0)]
    other = sharing.Delivery(0, 201, 208, producer=2)
    for name, ruling, leaders in ELECTIONS:
        yield sharing.share_story(
            f"another record took the offset of a released one for a while, and {name}",
            1,
            replace(released, at_s=150),
            other,
            ops=ops,
            finds=None,
            meta=UNCLEAN_ON,
            files=journals(KILL, **leaders),
            rulings={"share-undelivered": ruling},
        )


# -- compaction and retention ----------------------------------------------------------------------


def cleaners():
    old, new, gone, other = compaction.A0, compaction.A1, compaction.A_GONE, compaction.B1
    kept = [stored(1, new), stored(2, other)]
    lacking = {
        "ops": [
            at(200, ok(*old, 0)),
            at(201, ok(*new, 1)),
            at(202, ok(*other, 2)),
            final(Rec(*new, 1), Rec(*other, 2)),
        ],
        "disks": replicas(kept, [stored(0, old), stored(2, other)], kept),
    }
    returned = {
        "ops": [
            at(200, ok(*old, 0)),
            at(201, ok(*gone, 1)),
            at(202, ok(*other, 2)),
            final(Rec(*old, 0), Rec(*other, 2)),
        ],
        "disks": replicas([stored(0, old), stored(2, other)]),
    }
    same = {"topic": compacted(), "ends": [end(high=3)]}
    for name, ruling, meta, files in (
        (
            "an unclean election",
            permitted("unclean-election"),
            UNCLEAN_ON,
            journals(leaders=unclean(190, 205)),
        ),
        ("unclean election on, and no election", FORBIDDEN, UNCLEAN_ON, journals()),
        (
            "Kafka 3.6 and a power loss with a full ISR",
            FORBIDDEN,
            OLD_KAFKA,
            journals(Fault("power_loss", 204, 207, cut=0)),
        ),
    ):
        title = f"a follower lacks a last value, with {name}"
        yield case(title, "lost-last-value", ruling, files=files, meta=meta, **lacking, **same)
    for name, ruling, leaders in (
        ("a leader change", permitted("loss"), CLEAN_ELECTION),
        ("no leader change", FORBIDDEN, ((0, FULL),)),
    ):
        yield case(
            f"every replica lacks a tombstone, with acks=1 and {name}",
            "deleted-key-returned",
            ruling,
            files=journals(leaders=leaders),
            meta=under(acks="1"),
            **returned,
            **same,
        )
    for name, kind, leaders in (
        ("that broker was away then", "after-outage", ((0, FULL), (199, (1, 3)), (209, FULL))),
        ("another broker was away then", "some-replicas", ((0, FULL), (199, (1, 2)), (209, FULL))),
        ("that broker was away long before", "some-replicas", ((0, FULL), (5, (1, 3)), (8, FULL))),
    ):
        yield replace(
            case(
                f"one broker lacks a last value, and {name}",
                "lost-last-value",
                FORBIDDEN,
                files=journals(leaders=leaders),
                **lacking,
                **same,
            ),
            kinds={"lost-last-value": [kind]},
        )
    reread = [
        ok(*old, 0),
        ok(*gone, 1),
        ok(*other, 2),
        at(50, event(9, "seek", topic="orders", partition=0, offset=0)),
        at(51, poll(9, 0, Rec(*old, 0), Rec(*other, 2))),
        final(Rec(*other, 2)),
    ]
    for name, ruling, fault in (
        ("its leader was paused", [], Fault("broker_pause", 44, 48)),
        ("a response was delayed", FORBIDDEN, request_fault("delay", "Produce", "producer-1", 50)),
    ):
        yield case(
            f"a quick reread misses a tombstone, and {name}",
            "deleted-key-returned",
            ruling,
            reread,
            journals(fault),
            topic=compacted(**{"delete.retention.ms": "10000"}),
            ends=[end(high=3)],
            disks=replicas([stored(2, other)]),
        )


def deletions():
    def expiring_case(title, anomaly, ruling, low, *lines, files, **more):
        story = retention.case(title, low, *lines, files=files, **more)
        return replace(story, finds=None, rulings={anomaly: ruling})

    for name, ruling, fault in (
        ("a clock was an hour ahead", [], clock_jump(3600, 8, 12)),
        ("a clock was an hour ahead later", FORBIDDEN, clock_jump(3600, 590, 595)),
        ("a clock was a minute ahead", FORBIDDEN, clock_jump(60, 8, 12)),
        ("a clock was two seconds behind later", FORBIDDEN, clock_jump(-2, 590, 595)),
    ):
        yield expiring_case(
            f"a record that is kept for an hour is deleted at once, and {name}",
            "unjustified-deletion",
            ruling,
            4,
            log_start("leader", 4, 10),
            topic=expiring(3600),
            files=journals(fault),
        )
    alone = ((0, FULL), (100, (1,)), (103, FULL))
    for name, ruling, files in (
        (
            "it crashed while it was alone in the ISR",
            permitted("replica-crash"),
            journals(Fault("broker_kill", 101, 102), leaders=alone),
        ),
        ("it was alone in the ISR and never crashed", FORBIDDEN, journals(leaders=alone)),
        (
            "it crashed before the request",
            FORBIDDEN,
            journals(Fault("broker_kill", 1, 2), leaders=alone),
        ),
        (
            "a response was delayed",
            FORBIDDEN,
            journals(request_fault("delay", "Produce", "producer-1", 500)),
        ),
        (
            "it may have been deposed",
            [],
            journals(Fault("partition", 490, 499), leaders=((0, FULL), (494, (2, 3)))),
        ),
    ):
        yield expiring_case(
            f"a leader starts below a confirmed DeleteRecords, and {name}",
            "undeleted-record",
            ruling,
            2,
            *retention.confirmed(4, 10),
            log_start("leader", 2, 500),
            files=files,
        )


STORIES = (
    *unclean_elections(),
    *jumps_after_unclean_elections(),
    *resets_of_members(),
    *targets_of_resets(),
    *former_owners(),
    *repeated_inputs(),
    *concurrent_commits(),
    *destroyed_copies(),
    *other_losses(),
    *second_acknowledgements(),
    *retries(),
    *internal_topics(),
    *early_commits(),
    *resets_to_the_end(),
    *late_requests_that_must_be_fenced(),
    *owners(),
    *share_groups(),
    *cleaners(),
    *deletions(),
)
