"""Run folders of every release open with their verdicts unchanged."""

import json
from dataclasses import replace

import pytest
from typer.testing import CliRunner

from harness.core.app.queries import Queries
from harness.core.errors import UsageError
from harness.core.verdict import Verdict
from harness.journals.run_dir import RunDir
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings
from kafka_chaos.campaigns.shared.scenario_result import stored_result
from kafka_chaos.cli.main import app
from kafka_chaos.cli.verify import verify_paths
from kafka_chaos.configuration.stored_run import repeated
from tests.stored_runs import (
    CHECKLIST,
    DUAL_WRITE,
    DUPLICATE,
    FINGERPRINTS,
    INVARIANT,
    LOST_ORDERS,
    MIRROR,
    NAMES,
    OWN_CLOCK,
    PIPELINE,
    QUERIES,
    unpack,
)

pytestmark = [pytest.mark.core, pytest.mark.usefixtures("spark")]


def _outcome(verdict):
    counts = {name: finding["count"] for name, finding in verdict["anomalies"].items()}
    return verdict["verdict"], counts


def _keys(document, prefix=""):
    """Return the paths of all keys; the elements of a list share one path."""
    if isinstance(document, list):
        return {key for element in document for key in _keys(element, f"{prefix}[]")}
    if not isinstance(document, dict):
        return set()
    paths = {f"{prefix}.{key}": value for key, value in document.items()}
    return set(paths).union(*(_keys(value, path) for path, value in paths.items()))


def _add_skipped_fault(folder):
    journal = folder / "faults.jsonl"
    decided = json.loads(journal.read_text().splitlines()[0]) | {"id": "99"}
    skipped = {
        "id": "99",
        "event": "skipped",
        "time_ns": decided["time_ns"],
        "error": "No cgroups.",
    }
    with journal.open("a") as file:
        file.writelines(f"{json.dumps(line)}\n" for line in (decided, skipped))


def test_stored_runs_keep_their_verdicts_next_to_an_unreadable_one(tmp_path):
    folders = [unpack(name, tmp_path / "runs") for name in NAMES]
    stored = [json.loads((folder / "verdict.json").read_text()) for folder in folders]
    broken = unpack(NAMES[1], tmp_path / "broken")
    (broken / "run.json").write_text('{"contract": {}, "origin_ns": 0, "topics": 5}')
    with_skipped_fault = unpack(NAMES[1], tmp_path / "skipped")
    _add_skipped_fault(with_skipped_fault)

    *results, unreadable, incomplete = verify_paths(
        [*folders, broken, with_skipped_fault], subscribe=False, ww_deps=False, master=None
    )

    assert [verdict["verdict"] for verdict in stored] == ["VALID", "VALID", "INVALID", "VALID"]
    assert [_outcome(result.document) for result in results] == [*map(_outcome, stored)]
    assert [set(result.document["fingerprints"]) for result in results] == [
        FINGERPRINTS[name] for name in NAMES
    ]
    (cause,) = results[2].document["loss_causes"]
    assert (cause["code"], cause["broker"], cause["count"]) == ("last-known-leader", 4, 822)
    assert {reason["code"] for reason in results[2].document["reason_details"]} == {
        "forbidden-anomaly"
    }
    for verdict, result in zip(stored, results, strict=True):
        if verdict["verdict"] == "VALID":
            # Releases listed the group checkers as skipped, although transactions had a group.
            wrong = ("skipped.consume-skip", "skipped.consume-repeat", "skipped.lost-commit")
            kept = {key for key in _keys(verdict) if not key.endswith(wrong)}
            assert kept <= _keys(json.loads(json.dumps(result.document)))
    skipped = results[0].document["adequacy"]["checkers-ran"]["figures"]["skipped"]
    assert skipped["broker-ended"].startswith("not checked")
    assert unreadable.document["verdict"] == "UNKNOWN"
    assert str(broken) in unreadable.document["reasons"][0]
    assert _outcome(incomplete.document) == ("UNKNOWN", _outcome(stored[1])[1])
    (reason,) = incomplete.document["reasons"]
    assert "changed nothing and was skipped. No cgroups." in reason


def test_report_and_compare_open_the_stored_runs(tmp_path):
    folders = [str(unpack(name, tmp_path)) for name in NAMES]

    reports = [CliRunner().invoke(app, ["report", folder]) for folder in folders]
    comparisons = [CliRunner().invoke(app, ["compare", folders[0], new]) for new in folders[1:]]

    for report, verdict in zip(reports, ["✓ VALID", "✓ VALID", "INVALID", "✓ VALID"], strict=True):
        assert verdict in report.output
    for comparison in comparisons:
        assert "1 VALID" in comparison.output


def test_a_stored_dual_write_opens_and_is_now_invalid(tmp_path):
    folder = unpack(DUAL_WRITE, tmp_path)
    stored = json.loads((folder / "verdict.json").read_text())
    assert "✓ VALID" in CliRunner().invoke(app, ["report", str(folder)]).output
    assert repeated(RunDir(folder))[0].workload.app_dump == "python orders.py dump"

    (result,) = verify_paths([folder], subscribe=False, ww_deps=False, master=None)

    verdict = json.loads(json.dumps(result.document))
    counts = verdict["app"]["by_output"]
    assert _outcome(verdict) == ("INVALID", {"app-missing": counts["(dump)"] - counts["invoices"]})
    # That release also exempted the 73 inputs that came out before the program was ready.
    assert counts["(dump)"] == stored["app"]["arrived"] + 73
    assert {reason["code"] for reason in verdict["reason_details"]} == {"forbidden-anomaly"}
    assert _keys(stored) <= _keys(verdict)
    console = " ".join(CliRunner().invoke(app, ["report", str(folder)]).output.split())
    assert "orders never reached 'invoices'." in console
    assert "Each input must reach 'invoices' and the dump" in console


