"""Faults that came later or hit something else excuse nothing, and neither does lost evidence."""

from dataclasses import replace

from tests.spark import ownership_reference as owning
from tests.spark.disks import alike, whole
from tests.spark.group_story import at as member_event
from tests.spark.ops import TOPIC, Rec, end, info, poll
from tests.spark.removal_runs import at, expiring, log_start
from tests.spark.run_events import Fault, clock_jump, journals, ns, request_fault
from tests.spark.stories import invariants, retention
from tests.spark.stories.causes import FORBIDDEN, UNDECIDED, case, permitted, read, sent
from tests.spark.stories.clients import refused

NO_REPLICA = (5,)


def rejected_batches():
    counts = [
        {"asked_ns": ns(at_s), "brokers": [{"node": 1, "started_ms": 1, "batches": batches}]}
        for at_s, batches in ((1, 0), (100, 1), (300, 2))
    ]
    for name, ruling, from_s in (
        ("before", UNDECIDED, 95),
        ("only afterwards", FORBIDDEN, 200),
        ("long before its second rejection", FORBIDDEN, 5),
    ):
        fault = Fault("corrupt_batch", from_s, from_s + 2, traits={"damages_data": True})
        yield case(
            f"a broker rejects a batch, and a fault corrupted bytes {name}",
            "corrupt-batch",
            ruling,
            [],
            journals(fault) | {"cluster/refusals.jsonl": counts},
        )


def early_reads():
    """At 210 s the high watermark is still below a record that was read at 205 s."""
    ops = [*sent(0, 1), at(205, poll(9, 0, Rec(1, 0, 0), Rec(1, 1, 1))), read(0, 1)]
    for name, ruling, from_s in (("before", [], 207), ("only afterwards", FORBIDDEN, 400)):
        files = journals(Fault("power_loss", from_s, from_s + 2, cut=1), watermarks=((210, 1),))
        files["samples.jsonl"] = [each | {"leader_epoch": 0} for each in files["samples.jsonl"]]
        yield case(
            f"a read is above a sampled high watermark, and the leader lost power {name}",
            "read-beyond-hw",
            ruling,
            ops,
            files,
            disks=alike(whole(2)),
            ends=[end(high=2)],
        )


def error_responses():
    for error, fault, unexplained in (
        ("INVALID_MSG", Fault("power_loss", 190, 195), FORBIDDEN),
        ("KAFKA_STORAGE_ERROR", Fault("disk_error", 190, 195), UNDECIDED),
        ("INVALID_TIMESTAMP", clock_jump(7200, 190, 210), UNDECIDED),
    ):
        for name, ruling, victims in (("with", [], (1,)), ("without", unexplained, NO_REPLICA)):
            yield case(
                f"{error} after {fault.name} on a broker {name} a replica",
                "unexplained-answer",
                ruling,
                [at(200, refused(info(1, 0), error))],
                journals(replace(fault, victims=victims)),
            )


def deletions():
    story = retention.case(
        "a record that is kept for an hour is deleted, and a clock without a replica was ahead",
        4,
        log_start("leader", 4, 10),
        topic=expiring(3600),
        files=journals(replace(clock_jump(3600, 8, 12), victims=NO_REPLICA)),
    )
    yield replace(story, finds=None, rulings={"unjustified-deletion": FORBIDDEN})


def static_members():
    fenced = member_event(111, 200, "instance-fenced", "FENCED_INSTANCE_ID")
    for client, ruling in (("member-200", permitted("group-hit")), ("producer-1", FORBIDDEN)):
        yield owning.ownership_story(
            f"a static member is fenced after a connection of {client} was reset",
            owning.Tenure(200, 100, 110),
            ops=[fenced],
            finds=None,
            files=journals(request_fault("reset", None, client, 106)),
            rulings={"static-reassignment": ruling},
        )


def replica_states():
    def with_fault(files, fault):
        return files | {"faults.jsonl": fault.lines(1)}

    passed = invariants.files(invariants.reading(1, 10, 5), invariants.reading(2, 11, 4))
    for name, ruling, from_s in (("in between", [], 10.5), ("only afterwards", FORBIDDEN, 30)):
        yield case(
            f"a follower is below the high watermark, and the leader lost power {name}",
            "unsafe-high-watermark",
            ruling,
            [],
            with_fault(passed, Fault("power_loss", from_s, from_s + 0.2)),
        )
    differing = invariants.files(
        (1, f"D {TOPIC}-0 {ns(10)} 5 0 7:0:4:-1 none 0:0 5 .\n"),
        (2, f"D {TOPIC}-0 {ns(11)} 5 0 none none 0:0 5 .\n"),
    )
    for name, ruling, fault in (
        ("before", [], clock_jump(3600, 5, 6)),
        ("only afterwards", FORBIDDEN, clock_jump(3600, 30, 31)),
        (
            "on a broker without a replica",
            FORBIDDEN,
            replace(clock_jump(3600, 5, 6), victims=NO_REPLICA),
        ),
    ):
        yield case(
            f"replicas know different producers, and a clock jumped {name}",
            "derived-state-divergence",
            ruling,
            [],
            with_fault(differing, fault),
        )


def lost_evidence():
    files = invariants.files(invariants.reading(1, 10, 5))
    del files["cluster/broker-2/server.log"]
    yield case(
        "without a broker's log, its truncations are not checked",
        "committed-truncation",
        [],
        [],
        files,
        reasons=["The log of broker-2 is missing"],
    )
    yield case(
        "a fault whose decision is missing is not confirmed",
        "lost-write",
        [],
        [],
        {"faults.jsonl": Fault("broker_kill", 5, 6).lines(1)[1:]},
        reasons=["Fault 1 (? on ?) failed: its decision is not recorded"],
    )


STORIES = (
    *rejected_batches(),
    *early_reads(),
    *error_responses(),
    *deletions(),
    *static_members(),
    *replica_states(),
    *lost_evidence(),
)
