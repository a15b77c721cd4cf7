"""Each known defect matches its own evidence, and no near miss of it."""

import json
import re
import shutil
import signal
import subprocess
import sys
from dataclasses import asdict, replace
from itertools import count
from pathlib import Path
from types import SimpleNamespace

import pytest
from pyarrow.fs import LocalFileSystem

from harness.core.verdict import Verdict
from harness.journals.verdict import AnomalyFinding, DefectMatch, VerifiedFault
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings
from kafka_chaos.cli.known_file import known_findings
from tests.documented import ROOT
from tests.unit.campaign_commands import run_until_interrupted
from tests.unit.campaign_fixture import any_version, machine, report
from tests.unit.catalogue_cases import CASES, DUPLICATE, EXPIRED, G1A, SENT
from tests.unit.catalogue_fixture import build, violation
from verifiers.catalogue.datasets import read_violations
from verifiers.catalogue.matching import DEFECTS, with_defects
from verifiers.checks.execution import _summary
from verifiers.run_folder.client_logs import crashed_in_library_thread
from verifiers.run_folder.large_files import LargeFiles
from verifiers.spark import storage
from verifiers.verdict.fingerprint import Fingerprint, _cause_keys

__all__ = ["any_version", "machine"]

EXAMPLE = violation(at_s=10)
RUNNER = SimpleNamespace(
    seed=1, run=SimpleNamespace(name="mixed", cluster=SimpleNamespace(kafka="4.4.0"))
)


@pytest.fixture
def matches(tmp_path):
    """Return the ids of the defects that explain a case's own anomaly."""
    numbers = count()

    def match(case):
        found = with_defects(*build(case, tmp_path / str(next(numbers)))).known_defects
        return [each.id for each in found if each.anomaly == case.anomaly.partition("(")[0]]

    return match


@pytest.mark.parametrize(("name", "case", "near_misses"), CASES, ids=[case[0] for case in CASES])
def test_a_defect_matches_its_evidence_and_no_near_miss(matches, name, case, near_misses):
    assert matches(case) == [name]
    assert near_misses
    for changes in near_misses:
        assert matches(replace(case, **changes)) == [], changes


def test_every_defect_that_can_match_has_a_case():
    assert {name for name, defect in DEFECTS.items() if defect.signs} == {c[0] for c in CASES}


def test_one_violation_without_the_evidence_keeps_the_finding_new(matches):
    explained = tuple(violation(offset, **SENT) for offset in range(100))
    other_producer = violation(5000, process=3, **SENT)

    assert matches(replace(G1A, violations=explained)) == ["KAFKA-17754"]
    assert matches(replace(G1A, violations=(*explained, other_producer))) == []


def test_violations_that_the_folder_lacks_match_nothing(tmp_path):
    verdict, events = build(G1A, tmp_path)
    more = replace(verdict.anomalies["G1a"], count=2, kinds={"read_committed": 2})

    assert with_defects(replace(verdict, anomalies={"G1a": more}), events).known_defects == ()
    shutil.rmtree(tmp_path / "anomalies")
    assert with_defects(verdict, events).known_defects == ()


def test_violations_are_read_as_they_were_written(tmp_path):
    verdict, _ = build(G1A, tmp_path)

    assert list(read_violations(tmp_path, "G1a", "read_committed")) == [
        *verdict.anomalies["G1a"].examples
    ]
    assert list(read_violations(tmp_path, "G1a", "")) == []


def test_a_run_on_remote_storage_is_matched_there(tmp_path, monkeypatch):
    fetched, home = tmp_path / "fetched", tmp_path / "home"
    verdict, events = build(replace(DUPLICATE, failed=EXPIRED), fetched)
    home.mkdir()
    for dataset in ("anomalies", "history", "replicas"):
        shutil.move(fetched / dataset, home)
    monkeypatch.setattr(storage, "_filesystem", lambda *_: LocalFileSystem())
    LargeFiles(folder=fetched, home=f"hdfs://store{home}", sizes_bytes={}).note()

    assert [each.id for each in with_defects(verdict, events).known_defects] == ["librdkafka-4953"]


def test_every_finding_has_a_page_with_the_title_that_the_index_gives_it():
    index = (ROOT / "docs/results/findings.md").read_text()
    rows = re.findall(r"^\| (\d+) \| \[(.*)\]\(findings/(.*?)\) \|", index, re.MULTILINE)
    rows.sort(key=lambda row: int(row[0]))
    pages = sorted(ROOT.glob("docs/results/findings/*.md"))

    assert [int(row[0]) for row in rows] == sorted(d.finding for d in DEFECTS.values() if d.finding)
    assert [(page.read_text().splitlines()[0], page.name) for page in pages] == [
        (f"# {number}. {title}", name) for number, title, name in rows
    ]


def test_the_index_names_the_findings_that_never_match():
    text = (ROOT / "docs/results/findings.md").read_text()
    (sentences,) = re.findall(r"^Findings 12,.*?the workloads handle", text, re.MULTILINE | re.S)

    assert sorted(map(int, re.findall(r"\d+", sentences))) == sorted(
        d.finding for d in DEFECTS.values() if d.finding and not d.signs
    )


