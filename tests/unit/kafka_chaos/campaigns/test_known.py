"""Known findings: reported, and without a say in what a night ends with; controls never."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import date
from pathlib import Path

import pytest

from harness.core.errors import UsageError
from harness.core.verdict import Verdict
from harness.journals.reasons import ReasonCode
from harness.run.runner import Runner
from kafka_chaos.campaigns.nightly.campaign import Night, NightSummary, run_nightly
from kafka_chaos.campaigns.nightly.finding_history import findings_of
from kafka_chaos.campaigns.nightly.known_findings import Known, KnownFindings
from kafka_chaos.campaigns.nightly.run_log import CONTROL, NightRun
from kafka_chaos.campaigns.shared.campaign import Session
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from kafka_chaos.cli.known_file import known_findings
from tests.unit.campaign_fixture import Machine, machine, report
from verifiers.verdict.fingerprint import Fingerprint

__all__ = ["machine"]

LOSS = Fingerprint(anomaly="lost-write", workload="send_poll", explained_by="power_loss")
OTHER = Fingerprint(anomaly="duplicate", workload="send_poll", explained_by="gc_pause")
TODAY = date(2026, 11, 24)
TONIGHT = "20261124T010000-nightly-7"


def result(
    *found: Fingerprint, kafka: str = "4.0.0", run: str = "r", reasons: int | None = None
) -> ScenarioResult:
    return ScenarioResult(
        reason_codes=(ReasonCode.FORBIDDEN_ANOMALY,) * len(found),
        settings={"scenario": "mixed", "acks": "all", "min_isr": 2, "seed": 3, "workload": None},
        verdict=Verdict.INVALID if found else Verdict.VALID,
        reasons=tuple("because" for _ in range(len(found) if reasons is None else reasons)),
        fingerprints=found,
        kafka=kafka,
        run=run,
        seconds=61.0,
    )


CONTROLLED = replace(
    result(run="c"),
    settings={"scenario": CONTROL, "acks": "1", "min_isr": 2, "seed": 1, "workload": None},
)


def known(*, versions: tuple[str, ...] = (), until: date | None = None) -> KnownFindings:
    entry = Known(
        fingerprint=LOSS.id, why="The last replica standing.", versions=versions, until=until
    )
    return KnownFindings(entries=(entry,), today=TODAY)


def night(
    *results: ScenarioResult, findings: KnownFindings, before: Sequence[NightRun] = ()
) -> NightSummary:
    versions = dict.fromkeys(each.kafka for each in results)
    controls = [replace(CONTROLLED, kafka=kafka) for kafka in versions]
    return NightSummary(
        seed=7,
        budget_s=60,
        results=[*controls, *results],
        name=TONIGHT,
        known=findings,
        before=before,
    )


def nights_before(count: int, *found: Fingerprint, kafka: str = "4.0.0") -> list[NightRun]:
    return [
        NightRun(night=f"202611{day:02}T010000-nightly-7", result=result(*found, kafka=kafka))
        for day in range(1, count + 1)
    ]


# -- what decides ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("ran", "findings", "verdict"),
    [
        (result(LOSS), known(), Verdict.VALID),
        (result(LOSS), KnownFindings(today=TODAY), Verdict.INVALID),
        (result(LOSS, OTHER), known(), Verdict.INVALID),
        (result(LOSS, reasons=2), known(), Verdict.UNKNOWN),
        (result(LOSS, kafka="3.9.1"), known(versions=("3.9",)), Verdict.VALID),
        (result(LOSS, kafka="4.1.0"), known(versions=("<4.1",)), Verdict.INVALID),
        (result(LOSS), known(until=date(2026, 11, 24)), Verdict.VALID),
        (result(LOSS), known(until=date(2026, 11, 23)), Verdict.INVALID),
    ],
    ids=[
        "known",
        "not known",
        "one of two",
        "doubts besides",
        "its version",
        "another version",
        "its last day",
        "over",
    ],
)
def test_a_known_finding_applies_only_to_its_version_and_dates(
    ran: ScenarioResult, findings: KnownFindings, verdict: Verdict
) -> None:
    assert night(ran, findings=findings).verdict is verdict


def test_a_finding_of_a_control_counts_even_if_it_is_known(
    machine: Machine, tmp_path: Path
) -> None:
    def ends(runner: Runner) -> None:
        if len(machine.runners) > 1:
            runner.stop.set()

    machine.during = ends
    machine.report = lambda runner: report(runner, Verdict.INVALID, duplicate=(1, False))
    first, _stopped = run_nightly(Night(seed=7), Session(store=tmp_path)).results
    (found,) = first.fingerprints
    plain = replace(found, control="")
    findings = KnownFindings(entries=(Known(fingerprint=plain.id, why="seen"),), today=TODAY)
    machine.runners.clear()

    summary = run_nightly(Night(seed=8), Session(store=tmp_path), known=findings)

    assert summary.verdict is Verdict.INVALID


@pytest.mark.parametrize(
    ("versions", "covered", "others"),
    [
        (("3.9",), ("3.9", "3.9.1"), ("3.8.1", "4.3.1", "unknown")),
        (("<4.1",), ("0.10.2.2", "4.0.9"), ("4.1.0", "4.1")),
        ((">=2.4 <4.1", "4.3.1"), ("2.4", "3.9.1", "4.3.1"), ("2.3.1", "4.2.0")),
        ((), ("4.3.1", "unknown"), ()),
    ],
)
def test_versions_are_written_as_beginnings_and_bounds(
    versions: tuple[str, ...], covered: tuple[str, ...], others: tuple[str, ...]
) -> None:
    entry = Known(fingerprint=LOSS.id, why="x", versions=versions)

    assert [version for version in (*covered, *others) if entry.covers(version)] == [*covered]


# -- what is told ----------------------------------------------------------------------------------


def test_a_known_finding_is_reported_with_its_reason() -> None:
    lines = night(result(LOSS), result(LOSS, run="s"), findings=known()).lines()

    assert f"known finding {LOSS.id} (forbidden by the contract) in 2 runs: {LOSS.text}" in lines
    assert f"known {LOSS.id}: found in 2 runs. The last replica standing." in lines


def test_a_known_finding_outside_its_scope_is_reported() -> None:
    summary = night(
        result(LOSS), result(LOSS, kafka="4.1.0", run="s"), findings=known(versions=("<4.1",))
    )

    told = summary.document()["told"]

    assert f"new finding {LOSS.id} (forbidden by the contract) in 2 runs: {LOSS.text}" in told
    assert (
        f"known {LOSS.id}: found on Kafka 4.1.0, which the entry does not cover, so it counts "
        "towards the verdict." in told
    )
    assert any("in 1 run." in line for line in told)


def test_an_expired_known_finding_is_reported() -> None:
    told = night(result(LOSS), findings=known(until=date(2026, 1, 1))).notes()

    assert (
        f"known {LOSS.id}: the entry expired after 2026-01-01, so it counts towards the verdict."
        in told
    )


@pytest.mark.parametrize(
    ("before", "versions", "absent"),
    [
        (nights_before(9), (), True),
        (nights_before(8), (), False),
        ([*nights_before(1, LOSS), *nights_before(9)[1:]], (), False),
        (nights_before(9, kafka="3.9.1"), ("4.0",), False),
    ],
    ids=["ten nights", "nine", "seen in one of them", "nights on other versions"],
)
def test_a_known_finding_that_ten_nights_could_have_shown_and_did_not_is_reported(
    before: list[NightRun], versions: tuple[str, ...], absent: bool
) -> None:
    told = night(result(), findings=known(versions=versions), before=before).notes()

    assert any("not seen in the last 10 nights" in line for line in told) == absent


# -- new, ongoing, rare, resolved ------------------------------------------------------------------


@pytest.mark.parametrize(
    ("shown_by", "state"),
    [
        ("..........X", "new"),
        ("X", "new"),
        ("XX", "ongoing"),
        ("........X.X", "rare"),
        ("......XXX..", "ongoing"),
        (".X.........", "rare"),
        ("X..........", "resolved"),
    ],
)
def test_a_finding_is_distinguished_by_the_nights_that_showed_it(shown_by: str, state: str) -> None:
    runs = [
        NightRun(night=f"202611{day:02}", result=result(*([LOSS] if sign == "X" else [])))
        for day, sign in enumerate(shown_by, start=1)
    ]

    (found,) = findings_of(runs, night=runs[-1].night)

    assert found.state == state


def test_the_summary_names_each_finding_of_the_night_with_its_runs() -> None:
    summary = night(result(LOSS, run="a"), findings=known(), before=nights_before(4, LOSS, OTHER))

    (found,) = summary.document()["findings"]

    assert (found["id"], found["state"], found["nights"]) == (LOSS.id, "ongoing", 5)
    assert found["known"]["why"] == "The last replica standing."
    assert found["tonight"] == [
        {"run": "a", "kafka": "4.0.0", "seed": 3, "report": "a/report.html"}
    ]
    assert [each.fingerprint for each in summary.findings] == [LOSS, OTHER]


# -- the file --------------------------------------------------------------------------------------


def test_the_file_in_the_current_folder_is_read_if_it_exists(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert known_findings(None).entries == ()
    (tmp_path / "known.yaml").write_text(
        f"- fingerprint: {LOSS.id}\n  why: KIP-966\n  link: https://example.org/1\n"
        '  versions: ["3.9", "<4.1"]\n  until: 2027-03-31\n'
        f"- fingerprint: {OTHER.id}\n  why: librdkafka\n  versions: 4.0.1\n"
    )

    first, second = known_findings(None).entries

    assert first == Known(
        fingerprint=LOSS.id,
        why="KIP-966",
        link="https://example.org/1",
        versions=("3.9", "<4.1"),
        until=date(2027, 3, 31),
    )
    assert second.versions == ("4.0.1",)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("known: []", "1:1: The file must be a list of entries"),
        ("- lost-write", "1:3: An entry must have the keys fingerprint"),
        (f"- fingerprint: {LOSS.id}", "1:3: An entry needs its why."),
        ("- fingerprint: lost-write\n  why: x", "1:3: 'lost-write' is not a fingerprint"),
        (f"- why: x\n  fingerprint: {CONTROL}", f"2:3: {CONTROL} cannot be listed as known"),
        (
            "- why: x\n  fingerprint: control-duplicate-12345678",
            "2:3: control-duplicate-12345678 cannot be listed as known: it belongs to a control",
        ),
        (f"- fingerprint: {LOSS.id}\n  whi: x", "2:3: An entry has no whi. Did you mean why?"),
        (
            f"- fingerprint: {LOSS.id}\n  why: x\n  versions: [[4]]",
            "3:3: versions must be a version",
        ),
        (
            f"- fingerprint: {LOSS.id}\n  why: x\n  versions: new",
            "3:3: 'new' is not a version range",
        ),
        (f"- fingerprint: {LOSS.id}\n  why: x\n  until: soon", "3:3: until must be a date"),
        (
            f"- fingerprint: {LOSS.id}\n  why: x\n- fingerprint: {LOSS.id}\n  why: y",
            f"3:3: {LOSS.id} is listed twice.",
        ),
        ("- [", "is not YAML"),
    ],
)
def test_an_error_in_the_file_is_reported_with_its_position(
    tmp_path: Path, text: str, words: str
) -> None:
    path = tmp_path / "mine.yaml"
    path.write_text(text)

    with pytest.raises(UsageError) as raised:
        known_findings(path)

    assert words in str(raised.value)
    assert str(path) in str(raised.value)
