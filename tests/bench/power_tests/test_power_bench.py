"""The bench `power`: what a search's document says, what goes say together, and what is kept."""

import json
import re
import signal
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import typer

from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import EnvironmentBroken, HealFailed, HistoryUnreadable, UsageError
from harness.core.fault import describe, phrase
from harness.core.schedule import Mix
from harness.core.wait import wait_until
from kafka_chaos.campaigns.search.campaign import Search
from kafka_chaos.cli.main import app
from kafka_chaos.configuration.setting_text import read_flags
from tests.bench import _power_trial, power
from tests.bench._bugs import BUGS, Bug
from tests.bench._goals import exit_code
from tests.bench._power_figures import (
    Contribution,
    Figures,
    Trial,
    contribution_of,
    figures_of,
    goals_of,
    read_trials,
)
from tests.bench._power_page import known_results
from tests.bench._power_trial import Wanted, mix, read_document, trial_of
from tests.documented import ROOT
from verifiers.checks.checker import CHECKERS
from verifiers.oracle.table import rules_for

LOSS = BUGS["kip101-loss"]
OTHER = BUGS["kafka10706"]


def wanted(bug: Bug = LOSS, **more: Any) -> Wanted:
    return Wanted(**{"bug": bug, "side": "affected", "seed": 3, "budget_s": 1200.0, **more})


def run(name: str, verdict: str = "VALID", **more: Any) -> dict[str, Any]:
    return {"run": name, "verdict": verdict, "seconds": 100.0, "anomalies": {}, **more}


def document(*runs: Mapping[str, Any], **forbidden: Mapping[str, int]) -> dict[str, Any]:
    return {
        "runs": list(runs),
        "found": [
            {
                "run": name,
                "forbidden": dict(each),
                "shown": sorted({*each, *(f"{anomaly}(explained)" for anomaly in each)}),
            }
            for name, each in forbidden.items()
        ],
        "situations": {"leader-epoch-bump": 4, "truncation": 1, "log-roll": 0},
        "elapsed_s": 700.0,
    }


def read(said: Mapping[str, Any], asked: Wanted | None = None, **judged_s: float) -> Trial:
    return trial_of(asked or wanted(), said, judged_s=judged_s.get, folder="go")


# -- what a search's document says -----------------------------------------------------------------


def test_the_first_run_with_an_anomaly_of_the_bug_counts() -> None:
    said = document(
        run("a"),
        run("b", "INVALID"),
        run("c", "INVALID"),
        run("d", "UNKNOWN"),
        b={"duplicate": 9},
        c={"lost-write": 3, "duplicate": 1},
    )

    go = read(said, a=100.0, b=200.0, c=310.04, d=400.0)

    assert (go.found, go.seconds, go.run, go.anomalies) == (True, 310.0, "go/c", {"lost-write": 3})
    assert go.others == ({"run": "go/b", "anomalies": {"duplicate": 9}},)
    assert (go.runs, go.known, go.situations) == (4, 3, 2)


def test_another_bug_of_the_version_is_not_the_one_that_is_looked_for() -> None:
    go = read(document(run("b", "INVALID"), b={"duplicate": 9}), b=200.0)

    assert (go.found, go.seconds, go.run) == (False, None, "")


def test_another_kind_of_its_anomaly_is_not_the_one_that_is_looked_for() -> None:
    said = document(run("b", "INVALID"), b={"lost-write": 9})
    said["found"][0]["shown"] = ["lost-write", "lost-write(partly-destroyed)"]

    assert not read(said, b=200.0).found


def test_the_earliest_verdict_counts_in_any_order_of_runs() -> None:
    said = document(run("a"), run("b"), a={"lost-write": 1}, b={"lost-write": 2})

    assert read(said, a=500.0, b=400.0).run == "go/b"


