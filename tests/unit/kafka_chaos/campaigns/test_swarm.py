"""Which faults, settings and workloads the runs of a search get."""

import json
from collections import Counter
from dataclasses import replace
from functools import cache
from itertools import chain, islice, pairwise, product
from random import Random

import pytest

from faults.gc_pause import GcPause
from faults.operations.log_dir_move import LogDirMove
from faults.partition import Partition
from faults.scheduling.targets import Receivers
from harness.core.builds.upgrade_paths import protocol_of
from harness.core.deployment.needs import cluster_to_start
from harness.core.deployment.spec import voters
from harness.core.fault import FAULTS, describe, fault_traits, unmet_requirement
from harness.core.schedule import scheduled_faults
from harness.core.settings.record import RunSettings, settings
from harness.core.verdict import Verdict
from harness.run.nemesis import plan
from kafka_chaos.campaigns.search.app_swarm import APP_FAMILY
from kafka_chaos.campaigns.search.campaign import Search
from kafka_chaos.campaigns.search.mirror_swarm import MIRROR_FAMILIES
from kafka_chaos.campaigns.search.steering import FULL_SPEED, OPENINGS, RECIPES
from kafka_chaos.campaigns.search.swarm import CHOSEN, DESTRUCTIVE, FAMILIES, ISOLATIONS, Swarm
from kafka_chaos.campaigns.search.turns import SearchSpace, turn_of
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from kafka_chaos.configuration.configure import configure
from kafka_chaos.configuration.descriptions import parse_fault
from kafka_chaos.configuration.setting_text import read_flags
from tests.scenarios import scenario_of
from tests.unit.campaign_commands import run_until_interrupted
from tests.unit.campaign_fixture import any_version, machine
from tests.unit.search_fixture import sampled
from verifiers.facts.situations.situation import SITUATIONS
from verifiers.verdict.fingerprint import Fingerprint

__all__ = ["any_version", "machine"]
BURST, DELAYS = "burst", "thread_delay"
DEFAULT_OPENINGS = [name for name, recipe in OPENINGS.items() if recipe.fits(RunSettings())]
OPENING_RUNS = 24
"""Four rounds of turns, in which every second run is one of the openings."""
TOURS = [name for name in DEFAULT_OPENINGS if OPENINGS[name].tour]


def search(kafka="4.4.0", failed_checks=(), **flags):
    flags = {"scenario": "search", "kafka": kafka, **flags}
    return Search(settings=read_flags(flags), kafka=kafka, seed=7, failed_checks=failed_checks)


def scenarios(campaign, count):
    return [cell.run.scenario for cell in islice(campaign.cells(), count)]


@cache
def first_cells():
    return list(islice(search().cells(), OPENING_RUNS + 18))


def default_cells():
    """Return the runs that follow the openings."""
    return first_cells()[OPENING_RUNS:]


def opening_cells(cells):
    return (cell for cell in cells if "purpose" in cell.settings)


def names(faults):
    return {describe(fault)["name"] for fault in faults}


def test_every_built_in_fault_can_be_chosen_except_three():
    listed = names(chain(*FAMILIES, DESTRUCTIVE, APP_FAMILY, *MIRROR_FAMILIES))
    listed |= {"app_kill", BURST, DELAYS}
    dense = names(f for cell in default_cells() for f in cell.run.scenario.schedule.dense_faults)
    built_in = {name for name in FAULTS if FAULTS[name].__module__.startswith("faults.")}

    on_pods = {name for name in FAULTS if FAULTS[name].__module__.startswith("faults.pods.")}

    assert built_in - listed - dense - on_pods == {
        "upgrade",
        "client_faults",
        "client_outage",
        "error_sweep",
        "handshake_failure",
        "own_command",
        "app_wipe",
        "app_cut",
        "app_failover",
        "app_reset",
        "endpoint_error",
        "service_cut",
        "service_kill",
        "service_pause",
        "app_bad_input",
        "app_input_expiry",
        "app_input_idle",
        "app_input_transactions",
        "app_write_error",
    }