def test_the_evidence_of_every_defect_that_can_match_is_documented():
    text = (ROOT / "docs/results/findings.md").read_text()
    rows = text.partition("| entry | evidence for each violation |")[2].partition("\n\n")[0]
    listed = {name for row in re.findall(r"^\| (.+?) \|", rows, re.M) for name in row.split(", ")}

    assert {str(d.finding or d.id) for d in DEFECTS.values() if d.signs} <= listed


def late_end_txn(runner):
    if runner.run.name == "leader_cut_and_kill":
        return report(runner, lost_write=(5, True))
    match = DefectMatch(id="KAFKA-17754", title="", link="", advice="", anomaly="G1a", kind="")
    found = report(runner, Verdict.INVALID, reasons=("G1a was found 3 times: …",), G1a=(3, False))
    return replace(found, known_defects=(match,))


@pytest.mark.usefixtures("any_version")
@pytest.mark.parametrize("command", ["search", "nightly"])
@pytest.mark.parametrize(("flags", "code"), [((), 1), (("--known", "builtin"), 0)])
def test_known_builtin_keeps_a_match_from_deciding_the_exit_code(
    invoke, machine, monkeypatch, command, flags, code
):
    machine.report = late_end_txn
    fits = "kafka_chaos.campaigns.shared.budget.Budget.fits_another_run"
    monkeypatch.setattr(fits, lambda *_, **__: len(machine.runners) < 5)
    without_openings = ("--faults", "broker_kill") if command == "search" else ()

    status, out, err = invoke(command, "--seed", "7", "--json", *flags, *without_openings)

    runs = json.loads(out)["runs"]
    assert status == code, err
    assert "INVALID: G1a ×3 (forbidden) · matches KAFKA-17754" in err
    assert runs[-1]["verdict"] == "INVALID"
    assert any("again" in run for run in runs) is (code == 1)


@pytest.mark.usefixtures("any_version")
def test_a_finding_without_a_match_stays_new(invoke, machine):
    flags = ("--known", "builtin", "--faults", "broker_kill", "--json")

    out, _ = run_until_interrupted(invoke, machine, "search", *flags)

    assert json.loads(out)["verdict"] == "INVALID"
    assert json.loads(out)["outcomes"] == {"valid": 0, "known": 0, "new": 2, "unknown": 0}


def test_builtin_can_be_an_entry_of_the_file_and_keeps_the_default_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    entry = "- fingerprint: lost-write-9893603c\n  why: Accepted.\n"
    Path("known.yaml").write_text(entry)
    Path("own.yaml").write_text(f"- builtin\n{entry}")

    assert not known_findings(None).builtin
    for path in ("builtin", "own.yaml"):
        findings = known_findings(Path(path))
        assert (findings.builtin, len(findings.entries)) == (True, 1)


def test_a_match_in_a_control_is_never_known():
    fingerprint = Fingerprint(anomaly="G1a", defects=("KAFKA-17754",))
    known = AcceptedFindings(builtin=True)

    assert known.of(fingerprint, kafka="4.4.0").link.endswith("KAFKA-17754")
    assert known.of(replace(fingerprint, control="leader_cut_and_kill"), kafka="4.4.0") is None


def test_a_frequent_kind_leaves_examples_of_a_rare_one_to_match():
    def rows(kind, offsets):
        shared = {"anomaly": "G1a", "kind": kind, "count": len(offsets)}
        shared |= {"from_ns": None, "to_ns": None}
        return [asdict(EXAMPLE) | shared | {"offset": offset} for offset in offsets]

    summary = _summary(rows("read_uncommitted", range(32)) + rows("read_committed", (90, 91)))

    assert [each.offset for each in summary.examples["G1a"]] == [*range(32), 90, 91]


def test_examples_beyond_the_first_32_do_not_change_a_fingerprint():
    faults = tuple(
        VerifiedFault(
            id=name,
            name=name,
            target="",
            victims=(1,),
            injected_at_s=at_s,
            healed_at_s=at_s + 2,
            proven=True,
        )
        for name, at_s in (("broker_kill", 9.0), ("partition", 99.0))
    )

    def causes(*kinds):
        found = AnomalyFinding(count=40, examples=tuple(replace(EXAMPLE, kind=k) for k in kinds))
        return _cause_keys(replace(report(RUNNER), faults=faults), found, "rare", 0)

    assert causes(*["common"] * 32, "rare") == causes(*["common"] * 32) != causes("rare")


@pytest.mark.parametrize(
    ("crash", "expected"),
    [
        ("libc.pthread_create(ctypes.byref(ctypes.c_ulong()), None, 8, None); libc.pause()", True),
        ("ctypes.string_at(0)", False),
    ],
)
def test_a_real_crash_shows_whether_python_had_started_the_thread(tmp_path, crash, expected):
    (tmp_path / "clients").mkdir()
    program = f"import ctypes; libc = ctypes.CDLL(None); {crash}"

    with (tmp_path / "clients/process-2.log").open("w") as log:
        command = [sys.executable, "-X", "faulthandler", "-c", program]
        done = subprocess.run(command, stderr=log, cwd=tmp_path, timeout=60, check=False)

    assert done.returncode == -signal.SIGSEGV
    assert crashed_in_library_thread(tmp_path, 2) is expected
