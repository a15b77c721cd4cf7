"""What nodes report about themselves, the faults that explain it, and near misses."""

from dataclasses import replace

from tests.node_logs import (
    CLOCK,
    DISK_ERROR,
    FETCHER_DIES,
    GOES_OFFLINE,
    LOAD_FAILS,
    SIGTERM,
    dumps,
    server_log,
    trace,
)
from tests.spark.run_events import Fault, journals, ns
from tests.spark.stories.causes import FORBIDDEN, UNDECIDED
from tests.spark.stories.machine import STALLED, stall
from tests.spark.story import Story, row

WHY = "KIP-112: only a failed disk may cost a running broker a thread, a coordinator or a directory"
ANOMALIES = ("dead-thread", "coordinator-load-failed", "log-dir-offline")
NO_PLACE = {"topic": None, "partition": None}
FAILS, DAMAGES = {"fails_disk": True}, {"damages_data": True}
FAILED = Fault("error", 99, 105, traits=FAILS)
OFFSETS_LOG, NULL = "__consumer_offsets-3", "java.lang.NullPointerException"
SUSPECTED = [("unknown", "disk-suspected")]
POWER_LOSS = {"stops_process": True, "destroys_data": True, "ends_lead_by": "power loss"}


def logged(title, entries, rulings, *faults, **leaders):
    files = {"samples.jsonl": CLOCK, "cluster/broker-1/server.log": server_log(*entries)}
    files["cluster/threads.jsonl"] = dumps(1)
    return Story(
        title=title,
        why=WHY,
        finds=None,
        rulings=rulings,
        files=journals(*faults, **leaders) | files,
    )


def failures(exception="java.io.IOException: odd"):
    """Broker 1 has all three failures at 100 s."""
    errors = (line + trace(exception) for line in (FETCHER_DIES, LOAD_FAILS, DISK_ERROR))
    return [(100, line) for line in (*errors, GOES_OFFLINE)]


def corrupt(log, from_s=95):
    details = {"corrupt_log": {"1": log}}
    return Fault("corrupt", from_s, from_s + 0.5, traits=DAMAGES, details=details)


def disk_faults():
    full = failures("java.io.IOException: No space left on device")
    for what, entries, ruling, *faults in (
        ("without a fault", failures(), FORBIDDEN),
        ("on a failed disk", failures(), "disk-failure", Fault("error", 99, 105, traits=FAILS)),
        ("on a filled disk", full, "disk-failure", Fault("full", 99, 105, traits=FAILS)),
        ("with a corrupt offsets log", failures(), "data-damage", corrupt(OFFSETS_LOG)),
        ("long after a corrupt log was repaired", failures(), FORBIDDEN, corrupt(OFFSETS_LOG, 5)),
        ("of a programming error on a failed disk", failures(NULL), FORBIDDEN, FAILED),
        (
            "of a programming error with a corrupt data log",
            failures(NULL),
            FORBIDDEN,
            corrupt("orders-0"),
        ),
        (
            "of a programming error with a corrupt offsets log",
            failures(NULL),
            SUSPECTED,
            corrupt(OFFSETS_LOG),
        ),
        (
            "of a closed connection on a failed disk",
            failures("java.io.IOException: Broken pipe"),
            SUSPECTED,
            FAILED,
        ),
        (
            "while the disks of another node fail",
            failures(),
            FORBIDDEN,
            Fault("disk_error", 99, 105, (2,), FAILS),
            Fault("corrupt", 5, 9, (2,), DAMAGES),
        ),
        (
            "long after and before disk faults",
            failures(),
            FORBIDDEN,
            Fault("disk_error", 50, 60, traits=FAILS),
            Fault("disk_error", 102, 110, traits=FAILS),
            Fault("corrupt", 102, 110, traits=DAMAGES),
        ),
        (
            "after a power loss and an I/O error that hit nothing",
            failures(),
            FORBIDDEN,
            Fault("power_loss", 90, 99, traits=POWER_LOSS),
            Fault("io_error_at", 99, 105, traits=FAILS | {"hits_code": True}),
        ),
        ("on a disk that is full by accident", full, UNDECIDED),
        ("while it shuts down", [(99, SIGTERM), *failures()], []),
    ):
        expected = [("permitted", ruling)] if isinstance(ruling, str) else ruling
        yield logged(f"a node fails {what}", entries, dict.fromkeys(ANOMALIES, expected), *faults)
    by_old_release = replace(corrupt(""), details={"place": {"1": "the index of orders-0"}})
    for what, of_load, fault in (
        ("another log is corrupt", FORBIDDEN, corrupt("__consumer_offsets-30")),
        ("an earlier release recorded another log as corrupt", FORBIDDEN, by_old_release),
        ("an unknown log is corrupt", SUSPECTED, corrupt("")),
    ):
        rulings = dict.fromkeys(ANOMALIES, (("permitted", "data-damage"),))
        rulings = {name: list(same) for name, same in rulings.items()} | {ANOMALIES[1]: of_load}
        yield logged(f"a load fails while {what}", failures(), rulings, fault)


