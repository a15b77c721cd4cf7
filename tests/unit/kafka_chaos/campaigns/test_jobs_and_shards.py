"""Campaigns on several clusters or machines, and the merging of their stores."""

import json
import os
import signal
import sys
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from harness.core.errors import HealFailed, UsageError
from harness.core.support.progress import Progress
from harness.core.verdict import Verdict
from harness.core.wait import wait_until
from kafka_chaos.campaigns.nightly.shard_groups import shard_groups
from kafka_chaos.campaigns.shared import campaign as campaign_module
from kafka_chaos.campaigns.shared.campaign import Session
from kafka_chaos.campaigns.shared.jobs import Jobs, default_jobs
from kafka_chaos.campaigns.shared.shard import Shard
from kafka_chaos.cli.process import stoppable
from tests.unit.campaign_commands import NIGHT_FILE
from tests.unit.campaign_fixture import any_version, machine, report
from tests.unit.kafka_chaos.campaigns.test_campaign import cells, spend

__all__ = ["any_version", "machine"]

pytestmark = pytest.mark.usefixtures("any_version")


@pytest.mark.parametrize(
    ("cores", "memory_gib", "jobs"),
    [(2, 24, 1), (4, 15.6, 1), (16, 15.6, 2), (16, 64, 4), (1, 1, 1)],
)
def test_the_default_number_of_jobs_fits_cores_and_memory(cores, memory_gib, jobs):
    assert default_jobs(cores, memory_gib) == jobs


def test_jobs_run_at_once_each_with_its_own_cluster(machine, tmp_path):
    together, said = threading.Barrier(3), []

    def meet(runner):
        runner.progress.say("hello")
        together.wait(timeout=30)

    machine.during = meet
    session = Session(store=tmp_path, jobs=3, progress=Progress(say=said.append))

    assert spend(session, cells(6)) == [1, 2, 3, 4, 5, 6]
    assert len({id(runner.pool) for runner in machine.runners}) == 3
    assert "run 5: hello" in said


def test_a_signal_that_does_not_wake_the_main_thread_still_stops_a_job():
    jobs, main = Jobs(2), threading.get_ident()

    def is_waiting():
        return jobs._running and sys._current_frames()[main].f_code.co_name == "wait"

    with stoppable() as stop:

        def execute(_):
            wait_until(is_waiting, timeout_s=30, what="the main thread to wait for the job")
            signal.raise_signal(signal.SIGTERM)
            return stop.wait(30)

        jobs.start("run", execute)
        (job,) = jobs.finished(leave=0)
    jobs.close(say=print)

    assert job.outcome is True


def test_runs_on_a_users_cluster_never_overlap(machine, tmp_path):
    def outside(cell):
        scenario = cell.run.scenario
        cluster = replace(scenario.cluster, bootstrap="127.0.0.1:1")
        return replace(cell, run=replace(cell.run, scenario=replace(scenario, cluster=cluster)))

    unfinished = []
    machine.during = lambda _: unfinished.append(len(machine.runners) - len(machine.made))

    spend(Session(store=tmp_path, jobs=3), map(outside, cells(5)))

    assert unfinished == [1] * 5


def test_a_fault_that_cannot_be_healed_stops_the_other_jobs(machine, tmp_path):
    stopped = []

    def fail_or_wait(runner):
        if runner.seed == 2:
            raise HealFailed("Fault 1 could not be healed.")
        stopped.append(runner.stop.wait(30))

    machine.during = fail_or_wait

    with pytest.raises(HealFailed):
        spend(Session(store=tmp_path, jobs=2), cells(5))

    assert stopped == [True]


@pytest.mark.parametrize("text", ["0/2", "3/2", "2", "1/2/3", "a/b", "-1/2", "1/1001", "", "١/٢"])
def test_an_invalid_shard_is_rejected(text):
    with pytest.raises(UsageError, match="--shard must be I/N"):
        Shard.parse(text)


@pytest.mark.parametrize("items", [1, 2, 6, 7])
@pytest.mark.parametrize("count", [1, 3, 4])
def test_shards_cover_all_items_and_none_is_idle(items, count):
    parts = [Shard(index, count).part_of(range(items)) for index in range(1, count + 1)]

    assert all(parts)
    assert {item for part in parts for item in part} == set(range(items))
    assert sum(map(len, parts)) == max(items, count)


