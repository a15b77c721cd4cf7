"""A search: what is drawn, what comes again, and when it is over."""

import json
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Any

import pytest

from faults.scheduling.targets import Controller
from harness.core.schedule import Mix
from harness.core.verdict import Verdict
from harness.journals.verdict import BrokerException
from kafka_chaos.campaigns.search.campaign import Search, SearchSummary
from kafka_chaos.campaigns.search.sampled_settings import BROKER_SAMPLES
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings, Known
from kafka_chaos.campaigns.shared.measurements import Measured
from kafka_chaos.campaigns.shared.pages import render
from kafka_chaos.campaigns.shared.scenario_result import AnomalyCount, ScenarioResult
from kafka_chaos.configuration.setting_text import read_flags
from tests.scenarios import scenario_of
from tests.unit.search_fixture import sampled
from verifiers.verdict.fingerprint import Fingerprint

LOST = {"lost-write": AnomalyCount(count=3, permitted=False)}


def search(workload="send_poll", faults=None, **more):
    flags = {"scenario": "search", "kafka": "3.9.1", "duration": "60s", "workload": workload}
    return Search(
        settings=read_flags({**flags, "faults": faults}), kafka="3.9.1", **{"seed": 7, **more}
    )


def without_openings():
    return search(faults="broker_kill")


def result(settings: Mapping[str, Any], verdict: Verdict = Verdict.VALID) -> ScenarioResult:
    anomalies = LOST if verdict is Verdict.INVALID else {}
    return ScenarioResult(
        settings=settings, verdict=verdict, reasons=(), anomalies=anomalies, run="r", seconds=60.0
    )


def _run(looked: Search, verdicts: Sequence[Verdict]) -> list[ScenarioResult]:
    results: list[ScenarioResult] = []
    for cell, verdict in zip(looked.cells(), verdicts, strict=False):
        results.append(result(cell.settings, verdict))
        looked.results = list(results)
    return results


def test_the_same_seed_searches_the_same_way() -> None:
    first, second = ([c.settings for c in islice(search().cells(), 8)] for _ in range(2))

    assert first == second
    assert len({settings["seed"] for settings in first}) == 8


def _reach(looked: Search, runs: int, names: Callable[[int], Collection[str]]) -> None:
    """Make runs, each of which reaches some situations, judged behind the next run."""
    made: list[ScenarioResult] = []
    for cell in islice(looked.cells(), runs):
        number = int(cell.settings["number"])
        looked.results = list(made)
        made.append(replace(result(cell.settings), situations=dict.fromkeys(names(number), 1)))


def _deals(looked: Search, number: int, fault: str) -> bool:
    return ("fault", fault) in looked._chosen[number].kinds


@pytest.mark.nightly
def test_choices_that_reached_rare_situations_are_preferred() -> None:
    rare, plain = search(seed=8, draws=False), search(seed=8, draws=False)

    _reach(rare, 20, lambda n: {"common", *({f"rare {n}"} if _deals(rare, n, "gc_pause") else ())})
    _reach(plain, 20, lambda _: {"common"})

    rare_without, plain_without = (
        sum(not _deals(looked, n, "gc_pause") for n in range(8, 21)) for looked in (rare, plain)
    )
    assert 2 * rare_without < plain_without < 13


@pytest.mark.nightly
def test_a_plan_that_reached_something_new_comes_once_more_with_other_settings() -> None:
    looked = search()

    _reach(looked, 12, lambda n: {"common", *({f"new {n}"} if n in (8, 10) else ())})

    dealt = looked._chosen
    assert [n for n in range(3, 13) if dealt[n].seed == dealt[n - 2].seed] == [10, 12]
    assert dealt[12].settings != dealt[10].settings


def test_a_plan_with_unclean_election_is_not_repeated():
    looked = search()

    _reach(looked, 9, lambda n: {"common", *({"new"} if n >= 6 else ())})

    dealt = looked._chosen
    assert [n for n in dealt if dealt[n].settings.get("unclean_election")] == [6]
    assert dealt[8].seed != dealt[6].seed


def test_a_resumed_search_generates_the_same_runs() -> None:
    def names(n: int) -> Collection[str]:
        return {"common", f"of {n % 3}", f"since {n // 4}"}

    first, again = search(), search()
    _reach(first, 9, names)
    # All results are known from the beginning, as after a resumption.
    again.results = [
        replace(result({"number": n}), situations=dict.fromkeys(names(n), 1)) for n in range(1, 9)
    ]
    for _ in islice(again.cells(), 9):
        pass

    assert again._chosen == first._chosen


