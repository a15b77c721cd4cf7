"""What is read from the nodes' logs: failures, other exceptions, and quorums without a leader."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from harness.core.contract import Contract
from harness.journals.processes import (
    PROCESSES,
    ContainerState,
    NodeProcesses,
    Processes,
    ProcessExit,
)
from harness.journals.quorum import QUORUM, Quorum, VoterState
from harness.journals.run_info import ClusterInfo, RunInfo
from harness.journals.samples import SAMPLES
from tests.node_logs import (
    CLOCK,
    DISK_ERROR,
    FETCHER_DIES,
    GOES_OFFLINE,
    LOAD_FAILS,
    SIGTERM,
    STARTS,
    server_log,
    trace,
)
from tests.parsed import parse_faults
from tests.spark.run_events import Fault, ns
from verifiers.facts.brokers.exceptions import broker_exceptions
from verifiers.facts.brokers.failures import broker_failures
from verifiers.facts.brokers.leaderless import leaderless_quorums
from verifiers.facts.brokers.log_entries import read_node_logs
from verifiers.facts.brokers.rejected_commits import rejected_commits
from verifiers.facts.causes.nodes import disk_faults
from verifiers.facts.causes.window import END_NS, CauseWindow
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.facts.timeline.metadata_log import MetadataLog, VoterSet
from verifiers.facts.timeline.partition_states import Timeline
from verifiers.oracle.causes import Cause
from verifiers.run_folder.folder import RunInput

ORIGIN_NS = ns(10)
BROKER_CLOCK = BrokerClock.read(SAMPLES.parse(CLOCK))


def read(path, logs, faults=()):
    for node, entries in logs.items():
        (path / f"cluster/broker-{node}").mkdir(parents=True)
        (path / f"cluster/broker-{node}/server.log").write_bytes(server_log(*entries))
    journal = parse_faults([line for n, fault in enumerate(faults) for line in fault.lines(n)])
    run = RunInput(
        path=path,
        info=RunInfo(cluster=ClusterInfo(brokers=3)),
        contract=Contract(),
        journal=tuple(journal),
        origin_ns=ORIGIN_NS,
    )
    return run, read_node_logs(run, BROKER_CLOCK)


def failures(path, *entries):
    return broker_failures(read(path, {1: entries})[1], ORIGIN_NS)


INLINE = LOAD_FAILS.replace("due to odd", "due to {}: odd")
NOT_LEADER = "org.apache.kafka.common.errors.NotLeaderOrFollowerException"
TRUNCATED = (
    "org.apache.kafka.common.KafkaException: Size of FileRecords /data/t-0/0.log has been "
    "truncated during write: old size 209, new size 0"
)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (FETCHER_DIES, ("stopped", "ReplicaFetcher replicaId=1, leaderId=2, fetcherId=0")),
        ("ERROR [cleaner-0], Error due to  (kafka.log.LogCleaner)", ("stopped", "cleaner-0")),
        ("ERROR [cleaner-0]: Error due to (kafka.log.LogCleaner)", ("stopped", "cleaner-0")),
        ("ERROR Uncaught exception in thread 'io-1': (org.apache.kafka.X)", ("uncaught", "io-1")),
        ("ERROR Uncaught exception in io-1:  (org.apache.kafka.X)", ("uncaught", "io-1")),
        ("ERROR Encountered fatal fault: raft IO (org.apache.kafka.X)", ("fatal-fault", "raft IO")),
        (
            FETCHER_DIES + trace("java.lang.OutOfMemoryError: Java heap space"),
            ("resources", "ReplicaFetcher replicaId=1, leaderId=2, fetcherId=0"),
        ),
        (LOAD_FAILS + trace(), ("group", "__consumer_offsets-3")),
        (
            LOAD_FAILS.replace("consumer_offsets", "share_group_state"),
            ("share", "__share_group_state-3"),
        ),
        (INLINE.format("java.io.EOFException"), ("log-changed", "__consumer_offsets-3")),
        (
            "ERROR [Manager 1]: Error in loading offsets from [__consumer_offsets,7] (kafka.X)",
            ("group", "__consumer_offsets-7"),
        ),
        (
            "ERROR Error loading transactions from transaction log __transaction_state-0 (kafka.X)",
            ("transaction", "__transaction_state-0"),
        ),
        (GOES_OFFLINE, ("failed", "/data/2")),
        ("ERROR Uncaught exception in scheduled task 'flush-log' (kafka.X)" + trace(), None),
        ("ERROR Processor got uncaught exception. (kafka.network.Processor)" + trace(), None),
        ("ERROR Encountered metadata publishing fault: odd (org.apache.kafka.X)" + trace(), None),
        (LOAD_FAILS + trace(NOT_LEADER), None),
        (INLINE.format(NOT_LEADER), None),
    ],
)
def test_the_messages_of_each_version_are_recognised(tmp_path, line, expected):
    found = [(row["kind"], row["subject"]) for row in failures(tmp_path, (20, line))]

    assert found == ([expected] if expected else [])


def test_an_offline_directory_gets_the_first_recent_disk_error(tmp_path):
    errors = [(at_s, DISK_ERROR + trace(f"java.io.IOException: {at_s}")) for at_s in (11, 90, 91)]

    (row,) = failures(tmp_path, *errors, (92, GOES_OFFLINE))

    assert (row["exception"], row["frames"]) == ("java.io.IOException: 90", "kafka.log.Log.append")


@pytest.mark.parametrize(
    ("stop", "start"),
    [
        ([SIGTERM, STARTS], "INFO Registered signal handlers for TERM, INT, HUP (kafka.X)"),
        (["INFO [Kafka Server 1], shutting down (kafka.server.KafkaServer)"], STARTS),
    ],
)
def test_a_shutdown_hides_failures_only_until_the_next_process(tmp_path, stop, start):
    entries = *((20, line) for line in stop), (21, FETCHER_DIES), (30, start), (31, FETCHER_DIES)

    assert [round(row["to_ns"] / 1e9) for row in failures(tmp_path, *entries)] == [31]


def test_an_earlier_run_is_ignored_even_if_its_clock_was_ahead(tmp_path):
    entries = (2, FETCHER_DIES), (63, FETCHER_DIES), (4, "INFO healed (kafka.X)"), (70, LOAD_FAILS)

    assert [row["kind"] for row in failures(tmp_path, *entries)] == ["group"]


# -- other exceptions ------------------------------------------------------------------------------

ERROR = "ERROR Request failed (kafka.server.KafkaApis)"


def exceptions(path, logs, *windows):
    return broker_exceptions(read(path, logs)[1], windows, ORIGIN_NS)


def test_exceptions_are_grouped_by_stack_with_programming_errors_first(tmp_path):
    wrapped = trace("java.util.concurrent.CompletionException: x", "kafka.Outer.run")
    cause = wrapped + trace("Caused by: java.lang.NullPointerException: b", "kafka.A.lambda$f$1", 8)
    logs = {
        1: [
            (5, ERROR + cause),
            (20, ERROR + trace("org.apache.kafka.common.KafkaException")),
            (30, ERROR + cause),
            (40, SIGTERM),
            (41, ERROR + trace()),
        ],
        2: [(25, ERROR + trace("java.lang.NullPointerException: a", "kafka.A.lambda$f$2", 9))],
    }

    first, second, third = exceptions(tmp_path, logs)

    assert (first.exception, first.frames, first.count, first.nodes, round(first.first_s)) == (
        "java.lang.NullPointerException",
        ("kafka.A.lambda$f",),
        2,
        (1, 2),
        15,
    )
    assert first.message == "Request failed (kafka.server.KafkaApis): a"
    assert (second.id.partition("-")[0], second.is_programming_error) == ("KafkaException", False)
    assert (third.is_programming_error, third.only_in_shutdown) == (True, True)


def test_what_faults_ordinarily_cause_and_violations_are_left_out(tmp_path):
    lost = trace("java.io.IOException: Connection to 2 was disconnected")
    texts = (
        ERROR + lost,
        ERROR + trace() + lost.replace("\njava.io", "\nCaused by: java.io"),
        f"{ERROR}\n{NOT_LEADER}: moved",
        "WARN Closed (org.apache.zookeeper.X)" + trace(method="org.apache.zookeeper.X.run"),
        FETCHER_DIES + trace(),
    )

    assert exceptions(tmp_path, {1: [(20, text) for text in texts]}) == ()


def test_a_disk_error_is_ordinary_only_during_a_disk_fault_on_its_node(tmp_path):
    entries = [(at_s, DISK_ERROR + trace("java.io.IOException: odd")) for at_s in (20, 40)]
    window = CauseWindow(
        cause=Cause.DISK_FAILURE, text="", at_ns=0, from_ns=0, to_ns=ns(30), node=1
    )

    response = 25, f"{ERROR}\norg.apache.kafka.common.errors.KafkaStorageException: Disk error"

    (found,) = exceptions(tmp_path, {1: entries, 2: entries, 3: [response]}, window)

    assert found.count == 3


def test_a_rare_error_line_is_listed_once_whatever_its_ids_and_after_the_exceptions(tmp_path):
    line = "ERROR [Broker id={0}] Epoch {0} of run-{0} went backwards (kafka.cluster.Partition)"
    other = "ERROR [Broker id=1] Epoch 1 of run-1 is missing (kafka.cluster.Partition)"
    odd = ERROR + trace("org.apache.kafka.common.KafkaException")
    logs = {1: [(20, line.format(1)), (21, other), *[(22, odd)] * 3], 2: [(30, line.format(2))]}

    thrown, once, twice = exceptions(tmp_path, logs)

    assert (thrown.count, once.count, twice.count, twice.nodes) == (3, 1, 2, (1, 2))
    assert (twice.id[:6], twice.exception) == ("ERROR-", "")
    assert twice.frames == ("kafka.cluster.Partition",)


@pytest.mark.parametrize(
    "entries",
    [
        [(20, ERROR)] * 11,
        [(5, ERROR)],
        [(19, SIGTERM), (20, ERROR)],
        [(45, ERROR)],
        [(20, GOES_OFFLINE)],
        [(20, "ERROR Channel manager timed out before sending the request (kafka.server.X)")],
        [(20, "ERROR Unexpected error NOT_LEADER_OR_FOLLOWER in response (kafka.server.X)")],
        [(20, "ERROR Expected partition t-0 to exist, but it was missing. Creating... (kafka.X)")],
        [(20, ERROR + trace(TRUNCATED))],
        [(20, "ERROR Odd (org.apache.zookeeper.X)")],
        [(20, "INFO Completed transition to Leader (org.apache.kafka.raft.QuorumState)")],
    ],
)
def test_a_frequent_or_explained_error_line_is_left_out(tmp_path, entries):
    disk_fault = CauseWindow(
        cause=Cause.DISK_FAILURE, text="", at_ns=ns(40), from_ns=ns(40), to_ns=ns(50), node=1
    )

    assert exceptions(tmp_path, {1: entries}, disk_fault) == ()


# -- a quorum without a leader ---------------------------------------------------------------------


def role(
    at_s, name, known="voters=[1, 2, 3], fetchTimeoutMs=2000", before="FollowerState(epoch=1)"
):
    text = f"Completed transition to {name}(epoch=2, {known}) from {before}"
    return at_s, f"INFO [RaftManager id=1] {text} (org.apache.kafka.raft.QuorumState)"


STALEMATE = {
    1: [role(1, "Leader"), role(20, "ResignedState"), role(22, "CandidateState")],
    2: [role(1, "FollowerState"), role(19, "ProspectiveState"), role(21, "FollowerState")],
    3: [role(1, "FollowerState"), role(19, "UnattachedState")],
}
KILL = Fault("kill", 15, 300, (1,), {"stops_process": True})


def leaderless(path, logs=(), faults=(), exits=(), voters=(1, 2, 3), voter_sets=()):
    """Return the intervals in seconds. The run ends at 200 s."""
    logs = STALEMATE | dict(logs)
    run, entries = read(path, logs, faults)
    nodes = tuple(
        NodeProcesses(
            node=node,
            service="",
            running=True,
            container=ContainerState(running=True),
            exits=tuple(
                ProcessExit(status=137, from_ns=ns(at_s), to_ns=ns(at_s))
                for ended, at_s in exits
                if ended == node
            ),
        )
        for node in logs
    )
    PROCESSES.write(path, Processes(asked_ns=ns(200), nodes=nodes))
    if voters:
        QUORUM.write(path, Quorum(voters=tuple(VoterState(node=n, service="") for n in voters)))
    sets = [VoterSet(offset=0, at_ms=1000 * at_s, nodes=frozenset(of)) for at_s, of in voter_sets]
    timeline = Timeline(
        states={}, samples=(), lines=(), log=MetadataLog(voter_sets=sets), clock=BROKER_CLOCK
    )
    rows = leaderless_quorums(run, entries, timeline)
    return [(round(r["from_ns"] / 1e9), round(r["to_ns"] / 1e9), r["was_elected"]) for r in rows]


def cut(victim, **traits):
    return [Fault("cut", 15, 150, (victim,), {"cuts_links": True, **traits})]


FIVE = "voters=[1, 2, 3, 4, 5]"
DEAD_LEADER = {"logs": {1: STALEMATE[1][:1]}, "faults": [KILL], "exits": [(1, 15)]}
WIPE = Fault("wipe", 11, 12, (3,), {"destroys_data": True})


@pytest.mark.parametrize(
    ("case", "expected"),
    [
        ({}, [(20, 200, False)]),
        ({"voters": ()}, [(20, 200, False)]),
        ({"logs": {3: [*STALEMATE[3], role(90, "Leader")]}}, [(20, 90, True)]),
        ({"logs": {3: [*STALEMATE[3], role(70, "Leader")]}}, []),
        ({"logs": {1: STALEMATE[1][:1]}}, []),
        (DEAD_LEADER, [(15, 200, False)]),
        (DEAD_LEADER | {"exits": [(1, 15), (2, 40)]}, []),
        (DEAD_LEADER | {"faults": [replace(KILL, victims=(1, 2))]}, []),
        (DEAD_LEADER | {"faults": [KILL, WIPE]}, []),
        (DEAD_LEADER | {"voters": (1, 2)}, []),
        (DEAD_LEADER | {"logs": {1: STALEMATE[1][:1], 3: [role(19, "UnattachedState", FIVE)]}}, []),
        (DEAD_LEADER | {"voter_sets": [(12, (1, 2))]}, []),
        (DEAD_LEADER | {"voter_sets": [(11, (1, 2)), (12, (1, 2, 3))]}, [(15, 200, False)]),
        ({"faults": cut(3)}, []),
        ({"faults": cut(3, stops_process=True)}, []),
        ({"faults": [Fault("slow", 15, 100, (3,), {"slows_cpu": True})]}, [(100, 200, False)]),
        ({"faults": cut(4)}, [(20, 200, False)]),
        ({"faults": cut(3, cuts_clients=True)}, [(20, 200, False)]),
        ({"logs": {1: []}}, []),
        ({"logs": {1: [role(1, "Leader"), (20, SIGTERM)]}}, []),
        ({"logs": {1: [role(180, "UnattachedState", before="null")]}}, [(10, 200, False)]),
        ({"logs": {3: [role(19, "FollowerState", "fetchTimeoutMs=30000")]}}, []),
    ],
)
def test_a_quorum_is_leaderless_only_while_it_could_elect(tmp_path, case, expected):
    assert leaderless(tmp_path, **case) == expected


ELECTED = "INFO Elected as the txn coordinator for partition {} at epoch 2"
RESIGNED = "INFO Resigned as the txn coordinator for partition {} at epoch Some(2)"
REJECTED = "WARN TransactionalId: r-{}'s state is EMPTY, but received transaction marker result"


@pytest.mark.parametrize(
    ("at_s", "name", "partition", "count"),
    [(21, "a", 0, 1), (19, "a", 0, 0), (23, "a", 0, 0), (21, "c", 0, 0), (21, "a", 1, 0)],
    ids=["deposed", "before the election", "after resigning", "another id", "another partition"],
)
def test_a_rejection_between_an_election_and_the_resignation_is_that_of_a_deposed_coordinator(
    tmp_path, at_s, name, partition, count
):
    (tmp_path / "clients").mkdir()
    (tmp_path / "clients/process-7.json").write_text('{"transactional_id": "a", "run_id": "r"}')
    own = sorted([(at_s, REJECTED.format(name)), (22, RESIGNED.format(partition))])
    run, logs = read(tmp_path, {1: [(20, ELECTED.format(0)), (20, ELECTED.format(1))], 2: own})

    assert len(rejected_commits(run, logs).get(7, {}).get("deposed_ns", ())) == count


@pytest.mark.parametrize(
    ("state", "name", "count"),
    [
        ("COMPLETE_ABORT", "a", 1),
        ("PrepareAbort", "a", 1),
        ("COMPLETE_COMMIT", "a", 0),
        ("COMPLETE_ABORT", "c", 0),
    ],
)
def test_only_the_rejection_of_a_clients_own_aborted_transaction_is_recorded_as_an_abort(
    tmp_path, state, name, count
):
    (tmp_path / "clients").mkdir()
    (tmp_path / "clients/process-7.json").write_text('{"transactional_id": "a", "run_id": "r"}')
    run, logs = read(tmp_path, {1: [(20, REJECTED.format(name).replace("EMPTY", state))]})

    assert len(rejected_commits(run, logs).get(7, {}).get("aborted_ns", ())) == count


def test_a_coordinator_thread_that_exits_with_an_exception_is_dead(tmp_path):
    line = "ERROR [group-coordinator-event-processor-0]: Exiting with exception. (org.apache.X$Y)"

    (row,) = failures(tmp_path, (20, line + trace()))

    assert (row["anomaly"], row["subject"]) == (
        "dead-thread",
        "group-coordinator-event-processor-0",
    )


@pytest.mark.parametrize(
    ("fault", "info_lines", "count"),
    [
        (Fault("broker_stop", 19, 30), [], 0),
        (Fault("broker_stop", 19, 30), [(22, SIGTERM)], 1),
        (Fault("broker_stop", 19, 30, victims=(2,)), [], 1),
        (Fault("broker_stop", 12, 20), [], 1),
        (Fault("broker_stop", 22, 30), [], 1),
        (Fault("broker_kill", 19, 30), [], 1),
    ],
)
def test_a_log_without_its_shutdown_takes_it_from_the_fault(tmp_path, fault, info_lines, count):
    _, logs = read(tmp_path, {1: [(21, LOAD_FAILS + trace()), *info_lines]}, [fault])

    assert len(broker_failures(logs, ORIGIN_NS)) == count


def test_an_exception_with_one_package_name_is_listed(tmp_path):
    line = "ERROR Failed to handle a request (kafka.server.KafkaRequestHandler)"

    (found,) = exceptions(tmp_path, {1: [(20, line + trace("scala.MatchError: x"))]})

    assert (found.exception, found.is_programming_error) == ("scala.MatchError", True)


@pytest.mark.parametrize(("is_confirmed", "to_ns"), [(True, ns(50)), (False, END_NS)])
def test_corruption_is_an_excuse_until_its_repair_is_confirmed(tmp_path, is_confirmed, to_ns):
    run, _ = read(tmp_path, {}, [Fault("corrupt_batch", 19, 20, traits={"damages_data": True})])
    fault = replace(run.journal[0], evidence={"heal": {"observed": is_confirmed}})

    windows = disk_faults(SimpleNamespace(run=replace(run, journal=(fault,))))

    assert {(window.node, window.to_ns) for window in windows} == {(1, to_ns)}


@pytest.mark.parametrize(
    ("event", "method", "is_failure"),
    [
        ("Load", "recordEventQueueTime", True),
        ("CompleteLoad", "recordEventQueueTime", True),
        ("Load", "recordEventProcessingTime", False),
        ("UnloadCoordinator", "recordEventQueueTime", False),
    ],
)
def test_a_load_event_that_did_not_run_is_a_failed_load(tmp_path, event, method, is_failure):
    line = (
        f"ERROR [GroupCoordinator id=1] Execution of {event}(tp=__consumer_offsets-3, epoch=2) "
        "failed due to odd. (org.apache.kafka.coordinator.common.runtime.CoordinatorRuntime)"
    ) + trace(method=f"org.apache.kafka.coordinator.common.runtime.Metrics.{method}")

    found = [(row["kind"], row["subject"]) for row in failures(tmp_path, (20, line))]

    assert found == [("group", "__consumer_offsets-3")] * is_failure


STORE = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage.lambda$fetchIndex$1"
NO_FILE = "java.nio.file.NoSuchFileException: x"
DELETING = "ERROR Error deleting share group g due to error {} (kafka.GroupCoordinatorService)"


@pytest.mark.parametrize(
    ("text", "count"),
    [
        (ERROR + trace(NO_FILE, STORE), 0),
        (ERROR + trace(NO_FILE), 1),
        (ERROR + trace("java.lang.NullPointerException", STORE), 1),
        (DELETING.format("COORDINATOR_LOAD_IN_PROGRESS"), 0),
        (DELETING.format("Exceptionally slow controller event"), 0),
        (DELETING.format("INVALID_REQUEST"), 1),
    ],
)
def test_a_loading_coordinator_and_a_deleted_remote_segment_are_expected(tmp_path, text, count):
    assert len(exceptions(tmp_path, {1: [(20, text)]})) == count
