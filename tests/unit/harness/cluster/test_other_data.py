"""The evidence of a shared cluster has nothing of other topics, ACLs or credentials."""

import re
import tarfile

import pytest

from harness.cluster.evidence.other_entries import without_other_entries
from harness.cluster.evidence.other_records import (
    own_checkpoints,
    write_own_metadata,
    write_own_transactions,
)
from harness.journals.samples import SAMPLES
from tests.documented import ROOT
from tests.log_layouts import LAYOUTS, converted
from tests.metadata import TOPIC_ID, _build, batch, change, frame, partition, topic, write_metadata
from tests.node_logs import server_log
from tests.unit.verifiers.facts.test_log_layouts import ENTRIES, LOG, ORIGIN_NS, read_as
from verifiers.facts.brokers.failures import broker_failures
from verifiers.facts.brokers.log_entries import read_node_logs
from verifiers.facts.replicas.truncations import read_truncations
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.facts.timeline.metadata_log import furthest, read_metadata_logs
from verifiers.run_folder.folder import read_run

HEAD = "[2027-01-04 10:00:00,000]"
OWN = [topic("orders"), partition(0, [1, 2, 3], leader=1)]
ACCESS_CONTROL = 18
RUN_ID = "3f9a01b23f9a01b2"
ROLE = re.compile(r"transition to \w+|(?:epoch|localId|TimeoutMs|voters)=\[?\d+|\d=VoterState")


def kept(*lines, others=("salaries",)):
    lines = [f"{line}\n" for line in lines]
    return "".join(without_other_entries(lines, own=["orders"], others=others, run_id=RUN_ID))


@pytest.mark.parametrize(
    "lines",
    [
        ["ssl.key.password=hunter2"],
        [f"{HEAD} INFO Created log for partition salaries-0 in /data/salaries-0"],
        [f"{HEAD} INFO Completed deletion of salaries with 3 partitions"],
        [f"{HEAD} INFO [GroupCoordinator id=1] Stabilized group payroll generation 1"],
        [f"{HEAD} INFO [GroupCoordinator id=1] [GroupId payroll] Member m-1 joins"],
        [f"{HEAD} INFO Initialized transactionalId payroll-1 with producerId 7"],
        [f"{HEAD} INFO KafkaConfig values: ", "\tsuper.users = User:ada"],
        [f"{HEAD} INFO Principal = User:ada is Denied operation = READ"],
    ],
)
def test_an_entry_that_the_verifier_does_not_need_is_left_out(lines):
    assert kept(*lines) == ""


def test_an_error_stays_with_its_trace_and_without_names():
    trace = "java.io.IOException: /data/salaries-0/1.log for User:ada", "\tat kafka.Log.roll(Log:1)"

    assert kept(f"{HEAD} ERROR Error while rolling salaries-0", *trace).splitlines() == [
        f"{HEAD} ERROR Error while rolling <other>",
        "java.io.IOException: /data/<other>/1.log for User:…",
        trace[1],
    ]


def test_an_entry_about_both_keeps_the_runs_topic():
    line = f"{HEAD} INFO Removed fetcher for partitions Set(orders-1, %s)\n"

    assert kept((line % "salaries-0").rstrip()) == line % "<other>"


def test_a_topic_that_is_named_like_a_word_does_not_change_messages():
    line = f"{HEAD} INFO [Partition orders-0 broker=1] Shrinking ISR as the leader of epoch 3"

    assert kept(line, others=["leader", "broker"]) == f"{line}\n"


def test_an_entry_about_a_client_stays_only_if_that_is_the_runs():
    line = f"{HEAD} INFO TransactionalId: %s's state is CompleteAbort, but received\n"
    own, other = line % f"{RUN_ID}-transactor-1", line % "0123456789abcdef-transactor-1"

    assert kept(own.rstrip(), other.rstrip()) == own
    assert kept(other.rstrip(), others=()) == line % "<other>"


