"""The voters' metadata logs: what is recorded at the end of a run, and what the verifier reads."""

from types import SimpleNamespace

import pytest

from harness.cluster.evidence.voter_states import voter_states
from harness.cluster.node import Node
from harness.core.contract import Contract
from harness.core.errors import ClusterBroken
from harness.journals.quorum import QUORUM, Quorum, VoterState
from harness.journals.run_info import ClusterInfo, RunInfo
from tests.batches import v2
from verifiers.facts.timeline.voter_logs import read_voter_logs
from verifiers.run_folder.folder import RunInput

METRIC = ("kafka.server:type=raft-metrics", "high-watermark")
CLOCK = SimpleNamespace(span_ns=lambda at_ms: (at_ms, at_ms + 1))
"""Maps milliseconds since 1970 to the run's clock, on which the load starts at 5,000."""


class Agent:
    def jvm(self, container_pid):
        return None if container_pid == 3 else object()

    def mbeans(self, container_pid, names):
        if container_pid == 4:
            raise ClusterBroken("frozen")
        return {1: {METRIC: 12.0}, 2: {METRIC: -1.0}, 5: {}}[container_pid]


def test_a_stopped_voter_is_distinguished_from_one_that_cannot_be_queried():
    pids = {Node(node_id=n, service=f"broker-{n}", container="", port=None): n for n in range(1, 6)}

    voters = voter_states(pids, Agent()).voters

    assert [(voter.high_watermark, voter.why) for voter in voters] == [
        (12, None),
        (0, None),
        (None, None),
        (None, "frozen"),
        (None, "its JVM has no Raft metrics"),
    ]


def voter(node, high_watermark=None, why=None):
    return VoterState(node=node, service=f"broker-{node}", high_watermark=high_watermark, why=why)


def read(path, *voters, copied=(), server_log="", cluster=None):
    (path / "cluster" / "broker-1").mkdir(parents=True)
    (path / "cluster" / "broker-1" / "server.log").write_text(server_log)
    (path / "run.json").write_text("{}")
    for node in copied:
        folder = path / "cluster" / f"broker-{node}" / "metadata" / "__cluster_metadata-0"
        folder.mkdir(parents=True)
        log = v2(0, [1, 2], epoch=1) + v2(2, [3], epoch=node)
        # A copy of a live log may end within a batch.
        (folder / f"{0:020}.log").write_bytes(log + v2(3, [4])[:30])
    if voters:
        QUORUM.write(path, Quorum(voters=voters))
    info = RunInfo(cluster=ClusterInfo(**cluster or {}))
    run = RunInput(path=path, info=info, contract=Contract(), journal=(), origin_ns=5000)
    return read_voter_logs(run, CLOCK)


def test_each_batch_of_a_running_voter_has_that_voters_high_watermark(tmp_path):
    rows = read(tmp_path, voter(1, 3), voter(2, 2), voter(3), copied=(1, 2, 3))

    assert [(r["node"], r["offset"], r["epoch"], r["high_watermark"]) for r in rows] == [
        (1, 0, 1, 3),
        (1, 2, 1, 3),
        (2, 0, 1, 2),
        (2, 2, 2, 2),
    ]
    assert rows[0]["crc"] == rows[2]["crc"] != rows[1]["crc"]


@pytest.mark.parametrize(("cluster", "unread"), [({}, [1, 2]), ({"image": "mine"}, [])])
def test_a_built_in_voter_without_a_log_or_a_high_watermark_is_unread(tmp_path, cluster, unread):
    rows = read(tmp_path, voter(1, 3), voter(2, why="frozen"), copied=(2,), cluster=cluster)

    assert [(row["node"], row["kind"]) for row in rows] == [(node, "unread") for node in unread]


def test_a_run_of_an_earlier_release_has_nothing_to_compare(tmp_path):
    assert read(tmp_path, copied=(1, 2, 3)) == []


def refusal(second, offset):
    return (
        f"[1970-01-01 00:00:0{second},000] ERROR Encountered fatal fault\n"
        "org.apache.kafka.common.KafkaException: The leader requested truncation to offset "
        f"{offset}, which is below the current high watermark LogOffsetMetadata(offset=90, "
        "metadata=Optional.empty)\n\tat org.apache.kafka.raft.KafkaRaftClient.poll\n"
    )


def test_a_refusal_to_truncate_counts_once_and_only_in_its_own_run(tmp_path):
    log = refusal(4, 70) + refusal(6, 80) + refusal(7, 80)

    (row,) = read(tmp_path, voter(1), voter(2), server_log=log)

    assert row == {
        "topic": "",
        "node": 1,
        "kind": "truncation",
        "offset": 80,
        "high_watermark": 90,
        "time_ns": 6001,
    }