def moves():
    def moved(at_s, isr=(1, 2, 3)):
        return (0, isr), (at_s, (3, 2))

    of_another = [(100, LOAD_FAILS + trace("java.io.EOFException: Failed to read"))]
    truncated = [(100, of_another[0][1].replace("offsets-3", "offsets-0"))]
    for what, entries, ruling, coordinators in (
        ("of a partition that it has not lost", of_another, FORBIDDEN, moved(99)),
        ("on the old leader", truncated, [("permitted", "coordinator-move")], moved(99)),
        ("long after an election", truncated, FORBIDDEN, moved(50)),
        ("on a broker that lost nothing", truncated, FORBIDDEN, moved(99, (2, 1, 3))),
        ("for a reason of its own", [(100, LOAD_FAILS + trace())], FORBIDDEN, moved(99)),
    ):
        rulings = {"coordinator-load-failed": ruling}
        yield logged(f"a load fails {what}", entries, rulings, coordinators=coordinators)


def deadlock(kind, *events, **expected):
    found = {
        "topic": "",
        "kind": kind,
        "node": 2,
        "from_ns": ns(10),
        "to_ns": ns(60),
        "threads": "a, b",
        "stacks": "kafka.A.a; kafka.B.b",
        "dump": "threads-9.txt",
    }
    return Story(
        title=f"threads are deadlocked: {kind}{' on a stalled machine' * bool(events)}",
        why="no fault can close a cycle of locks",
        timeline={"deadlocks": [found]},
        files={"machine.jsonl": list(events)},
        **{"finds": None, **expected},
    )


def leaderless(*events, **expected):
    found = {
        "topic": "",
        "from_ns": ns(10),
        "to_ns": ns(80),
        "bound_s": 60.0,
        "was_elected": False,
        "voters": "1,2,3",
        "campaigns": 40,
    }
    return Story(
        title=f"a quorum elects no leader, with the machine's stalls {events}",
        why="KIP-595: a connected majority elects a leader",
        timeline={"leaderless_quorums": [found]},
        files={"machine.jsonl": [stall(*times_s) for times_s in events]},
        **{"finds": None, **expected},
    )


# fmt: off
STORIES = (
    *disk_faults(),
    *moves(),
    Story(
        title="a node's failures are reported with their exceptions",
        why=WHY,
        timeline={"broker_failures": [
            {"topic": "", "anomaly": anomaly, "kind": kind, "node": 2, "subject": "x", "said": "!",
             "from_ns": ns(8), "to_ns": ns(9), "exception": "E", "frames": "kafka.A.a"}
            for anomaly, kind in zip(ANOMALIES, ("stopped", "share", "failed"), strict=True)
        ]},
        finds=[
            row(anomaly, kind, **NO_PLACE, at_s=9, node="2", said="!", exception="E",
                frames="kafka.A.a", **{subject: "x"})
            for anomaly, kind, subject in zip(
                ANOMALIES, ("stopped", "share", "failed"), ("thread", "log", "directory"),
                strict=True,
            )
        ],
    ),
    deadlock("blocked", rulings={"deadlock": FORBIDDEN}, finds=[
        row("deadlock", "blocked", **NO_PLACE, at_s=60, node="2", threads="a, b",
            stacks="kafka.A.a; kafka.B.b", dump="threads-9.txt", blocked_s="50.0"),
    ]),
    deadlock("blocked", stall(20, 50), rulings={"deadlock": STALLED}),
    deadlock("cycle", stall(20, 50), rulings={"deadlock": FORBIDDEN}),
    deadlock("unfinished", rulings={"deadlock": UNDECIDED}),
    deadlock("instrumented", rulings={"deadlock": UNDECIDED}),
    leaderless((20, 22), rulings={"quorum-leaderless": FORBIDDEN}, finds=[
        row("quorum-leaderless", **NO_PLACE, at_s=80, voters="1,2,3", campaigns="40",
            bound_s="60.0", was_elected="false", leaderless_s="70.0"),
    ]),
    leaderless((20, 60), rulings={"quorum-leaderless": STALLED}),
)
# fmt: on