@pytest.mark.parametrize(
    ("judged_s", "seconds"),
    [(300.0, 300.0), (None, 700.0)],
    ids=["the file of the verdict", "the whole search"],
)
def test_the_time_of_a_verdict_comes_from_the_most_exact_source(
    judged_s: float | None, seconds: float
) -> None:
    said = document(run("a"), a={"lost-write": 1})

    assert trial_of(wanted(), said, judged_s=lambda _: judged_s, folder="go").seconds == seconds


@pytest.mark.parametrize("out", ["", "INVALID 3 runs", "[]"])
def test_invalid_output_gives_no_result(out: str) -> None:
    with pytest.raises(HistoryUnreadable):
        read_document(out)


# -- what goes say together ------------------------------------------------------------------------


def go(bug: Bug = LOSS, *, at: float | None = None, side: Any = "affected", **more: Any) -> Trial:
    made = read(document(run("a")), wanted(bug, side=side))
    return replace(made, found=at is not None, seconds=at, **more)


def figures(*times: float | None, fixed: Sequence[Trial] = (), bug: Bug = LOSS) -> Figures:
    return Figures(bug=bug, budget_s=1200.0, affected=[go(bug, at=at) for at in times], fixed=fixed)


@pytest.mark.parametrize(
    ("times", "found", "median"),
    [
        ([60.0, 300.0, 600.0], 3, "5.0"),
        ([60.0, None, 300.0, None, 600.0], 3, "10.0"),
        ([60.0, 300.0, None, None], 2, "≥ 12.5"),
        ([60.0, None, None], 1, "> 20"),
        ([60.0, 1300.0, 1400.0], 1, "> 20"),
        ([], 0, "not measured yet"),
    ],
)
def test_the_median_is_censored_at_the_budget(
    times: list[float | None], found: int, median: str
) -> None:
    assert (figures(*times).found, figures(*times).median_min) == (found, median)


@pytest.mark.parametrize(("at", "budget_s"), [(300.0, 440.0), (1100.0, 1200.0), (None, 1200.0)])
def test_the_fixed_version_has_time_for_the_run_that_found_the_bug(
    at: float | None, budget_s: float
) -> None:
    five_runs = go(at=at, verdicts={"VALID": 4, "INVALID": 1}, elapsed_s=700.0)

    assert Figures(bug=LOSS, budget_s=1200.0, affected=[five_runs]).fixed_budget_s == budget_s


def test_trials_with_other_flags_or_a_smaller_budget_do_not_count() -> None:
    goes = [
        go(at=60.0),
        go(at=60.0, budget_s=1199.0),
        go(at=60.0, settings=("--kafka", "0.10.2.1")),
        go(OTHER, at=60.0),
        go(side="fixed", budget_s=60.0),
    ]

    got = figures_of(LOSS, goes, budget_s=1200.0)

    assert (len(got.affected), len(got.fixed)) == (1, 1)


def test_trials_without_a_pattern_are_counted_apart() -> None:
    without = wanted(without="returned")
    goes = [go(at=60.0), go(settings=without.settings, without="returned")]
    patterns = without.settings[-2:]

    assert figures_of(LOSS, goes, budget_s=1200.0).found == 1
    assert figures_of(LOSS, goes, budget_s=1200.0, patterns=patterns).found == 0
    assert patterns[0] == "--patterns"
    assert "returned" not in patterns[1]
    assert len(patterns[1].split(",")) == len(mix(LOSS)) - 1


def test_contributions_are_compared_over_the_shortest_trial() -> None:
    without = wanted(without="returned")
    shorter, longer = (
        go(settings=without.settings, budget_s=budget_s) for budget_s in (480.0, 600.0)
    )
    goes = [go(at=60.0), go(at=500.0), shorter, longer]

    got = contribution_of("returned", LOSS, goes, patterns=without.settings[-2:])

    assert got is not None
    assert (got.all_patterns.found, len(got.all_patterns.affected)) == (1, 2)
    assert (got.all_but_it.found, len(got.all_but_it.affected)) == (0, 2)
    assert got.all_but_it.budget_s == 480.0
    assert contribution_of("divided", LOSS, goes, patterns=("--patterns", "returned")) is None


