"""A fault that cannot be injected and changed nothing is skipped; any other must be healed."""

import json
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from itertools import islice
from types import SimpleNamespace

import pytest

from faults.cpu_limit import CpuLimit
from faults.response_drop import ResponseDrop
from harness.cluster.container_agent import ContainerAgent
from harness.core.errors import HealFailed, NotInjected
from harness.core.fault import FaultTraits, describe
from harness.core.schedule import scheduled_faults
from harness.core.verdict import Verdict
from harness.journals.fault_table import FaultJournal
from harness.journals.faults import by_decision, read_faults
from harness.journals.run_dir import RunDir, read_lines
from harness.run.injector import Header, Injector
from harness.run.preparation import prepare_faults
from kafka_chaos import Chaos
from kafka_chaos.campaigns.search.campaign import Search
from kafka_chaos.campaigns.search.summary import SearchSummary
from kafka_chaos.campaigns.shared.measurements import FaultCounts, Measured
from kafka_chaos.campaigns.shared.repetitions import RETRY
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, stored_result
from kafka_chaos.configuration.setting_text import read_flags
from tests.scenarios import scenario_of
from tests.stored_runs import unpack
from tests.unit.fake_cluster import FakeCluster
from tests.unit.fake_engine import FakeObject

DENIED = "The agent cannot mount the cgroups: Permission denied."
UNCHANGED = {"error": DENIED, "unchanged": True}


@contextmanager
def injector_with(folder, *responses):
    """Yield an injector whose agent gives these responses, and then repeats the last."""
    commands, messages, waiting = [], [], list(responses)

    class Container(FakeObject):
        def _answer(self, request):
            commands.append(request.split()[0])
            return json.dumps(waiting.pop(0) if waiting[1:] else waiting[0])

    class Cluster(FakeCluster):
        def ask_agent(self, broker, verb, **arguments):
            return agent.ask(verb, lease=self.lease, **arguments)

        def has_changed_nothing(self):
            return agent.has_changed_nothing(self.lease)

    with (
        closing(ContainerAgent(Container("agent"))) as agent,
        closing(FaultJournal(folder)) as journal,
    ):
        injector = Injector(cluster=Cluster(), journal=journal, report=messages.append)
        yield injector, commands, messages


def inject(injector, fault, victims=1, fault_id="1"):
    header = Header(fault_id=fault_id, fault=fault, target="some", at_s=0.0, hold_s=5.0)
    return injector.inject(header, injector.cluster.brokers[:victims])


def test_a_fault_that_changed_nothing_is_skipped_and_explains_nothing(tmp_path):
    with injector_with(tmp_path, UNCHANGED) as (injector, commands, messages):
        assert inject(injector, CpuLimit()) is None

    assert (commands, injector.active) == (["cpu_limit"], [])
    assert "cpu_limit skipped" in messages[-1]
    assert DENIED in messages[-1]
    assert ",skipped," in (tmp_path / "faults.csv").read_text()
    (fault,) = read_faults(tmp_path)
    assert DENIED in fault.skip_reason
    assert (fault.victims, fault.traits, by_decision([fault])) == (set(), FaultTraits(), [])
    assert not fault.covers(next(read_lines(tmp_path / "faults.jsonl"))["time_ns"])
    entry = fault.verdict_entry(0)
    assert not entry.proven
    assert "skipped" in entry.error


@pytest.mark.parametrize(
    "responses",
    [({"error": DENIED}, UNCHANGED), ({}, UNCHANGED)],
    ids=["the command may have had an effect", "the first victim was hit"],
)
def test_a_fault_that_may_have_changed_something_must_be_healed(tmp_path, responses):
    with injector_with(tmp_path, *responses) as (injector, commands, _), pytest.raises(HealFailed):
        inject(injector, CpuLimit(), victims=2)

    assert commands[-1] == "cpu_unlimit"
    assert read_faults(tmp_path)[0].skip_reason is None


@dataclass(frozen=True)
class Custom:
    knows: bool

    def inject(self, cluster, victims):
        if self.knows:
            raise NotInjected("There is no such tool.")
        cluster.ask_agent(victims[0], "cpu_limit")

    def heal(self, cluster, victims):
        cluster.ask_agent(victims[0], "cpu_unlimit")