@pytest.mark.parametrize(
    "message",
    [
        "Closing connection due to error during produce request with correlation id 5 from client "
        "id producer-1 with ack=0",
        "Vote request VoteRequestData(voterId=1, topics=[TopicData(topicName='__cluster_metadata', "
        "partitions=[PartitionData(replicaEpoch=3, replicaId=2, lastOffsetEpoch=2, lastOffset=9, "
        "preVote=true)])]) with epoch 3 is granted",
        f"TransactionalId: {RUN_ID}-transactor-1's state is PREPARE_ABORT, but received "
        "transaction marker result to send: COMMIT",
        f"Completed rollback of ongoing transaction for transactionalId {RUN_ID}-a due to timeout",
        "Resigned as the txn coordinator for partition 3 at epoch Some(4)",
        "The leader requested truncation to offset 5, which is below the current high watermark 7",
        "Building offset map for log orders-0 for 2 segments in offset range [0, 9).",
        "Terminating process due to signal SIGTERM",
        "Shutting down due to unable to register with the controller quorum",
        "java.io.IOException: No space left on device, Input/output error, Read-only file system",
        "Recovering unflushed segment 0; no clean shutdown file was found",
    ],
)
def test_a_message_that_the_verifier_parses_is_not_changed(message):
    assert kept(line := f"{HEAD} INFO {message} (kafka.server.KafkaApis)") == f"{line}\n"


PLANTED = [
    "WARN [GroupCoordinator id=1] [GroupId planted-2027] Member hr-planted-7 has failed",
    "WARN Connection from 192.0.2.7:5000, /2001:db8:0:0:0:0:0:4711 and planted.example.com closed",
    "ERROR Unexpected error handling request RequestHeader(clientId=4711) -- metadata='id=4711'",
    "ERROR Failed for User:CN=Planted Export,O=Group 4711",
    "ERROR Failed with ssl.key.password=4711",
    "INFO A new message about Planted, 'planted', planted_too and (planted)",
    "INFO Created log for partition planted-0 in /data/planted-0",
    "INFO Removed orders-0, orders-planted-0, orders.planted and log-planted",
]


@pytest.mark.parametrize("layout", [None, *LAYOUTS])
def test_no_planted_value_is_kept_although_no_other_topic_is_known(layout):
    thrown = "java.lang.IllegalStateException: planted\n\tat kafka.Log.roll(Log:1)\n at planted\n"
    log = "".join(f"{HEAD} {each} (kafka.server.KafkaApis)\n{thrown}" for each in PLANTED).encode()

    text = kept(*(converted(log, layout) if layout else log).decode().splitlines(), others=())

    assert not re.search(r"(?i)planted|4711|192\.0|db8", text)
    assert text.count("KafkaApis") == text.count("kafka.Log.roll") == len(PLANTED)


@pytest.mark.parametrize("layout", LAYOUTS)
def test_the_verifier_finds_the_same_failures_in_what_is_kept(tmp_path, layout):
    whole = converted(server_log(*ENTRIES), layout)
    reduced = "".join(without_other_entries(whole.decode().splitlines(True), own=["t"], others=()))

    def found(name, content):
        rows = broker_failures(read_as(tmp_path / name, content)[1], ORIGIN_NS)
        cuts = read_truncations(tmp_path / name / LOG, 1)
        return [row | {"said": None, "exception": None} for row in rows], cuts

    assert found("reduced", reduced.encode()) == found("whole", whole)