def missed(*asked: Figures) -> set[str]:
    goals = goals_of(asked)
    assert exit_code(goals) == any(not goal.is_met for goal in goals)
    return {goal.name.rpartition(", ")[0] for goal in goals if not goal.is_met}


SILENT = [go(side="fixed")]


@pytest.mark.parametrize(
    ("times", "met"),
    [
        ([600.0], True),
        ([601.0], False),
        ([60.0, None], False),
        ([60.0, 60.0, None], True),
        ([None], False),
        ([], False),
    ],
)
def test_a_median_that_is_late_or_not_known_misses_its_goal(
    times: list[float | None], *, met: bool
) -> None:
    assert (not missed(figures(*times, fixed=SILENT))) is met


def test_a_finding_on_the_fixed_version_misses_the_goal() -> None:
    found = figures(60.0, fixed=[*SILENT, go(side="fixed", at=30.0, run="go/a")])

    assert missed(found) == {"kip101-loss, on the fixed version 0.11.0.3"}
    assert found.document()["false_alarms"] == ["go/a"]


@pytest.mark.parametrize("fixed", [[], [go(side="fixed", verdicts={"UNKNOWN": 3})]])
def test_a_fixed_version_of_which_nothing_is_known_misses_the_goal(fixed: list[Trial]) -> None:
    assert missed(figures(60.0, fixed=fixed))


@pytest.mark.parametrize(("quick", "met"), [(8, True), (7, False)])
def test_eight_of_ten_bugs_must_be_found_quickly(quick, met):
    asked = [figures(60.0 if n < quick else None, fixed=SILENT) for n in range(10)]

    assert (not missed(*asked)) is met


def test_no_median_is_null_in_the_document() -> None:
    got = figures(None).document()

    assert (got["median_s"], got["median_min"], got["goes"]) == (None, "> 20", 1)
    assert json.loads(json.dumps(got)) == got


# -- the table of bugs -----------------------------------------------------------------------------


@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_a_bug_counts_as_anomalies_that_there_are(bug: Bug) -> None:
    for words in bug.anomalies:
        anomaly, _, kind = words.removesuffix(")").partition("(")
        assert anomaly in CHECKERS
        assert not kind or kind in rules_for(anomaly).kinds
    assert str(bug.affected) != str(bug.fixed)


@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_a_bug_names_no_fault_and_no_broker_property(bug: Bug) -> None:
    dealt = {"--faults", "--targets", "--patterns", "--hold", "--max-at-once", "--broker-config"}

    assert not dealt & set(bug.flags)


SIDES: list[tuple[Bug, Any]] = [
    (bug, side) for bug in BUGS.values() for side in ("affected", "fixed")
]


@pytest.mark.nightly
@pytest.mark.parametrize(("bug", "side"), SIDES, ids=[f"{bug.id}-{side}" for bug, side in SIDES])
def test_a_search_takes_the_flags_of_a_bug_and_draws_the_rest(bug: Bug, side: Any) -> None:
    looked = searched_by(bug.arguments(side))

    # For one run settings and plans are drawn many times: all of them must be possible.
    cell = next(looked.cells())

    assert cell.run.cluster.kafka == looked.kafka


@pytest.mark.parametrize("bug", [LOSS, BUGS["kafka12890"]], ids=lambda bug: bug.workload)
def test_a_search_without_a_pattern_has_all_others(bug: Bug) -> None:
    dealt = mix(bug)
    for without in dealt:
        looked = searched_by(list(wanted(bug, without=without).settings))

        schedule = looked.make(looked.settings).schedule

        assert isinstance(schedule, Mix)
        left = [phrase(describe(pattern)) for pattern in schedule.patterns]
        assert left == [pattern for name, pattern in dealt.items() if name != without]


