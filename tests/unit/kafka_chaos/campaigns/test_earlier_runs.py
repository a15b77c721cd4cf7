"""A search continues with the openings that its store has not had."""

import json
from dataclasses import replace
from itertools import count, islice

import pytest

from harness.journals.run_dir import RunDir
from harness.run.step_limits import OUT_OF_TIME
from kafka_chaos.campaigns.search.campaign import Search, run_search
from kafka_chaos.campaigns.search.earlier_runs import earlier_runs
from kafka_chaos.campaigns.shared.campaign import Session
from kafka_chaos.campaigns.shared.shard import Shard
from kafka_chaos.configuration.setting_text import read_flags
from tests.unit.campaign_fixture import machine
from tests.unit.kafka_chaos.campaigns import test_leads

__all__ = ["machine"]
OPENINGS = [
    f"opening: {name} (retention)"
    for name in ("stalled replication", "failovers", "upgrade", "failpoints", "requests")
]


@pytest.fixture
def searched(machine, tmp_path, monkeypatch):
    """Run a search that is stopped during the run after `runs`; return its complete runs."""
    monkeypatch.setattr("kafka_chaos.campaigns.search.run_choice._CANDIDATES", 2)
    ages = count()

    def search(seed, runs, *, resume=False, shard="1/1", **flags):
        flags = {"scenario": "search", "kafka": "4.4.0", "workload": "retention", **flags}
        session = Session(store=tmp_path, resume=resume, shard=Shard.parse(shard))
        last = len(machine.runners) + runs
        machine.during = lambda _: len(machine.runners) > last and session.stop.set()
        summary = run_search(Search(settings=read_flags(flags), kafka="4.4.0", seed=seed), session)
        # Two searches with one seed must not begin in the same second.
        for folder in tmp_path.glob("2*-search-*/matrix.json"):
            folder.parent.rename(tmp_path / f"1{next(ages)}{folder.parent.name}")
        return [result.settings for result in summary.results if not result.stopped]

    return search


def openings(runs):
    return [run["purpose"] for run in runs if "purpose" in run]


def test_each_search_continues_and_the_list_begins_again_after_the_last(searched):
    nights = [openings(searched(seed, 4)) for seed in (1, 2, 3)]

    assert nights == [OPENINGS[:2], OPENINGS[2:4], [OPENINGS[4], OPENINGS[0]]]


def test_a_seed_repeats_its_search_and_a_resume_ignores_what_has_run_since(searched):
    searched(1, 1)
    first = searched(2, 2)
    searched(3, 3)

    resumed = searched(2, 1, resume=True)

    assert resumed[:2] == first
    assert openings(resumed) == OPENINGS[1:3]
    assert searched(2, 3) == resumed


@pytest.mark.parametrize("other", [{"rate": "60"}, {"shard": "1/2"}])
def test_a_search_with_other_flags_or_of_another_shard_does_not_count(searched, other):
    searched(1, 1, **other)

    assert openings(searched(2, 1)) == OPENINGS[:1]


def test_a_last_run_that_the_budget_shortened_is_made_again(searched, tmp_path):
    searched(1, 3)
    (made,) = tmp_path.glob("*/made.jsonl")
    lines = made.read_text().splitlines(keepends=True)[:3]
    made.write_text("".join(lines))
    skipped = {"id": "2", "fault": "broker_kill", "at_s": 5.0, "reason": OUT_OF_TIME}
    RunDir.open(tmp_path / json.loads(lines[-1])["run"]).update(skipped_steps=[skipped])

    assert openings(searched(2, 1)) == OPENINGS[1:2]


def test_a_corrupt_search_is_ignored_with_a_warning(searched, tmp_path, caplog):
    searched(1, 1)
    next(tmp_path.glob("*/made.jsonl")).write_text("{\n")

    assert openings(searched(2, 1)) == OPENINGS[:1]
    assert "may be repeated" in caplog.text
    assert earlier_runs(next(tmp_path.glob("*-search-2/matrix.json")).parent) == {}


def test_a_lead_that_has_had_its_runs_is_not_followed_up_again():
    campaign = replace(test_leads.search(), earlier={f"lead {test_leads.BUG.id}": 1})

    assert list(test_leads.follow_ups(test_leads.cells_after(campaign, 5, test_leads.BUG))) == [3]


@pytest.mark.parametrize(("others", "is_due"), [(1, False), (2, True)])
def test_the_opening_for_unclean_elections_waits_for_the_next_round(others, is_due):
    unclean = "opening: unclean elections (send_poll)"
    earlier = {unclean: 1, "opening: network and quorum (send_poll)": others}
    campaign = replace(test_leads.search(workload="send_poll"), earlier=earlier)

    (sixth,) = islice(campaign.cells(), 5, 6)

    assert (sixth.settings.get("purpose") == unclean) is is_due
