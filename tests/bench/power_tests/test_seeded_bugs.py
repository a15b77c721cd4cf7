"""The seeded bugs of `bench power`: their files, their two sets, and when a trial counts."""

import json
import shutil
import threading
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from harness.core.errors import UsageError
from harness.core.verdict import Verdict
from harness.core.workload import WORKLOADS
from harness.journals.run_dir import RunDir
from kafka_chaos.campaigns.search.campaign import Search
from kafka_chaos.campaigns.search.summary import newly_shown_by
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings
from kafka_chaos.campaigns.shared.scenario_result import AnomalyCount, ScenarioResult
from kafka_chaos.configuration.setting_text import read_flags
from kafka_chaos.configuration.stored_run import repeated
from tests.bench import _power_trial, power
from tests.bench._power_replay import new_anomalies
from tests.bench._power_trial import Wanted, trial_of
from tests.bench._seeded_bugs import SEEDED, SPLIT, draw_split
from tests.documented import ROOT
from tests.patches import build
from tests.patches.edits import read_edits
from tests.scenarios import document_of, scenario_of
from tests.unit.harness.core.test_kafka_patch import write_jar
from verifiers.checks.checker import CHECKERS
from verifiers.oracle.table import rules_for
from verifiers.verdict.fingerprint import Fingerprint

BUG = SEEDED["follower-forgets-sequences"]
HELD_OUT = SPLIT["held-out"][0]


def test_the_recorded_split_is_the_seeded_draw():
    areas = {name: SEEDED[name].area for name in (*SPLIT["tuning"], *SPLIT["held-out"])}

    split = draw_split(areas, SPLIT["seed"])

    assert split == {name: SPLIT[name] for name in ("tuning", "held-out")}
    tuning, held_out = (Counter(map(areas.get, ids)) for ids in split.values())
    assert (tuning.total(), held_out.total()) == (12, 12)
    assert len(tuning) == len(held_out) == 9
    assert all(abs(tuning[area] - held_out[area]) <= 1 for area in tuning)


def test_every_bug_is_a_short_edit_with_real_anomalies():
    for bug in SEEDED.values():
        file = read_edits(bug.affected.edits)
        assert sum(len(edit.code.splitlines()) for edit in file.edits) <= 5
        assert file.bug["guarantee"]
        assert bug.workload in WORKLOADS
        for words in bug.anomalies:
            anomaly, _, kind = words.removesuffix(")").partition("(")
            assert anomaly in CHECKERS
            assert not kind or kind in rules_for(anomaly).kinds


EDIT = 'kafka = "4.4.0"\n[[edit]]\nclass = "A"\n'


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("kafka = ", "Cannot read the edits"),
        ("[[edit]]", "must name its release"),
        ('kafka = "4.4.0"', "has no [[edit]] table"),
        ('kafka = "4.4.0"\n[[edits]]', "unknown key edits"),
        (EDIT + 'method = "m"', "needs exactly one of"),
        (EDIT + 'before = ""', "needs method"),
        (EDIT + 'method = "m"\ncall = "n"', "needs with"),
        (EDIT + 'method = "m"\nafter = ""\nwith = ""', "cannot have with beside after"),
        (EDIT + 'method = "m"\nafter = ""\nmatches = 0', "must be 1 or more"),
    ],
)
def test_a_bad_file_of_edits_is_a_usage_error(tmp_path, capsys, text, message):
    (path := tmp_path / "fix.toml").write_text(text)

    assert build.main([str(path), "--output", str(tmp_path / "fix.jar")]) == UsageError.exit_code
    assert message in " ".join(capsys.readouterr().err.split())


def test_a_changed_edit_starts_a_new_series(tmp_path):
    text = BUG.affected.edits.read_text()
    copy = replace(BUG.affected, edits=tmp_path / BUG.affected.edits.name)
    copy.edits.write_text(f"# A comment.\n{text}")
    assert copy.arguments == BUG.affected.arguments

    copy.edits.write_text(text.replace("return;", "{ return; }"))

    assert copy.arguments != BUG.affected.arguments