def test_clients_are_cut_off_late_only_where_there_is_a_coordinator() -> None:
    assert set(mix(BUGS["kafka5600"])) - set(mix(LOSS)) == {"late"}


@pytest.mark.parametrize("bug", ["kip279", "kafka10706"])
def test_stale_leaders_are_sampled_where_unclean_elections_are_given_or_drawn(bug: str) -> None:
    assert set(mix(BUGS[bug])) - set(mix(LOSS)) == {"stale_leader"}


def test_no_unclean_election_is_drawn_where_the_fixed_version_would_diverge_by_it() -> None:
    assert not BUGS["kip101-divergence"].allows_unclean_election


def searched_by(words: list[str]) -> Search:
    """Return the search that the command line makes of these words."""
    command: Any = typer.main.get_command(app)
    search = command.commands["search"]
    parent = search.context_class(command, **command.context_settings)
    flags = search.make_context("search", words, parent=parent).params
    return Search(
        settings=read_flags({k: v for k, v in flags.items() if v != ()} | {"scenario": "search"}),
        kafka=flags["kafka"] or ClusterSpec().kafka,
        seed=7,
    )


# -- the bench -------------------------------------------------------------------------------------

Searches = list[Wanted]


@pytest.fixture
def searches(monkeypatch: pytest.MonkeyPatch) -> Searches:
    """Replace searches: each finds the bug after as many minutes as its seed, if it is there."""
    made: Searches = []

    def search(asked: Wanted, store: Path, stop: threading.Event) -> Trial:
        made.append(asked)
        found = asked.side == "affected" and asked.seed < 6
        said = document(
            run("a"), **({"a": {asked.bug.anomalies[0].partition("(")[0]: 1}} if found else {})
        )
        return read(said, asked, a=60.0 * asked.seed)

    monkeypatch.setattr(power, "search", search)
    return made