def test_a_repeated_shard_starts_the_next_campaign():
    folders = [
        "20270101T010000-nightly-7-shard-2-of-2",
        "20270101T010005-nightly-7-shard-1-of-2",
        "20270102T010000-nightly-7-shard-1-of-2",
        "20270102T010001-nightly-8-shard-2-of-2",
    ]

    assert [(group.name, group.missing) for group in shard_groups(folders)] == [
        ("20270101T010000-nightly-7", ()),
        ("20270102T010000-nightly-7", (2,)),
        ("20270102T010001-nightly-8", (1,)),
    ]


@pytest.fixture
def run_shard(invoke, machine, monkeypatch):
    """Run five runs of one of two shards in its own store, and return the JSON summary."""
    Path("night.yaml").write_text(NIGHT_FILE)

    def run(index, *command):
        last = len(machine.runners) + 5
        monkeypatch.setattr(
            campaign_module.Budget, "fits_another_run", lambda *_, **__: len(machine.runners) < last
        )
        flags = ("--seed", "7", "--shard", f"{index}/2", "--store", f"shard{index}", "--json")
        _, out, err = invoke(*command, *flags)
        assert out, err
        return json.loads(out)

    return run


@pytest.mark.parametrize("command", [("search",), ("nightly",), ("nightly", "night.yaml")])
def test_shards_have_disjoint_seeds_and_different_settings(run_shard, command):
    first, second = (run_shard(index, *command)["runs"] for index in (1, 2))

    assert ({run["seed"] % 2 for run in first}, {run["seed"] % 2 for run in second}) == ({0}, {1})
    settings = [
        {str([run.get(key) for key in ("acks", "min_isr", "faults", "flags")]) for run in runs[1:]}
        for runs in (first, second)
    ]
    assert not settings[0] & settings[1]


def test_index_merges_the_shards_of_a_night_into_one(run_shard, invoke):
    runs = [run["run"] for index in (1, 2) for run in run_shard(index, "nightly")["runs"]]
    before = Path("shard1/nights.jsonl").read_bytes()

    assert invoke("index", "shard1")[0] == 0
    assert "No results from shard 2" in Path("runs/index.html").read_text()
    assert "· UNKNOWN ·" in Path("runs/index.html").read_text()

    for _ in range(2):
        assert invoke("index", "shard1", "shard2")[0] == 0
    page = Path("runs/index.html").read_text()
    assert "· VALID ·" in page
    assert "no earlier nights" in page
    assert "10 runs" in page
    assert "shard 2 of 2" in page
    assert len(Path("runs/nights.jsonl").read_text().splitlines()) == 10
    assert all(Path("runs", run, "run.json").is_file() for run in runs)
    assert Path("shard1/nights.jsonl").read_bytes() == before


@pytest.mark.nightly
def test_index_lists_a_search_with_the_findings_of_all_shards(run_shard, invoke, machine):
    run_shard(1, "search")
    machine.report = lambda runner: report(runner, Verdict.INVALID, duplicate=(3, False))
    found = run_shard(2, "search", "--stop-at", "lost-write")["found"][0]

    assert invoke("index", "shard1", "shard2")[0] == 0

    page = Path("runs/index.html").read_text()
    assert "Searches · INVALID" in page
    assert "5 VALID (50%), 5 with new findings (50%)" in page
    assert f'href="{found["run"]}/report.html"' in page


def test_index_copies_nothing_if_a_source_is_not_a_store(run_shard, invoke):
    run_shard(1, "nightly")

    code, _, err = invoke("index", "shard1", "missing")

    assert (code, Path("runs").exists()) == (2, False)
    assert "missing has no nightly campaign or search" in err


def test_a_sharded_night_needs_a_seed(invoke, machine):
    code, _, err = invoke("nightly", "--shard", "1/2")

    assert (code, machine.runners) == (2, [])
    assert "--shard needs --seed" in err


def test_a_shard_is_resumed_only_as_that_shard(invoke, machine):
    machine.during = lambda _: os.kill(os.getpid(), signal.SIGINT)
    invoke("nightly", "--seed", "7", "--shard", "2/2")

    assert "Cannot resume" in invoke("nightly", "--resume")[2]
    assert invoke("nightly", "--resume", "--shard", "2/2")[0] == 130
    assert machine.runners[0].seed == machine.runners[1].seed