def test_only_the_destructive_list_destroys_data():
    assert all(fault_traits(fault).destroys_data for fault in DESTRUCTIVE)
    assert not any(fault_traits(fault).destroys_data for fault in chain(*FAMILIES))


def test_a_run_has_few_faults_and_one_in_three_destroys_data():
    subsets = [cell.run.scenario.schedule.faults for cell in default_cells()]

    assert max(len(names(each) - {DELAYS, BURST}) for each in subsets) <= 4
    assert len(set(subsets)) > 15
    assert sum(any(fault_traits(f).destroys_data for f in subset) for subset in subsets) == 6


def test_dense_faults_cover_every_pair_before_one_is_used_a_third_time():
    openings = [cell for cell in first_cells() if "dense_faults" in cell.settings["flags"]][:6]
    uses = Counter(f for cell in openings for f in cell.run.scenario.schedule.dense_faults)
    cell = next(cell for cell in default_cells() if cell.run.scenario.schedule.dense_faults)
    steps = plan(cell.run.scenario, cell.seed)

    assert len(uses) >= 13
    assert max(uses.values()) <= 2
    assert sum(step.dense for step in steps) == cell.run.scenario.duration_s // 3


def test_one_run_in_six_sends_at_full_speed_unless_the_user_sets_the_rate():
    fast = [c.run.scenario for c in default_cells() if c.run.scenario.workload.rate_per_s == 0]

    assert [(each.workload.producers, each.duration_s) for each in fast] == [(6, 30)] * 3
    assert {each.workload.rate_per_s for each in scenarios(search(rate="50"), 6)} == {50}


def test_most_runs_delay_threads_in_the_area_of_their_workload():
    runs = scenarios(search(workload="share_group"), 8)

    areas = [f.area for run in runs for f in run.schedule.faults if names([f]) == {DELAYS}]

    assert (len(areas), set(areas)) == (6, {"share_coordinator", "all"})


def test_a_setting_that_producer_config_states_is_not_sampled():
    runs = scenarios(search(producer_config=["linger.ms=7"]), 2)

    assert {run.contract.linger_ms for run in runs} == {7}


def test_the_users_faults_are_kept_and_nothing_is_added():
    for scenario in scenarios(search(faults="gc_pause"), 3):
        assert names(scheduled_faults(scenario.schedule)) == {"gc_pause"}


def test_faults_that_the_machine_or_the_cluster_lacks_are_left_out():
    campaign = search(failed_checks=("disk faults", "failpoints", "clock shift"))

    for scenario in scenarios(campaign, 12):
        traits = [fault_traits(fault) for fault in scheduled_faults(scenario.schedule)]
        assert not cluster_to_start(scenario).disk_mib
        assert not any(t.hits_code or t.clock_shift_s for t in traits)


@pytest.mark.parametrize(("tiered", "is_possible"), [("on", False), ("off", True)])
def test_a_fault_that_the_workloads_cluster_lacks_is_left_out(tiered, is_possible):
    scenario = scenario_of({"scenario": "search", "workload": "retention", "tiered": tiered})
    swarm = Swarm(scenario=scenario, random=Random(1), stream="1", index=0, uses={})

    assert swarm.can_inject(LogDirMove()) == is_possible


def test_a_fault_that_no_run_has_had_comes_first_in_its_family():
    scenario, unused = scenario_of({"scenario": "search"}), parse_fault("add_partitions")
    uses = {(CHOSEN, fault): 1 for fault in chain(*FAMILIES) if fault != unused}

    def count(uses):
        swarms = (
            Swarm(scenario=scenario, random=Random(n), stream="1", index=n, uses=uses)
            for n in range(70)
        )
        return sum(unused in swarm.faults(is_destructive=False) for swarm in swarms)

    assert count(uses) >= 7 > count({})


def test_all_brokers_are_never_shut_down_at_once():
    for cell in default_cells():
        for step in plan(cell.run.scenario, cell.seed):
            is_shutdown = fault_traits(step.fault).ends_lead_by == "shutdown"
            assert not (is_shutdown and describe(step.target)["name"] == "all")