@pytest.fixture
def bench(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Callable[..., Any]:
    def call(*words: str) -> tuple[int, dict[str, Any]]:
        code = power.run_trials([*words, "--json", "--store", str(tmp_path)])
        return code, json.loads(capsys.readouterr().out)

    return call


def test_the_fixed_version_has_the_median_of_the_affected_one_and_the_time_of_a_run(
    searches: Searches, bench: Callable[..., Any]
) -> None:
    code, said = bench("--bug", "kip101-loss", "--budget", "20m", "--fixed-trials", "3")

    assert [(each.side, each.seed, each.budget_s) for each in searches] == [
        *(("affected", seed, 1200.0) for seed in (1, 2, 3)),
        *(("fixed", seed, 120.0 + 700.0) for seed in (1, 2, 3)),
    ]
    assert code == 0
    (figure,) = said["bugs"]
    assert (figure["found"], figure["goes"], figure["median_s"]) == (3, 3, 120.0)
    assert (figure["fixed_goes"], figure["false_alarms"]) == (3, [])


def test_by_default_a_bug_gets_three_trials_of_ten_minutes_and_one_when_fixed(searches, bench):
    bench("--bug", "kip101-loss")

    assert [each.side for each in searches] == [*["affected"] * 3, "fixed"]
    assert {each.budget_s for each in searches} == {600.0}


def test_the_fixed_version_may_be_given_more_time(
    searches: Searches, bench: Callable[..., Any]
) -> None:
    bench("--bug", "kip101-loss", "--trials", "1", "--fixed-budget", "30m")

    assert searches[-1].budget_s == 1800.0


def test_a_bug_that_is_not_found_misses_and_its_fixed_version_gets_the_budget(
    searches: Searches, bench: Callable[..., Any]
) -> None:
    code, _ = bench("--bug", "kip101-loss", "--trials", "1", "--seed", "8", "--budget", "5m")

    assert code == 1
    assert searches[-1].side == "fixed"
    assert searches[-1].budget_s == 300.0


def test_sessions_add_up_and_what_was_measured_is_not_measured_again(
    searches: Searches, bench: Callable[..., Any], tmp_path: Path
) -> None:
    bench("--bug", "kafka17754", "--trials", "2", "--budget", "20m")
    with (tmp_path / "power.jsonl").open("a") as file:
        file.write('{"bug": "kafka1')
    _, said = bench("--bug", "kafka17754", "--trials", "3", "--budget", "20m", "--resume")

    assert [each.seed for each in searches if each.side == "affected"] == [1, 2, 3]
    assert said["bugs"][0]["goes"] == 3
    assert len(read_trials(tmp_path / "power.jsonl")) == len(searches)
    bench("--bug", "kafka17754", "--trials", "1", "--budget", "20m")
    assert [each.seed for each in searches if each.side == "affected"] == [1, 2, 3, 1]


def test_a_trial_with_a_smaller_budget_is_repeated(
    searches: Searches, bench: Callable[..., Any]
) -> None:
    bench("--bug", "kafka17754", "--trials", "1", "--budget", "10m")
    bench("--bug", "kafka17754", "--trials", "1", "--budget", "20m", "--resume")

    assert [each.budget_s for each in searches if each.side == "affected"] == [600.0, 1200.0]


def test_a_pattern_that_is_left_out_is_measured_on_the_affected_version_alone(
    searches: Searches, bench: Callable[..., Any]
) -> None:
    code, said = bench(
        "--bug", "kip101-loss", "--trials", "1", "--without", "returned", "successor"
    )

    assert [(each.side, each.without) for each in searches] == [
        ("affected", "returned"),
        ("affected", "successor"),
    ]
    assert code == 0
    assert [each["pattern"] for each in said["contributions"]] == ["successor", "returned"]
    assert said["contributions"][1]["all_but_it"]["found"] == 1
    assert said["contributions"][1]["all_patterns"]["goes"] == 0
    assert said["bugs"][0]["goes"] == 0


def test_a_pattern_is_left_out_only_where_the_workload_has_it(
    searches: Searches, bench: Callable[..., Any]
) -> None:
    bench("--bug", "kip101-loss", "kafka12890", "--trials", "1", "--without", "late")

    assert [each.bug.id for each in searches] == ["kafka12890"]


def test_an_interrupted_bench_keeps_what_it_has(
    monkeypatch: pytest.MonkeyPatch, searches: Searches, bench: Callable[..., Any]
) -> None:
    whole = power.search

    def search(asked: Wanted, store: Path, stop: threading.Event) -> Trial:
        if asked.seed == 2:
            signal.raise_signal(signal.SIGINT)
            raise _power_trial.Interrupted
        return whole(asked, store, stop)

    monkeypatch.setattr(power, "search", search)

    code, said = bench("--bug", "kip101-loss", "--trials", "3")

    assert code == 130
    assert said["bugs"][0]["goes"] == 1


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (("--bug", "kip102"), "There is no bug kip102"),
        (("--without", "return"), "no pattern return; it uses successor"),
        (("--trials", "-1"), "must be 0 or more"),
        (("--budget", "20"), "is not a duration"),
    ],
)
def test_invalid_arguments_are_rejected_before_the_start(
    searches: Searches, tmp_path: Path, words: Sequence[str], sentence: str
) -> None:
    with pytest.raises(UsageError, match=sentence):
        power.run_trials([*words, "--store", str(tmp_path)])

    assert not searches


# -- one search ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("bug", "needed"),
    [
        ("kip101-loss", ["0.11.0.3"]),
        ("kafka19012", [ClusterSpec().kafka, "java:3.9.2"]),
        ("rdk4844", [ClusterSpec().kafka, "librdkafka:2.13.2"]),
    ],
)
def test_the_image_and_the_client_of_a_search_are_made_before_it(
    monkeypatch: pytest.MonkeyPatch, bug: str, needed: list[str]
) -> None:
    made: list[str] = []
    monkeypatch.setattr(_power_trial, "ensure_agent_image", lambda say: None)
    for maker in ("ensure_broker_image", "ensure_client"):
        monkeypatch.setattr(_power_trial, maker, lambda what, say: made.append(str(what)))

    _power_trial.prepare(wanted(BUGS[bug], side="fixed"))

    assert made == needed