def test_a_trial_gives_the_search_only_the_workload():
    words = Wanted(bug=BUG, side="affected", seed=1, budget_s=600).command(Path("/store"))

    jar = Path(words[words.index("--kafka-patch") + 1])
    assert (jar.is_absolute(), jar.name) == (True, BUG.affected.patch)
    assert " ".join(words[3:]) == (
        f"search --kafka 4.4.0 --kafka-patch {jar} --workload send_poll --known builtin "
        "--stop-at derived-state-divergence,duplicate --budget 600s --seed 1 --json --store /store"
    )


@pytest.mark.parametrize(
    ("kinds", "new"),
    [
        (["last-known"], set()),
        (["last-known", "explained"], {"lost-write", "lost-write(explained)"}),
    ],
)
def test_a_known_finding_is_not_new_and_does_not_stop_a_search(kinds, new):
    defects = {"last-known": ("KAFKA-17754",), "explained": ()}
    result = ScenarioResult(
        settings={"number": 1},
        verdict=Verdict.INVALID,
        reasons=(),
        anomalies={"lost-write": AnomalyCount(count=3, permitted=False)},
        fingerprints=tuple(
            Fingerprint(anomaly="lost-write", kind=kind, defects=defects[kind]) for kind in kinds
        ),
    )
    known = AcceptedFindings(builtin=True)
    search = Search(
        settings=read_flags({}), kafka="4.4.0", seed=1, stop_at=frozenset({"lost-write"})
    )

    assert newly_shown_by(result, known) == new
    assert search.is_last(result)
    assert replace(search, known=known).is_last(result) is bool(new)


def verdict_of(verdict, *forbidden, known=()):
    return {
        "run": "replayed",
        "verdict": verdict,
        "situations": {},
        "anomalies": {
            name: {"forbidden_kinds": ["log"], "forbidden_count": 2} for name in forbidden
        },
        "known_defects": [{"anomaly": name, "kind": "log"} for name in known],
    }


def test_a_replay_separates_the_bug_from_other_findings_and_ignores_known_ones():
    verdict = verdict_of("INVALID", "duplicate", "phantom", "G1a", known=["G1a"])

    assert new_anomalies(verdict, BUG) == ({"duplicate": 2}, {"phantom": 2})


class Bench:
    """`bench power` whose searches find the bug after a minute, and whose replays are scripted."""

    def __init__(self, monkeypatch, store, capsys):
        self.store, self._capsys = store, capsys
        self.searched, self.replayed, self.verdicts = [], [], []
        self.is_new = True
        self.scenario = scenario_of({"kafka_patch": write_jar(store / "bug.jar")})
        monkeypatch.setattr(power, "search", self._search)
        monkeypatch.setattr(_power_trial, "run_search", self._replay)
        monkeypatch.setattr(_power_trial, "_new_folder", self._new_folder)

    def _new_folder(self, wanted, store):
        (folder := store / f"replay-{len(self.replayed)}").mkdir()
        return folder

    def _search(self, wanted, store, stop):
        self.searched.append(wanted.bug.id)
        folder = f"search-{len(self.searched)}"
        run = RunDir.create(store / folder, scenario="mixed", seed=5)
        settings = document_of(self.scenario)
        run.update(scenario="mixed", seed=5, settings=settings)
        shown = wanted.bug.anomalies[0]
        found = {
            "run": run.name,
            "forbidden": {shown.partition("(")[0]: 1},
            "shown": [shown],
            "new": [shown] * self.is_new,
        }
        document = {
            "found": [found],
            "runs": [{"verdict": "INVALID"}],
            "situations": {},
            "elapsed_s": 70,
        }
        return trial_of(wanted, document, judged_s=lambda _: 60.0, folder=folder)

    def _replay(self, command, log, stop: threading.Event):
        self.replayed.append(repeated(RunDir.open(Path(command[command.index("--again") + 1]))))
        verdict = self.verdicts.pop(0)
        if verdict is None:
            return 130, ""
        return Verdict[verdict["verdict"]].exit_code, json.dumps(verdict)

    def __call__(self, *words):
        code = power.run_trials([*words, "--json", "--store", str(self.store)])
        return code, json.loads(self._capsys.readouterr().out)["bugs"]