def test_a_situation_is_reported_with_the_patterns_that_led_to_it() -> None:
    reached = [("alone",), ("alone", "relapse"), ()]
    results = [
        replace(
            result({"number": n, "seed": n}),
            situations={"isr-of-one": len(by)},
            reached_by={"isr-of-one": by},
        )
        for n, by in enumerate(reached, start=1)
    ]

    summary = SearchSummary(seed=7, kafka="4.3.1", elapsed_s=60.0, results=results)

    assert summary.patterns == {"isr-of-one": {"alone": 2, "relapse": 1}}
    assert summary.document()["patterns"] == summary.patterns
    text = render("search.md.j2", summary=summary)
    assert "| isr-of-one | 2 | alone ×2 relapse ×1 |" in text


def test_a_finding_is_repeated_with_the_same_settings_and_plan() -> None:
    looked = search(stop_at_first=True)
    cells = looked.cells()
    ran = []
    for verdict in (Verdict.VALID, Verdict.INVALID, Verdict.VALID, Verdict.INVALID, Verdict.VALID):
        cell = next(cells)
        assert not looked.is_over()
        ran.append((cell, result(cell.settings, verdict)))
        looked.results = [judged for _, judged in ran]

    found, *again = [cell for cell, _ in ran[1:]]
    assert [cell.settings.get("again") for cell in again] == [1, 2, 3]
    assert {cell.seed for cell in again} == {found.seed}
    assert {str(cell.settings["flags"]) for cell in again} == {str(found.settings["flags"])}
    # The last repetition is not judged yet while the next run would be made.
    assert next(cells, None) is None


@pytest.mark.parametrize(
    ("anomaly", "kind", "permitted", "over"),
    [
        ("lost-write", "explained", False, True),
        ("lost-write", "explained", True, False),
        ("duplicate", "", False, False),
        ("replica-divergence", "in-sync", False, True),
        ("replica-divergence", "out-of-sync", False, False),
    ],
    ids=["the one that is named", "permitted", "another one", "the kind that is named", "another"],
)
def test_a_search_for_named_anomalies_ends_at_these_and_repeats_nothing(
    anomaly: str, kind: str, *, permitted: bool, over: bool
) -> None:
    looked = search(stop_at=frozenset({"lost-write", "replica-divergence(in-sync)"}))
    cells = looked.cells()
    first = next(cells)
    looked.results = [
        ScenarioResult(
            settings=first.settings,
            verdict=Verdict.INVALID,
            reasons=(),
            anomalies={anomaly: AnomalyCount(count=3, permitted=permitted)},
            fingerprints=() if permitted else (Fingerprint(anomaly=anomaly, kind=kind),),
        )
    ]

    assert looked.is_over() is over
    assert next(cells).settings["number"] == 2


def test_the_summary_says_how_often_it_was_found_again(tmp_path: Path) -> None:
    verdicts = (Verdict.VALID, Verdict.INVALID, Verdict.VALID, Verdict.INVALID, Verdict.VALID)
    results = _run(without_openings(), verdicts)

    summary = SearchSummary(seed=7, kafka="3.9.1", elapsed_s=600, results=results)

    (found,) = summary.found
    assert (found["number"], found["found_again"], found["repeated"]) == (2, 1, 3)
    assert found["forbidden"] == {"lost-write": 3}
    assert summary.verdict is Verdict.INVALID
    assert summary.runs_an_hour == 30
    assert "reproduced in 1 of 3 repetitions" in "\n".join(summary.lines())
    summary.write(tmp_path)
    assert "reproduced in 1 of 3 repetitions" in (tmp_path / "summary.md").read_text()
    assert json.loads((tmp_path / "summary.json").read_text())["runs"][1]["number"] == 2


def test_the_summary_ranks_programming_errors_and_then_rare_exceptions_first(tmp_path):
    def logged(name, **more):
        return BrokerException(
            id=name,
            exception=name,
            frames=("kafka.log.Log.append",),
            count=2,
            nodes=(1,),
            first_s=1.0,
            message="odd",
            **more,
        )

    bug, late = (logged(name, is_programming_error=True) for name in ("bug", "late"))
    by_run = {
        "a": (logged("common"), bug, replace(late, only_in_shutdown=True)),
        "b": (logged("common"), bug, logged("rare")),
    }
    results = [
        replace(result({"number": 1, "seed": 1}), run=run, broker_exceptions=exceptions)
        for run, exceptions in by_run.items()
    ]
    resumed = [ScenarioResult.read(json.loads(json.dumps(each.document()))) for each in results]

    summary = SearchSummary(seed=7, kafka="3.9.1", elapsed_s=600, results=resumed)
    summary.write(tmp_path)

    ranked = json.loads((tmp_path / "summary.json").read_text())["exceptions"]
    assert [each["first"]["id"] for each in ranked] == ["bug", "rare", "common", "late"]
    assert "    bug in Log.append: ×4 in 2 runs, first a" in summary.lines()
    assert (
        "| `rare` | `kafka.log.Log.append` | 1 | 2 | `b` |" in (tmp_path / "summary.md").read_text()
    )