@pytest.fixture
def child(monkeypatch: pytest.MonkeyPatch) -> Callable[[str], None]:
    """Replace the program of a search by another."""
    monkeypatch.setattr(_power_trial, "prepare", lambda wanted: None)

    def runs(program: str) -> None:
        monkeypatch.setattr(
            Wanted, "command", lambda _, store: [sys.executable, "-c", program, str(store)]
        )

    return runs


SEARCHING = """
import json, pathlib, sys
store = pathlib.Path(sys.argv[1])
for name in "abc":
    (store / name / "history").mkdir(parents=True)
    for file in ("run.json", "verdict.json", "history/x"):
        (store / name / file).write_text("{}")
(store / "latest").symlink_to("b")
print(json.dumps(%r))
sys.exit(1)
"""


@pytest.mark.parametrize("side", ["affected", "fixed"])
def test_run_folders_with_a_finding_stay_and_of_the_others_the_verdicts(
    child: Callable[[str], None], tmp_path: Path, side: Any
) -> None:
    said = document(
        run("a"),
        run("b", "INVALID"),
        run("c", "INVALID"),
        b={"lost-write": 3},
        c={"duplicate": 1},
    )
    child(SEARCHING % said)

    made = _power_trial.search(wanted(side=side), tmp_path, threading.Event())

    (folder,) = tmp_path.glob(f"*-kip101-loss-{side}-3")
    assert made.run == f"{folder.name}/b"
    assert made.seconds is not None
    assert 0 <= made.seconds < 60
    assert {path.parent.name for path in folder.glob("*/run.json")} - {"latest"} == set("bc")
    assert {path.parent.name for path in folder.glob("*/verdict.json")} >= set("abc")


@pytest.mark.parametrize(
    ("code", "error"), [(2, UsageError), (4, EnvironmentBroken), (5, HealFailed)]
)
def test_a_failed_search_is_not_a_trial(
    child: Callable[[str], None], tmp_path: Path, code: int, error: type[Exception]
) -> None:
    child(f"import sys; print('no engine', file=sys.stderr); sys.exit({code})")

    with pytest.raises(error, match="no engine"):
        _power_trial.search(wanted(), tmp_path, threading.Event())


def test_a_search_without_a_verified_run_gives_no_result(
    child: Callable[[str], None], tmp_path: Path
) -> None:
    said = document(run("a", "UNKNOWN") | {"run": None})
    child(f"import json, sys; print(json.dumps({said!r})); sys.exit(3)")

    with pytest.raises(EnvironmentBroken, match="does not count"):
        _power_trial.search(wanted(), tmp_path, threading.Event())


def test_an_interrupt_stops_the_search_cleanly(
    child: Callable[[str], None], tmp_path: Path
) -> None:
    healing = """
import pathlib, signal, sys, threading
stop = threading.Event()
signal.signal(signal.SIGINT, lambda *_: stop.set())
pathlib.Path(sys.argv[1], "ready").touch()
stop.wait(30)
pathlib.Path(sys.argv[1], "healed").touch()
sys.exit(130)
"""
    child(healing)
    stop = threading.Event()

    def interrupt() -> None:
        wait_until(lambda: list(tmp_path.glob("*/ready")), timeout_s=30, what="the search to begin")
        stop.set()

    thread = threading.Thread(target=interrupt)
    thread.start()
    with pytest.raises(_power_trial.Interrupted):
        _power_trial.search(wanted(), tmp_path, stop)
    thread.join()

    assert list(tmp_path.glob("*/healed"))