@pytest.fixture
def bench(monkeypatch, tmp_path, capsys):
    return Bench(monkeypatch, tmp_path, capsys)


@pytest.mark.parametrize(
    ("replay", "found", "code"),
    [
        (verdict_of("VALID"), 1, 0),
        (verdict_of("INVALID", "duplicate", known=["duplicate"]), 1, 0),
        (verdict_of("INVALID", "phantom"), 1, 1),
        (verdict_of("INVALID", "duplicate"), 0, 1),
        (verdict_of("UNKNOWN"), 0, 1),
    ],
    ids=["clean", "a known defect", "another finding", "also on the release", "inconclusive"],
)
def test_a_detection_counts_only_if_the_release_does_not_show_it(bench, replay, found, code):
    bench.verdicts = [replay]

    exit_code, (figures,) = bench("--bug", BUG.id)

    assert (figures["found"], figures["goes"], exit_code) == (found, 1, code)
    unpatched = replace(
        bench.scenario.cluster, kafka="4.4.0", kafka_patch=None, kafka_patch_sha512=None
    )
    assert bench.replayed == [(replace(bench.scenario, cluster=unpatched), 5)]


def test_a_finding_that_is_not_new_does_not_count(bench):
    bench.is_new = False

    _, (figures,) = bench("--bug", BUG.id)

    assert (figures["found"], bench.replayed) == (0, [])


@pytest.mark.parametrize("first", [None, verdict_of("UNKNOWN")], ids=["interrupted", "unknown"])
def test_resuming_repeats_only_the_replay(bench, first):
    bench.verdicts = [first, verdict_of("VALID")]
    assert bench("--bug", BUG.id)[1][0]["unreplayed"]

    results = [bench("--bug", BUG.id, "--resume") for _ in range(2)]

    assert [(code, bugs[0]["found"]) for code, bugs in results] == [(0, 1)] * 2
    assert (len(bench.searched), len(bench.replayed)) == (1, 2)


@pytest.fixture
def page(tmp_path):
    return Path(shutil.copy(ROOT / "docs/results/power.md", tmp_path))


def test_the_page_has_no_result_until_the_replays_decide(bench, page):
    _, (figures,) = bench("--bug", BUG.id, "--fixed-trials", "0", "--page", str(page))

    assert (figures["found"], bench.replayed) == (0, [])
    assert "The tuning set has no confirmed result." in page.read_text()

    bench.verdicts = [verdict_of("INVALID", "duplicate")]
    bench("--bug", BUG.id, "--resume", "--page", str(page))

    assert "found 0 of 1 bugs of the tuning set" in page.read_text()


def test_the_bugs_of_the_second_set_get_one_trial(bench, page):
    bench.verdicts = [verdict_of("VALID")] * 12
    bench("--set", "held-out", "--bug", HELD_OUT)

    code, _ = bench("--set", "second", "--seed", "2", "--page", str(page))

    assert (code, bench.searched) == (0, SPLIT["held-out"])
    assert "found 12 of 12 bugs of the second set within 10 minutes" in page.read_text()


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("--bug", HELD_OUT), "add --set second"),
        (("--bug", BUG.id, HELD_OUT), "is in the set second, not tuning"),
        (("--set", "held-out", "--trials", "2"), "gets one trial"),
        (("--set", "held-out", "--without", "successor"), "gets one trial"),
    ],
)
def test_a_held_out_bug_is_not_run_by_accident(bench, words, message):
    with pytest.raises(UsageError, match=message):
        bench(*words)

    assert not bench.searched
