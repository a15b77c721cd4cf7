"""`clean --bootstrap` removes all that an ended run has left, and nothing else."""

import json
import subprocess
import sys
import tempfile
from dataclasses import replace

import pytest

import workloads
from harness.cluster import outside_cleanup
from harness.cluster.own_names import GROUP_SUFFIXES
from harness.cluster.protocol import run_records
from harness.core.contract import Contract
from harness.core.errors import ClusterBroken, UsageError
from harness.core.workload import WORKLOADS
from harness.host.owner import owner
from harness.host.temporary import owned_folder, remove_abandoned_folders
from tests.clients.mock_service import Topic
from tests.clients.outside_runs import join, said, start, topics_of

__all__ = ["join", "said", "start"]

ENDED = f"1@1@{owner().split('@')[2]}"
"""A process of this machine, whose pid another one has by now."""
ELSEWHERE = "7@7@another0"
WORKLOAD_TOPIC = replace(topics_of()[0], name="kafka-chaos-orders")


@pytest.fixture
def service(start):
    """A cluster with what other people have, some of it named like a run's."""
    service = start()
    names = ("orders", "kafka-chaos-mine", "kafka-chaos-0123abcd-orders")
    service.topics |= {name: Topic() for name in names}
    groups = ("billing", "kafka-chaos-0123abcd-billing", "kafka-chaos-run-0123abcd")
    service.offsets |= {name: {"orders": (5, "")} for name in groups}
    return service


@pytest.fixture
def run(service, join, monkeypatch):
    """Start a run as a process with this identity. Unless it is alive, it renews nothing."""
    monkeypatch.setattr(run_records, "RENEW_S", 0.05)
    monkeypatch.setattr(run_records, "_RETRY_S", 0.05)
    monkeypatch.setattr(outside_cleanup, "_POLL_S", 0.05)

    def run(process, *, is_prefixed=True, is_alive=False):
        monkeypatch.setattr(run_records, "owner", lambda: process)
        cluster = join(service, is_prefixed=is_prefixed)
        if is_prefixed:
            cluster.create_topic(topics_of()[0])
            service.topics[f"{cluster._prefix}retry"] = Topic()
            service.offsets[f"{cluster._prefix}billing"] = {}
        else:
            cluster.create_topic(WORKLOAD_TOPIC)
            service.offsets["kafka-chaos-orders-group"] = {WORKLOAD_TOPIC.name: (9, "")}
        if not is_alive:
            cluster._record.end()
        return cluster

    return run


def contents(service):
    return set(service.topics), set(service.offsets)


@pytest.mark.parametrize("process", [ENDED, ELSEWHERE], ids=["here", "elsewhere"])
@pytest.mark.parametrize("is_prefixed", [True, False])
def test_an_ended_run_is_removed(service, run, said, process, is_prefixed, monkeypatch):
    monkeypatch.setattr(outside_cleanup, "_SILENCE_S", 0.2)
    before = contents(service)
    run(process, is_prefixed=is_prefixed)

    assert outside_cleanup.clean(service.access, said.append) == 1

    assert contents(service) == before
    assert said[-1].endswith("they stay: kafka-chaos-0123abcd-orders, kafka-chaos-mine.")


@pytest.mark.parametrize("process", [owner(), ELSEWHERE], ids=["here", "elsewhere"])
def test_live_runs_stay_while_an_ended_one_is_removed(service, run, said, process):
    run(process, is_alive=True)
    run(process, is_prefixed=False, is_alive=True)
    before = contents(service)
    run(ENDED)

    assert outside_cleanup.clean(service.access, said.append) == 1

    assert contents(service) == before
    assert sum("is still going" in line for line in said) == 2


def test_a_stalled_run_of_this_machine_is_alive(service, run, said):
    run(owner())
    before = contents(service)

    assert outside_cleanup.clean(service.access, said.append) == 0
    assert contents(service) == before


def test_a_topic_that_was_created_again_stays(service, run, said):
    run(ENDED, is_prefixed=False)
    service.topics[WORKLOAD_TOPIC.name] = Topic()

    outside_cleanup.clean(service.access, said.append)

    assert WORKLOAD_TOPIC.name in service.topics
    assert "kafka-chaos-orders-group" in service.offsets


def test_a_group_that_also_reads_another_topic_stays(service, run, said):
    run(ENDED, is_prefixed=False)
    service.offsets["kafka-chaos-orders-group"]["orders"] = (1, "")

    outside_cleanup.clean(service.access, said.append)

    assert service.offsets["kafka-chaos-orders-group"] == {"orders": (1, "")}


def test_nothing_is_removed_if_the_records_cannot_be_read(service, run, said):
    run(ENDED)
    before = contents(service)
    service.OffsetFetch = lambda _: {"ErrorCode": 14}

    with pytest.raises(ClusterBroken, match="no run is known to have ended"):
        outside_cleanup.clean(service.access, said.append)
    assert contents(service) == before


def test_the_command_that_the_next_run_offers_makes_room_for_it(service, run, join):
    run(ENDED, is_prefixed=False)
    following = join(service, is_prefixed=False)
    with pytest.raises(UsageError) as refusal:
        following.create_topic(WORKLOAD_TOPIC)
    _, *words = str(refusal.value).split("`")[1].split()

    subprocess.run([sys.executable, "-m", "kafka_chaos", *words], check=True)

    following.create_topic(WORKLOAD_TOPIC)
    (record,) = (each for name, each in service.offsets.items() if WORKLOAD_TOPIC.name in each)
    assert json.loads(record[WORKLOAD_TOPIC.name][1])["topic_id"]


def test_the_groups_of_all_workloads_are_known():
    clients = [c for name in workloads.WITH_FLAGS for c in _clients_of(WORKLOADS[name])]
    groups = {client.settings.get("config", {}).get("group.id") for client in clients}

    assert groups - {None} == {f"orders{suffix}" for suffix in GROUP_SUFFIXES}


def _clients_of(kind):
    return kind(topic="orders").clients(Contract())


def test_only_the_folder_of_a_killed_process_is_removed(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    (tmp_path / "kafka-chaos-notes").mkdir()
    script = (
        "import os; from harness.host.temporary import owned_folder\n"
        "with owned_folder('gateway') as folder: print(folder, flush=True); os._exit(9)"
    )
    killed = subprocess.run([sys.executable, "-c", script], capture_output=True, check=False)

    with owned_folder("gateway") as live:
        assert list(map(str, remove_abandoned_folders())) == [killed.stdout.decode().strip()]
        assert {path.name for path in tmp_path.iterdir()} == {live.name, "kafka-chaos-notes"}