def test_the_command_is_one_that_a_user_would_give() -> None:
    words = wanted(budget_s=90.2).command(Path("/store"))

    assert " ".join(words[1:]) == (
        "-m kafka_chaos search --kafka 0.10.2.2 --workload send_poll --unclean-election off "
        "--stop-at lost-write(explained) --budget 91s --seed 3 --json --store /store"
    )


# -- the page --------------------------------------------------------------------------------------


def every(*measured: Figures) -> list[Figures]:
    there = {each.bug.id: each for each in measured}
    return [
        there.get(bug.id) or Figures(bug=bug, budget_s=1200.0, affected=[]) for bug in BUGS.values()
    ]


def test_the_page_has_a_row_for_every_bug_and_says_what_was_not_measured() -> None:
    text = known_results(every(), [])

    rows = [line for line in text.splitlines() if "not measured yet" in line]
    assert all(any(row.startswith(f"| `{name}` |") for row in rows) for name in BUGS)


def test_the_page_shows_figures_alarms_and_contributions() -> None:
    alarm = go(side="fixed", at=30.0, run="go/a", anomalies={"lost-write": 2})
    measured = figures(60.0, 300.0, None, fixed=[alarm, *SILENT])
    contribution = Contribution(
        pattern="returned", all_patterns=measured, all_but_it=figures(None, None)
    )

    text = known_results(every(measured), [contribution])

    assert "high watermark | 0.10.2.2 | 2 of 3 | 5.0 |" in text
    assert "| 0.11.0.3: 1 of 2 (23 min; 2 runs, 0 UNKNOWN, 0 with other violations) |" in text
    assert "| `kip101-loss` | `returned` | 20 | 0 of 2, > 20 | 2 of 3, 5.0 |" in text


def test_the_page_counts_the_runs_of_a_fixed_version_with_other_violations() -> None:
    first = {"run": "go/a", "anomalies": {"duplicate": 40, "client-gave-up": 2}}
    second = {"run": "go/b", "anomalies": {"client-gave-up": 3}}
    fixed = [go(side="fixed", others=(first,)), go(side="fixed", others=(second,)), *SILENT]

    text = known_results(every(figures(60.0, fixed=fixed)), [])

    assert ": 0 of 3 (35 min; 3 runs, 0 UNKNOWN, 2 with other violations) |" in text


def test_a_page_without_the_markers_is_rejected_and_kept(tmp_path):
    path = tmp_path / "power.md"
    path.write_text("Mine.")

    with pytest.raises(UsageError, match="needs the lines <!-- Generated: known bugs"):
        power.run_trials(["--trials", "0", "--store", str(tmp_path), "--page", str(path)])

    assert path.read_text() == "Mine."


DOCS = ROOT / "docs/results"


def test_the_published_tables_are_generated_from_the_published_trials(tmp_path):
    published = (DOCS / "power.md").read_text(encoding="utf-8")
    path = tmp_path / "power.md"
    emptied, blocks = re.subn(r"(?s)(<!-- Generated.*?-->).*?(<!-- End)", r"\1\2", published)
    path.write_text(emptied, encoding="utf-8")

    for bug_set in ("real", "clients", "known", "second"):
        words = ["--set", bug_set, "--trials", "0", "--store", str(DOCS), "--page", str(path)]
        power.run_trials(words)

    assert (blocks, path.read_text(encoding="utf-8")) == (4, published)


@pytest.mark.parametrize("bug", BUGS)
def test_the_published_trials_of_a_bug_are_one_series(bug):
    trials = [
        trial
        for trial in read_trials(DOCS / "power.jsonl")
        if trial.bug == bug and not trial.without
    ]

    assert len({(trial.side, trial.seed) for trial in trials}) == len(trials)
    assert {trial.commit for trial in trials} <= {read_trials(DOCS / "power.jsonl")[0].commit}