@pytest.mark.parametrize("situation", [*RECIPES, "full speed"])
def test_every_recipe_can_be_run(situation):
    recipe = RECIPES.get(situation, FULL_SPEED)
    assert situation in SITUATIONS or recipe is FULL_SPEED
    faults = settings(
        faults=(*recipe.faults, GcPause()),
        dense_faults=recipe.dense_faults,
        patterns=recipe.patterns or None,
    )

    for workload in recipe.workloads or ("send_poll",):
        chosen = recipe.added_to(settings(scenario="search", workload_name=workload))
        assert plan(configure(chosen | faults), 1)


def test_a_recipe_keeps_the_users_broker_property():
    own = (("log.segment.bytes", "2000000"), ("a", "b=c"))

    assert FULL_SPEED.added_to(settings(config=own)).get("config") == own


@pytest.mark.nightly
def test_a_search_aims_at_the_situation_that_it_has_not_reached():
    campaign = search(workload="transactional")
    reached = dict.fromkeys(set(SITUATIONS) - {"transaction-timed-out"}, 1)
    result = ScenarioResult(settings={}, verdict=Verdict.VALID, reasons=(), situations=reached)
    results, aims = [], set()

    for cell in islice(campaign.cells(), 11):
        results.append(replace(result, settings=cell.settings))
        campaign.results = list(results)
        choice = campaign._chosen[len(results)]
        if len(results) > 2 and (aim := choice.kinds & set(RECIPES)):
            aims |= aim
            assert cell.run.scenario.workload.timeout_s == 5

    assert aims == {"transaction-timed-out"}


@pytest.mark.nightly
@pytest.mark.usefixtures("any_version")
@pytest.mark.parametrize(
    ("kafka", "missing"), [("4.4.0", set()), ("0.10.2.2", {"transactional", "share_group"})]
)
def test_workload_all_rotates_through_those_of_the_version(invoke, machine, kafka, missing):
    flags = ("--workload", "all", "--kafka", kafka, "--stop-at", "lost-write", "--json")

    out, _ = run_until_interrupted(invoke, machine, "search", *flags, runs=6)

    used = {run["flags"]["workload"] for run in json.loads(out)["runs"]}
    assert {"send_poll", "consumer_group", "transactional", "share_group"} - used == missing
    assert "none" not in used
    assert missing or {"compacted", "retention"} <= used


@pytest.mark.parametrize(
    ("point", "armed", "hit"),
    [
        ("isr_change_sent", "leader_of", "follower_of"),
        ("leader_epoch_checkpoint", "follower_of", "leader_of"),
    ],
)
def test_a_tripwire_is_armed_until_after_the_fault_that_reaches_it(point, armed, hit):
    flags = {"scenario": "search", "faults": "crash_at,partition", "patterns": f"tripwire({point})"}

    first, second, *_ = plan(scenario_of(flags), 1)

    assert (first.fault.point, describe(first.target)["name"]) == (point, armed)
    assert (describe(second.fault)["name"], describe(second.target)["name"]) == ("partition", hit)
    assert first.at_s < second.at_s
    assert first.at_s + first.hold_s > second.at_s + second.hold_s


def test_a_fault_that_causes_no_election_starts_no_pattern_that_waits_for_one():
    flags = {"scenario": "search", "faults": "latency,broker_kill", "patterns": "successor"}

    assert names(step.fault for step in plan(scenario_of(flags), 1)) == {"broker_kill"}


def test_the_faults_on_a_workloads_own_apis_are_all_used_within_three_runs():
    first = scenarios(search(workload="transactional", duration="90s"), 4)
    runs = [run for run in first if run.schedule.dense_faults][:3]

    used = {
        (describe(f)["name"], getattr(f, "api", "")) for r in runs for f in r.schedule.dense_faults
    }

    assert used >= set(
        product(
            ("request_hold", "response_drop", "response_delay"),
            ("EndTxn", "TxnOffsetCommit", "AddPartitionsToTxn"),
        )
    )