def test_the_summary_says_that_a_finding_was_not_tried_again() -> None:
    results = _run(search(), (Verdict.INVALID,))

    summary = SearchSummary(seed=7, kafka="3.9.1", elapsed_s=600, results=results)

    assert "not repeated" in summary.lines()[1]
    assert "not repeated" in render("search.md.j2", summary=summary)


def test_the_summary_splits_the_time_since_the_resume() -> None:
    results = [
        replace(result({"number": n}), run=f"r{n}", measured=Measured(load_s=60, under_fault_s=30))
        for n in (1, 2, 3)
    ]

    summary = SearchSummary(
        seed=7, kafka="3.9.1", elapsed_s=200, results=results, earlier=frozenset({"r1"})
    )

    assert summary.runs_an_hour == 36
    assert "60% of the time under load, 30% under fault" in summary.lines()[0]
    assert summary.document()["under_load_share"] == 0.6
    nothing = SearchSummary(seed=7, kafka="3.9.1", elapsed_s=9, results=[])
    assert "under load" not in nothing.lines()[0]


@pytest.mark.parametrize(
    ("verdicts", "whole"),
    [
        ([Verdict.VALID, Verdict.UNKNOWN], Verdict.VALID),
        ([Verdict.VALID, Verdict.UNKNOWN, Verdict.UNKNOWN], Verdict.UNKNOWN),
        ([Verdict.UNKNOWN, Verdict.VALID] * 3, Verdict.VALID),
        ([*[Verdict.UNKNOWN] * 2, *[Verdict.VALID] * 5], Verdict.UNKNOWN),
        ([Verdict.UNKNOWN], Verdict.UNKNOWN),
        ([], Verdict.UNKNOWN),
    ],
)
def test_a_search_without_a_finding_is_unknown_if_a_second_attempt_is(
    verdicts: list[Verdict], whole: Verdict
) -> None:
    results = _run(search(), verdicts)

    summary = SearchSummary(seed=7, kafka="k", elapsed_s=1, results=results)

    assert summary.verdict is whole
    is_explained = any("runs lack evidence" in line for line in summary.lines())
    assert is_explained == (whole is Verdict.UNKNOWN and bool(verdicts))


@pytest.mark.parametrize("by_machine", [False, True])
def test_a_run_that_could_not_be_executed_counts_until_its_second_attempt(by_machine):
    results = _run(search(), [Verdict.VALID, Verdict.VALID, Verdict.UNKNOWN, Verdict.VALID])
    results[2] = replace(results[2], run="", by_machine=by_machine)
    summary = SearchSummary(seed=7, kafka="k", elapsed_s=1, results=results)

    assert replace(summary, results=results[:3]).verdict is Verdict.UNKNOWN
    assert summary.verdict is Verdict.VALID


def test_a_second_attempt_has_the_same_plan_and_its_finding_is_repeated():
    looked = search(stop_at_first=True)

    first, second, *again = _run(looked, [Verdict.UNKNOWN, *[Verdict.INVALID] * 9])

    assert second.settings == {**first.settings, "retry": True}
    assert [each.settings for each in again] == [{**second.settings, "again": n} for n in (1, 2, 3)]


def test_runs_share_a_cluster_and_have_settings_of_their_own() -> None:
    looked = without_openings()
    cells = list(islice(looked.cells(), 12))

    topics = {str(cell.run.topics(7)[0].name) for cell in cells}
    clusters = {cell.run.cluster for cell in cells}
    contracts = {str(cell.settings["flags"]["min_isr"]) for cell in cells}
    assert len(topics) == len(cells)
    assert len(clusters) == 4
    assert contracts == {"1", "2"}


