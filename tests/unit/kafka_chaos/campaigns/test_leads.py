"""A search counts the errors that the catalogue lacks, and repeats the faults before them."""

import json
from dataclasses import replace
from itertools import chain, islice

import pytest

from harness.core.deployment.needs import cluster_to_start
from harness.core.fault import brief, describe
from harness.core.verdict import Verdict
from harness.journals.verdict import BrokerException
from harness.run.nemesis import plan, plan_json
from kafka_chaos.campaigns.search.campaign import Search, SearchSummary
from kafka_chaos.campaigns.search.exceptions import ranked_exceptions
from kafka_chaos.campaigns.search.swarm import DESTRUCTIVE, FAMILIES
from kafka_chaos.campaigns.shared.preceding_step import PrecedingStep, preceding_steps
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from kafka_chaos.configuration.descriptions import call
from kafka_chaos.configuration.setting_text import read_flags, write_flags
from tests.scenarios import scenario_of
from tests.spark.run_events import Fault, ns
from verifiers.catalogue.matching import defect_of

BUG = BrokerException(
    id="IllegalStateException-1",
    exception="java.lang.IllegalStateException",
    count=1,
    nodes=(2,),
    frames=(
        "org.apache.kafka.coordinator.common.runtime.CoordinatorRuntime$Listener.lambda$onUpdate",
        "org.apache.kafka.common.utils.Utils.run",
        "kafka.server.ReplicaManager.append",
    ),
    first_s=30.0,
    message="odd",
    is_programming_error=True,
)
KNOWN = replace(
    BUG,
    id="NoSuchElementException-1",
    exception="java.util.NoSuchElementException",
    frames=("org.apache.kafka.coordinator.group.ConsumerGroup.lambda$fromClassicGroup",),
)
LINE = replace(BUG, id="ERROR-1", exception="", frames=("kafka.X",), is_programming_error=False)
NEGATIVE = "Failed to run event: Histogram recorded value cannot be negative."
MARKERS = "Received request for api with key 27 (WriteTxnMarkers) and unsupported version 2"
STEP = PrecedingStep(fault="partition", target="coordinator_of", hold_s=8.0)


def search(**flags):
    flags = {"scenario": "search", "kafka": "4.4.0", "workload": "consumer_group", **flags}
    return Search(settings=read_flags(flags), kafka="4.4.0", seed=7)


def result(settings, *logged, step=STEP, kafka="4.4.0"):
    made = ScenarioResult(
        settings=settings,
        verdict=Verdict.VALID,
        reasons=(),
        run=f"r{settings['number']}",
        kafka=kafka,
        broker_exceptions=logged,
        preceding_steps={each.id: step for each in logged if step},
    )
    return ScenarioResult.read(json.loads(json.dumps(made.document())))


def cells_after(campaign, count, *logged, step=STEP):
    """Return the first cells of a search whose first run logs these errors."""
    cells = campaign.cells()
    first = next(cells)
    campaign.results = [result(first.settings, *logged, step=step)]
    return [first, *islice(cells, count - 1)]


def follow_ups(cells):
    purposes = {cell.settings["number"]: cell.settings.get("purpose", "") for cell in cells}
    return {n: each.removeprefix("lead ") for n, each in purposes.items() if each[:5] == "lead "}


def slow_steps(cell):
    return [step for step in plan(cell.run.scenario, cell.seed) if not step.dense]


def test_two_runs_repeat_the_fault_with_delays_on_the_classes_of_the_stack():
    cells = cells_after(search(), 5, BUG)

    assert follow_ups(cells) == {3: BUG.id, 4: BUG.id}
    (delays,) = [step.fault for step in slow_steps(cells[2]) if step.track == "delays"]
    assert delays.names == ("CoordinatorRuntime", "ReplicaManager", "Partition")
    faults = [step for step in slow_steps(cells[2]) if step.track != "delays"]
    assert len(faults) >= 3
    assert {(brief(s.fault), describe(s.target)["name"], s.hold_s) for s in faults} == {
        ("partition", "coordinator_of", 8.0)
    }
    first, again = (cells[n].settings["flags"] for n in (0, 2))
    assert all(first[name] == again[name] for name in ("broker_config", "rate", "dense_faults"))
    assert cells[2].seed != cells[3].seed


