"""A campaign neither outvotes an undecided anomaly nor shortens a checklist."""

import math
from dataclasses import replace

import pytest

from harness.core.settings.record import RunSettings
from harness.core.verdict import Verdict
from kafka_chaos.campaigns.compare.comparison import compare
from kafka_chaos.campaigns.narrowing.trials import Trials
from kafka_chaos.campaigns.nightly.campaign import run_nightly
from kafka_chaos.campaigns.nightly.known_findings import KnownFindings
from kafka_chaos.campaigns.nightly.run_log import CONTROL
from kafka_chaos.campaigns.search.summary import SearchSummary
from kafka_chaos.campaigns.shared.budget import Budget
from kafka_chaos.campaigns.shared.campaign import Session
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.scenario_result import AnomalyCount
from kafka_chaos.cli.night_file import read_night
from tests.unit.campaign_fixture import machine
from tests.unit.kafka_chaos.campaigns.test_compare import clean, new, old, ran
from tests.unit.kafka_chaos.campaigns.test_search import search
from tests.unit.kafka_chaos.campaigns.test_shrink import LOST, SHOWN

__all__ = ["machine"]

STUCK = {"client-stuck": AnomalyCount(count=4, permitted=False, undecided=True)}
HUNG = ran(verdict=Verdict.UNKNOWN, seed=99, anomalies=STUCK)
NAMED = f"anomalies: client-stuck in {HUNG.run}"


@pytest.mark.parametrize("stopped", [False, True])
def test_one_undecided_run_makes_a_search_and_a_night_unknown(stopped):
    valid = [replace(ran(), settings={"scenario": CONTROL}), *clean(20)]
    results = [*valid, replace(HUNG, stopped=stopped)]
    summary = SearchSummary(seed=7, kafka="k", elapsed_s=1, results=results)
    night = KnownFindings().verdict_of_night

    assert replace(summary, results=valid).verdict is night(valid, CampaignState.ENDED)
    assert night(valid, CampaignState.ENDED) is Verdict.VALID
    assert summary.verdict is night(results, CampaignState.ENDED) is Verdict.UNKNOWN
    assert summary.notes == [f"Undecided {NAMED}."]


def test_a_resume_replaces_a_stopped_run():
    results = [replace(HUNG, stopped=True), ran(seed=99)]

    assert SearchSummary(seed=7, kafka="k", elapsed_s=1, results=results).verdict is Verdict.VALID


def test_an_undecided_run_gets_no_second_attempt():
    looked = search()
    cells = looked.cells()
    looked.results = [replace(HUNG, settings=next(cells).settings)]

    assert next(cells).settings["number"] == 2


def test_a_comparison_counts_undecided_runs_and_runs_that_the_machine_prevented():
    prevented = [replace(ran(verdict=Verdict.UNKNOWN), by_machine=True, run="")] * 9
    assert compare(old(*clean(8)), new(*clean(8))).verdict is Verdict.VALID

    assert NAMED in compare(old(*clean(8)), new(*clean(8), HUNG)).doubt
    assert NAMED in compare(old(*clean(8), HUNG), new(*clean(8))).doubt
    assert compare(old(*clean(8)), new(*clean(8), *prevented)).doubt.startswith("9 of 17 runs")


def test_a_trial_is_in_doubt_unless_it_reproduced_the_finding():
    trials = Trials(finding=LOST, cell=None, results=[ran(*SHOWN, anomalies=STUCK)])

    assert trials.gaps == []
    assert replace(trials, results=[HUNG]).gaps == [f"Undecided {NAMED}."]


def test_a_checklist_gets_no_deadline(machine, tmp_path):
    path = tmp_path / "night.yaml"
    path.write_text("app: 'true'\napp-input: a\napp-output: b\n")
    session = Session(store=tmp_path, budget_s=300)
    machine.during = lambda _: len(machine.runners) == 2 and session.stop.set()

    run_nightly(read_night(path, below=RunSettings(), seed=1), session)

    control, checklist = machine.runners
    assert control.deadline_s < checklist.deadline_s == math.inf


def test_a_checklist_starts_only_if_the_longest_run_fits():
    budget = Budget(total_s=400, shortest_run_s=60, runs_s=[40, 50, 600])

    assert budget.fits_another_run(waiting=0)
    assert not budget.fits_another_run(waiting=0, may_shorten=False)