@pytest.mark.parametrize("workload", ["send_poll", "consumer_group", "transactional"])
def test_a_repetition_has_the_plan_of_its_run(workload: str) -> None:
    looked = search(workload=workload)
    # A run may hit only coordinators or random brokers, and then its plan names no topic.
    cells = enumerate(looked.cells(), 1)
    topic, first = next(
        (f"run-{n}", cell) for n, cell in cells if f"run-{n}" in cell.run.plan_json(cell.seed)
    )
    assert first.again is not None
    again = first.again(1)

    plans = [cell.run.plan_json(cell.seed) for cell in (first, again)]
    assert f"{topic}-again-1" in plans[1]
    assert plans[1].replace(f"{topic}-again-1", topic) == plans[0]


def test_given_settings_are_not_randomised() -> None:
    flags = {"min_isr": 1, "broker_config": ["log.segment.bytes=70000"]}

    for number in range(30):
        got = sampled(flags, number, kafka="3.9.1")
        assert got["min_isr"] == 1
        assert [p for p in got["broker_config"] if "segment" in p] == flags["broker_config"]


def test_a_property_that_a_version_lacks_is_not_drawn() -> None:
    of_2017, of_today = (
        sampled({}, 0, kafka=kafka)["broker_config"] for kafka in ("0.10.2.2", "4.3.1")
    )

    assert len(of_today) == len(BROKER_SAMPLES)
    assert not any(text.startswith("transaction") for text in of_2017)


@pytest.mark.parametrize(
    ("kafka", "given", "drawn_are"),
    [
        ("4.3.1", {}, {0, 1, 3}),
        ("2.8.2", {}, {None}),
        ("3.9.1", {"metadata": "zookeeper"}, {None}),
        ("4.3.1", {"compose": "compose.yaml"}, {None}),
        ("4.3.1", {"controllers": 3}, {3}),
    ],
)
def test_a_controller_of_its_own_is_drawn_where_brokers_can_be_controllers(
    kafka: str, given: dict[str, Any], drawn_are: set[int | None]
) -> None:
    flags = [sampled(given, number, kafka=kafka) for number in range(20)]

    assert {each.get("controllers") for each in flags} == drawn_are


def test_the_few_clusters_of_a_search_have_every_setting_in_turn() -> None:
    for seed in range(20):
        flags = [sampled({}, number, kafka="4.3.1", stream=str(seed)) for number in range(6)]

        # Combined mode, one isolated controller and three, in any three clusters.
        for three in (flags[:3], flags[3:]):
            assert sorted(each["controllers"] for each in three) == [0, 1, 3]
        buffers = [
            dict(p.split("=") for p in each["broker_config"])["offsets.load.buffer.size"]
            for each in flags
        ]
        assert all(len({*two}) == 2 for two in (buffers[:2], buffers[2:4], buffers[4:]))
    controllers = {
        tuple(
            sampled({}, number, kafka="4.3.1", stream=str(seed))["controllers"]
            for number in range(3)
        )
        for seed in range(20)
    }
    assert len(controllers) == 6


@pytest.mark.parametrize("kafka", ["0.10.2.2", "2.8.2", "4.3.1"])
def test_every_random_combination_can_run(kafka: str) -> None:
    flags = {"scenario": "search", "kafka": kafka}

    for number in range(40):
        given = sampled(flags, number, kafka=kafka)
        scenario = scenario_of(given)
        assert scenario.contract.min_isr <= scenario.contract.replication_factor
        segment_bytes = int(dict(scenario.cluster.config)["log.segment.bytes"])
        assert scenario.contract.batch_size_bytes < segment_bytes


def test_without_draws_runs_differ_in_their_seeds_alone() -> None:
    cells = list(islice(search(draws=False).cells(), 4))

    assert len({str(cell.settings["flags"]) for cell in cells}) == 1
    assert len({cell.seed for cell in cells}) == 4


def test_samples_that_contradict_given_settings_are_dropped() -> None:
    # A thousand records a second, two milliseconds each, are more than two members can process.
    looked = search("consumer_group")

    cells = list(islice(looked.cells(), 6))

    assert len(cells) == 6


@pytest.mark.parametrize(("controllers", "there"), [(0, True), (1, False)])
def test_a_controller_without_a_log_gets_no_data_faults(controllers: int, there: bool) -> None:
    scenario = scenario_of({"scenario": "search", "kafka": "3.9.1", "controllers": controllers})
    plain = scenario_of({"scenario": "mixed", "kafka": "3.9.1", "controllers": controllers})

    assert isinstance(scenario.schedule, Mix)
    assert isinstance(plain.schedule, Mix)
    assert (Controller() in scenario.schedule.targets) is there
    # What can be done to any process is done to a controller too.
    assert Controller() in plain.schedule.targets