@pytest.mark.parametrize(
    ("workload", "name", "too_old"),
    [("retention", "tiered", "3.5.2"), ("consumer_group", "mixed_protocols", "3.9.1")],
)
def test_a_feature_is_sampled_only_on_built_in_clusters_that_have_it(workload, name, too_old):
    def values(kafka, **flags):
        flags["workload"] = workload
        runs = (sampled(flags, n, kafka=kafka) for n in range(20))
        return {run.get(name) for run in runs}

    assert values("4.4.0") == {None, "on"}
    assert values(too_old) == values("4.4.0", compose=["compose.yaml"]) == {None}


@pytest.mark.nightly
@pytest.mark.parametrize("builtin", [True, False])
def test_the_fault_that_provoked_a_known_defect_is_not_used_again(builtin):
    campaign = replace(search(workload="transactional"), known=AcceptedFindings(builtin=builtin))
    campaign.stop_at = frozenset({"phantom"})
    cells = campaign.cells()
    match = Fingerprint(anomaly="G1a", defects=("KAFKA-17754",))
    campaign.results = [
        ScenarioResult(
            settings=next(cells).settings,
            verdict=Verdict.INVALID,
            reasons=(),
            fingerprints=(match,),
        )
    ]

    later = [cell.settings["flags"].get("dense_faults", "") for cell in islice(cells, 1, 10)]

    assert any("request_hold(EndTxn)" in faults for faults in later) is not builtin


@pytest.mark.parametrize("builtin", [True, False])
def test_the_openings_do_not_provoke_a_known_defect(builtin):
    campaign = replace(search(workload="transactional"), known=AcceptedFindings(builtin=builtin))

    flags = str([cell.settings["flags"] for cell in opening_cells(islice(campaign.cells(), 5))])

    assert ("request_hold(EndTxn)" in flags) is not builtin


@pytest.mark.nightly
def test_no_family_is_starved_by_those_with_more_steps():
    def members(faults):
        # Of the partitions, only the bridge is in one of these families.
        return names(
            each for each in faults if not isinstance(each, Partition) or each.shape == "bridge"
        )

    plans = [
        members(step.fault for step in plan(c.run.scenario, c.seed))
        for c in islice(search().cells(), OPENING_RUNS, OPENING_RUNS + 60)
    ]

    runs = [sum(bool(planned & members(family)) for planned in plans) for family in FAMILIES[1:]]

    assert 6 <= min(runs) <= max(runs) <= 22


def test_a_sampled_contract_tolerates_one_outage():
    contracts = [cell.run.scenario.contract for cell in default_cells()]

    assert {(each.replication_factor, each.min_isr) for each in contracts} == {
        (3, 2),
        (3, 1),
        (2, 1),
    }


def openings_of(cells):
    purposes = (cell.settings.get("purpose", "") for cell in cells)
    return [each.removeprefix("opening: ").rpartition(" (")[0] or None for each in purposes]


def test_the_request_faults_of_every_opening_hit_all_nodes():
    steps = [step for c in opening_cells(first_cells()) for step in plan(c.run.scenario, 1)]
    aimed = [each.settings.get("targets") for each in (*OPENINGS.values(), *RECIPES.values())]

    assert {describe(step.target)["name"] for step in steps if step.dense} == {"receivers"}
    assert all(Receivers() in targets for targets in filter(None, aimed))


def test_each_opening_gets_one_of_every_second_run_to_itself():
    cells = list(opening_cells(first_cells()))

    unclean, *others = DEFAULT_OPENINGS
    assert openings_of(cells) == [*others[:3], unclean, *others[3:]]
    assert [cell.settings["number"] for cell in cells] == [1, 3, 5, 6, *range(7, 22, 2)]
    for name, cell in list(zip(openings_of(cells), cells, strict=True))[len(TOURS) :]:
        slow = [f for f in cell.run.scenario.schedule.faults if not fault_traits(f).hits_requests]
        listed = (*OPENINGS[name].faults, *OPENINGS[name].optional_faults)
        assert names(slow) - {"upgrade", DELAYS} <= names(listed)
        steps = (step for step in plan(cell.run.scenario, cell.seed) if not step.dense)
        patterns = {step.pattern for step in steps if names([step.fault]) != {DELAYS}}
        assert patterns == names(OPENINGS[name].patterns)


