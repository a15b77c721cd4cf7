"""The runs of a search with --client, and the bursts of every search."""

from itertools import islice

import pytest

from harness.campaigns.search.campaign import Search
from harness.campaigns.search.client_runs import CLIENT_WORKLOADS, without_unsupported
from harness.cli.search import _workloads
from harness.configuration.configure import configure
from harness.configuration.setting_text import read_flags
from harness.core.fault import describe, fault_traits
from harness.run.nemesis import plan


def cells(count, *, workloads=(), kafka="4.4.0", **flags):
    given = read_flags({"scenario": "search", "kafka": kafka, **flags})
    make = without_unsupported(configure, given)
    search = Search(make=make, settings=given, kafka=kafka, seed=3, workloads=workloads)
    return list(islice(search.cells(), count))


def faults_of(cell):
    return [step.fault for step in plan(cell.run.scenario, cell.seed)]


def has_bursts(cell):
    return "burst" in {describe(fault)["name"] for fault in faults_of(cell)}


@pytest.mark.parametrize(("client", "per_process"), [("java", 8), ("kafkajs", 1)])
def test_each_workload_gets_bursts_and_outages_with_dozens_of_clients(client, per_process):
    runs = cells(6, workloads=CLIENT_WORKLOADS, client=client)

    assert len({(cell.settings["flags"]["workload"], has_bursts(cell)) for cell in runs}) == 6
    for cell in runs:
        scenario = cell.run.scenario
        assert len(scenario.workload.clients(scenario.contract)) >= 22
        assert scenario.workload.clients_per_process == per_process
        assert not any(fault_traits(fault).destroys_data for fault in faults_of(cell))
        assert not scenario.contract.unclean_election


def test_the_users_flags_replace_those_of_a_clients_run():
    given = {"consumers": 1, "rate": 50, "duration": "40s", "security": "plaintext"}

    for cell in cells(4, client="librdkafka", consumer_config=["fetch.min.bytes=1"], **given):
        assert given.items() <= cell.settings["flags"].items()
        assert "fetch.min.bytes=1" in cell.settings["flags"]["consumer_config"]


def test_a_client_gets_outages_where_kafka_cannot_move_leaders():
    (first,) = cells(1, client="librdkafka", kafka="2.3.1")

    assert not has_bursts(first)
    assert first.settings["flags"]["consumers"] == 12


def test_a_search_of_the_brokers_has_whole_bursts_in_every_second_run():
    runs = [cell for cell in cells(14) if has_bursts(cell)]

    # The sixth run is the opening for unclean elections.
    assert [cell.settings["number"] for cell in runs] == [2, 4, 8, 10, 12, 14]
    assert not any(cell.settings["flags"].get("hold") for cell in runs)


@pytest.mark.parametrize(
    ("flags", "rotated"),
    [
        ({"client": "sarama"}, list(CLIENT_WORKLOADS)),
        ({"client": "sarama", "acks": "1"}, ["send_poll", "consumer_group"]),
        ({"client": "sarama", "workload": "send_poll"}, []),
        ({"client": "sarama", "faults": "broker_kill"}, []),
        ({}, []),
    ],
)
def test_workloads_take_turns_only_if_the_search_chooses_a_clients_faults(flags, rotated):
    flags = {"scenario": "search", "workload": None, **flags}

    assert _workloads(read_flags(flags), configure, draws=True) == rotated