def test_leads_take_turns_in_half_of_the_runs_and_a_known_defect_gets_none():
    assert follow_ups(cells_after(search(), 9, LINE, KNOWN, BUG)) == {
        3: BUG.id,
        4: LINE.id,
        7: BUG.id,
    }


def test_the_users_faults_are_not_replaced_by_a_follow_up():
    assert follow_ups(cells_after(search(faults="gc_pause"), 4, BUG)) == {}


def test_a_follow_up_keeps_the_users_timing():
    cell = cells_after(search(hold="2s-2s", duration="40s"), 3, BUG)[2]

    assert {step.hold_s for step in slow_steps(cell) if step.track == "faults"} == {2.0}
    assert (follow_ups([cell]), cell.run.scenario.duration_s) == ({3: BUG.id}, 40)


@pytest.mark.parametrize("step", [None, replace(STEP, fault="of_another_release")])
def test_without_a_fault_to_repeat_the_faults_are_sampled(step):
    cell = cells_after(search(), 3, BUG, step=step)[2]

    assert "thread_delay(only=CoordinatorRuntime+" in cell.settings["flags"]["faults"]


def follow_up_of(flags, step):
    campaign = search(workload="send_poll")
    campaign.stored = {n: {"number": n, "seed": 1, "flags": flags} for n in (1, 2)}
    return cells_after(campaign, 3, BUG, step=step)[2]


@pytest.mark.parametrize("text", sorted(map(brief, {*chain(*FAMILIES), *DESTRUCTIVE})))
def test_every_fault_of_the_swarm_can_be_repeated_from_its_plan(text):
    flags = {
        **write_flags(search(workload="send_poll").settings),
        "brokers": 4,
        "patterns": "alone",
    }
    flags["faults"] = text
    step = plan(scenario_of(flags, topic="run-1"), 1)[0]
    fault, target = call(describe(step.fault)), describe(step.target)["name"]

    cell = follow_up_of(flags, PrecedingStep(fault=fault, target=target, hold_s=step.hold_s))

    assert step.fault in [each.fault for each in slow_steps(cell)]
    assert "run-1" not in cell.run.plan_json(cell.seed)


def test_a_failpoint_that_needs_another_fault_gets_it_again():
    step = replace(STEP, fault="crash_at(isr_change_sent)")

    cell = follow_up_of(write_flags(search(workload="send_poll").settings), step)

    armed, trigger, *_ = (each for each in slow_steps(cell) if each.track == "faults")
    assert (brief(armed.fault), brief(trigger.fault)) == (step.fault, "partition")


@pytest.mark.parametrize("fault", ["broker_kill", "upgrade(to=4.4.0)"])
def test_a_lead_of_an_upgrade_is_followed_up_with_one_upgrade(fault):
    flags = {"scenario": "search", "kafka": "4.3.1", "faults": "broker_kill,upgrade(to=4.4.0)"}

    cell = follow_up_of(flags, PrecedingStep(fault=fault, target="random", hold_s=5.0))

    cluster = cluster_to_start(cell.run.scenario)
    assert (cluster.kafka, cluster.upgrade_to) == ("4.3.1", "4.4.0")
    assert [step.track for step in slow_steps(cell)].count("once") == 1


def test_a_resumed_search_has_the_same_follow_ups():
    settings = [cell.settings for cell in cells_after(search(), 5, BUG)]
    resumed = replace(search(), stored={each["number"]: each for each in settings[:3]})

    assert [cell.settings for cell in cells_after(resumed, 5, BUG)] == settings