def test_the_verifier_reads_the_same_from_the_real_logs_that_are_kept(tmp_path):
    with tarfile.open(ROOT / "tests/stored_runs/fc66309e-valid.tar.xz") as archive:
        # Python 3.11.2 has no filters.
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(tmp_path)  # noqa: S202 (the archive is part of the repository)
    run = read_run(next(tmp_path.iterdir()))
    clock = BrokerClock.read(SAMPLES.read(run.path))

    def found():
        entries = read_node_logs(run, clock).entries
        roles = [(e.to_ns, ROLE.findall(e.message), e.is_stopping) for e in entries]
        traces = [[(each.name, each.methods) for each in e.trace] for e in entries]
        return roles, traces, [read_truncations(log, 1) for log in logs]

    logs = sorted(run.path.glob("cluster/*/server.log"))
    whole = found()
    for log in logs:
        lines = log.read_text().splitlines(keepends=True)
        log.write_text("".join(without_other_entries(lines, own=run.info.topic_names, others=())))

    assert found() == whole
    assert all(map(any, whole))


def test_a_checkpoint_keeps_the_runs_partitions():
    content = b"0\n2\nsalaries 0 9\norders 0 7\n"

    assert own_checkpoints(["orders"], content) == b"0\n1\norders 0 7\n"


def written(folder):
    return b"".join(path.read_bytes() for path in folder.rglob("*") if path.is_file())


def theirs():
    records = [topic("salaries"), partition(0, [2], leader=2), frame(ACCESS_CONTROL, b"User:ada")]
    return [record.replace(TOPIC_ID, b"id of that topic") for record in records]


def test_the_metadata_log_keeps_its_offsets_and_the_runs_partitions(tmp_path):
    content = batch(0, 1000, [*theirs(), *OWN]) + batch(5, 2000, [change(0, isr=[1, 3])])
    for node in ("a", "b"):
        write_metadata(tmp_path / "whole", content, service=node)

    others = write_own_metadata(tmp_path / "whole/cluster", tmp_path / "run", ["orders"])

    log = furthest(read_metadata_logs(tmp_path / "run"))
    assert (others, log.end) == ({"salaries"}, (1, 5))
    assert [(each.topic, each.isr) for each in log.changes] == [
        ("orders", (1, 2, 3)),
        ("orders", (1, 3)),
    ]
    assert written(tmp_path / "run/a") == written(tmp_path / "run/b")
    for text in (b"salaries", b"User:ada", b"id of that topic"):
        assert text not in written(tmp_path / "run")


def test_copies_that_differ_in_a_removed_record_still_differ(tmp_path):
    for node in ("a", "b"):
        write_metadata(tmp_path / "whole", batch(0, 1000, [topic(f"of-{node}")]), service=node)

    write_own_metadata(tmp_path / "whole/cluster", tmp_path / "run", ["orders"])

    assert written(tmp_path / "run/a") != written(tmp_path / "run/b")


def test_an_old_metadata_log_is_read_from_its_snapshot(tmp_path):
    content = batch(40, 900, [change(0, isr=[9])]) + batch(41, 2000, [change(0, isr=[1, 3])])
    write_metadata(tmp_path / "whole", content, first=40)
    (home,) = (tmp_path / "whole").glob("cluster/*/metadata/*")
    (home / f"{41:020}-{1:010}.checkpoint").write_bytes(batch(0, 1000, [*theirs(), *OWN]))

    write_own_metadata(tmp_path / "whole/cluster", tmp_path / "run", ["orders"])

    log = furthest(read_metadata_logs(tmp_path / "run"))
    assert [each.isr for each in log.changes] == [(1, 2, 3), (1, 3)]
    assert b"salaries" not in written(tmp_path / "run")


def test_only_the_transactions_of_the_runs_topics_are_kept(tmp_path):
    records = [(b"ours", b"empty"), (b"theirs", b"\0\x08salaries"), (b"ours", b"\0\x06orders")]
    file = tmp_path / "whole/a/transactions/__transaction_state-0/0.log"
    file.parent.mkdir(parents=True)
    file.write_bytes(_build(0, 1000, records, 1))

    write_own_transactions(tmp_path / "whole", tmp_path / "run", ["orders"])

    content = written(tmp_path / "run")
    assert [text in content for text in (b"empty", b"orders", b"theirs", b"salaries")] == [
        True,
        True,
        False,
        False,
    ]