@pytest.mark.parametrize("name", [name for name, each in OPENINGS.items() if each.optional_faults])
def test_the_settings_of_an_opening_exclude_none_of_its_optional_faults(name):
    recipe = OPENINGS[name]
    chosen = recipe.added_to(settings(scenario="search", workload_name=recipe.workloads[0]))

    cluster = configure(chosen.replace(faults=recipe.faults)).cluster

    unmet = [unmet_requirement(fault, cluster) for fault in recipe.optional_faults]
    assert not any(unmet), unmet


def test_an_opening_chooses_its_delays_and_the_settings_that_come_with_its_client():
    cells = first_cells()[:OPENING_RUNS]

    flags = cells[openings_of(cells).index("changing quorum")].settings["flags"]

    assert (flags["client"], flags["split_batches"]) == ("java", "on")
    assert "thread_delay(quorum)" in flags["faults"].split(",")


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("workload", "first", "last"),
    [
        ("transactional", ["old transaction coordinator", "last epochs of Java"], ["last epochs"]),
        ("compacted", ["stalled replication", "old logs", "idle compaction"], []),
        ("share_group", ["old share coordinator"], ["added partitions"]),
        (
            "consumer_group",
            ["old group coordinator", "Java members"],
            ["added partitions", "added partitions with latest"],
        ),
    ],
)
def test_every_workload_has_openings(workload, first, last):
    expected = [*first, "failovers", "upgrade", "failpoints", "requests", *last, None]

    cells = islice(
        search(workload=workload, unclean_election="off").cells(), 0, 2 * len(expected), 2
    )

    assert openings_of(cells) == expected


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("flags", "versions"),
    [
        ({}, ("4.3.1", "4.4.0")),
        ({"kafka": "4.0.0"}, ("3.9.2", "4.0.0")),
        ({"kafka": "3.3.2"}, None),
    ],
)
def test_a_search_upgrades_from_the_previous_series_to_its_own_version(flags, versions):
    runs = scenarios(search(workload="retention", **flags), 5)

    clusters = map(cluster_to_start, runs)

    upgrades = [(each.kafka, each.upgrade_to) for each in clusters if each.upgrade_to]
    assert upgrades == ([versions] if versions else [])


@pytest.mark.parametrize(
    ("kafka", "protocols"),
    [("4.4.0", {"4.4.0", "4.0.2", "3.9.2"}), ("4.0.0", {"4.0.0", "3.9.2"}), ("3.8.1", {"3.8.1"})],
)
def test_clusters_take_turns_with_the_feature_levels_of_earlier_releases(kafka, protocols):
    runs = (sampled({}, n, kafka=kafka) for n in range(6))

    clusters = [scenario_of({**run, "scenario": "search", "kafka": kafka}).cluster for run in runs]

    assert {protocol_of(kafka, dict(each.features)) for each in clusters} == protocols
    assert any(each.has_dynamic_quorum for each in clusters) is (kafka != "3.8.1")


@pytest.mark.parametrize(
    ("given", "left_out"),
    [
        ({}, set()),
        ({"kafka": "2.8.2"}, {"stale_voter"}),
        ({"failed_checks": ("request proxy",)}, {"stale_voter", "lost_responses"}),
    ],
)
def test_a_tour_leaves_out_the_stops_that_are_impossible(given, left_out):
    (scenario,) = scenarios(search(**given), 1)

    assert OPENINGS[TOURS[0]].tour.keys() - {step.pattern for step in plan(scenario, 1)} == left_out


@pytest.mark.parametrize(("kafka", "log_dirs"), [("3.5.2", 1), ("3.7.2", 2)])
def test_the_tour_of_disks_has_two_log_directories_if_the_version_allows_it(kafka, log_dirs):
    cells = list(islice(opening_cells(search(kafka).cells()), 2))

    assert openings_of(cells)[1] == "disks and operations"
    assert cells[1].run.scenario.cluster.log_dirs == log_dirs