def test_only_the_first_run_with_a_kind_of_violation_is_repeated():
    results = _run(without_openings(), [Verdict.INVALID] * 6)

    assert [each.settings["number"] for each in results] == [1, 1, 1, 1, 2, 3]


def test_a_repetition_with_another_violation_does_not_reproduce_a_finding():
    first, same, other = _run(without_openings(), [Verdict.INVALID] * 3)
    other = replace(other, anomalies={"duplicate": AnomalyCount(count=1, permitted=False)})

    found, _ = SearchSummary(seed=7, kafka="3.9.1", elapsed_s=1, results=[first, same, other]).found

    assert (found["found_again"], found["repeated"]) == (1, 2)


def exits(*failures):
    """Return a run and its repetitions, in each of which a broker exits with that failure."""
    anomalies = {"broker-ended": AnomalyCount(count=1, permitted=False)}
    runs = _run(without_openings(), [Verdict.INVALID] * len(failures))
    exited = Fingerprint(anomaly="broker-ended", kind="exited")
    return [
        replace(run, anomalies=anomalies, fingerprints=(replace(exited, failure=failure),))
        for run, failure in zip(runs, failures, strict=True)
    ]


def test_an_exit_with_another_exception_is_another_finding():
    results = exits("IllegalState", "NullPointer", "IllegalState", "NullPointer")

    first, other = SearchSummary(seed=7, kafka="3.9.1", elapsed_s=1, results=results).found

    assert (first["found_again"], first["repeated"]) == (1, 3)
    assert other["repetition"] == 1


def test_the_summary_names_the_exception_of_each_finding():
    results = exits("IllegalState", "NullPointer")

    summary = SearchSummary(seed=7, kafka="3.9.1", elapsed_s=1, results=results)

    assert [entry["failures"] for entry in summary.found] == [["IllegalState"], ["NullPointer"]]
    assert "    NullPointer" in summary.lines()
    assert "  - `NullPointer`\n" in render("search.md.j2", summary=summary)


def test_a_crash_does_not_reproduce_an_exit():
    first, again = exits("no logged error", "no logged error")
    crash = replace(again, fingerprints=(replace(again.fingerprints[0], kind="crashed"),))

    found = SearchSummary(seed=7, kafka="3.9.1", elapsed_s=1, results=[first, crash]).found

    assert found[0]["found_again"] == 0


@pytest.mark.parametrize(("second", "repeated"), [("IllegalState", {1}), ("NullPointer", {1, 2})])
def test_a_run_is_repeated_if_its_exception_is_new(second, repeated):
    by_number = dict(enumerate(exits("IllegalState", second), start=1))
    looked, results = without_openings(), []
    for cell in islice(looked.cells(), 12):
        like = by_number.get(cell.settings["number"], result(cell.settings))
        results.append(replace(like, settings=cell.settings))
        looked.results = list(results)

    assert {each.settings["number"] for each in results if "again" in each.settings} == repeated


@pytest.mark.parametrize(("again", "new"), [("IllegalState", 0), ("NullPointer", 1)])
def test_a_known_run_counts_as_new_if_its_repetition_has_a_new_finding(again, new):
    results = exits("IllegalState", again)
    known = AcceptedFindings(entries=(Known(fingerprint=results[0].fingerprints[0].id, why="x"),))

    summary = SearchSummary(seed=7, kafka="3.9.1", elapsed_s=1, results=results, known=known)

    assert (summary.outcomes.known, summary.outcomes.new) == (1 - new, new)


def test_a_violation_that_only_repetitions_have_is_listed_once():
    first, same, *others = _run(without_openings(), [Verdict.INVALID] * 4)
    anomalies = {**LOST, "duplicate": AnomalyCount(count=1, permitted=False)}
    results = [first, same, *(replace(each, anomalies=anomalies) for each in others)]

    summary = SearchSummary(seed=7, kafka="3.9.1", elapsed_s=1, results=results)

    assert [(each["repetition"], each["new"]) for each in summary.found] == [
        (None, ["lost-write"]),
        (2, ["duplicate", "lost-write"]),
    ]
    (line,) = (each for each in summary.lines() if "duplicate ×1" in each)
    assert "first seen in a repetition" in line


@pytest.mark.parametrize(
    ("acked", "is_over"), [((0, 0, 0), False), ((0, 0, 0, 0), True), ((0, 9, 0, 0, 0), False)]
)
def test_a_search_ends_if_no_run_gets_as_far_as_its_load(acked, is_over):
    looked = search()
    looked.results = [replace(result({}, Verdict.UNKNOWN), acked=count) for count in acked]

    assert looked.is_over() is is_over