def test_stored_cases_invariants_queries_and_clock_offsets_keep_their_results(tmp_path):
    names = (CHECKLIST, INVARIANT, QUERIES, OWN_CLOCK, DUPLICATE, LOST_ORDERS, PIPELINE, MIRROR)
    folders = [unpack(name, tmp_path) for name in names]
    # A defect of the client counts only if the user has chosen it.
    chosen = RunDir(folders[names.index(DUPLICATE)])
    chosen.update(settings=chosen.meta()["settings"] | {"client": "librdkafka"})
    stored = [json.loads((folder / "verdict.json").read_text()) for folder in folders]

    results = verify_paths(folders, subscribe=False, ww_deps=False, master=None)

    verdicts = [json.loads(json.dumps(result.document)) for result in results]
    assert [*map(_outcome, verdicts)] == [*map(_outcome, stored)]
    assert [*map(_outcome, stored)] == [
        ("INVALID", {"app-missing": 11, "app-duplicate": 114}),
        ("INVALID", {"incomplete-replica": 1, "unsafe-high-watermark": 1}),
        ("INVALID", {"app-result": 1}),
        ("VALID", {"nonmonotonic-send": 59}),
        ("INVALID", {"duplicate": 2, "nonmonotonic-poll": 2}),
        ("INVALID", {"app-missing": 21}),
        ("INVALID", {"app-missing": 27}),
        ("INVALID", {"mirror-checkpoint": 2, "mirror-offset": 38}),
    ]
    assert verdicts[-2]["app"]["stages"] == stored[-2]["app"]["stages"]
    groups, old = verdicts[-1]["mirror"]["groups"], stored[-1]["mirror"]
    assert verdicts[-1]["mirror"] == old | {"groups": groups, "untested": []}
    # A group without checkpoints used to count as one that reads again.
    assert groups["idle"]["untranslated"] > 0
    assert groups["idle"]["read_again"] < old["groups"]["idle"]["read_again"]
    assert groups["ahead"] == old["groups"]["ahead"] | {"untranslated": 0}
    # No event excuses these for a consumer that checks leader epochs, so they have no windows.
    unexcused = {".checked_shares.nonmonotonic-poll", ".checked_shares.poll-skip"}
    for old, new in zip(stored, verdicts, strict=True):
        # A checker that one run of a job needs is not skipped for the other.
        assert {key for key in _keys(old) if ".skipped." not in key} - unexcused <= _keys(new)
        assert set(old["fingerprints"]) == set(new["fingerprints"])
    console = " ".join(CliRunner().invoke(app, ["report", str(folders[0])]).output.split())
    assert "Case kill-before-produce failed: 11 inputs lost" in console
    assert repeated(RunDir(folders[0]))[0].workload.app_input
    assert repeated(RunDir(folders[2]))[0].workload.app_expect
    assert len(repeated(RunDir(folders[-2]))[0].workload.application.stages) == 2
    assert repeated(RunDir(folders[-1]))[0].workload.mirror.release == "3.4.0"


def test_a_known_defect_of_the_runs_own_client_is_unknown(tmp_path):
    folder = unpack(DUPLICATE, tmp_path)

    done = CliRunner().invoke(app, ["verify", str(folder)])

    console, result = " ".join(done.stderr.split()), stored_result(RunDir(folder))
    assert done.exit_code == 3, console
    assert "because of a known defect of the run's own client." in console
    assert "matches finding-8 (duplicate)" in console
    assert (result.reason_codes, result.fingerprints) == (("own-client-defect",), ())
    assert (result.defects, result.undecided) == (["finding-8"], [])
    assert AcceptedFindings().lacks_evidence(result)
    assert AcceptedFindings(builtin=True).verdict(result) is Verdict.VALID
    doubted = replace(result, reasons=(*result.reasons, "A fault was not confirmed."))
    assert AcceptedFindings(builtin=True).verdict(doubted) is Verdict.UNKNOWN


def test_verify_refuses_queries_that_would_miss_the_loss_of_a_stored_run(tmp_path):
    bands = "SELECT DISTINCT cents div 50 FROM {} WHERE cents > 300"
    queries = Queries(expect=bands.format("orders"), actual=bands.format("large"))
    folder = unpack(QUERIES, tmp_path)

    with pytest.raises(UsageError, match="would not notice if one record of 'large' were lost"):
        verify_paths([folder], subscribe=False, ww_deps=False, master=None, queries=queries)


def test_verify_can_leave_out_the_checkers_that_a_stored_run_has_no_evidence_for(tmp_path):
    folder = unpack(NAMES[1], tmp_path)
    RunDir(folder).update(cluster=RunDir(folder).meta()["cluster"] | {"image": "theirs"})

    unknown = CliRunner().invoke(app, ["verify", str(folder), "--json"])
    names = ",".join(json.loads(unknown.stdout)["not_checked"])
    valid = CliRunner().invoke(app, ["verify", str(folder), "--skip", names])

    assert (unknown.exit_code, valid.exit_code) == (3, 0)
    assert "add --skip deadlock." in " ".join(unknown.stderr.split())
    assert "deadlock (left out with --skip)" in " ".join(valid.stderr.split())