def test_a_custom_fault_is_skipped_only_if_it_says_that_it_changed_nothing(tmp_path):
    with injector_with(tmp_path, UNCHANGED) as (injector, _, _):
        inject(injector, Custom(knows=True))
        with pytest.raises(HealFailed):
            inject(injector, Custom(knows=False), fault_id="2")

    reasons = [fault.skip_reason for fault in read_faults(tmp_path)]
    assert reasons == ["There is no such tool.", None]


def test_a_proxy_that_cannot_be_prepared_does_not_end_the_run(tmp_path, monkeypatch):
    monkeypatch.setattr(ResponseDrop, "_ports", lambda _, cluster, nodes: [(nodes[0], 9094)])
    scenario = scenario_of({"faults": "response_drop(api=Produce)"})

    with injector_with(tmp_path, UNCHANGED) as (injector, _, messages):
        progress = SimpleNamespace(say=messages.append)
        context = SimpleNamespace(cluster=injector.cluster, seed=1, progress=progress)
        prepare_faults(scenario, context)
        inject(injector, ResponseDrop(api="Produce"))

    assert "could not be prepared" in messages[0]
    assert DENIED in read_faults(tmp_path)[0].skip_reason


def test_the_result_of_a_run_names_its_skipped_faults(tmp_path):
    folder = unpack("85ad0a0-valid", tmp_path)
    with injector_with(folder, UNCHANGED) as (injector, _, _):
        inject(injector, CpuLimit(), fault_id="99")

    result = stored_result(RunDir(folder))

    assert list(result.skipped) == ["cpu_limit"]
    assert str(result).endswith("skipped cpu_limit")
    assert ScenarioResult.read(result.document()).skipped == result.skipped


def skipping(*names, proven=0):
    counts = {name: FaultCounts(planned=2, proven=proven, felt=0) for name in names}
    return ScenarioResult(
        settings={"number": 1, "seed": 1, "flags": {}},
        verdict=Verdict.UNKNOWN,
        reasons=("why",),
        skipped=dict.fromkeys(names, DENIED),
        measured=Measured(faults=counts),
        run="first",
    )


def chosen_after(result, runs, **flags):
    flags = {"scenario": "search", **flags}
    search = Search(settings=read_flags(flags), kafka="4.4.0", seed=7, results=[result])
    # The UNKNOWN result gets a second attempt with its own faults.
    new = (cell for cell in search.cells() if RETRY not in cell.settings)
    return {
        describe(fault)["name"]
        for cell in islice(new, runs)
        for fault in scheduled_faults(cell.run.scenario.schedule)
    }


def test_a_search_stops_choosing_a_fault_unless_some_run_has_injected_it():
    names = {"broker_pause", "request_hold"}

    assert names <= chosen_after(skipping(*names, proven=1), 6)
    assert names.isdisjoint(chosen_after(skipping(*names), 6))


@pytest.mark.parametrize(
    ("faults", "expected"),
    [("cpu_limit(percent=3),broker_kill", {"broker_kill"}), ("cpu_limit", {"cpu_limit"})],
)
def test_a_search_keeps_the_others_of_the_users_faults(faults, expected):
    assert chosen_after(skipping("cpu_limit"), 1, faults=faults) == expected


def test_the_summary_of_a_search_says_what_was_skipped_and_why(tmp_path):
    first = skipping("disk_slow")
    results = [first, replace(first, settings={**first.settings, "number": 2})]
    summary = SearchSummary(seed=1, kafka="4.4.0", elapsed_s=1.0, results=results)

    summary.write(tmp_path)

    sentence = f"disk_slow was skipped in 2 runs and never injected: {DENIED}"
    assert f"  {sentence}" in summary.lines()
    assert sentence in (tmp_path / "summary.md").read_text()
    assert json.loads((tmp_path / "summary.json").read_text())["skipped"] == [
        {"name": "disk_slow", "runs": 2, "reason": DENIED, "never_injected": True}
    ]
    assert summary.verdict is Verdict.UNKNOWN


def test_a_block_is_not_entered_and_nothing_is_healed_if_a_fault_was_not_injected(tmp_path):
    with injector_with(tmp_path, UNCHANGED) as (injector, commands, _):
        chaos, victim = Chaos(injector.cluster, seed=1), injector.cluster.brokers[0]
        with pytest.raises(NotInjected), chaos(Custom(knows=True), victim):
            pytest.fail("The block was entered.")

    assert commands == []