@pytest.mark.parametrize(("kafka", "count"), [("4.4.0", "2 leads"), ("3.9.1", "3 leads")])
def test_the_first_line_counts_leads_and_the_verdict_stays(tmp_path, kafka, count):
    again = {"seed": 1, "purpose": f"lead {BUG.id}"}
    results = [
        result({"number": 1, "seed": 1}, BUG, KNOWN, LINE, kafka=kafka),
        result({"number": 3, **again}, BUG),
        result({"number": 4, **again}),
    ]
    summary = SearchSummary(seed=7, kafka=kafka, elapsed_s=600, results=results)

    summary.write(tmp_path)

    console, page = "\n".join(summary.lines()), (tmp_path / "summary.md").read_text()
    for text in (console, page):
        assert f" · {count} · " in text.splitlines()[0]
        assert "logged again in 1 of 2 follow-up runs" in text
        assert ("matches finding-19" in text) is (kafka == "4.4.0")
    assert summary.verdict is Verdict.VALID
    lead = {"id": BUG.id, "follow_ups": ["r3", "r4"], "found_again": 1}
    assert lead in json.loads((tmp_path / "summary.json").read_text())["leads"]


@pytest.mark.parametrize(
    ("first_s", "node", "expected"),
    [(5, 1, None), (21, 1, "partition"), (21, 3, "broker_kill"), (31, 1, "broker_kill")],
)
def test_the_preceding_step_is_a_recent_one_on_the_node_or_else_the_latest(
    tmp_path, first_s, node, expected
):
    steps = [
        {"at_s": 10, "hold_s": 5, "fault": "partition", "target": "leader_of"},
        {"at_s": 18, "hold_s": 5, "fault": "broker_kill", "target": "controller"},
        {"at_s": 20, "hold_s": 2, "fault": "response_drop", "target": "receivers", "dense": True},
    ]
    (tmp_path / "plan.json").write_text(plan_json(scenario_of({"steps": steps}), 1))
    faults = [
        Fault("partition", 10, 15, victims=(1,)),
        Fault("broker_kill", 18, 23, victims=(2,)),
        Fault("response_drop", 20, 22, victims=(1, 2, 3)),
    ]
    lines = [line for number, fault in enumerate(faults, 1) for line in fault.lines(number)]
    (tmp_path / "faults.jsonl").write_text("".join(f"{json.dumps(line)}\n" for line in lines))

    found = preceding_steps(tmp_path, [replace(BUG, first_s=first_s, nodes=(node,))], ns(0))

    assert (found[BUG.id].fault.partition("(")[0] if found else None) == expected


@pytest.mark.parametrize(("kafka", "defect"), [("4.2.0", "KAFKA-20634"), ("4.2.2", "")])
def test_the_stack_of_a_fixed_defect_is_a_lead_on_a_release_with_the_fix(kafka, defect):
    method = "org.apache.kafka.coordinator.SnapshottableCoordinator.updateLastCommittedOffset"

    assert defect_of(replace(BUG, frames=(method,)), kafka) == defect
    assert defect_of(BUG, kafka) == ""


@pytest.mark.parametrize(
    ("exception", "message", "kafka", "upgrade_to", "defect"),
    [
        ("ArrayIndexOutOfBoundsException", NEGATIVE, "4.1.1", "", "KAFKA-19888"),
        ("ArrayIndexOutOfBoundsException", NEGATIVE, "4.1.2", "", ""),
        ("ArrayIndexOutOfBoundsException", "Index 3", "4.1.1", "", ""),
        ("UnsupportedVersionException", MARKERS, "4.1.1", "4.2.0", "KAFKA-20322"),
        ("UnsupportedVersionException", MARKERS, "4.1.1", "4.2.1", ""),
        ("UnsupportedVersionException", "key 1 (Fetch)", "4.1.1", "4.2.0", ""),
    ],
)
def test_a_defect_is_recognised_by_its_message_in_either_version_of_an_upgrade(
    exception, message, kafka, upgrade_to, defect
):
    logged = replace(BUG, exception=exception, message=message)

    made = replace(result({"number": 1}, logged, kafka=kafka), upgrade_to=upgrade_to)

    (ranked,) = ranked_exceptions([made])

    assert ranked.defect == defect
