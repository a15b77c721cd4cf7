"""The evidence of a shared cluster has nothing of other topics, ACLs or credentials."""

import json

import pytest

from harness.cluster.evidence.other_entries import without_other_entries
from harness.cluster.evidence.other_records import (
    own_checkpoints,
    write_own_metadata,
    write_own_transactions,
)
from tests.metadata import TOPIC_ID, _build, batch, change, frame, partition, topic, write_metadata
from verifiers.facts.timeline.metadata_log import furthest, read_metadata_logs

HEAD = "[2027-01-04 10:00:00,000]"
OWN = [topic("orders"), partition(0, [1, 2, 3], leader=1)]
ACCESS_CONTROL = 18


def kept(*lines, others=("salaries",)):
    lines = [f"{line}\n" for line in lines]
    return "".join(without_other_entries(lines, own=["orders"], others=others))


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
        f"{HEAD} ERROR Error while rolling <other-topic>-0",
        "java.io.IOException: /data/<other-topic>-0/1.log for User:[hidden]",
        trace[1],
    ]


def test_an_entry_about_both_keeps_the_runs_topic():
    line = f"{HEAD} INFO Removed fetcher for partitions Set(orders-1, %s-0)\n"

    assert kept((line % "salaries").rstrip()) == line % "<other-topic>"


def test_a_topic_that_is_named_like_a_word_does_not_change_messages():
    line = f"{HEAD} INFO [Partition orders-0 broker=1] Shrinking ISR as the leader of epoch 3"

    assert kept(line, others=["leader", "broker"]) == f"{line}\n"


def test_entries_about_clients_stay_if_the_verifier_needs_them_or_nobody_else_is_there():
    rejected = f"{HEAD} INFO TransactionalId: t-1's state is CompleteAbort, but received"
    joined = f"{HEAD} INFO Stabilized group billing generation 1"

    assert kept(rejected, joined) == f"{rejected}\n"
    assert kept(joined, others=()) == f"{joined}\n"


def test_an_entry_in_json_stays_json():
    entry = {"level": "WARN", "message": 'salaries-0 failed with password="hunter2"', "at": 1}

    assert json.loads(kept(json.dumps(entry))) == {
        **entry, "message": "<other-topic>-0 failed with password=[hidden]",
    }  # fmt: skip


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
        ("orders", (1, 2, 3)), ("orders", (1, 3)),
    ]  # fmt: skip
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
        True, True, False, False,
    ]  # fmt: skip