@pytest.mark.parametrize("flags", [{"duration": "20s"}, {"hold": "2s-3s"}])
def test_the_users_timing_turns_the_tours_off(flags):
    assert openings_of(islice(search(**flags).cells(), 1))[0] not in (None, *TOURS)


def test_an_opening_keeps_the_users_settings_and_needs_no_kraft():
    cells = list(islice(search("2.6.0", rate="50", unclean_election="off").cells(), 0, 5, 2))

    assert openings_of(cells) == ["old logs", "failovers", "lost ISRs"]
    assert {cell.run.scenario.workload.rate_per_s for cell in cells} == {50}


def test_a_search_with_unclean_election_begins_with_it():
    assert openings_of(islice(search(unclean_election="on").cells(), 1)) == ["unclean elections"]


def test_a_resumed_search_does_not_repeat_an_opening():
    campaign = replace(search(), stored={1: first_cells()[0].settings})

    assert openings_of(islice(campaign.cells(), 3)) == openings_of(first_cells()[:3])


def test_several_workloads_share_the_later_runs_between_openings_and_the_swarm():
    campaign = replace(search(unclean_election="off"), workloads=("send_poll", "transactional"))

    openings = openings_of(islice(campaign.cells(), 8))

    assert {TOURS[0], "old transaction coordinator"} <= set(openings[:4])
    assert openings.count(None) == 4


def has_unclean_election(scenarios):
    return [scenario.contract.unclean_election for scenario in scenarios]


def test_unclean_election_is_on_in_one_of_six_runs_unless_the_user_sets_it():
    is_on = has_unclean_election(cell.run.scenario for cell in first_cells())

    assert {sum(is_on[first : first + 6]) for first in range(len(is_on) - 5)} == {1}
    assert all(has_unclean_election(scenarios(search(unclean_election="on"), 2)))
    assert not any(has_unclean_election(scenarios(search(unclean_election="off"), 3)))


@pytest.mark.parametrize("count", [2, 5, 6])
def test_every_workload_of_a_rotation_gets_its_turn_of_unclean_election(count):
    space = SearchSpace(settings=RunSettings(), kafka="4.4.0", seed=7, workloads="abcdef"[:count])

    numbers = [index for index in range(100) if turn_of(space, index).has_unclean_election]

    assert min(later - earlier for earlier, later in pairwise(numbers)) >= 6
    assert {number % count for number in numbers} == set(range(count))


@pytest.mark.parametrize("count", [1, 2, 5, 6])
def test_every_workload_of_a_rotation_has_every_turn_with_and_without_bursts(count):
    space = SearchSpace(settings=RunSettings(), kafka="4.4.0", seed=7, workloads="abcdef"[:count])

    turns = [turn_of(space, index) for index in range(60 * count)]

    kinds = {
        (t.fixed.workload_name, t.aims, t.is_destructive, t.is_at_full_speed, t.has_bursts)
        for t in turns
    }
    assert len(kinds) == count * 5 * 2


def test_half_of_the_runs_can_cut_a_broker_off_from_its_peers():
    isolations = set(ISOLATIONS)

    cut_off = [
        not isolations.isdisjoint(cell.run.scenario.schedule.faults) for cell in default_cells()
    ]

    assert sum(cut_off) >= len(cut_off) / 2


def test_some_runs_tie_an_outage_to_a_request():
    tied = [
        any(step.pattern == "on_request" for step in plan(cell.run.scenario, cell.seed))
        for cell in default_cells()
    ]

    assert sum(tied) >= len(tied) / 6


def test_the_first_run_cuts_off_the_active_controller_of_three():
    def is_wanted(cell):
        cluster, steps = cell.run.cluster, plan(cell.run.scenario, cell.seed)
        hits = {(describe(step.fault)["name"], describe(step.target)["name"]) for step in steps}
        quorum = voters(brokers=cluster.brokers, controllers=cluster.controllers)
        return len(quorum) == 3 and ("partition", "controller") in hits

    assert is_wanted(first_cells()[0])
