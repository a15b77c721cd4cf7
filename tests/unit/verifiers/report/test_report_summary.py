"""The short forms of a report: console and Markdown."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.unit import report_fixture as fixture
from verifiers.report import sentences, write_report
from verifiers.report.record_reading import read_record

FOLDERS: list[Callable[[Path], Path]] = [
    fixture.valid,
    fixture.invalid,
    fixture.unknown,
    fixture.empty,
]

FAULTS = "Faults injected and confirmed: broker_kill ×2, partition, gc_pause."


def crowded(folder: Path) -> Path:
    """A run in which there is more of everything than a summary has room for."""
    anomalies = {f"odd-{n}": fixture.lost_write(40, permitted=n % 2 == 0) for n in range(20)}
    verdict = fixture.verdict_document(
        "INVALID", anomalies=anomalies, reasons=[f"Reason {n}." for n in range(30)]
    )
    fixture.build(folder, verdict=verdict, reasons=["The disk is full."] * 3)
    events = [
        event
        for n in range(40)
        for event in fixture.fault_events(
            str(n), f"fault_{n}", [1], n, n + 0.5, details={f"seen_{n}": n}, observed=n % 3 == 0
        )
    ]
    fixture.write_lines(folder / "faults.jsonl", events)
    return folder


@pytest.mark.parametrize("folder", [*FOLDERS, crowded])
def test_the_console_summary_has_at_most_25_lines(
    folder: Callable[[Path], Path], tmp_path: Path
) -> None:
    lines = write_report(folder(tmp_path))

    assert 4 <= len(lines) <= 25
    assert all("\n" not in line for line in lines)


@pytest.mark.parametrize("folder", [*FOLDERS, crowded])
def test_the_markdown_summary_has_at_most_15_lines(
    folder: Callable[[Path], Path], tmp_path: Path
) -> None:
    run = folder(tmp_path)

    write_report(run)

    assert len((run / "summary.md").read_text("utf-8").splitlines()) <= 15


def test_similar_faults_share_one_line_with_their_checks(tmp_path: Path) -> None:
    lines = write_report(fixture.valid(tmp_path))

    assert (
        "  broker_kill ×2 on nodes 1, 2: confirmed by process table, probe of the listener" in lines
    )
    assert "  partition on node 3: confirmed by packet counters, probe connections" in lines
    assert "  gc_pause on node 1: confirmed by GC log" in lines


def test_a_failure_ends_with_the_commands_that_repeat_shrink_and_report_it(tmp_path: Path) -> None:
    folder = fixture.invalid(tmp_path)

    lines = write_report(folder)

    assert lines[0] == "✗ INVALID  3 acknowledged records were lost, which the contract forbids."
    assert lines[-3:] == [
        "  again: kafka-chaos run mixed --seed 7 --duration 50s",
        f"  shrink: kafka-chaos shrink {folder}",
        f"  bug report: kafka-chaos report {folder} --bug-report",
    ]


def test_a_failure_that_a_known_defect_explains_ends_with_its_advice(tmp_path: Path) -> None:
    defect = {"id": "KAFKA-1", "title": "It breaks", "link": "", "advice": "Upgrade."}
    verdict = fixture.verdict_document(
        verdict="INVALID",
        anomalies={"lost-write": fixture.lost_write(3, permitted=False) | {"kinds": {"": 3}}},
        known_defects=[defect | {"anomaly": "lost-write", "kind": ""}],
    )

    lines = write_report(fixture.build(tmp_path, verdict=verdict))

    assert lines[-1] == "  matches KAFKA-1 (lost-write): It breaks. Upgrade."


def test_the_client_is_shown_beside_the_kafka_version(tmp_path: Path) -> None:
    loaded = {"confluent-kafka": "2.13.2", "librdkafka": "2.13.1"}
    folder = fixture.build(
        tmp_path,
        verdict=fixture.verdict_document(),
        client="librdkafka:2.13.2",
        client_versions=loaded,
    )

    lines = write_report(folder)

    line = "mixed · Kafka 4.3.1 · librdkafka:2.13.2 · seed 7"
    assert lines[1] == f"  {line}"
    assert line in (folder / "summary.md").read_text()
    assert 'name="client" value="librdkafka:2.13.2"' in (folder / "junit.xml").read_text()
    page = (folder / "report.html").read_text()
    assert line in page
    assert "<td>librdkafka of the clients</td><td>2.13.1</td>" in page


def test_a_valid_run_reports_its_records_and_faults(tmp_path: Path) -> None:
    folder = fixture.valid(tmp_path)

    lines = write_report(folder)

    expected = "✓ VALID  No anomaly among 62,500 acknowledged records under 4 confirmed faults."
    assert lines[0].replace("\u202f", " ") == expected
    assert FAULTS in (folder / "summary.md").read_text().replace("\\", "")


def test_permitted_losses_are_reported_first_with_what_permits_them(tmp_path: Path) -> None:
    anomalies = {
        "nonmonotonic-send": fixture.lost_write(1, permitted=True) | {"severity": 7},
        "inconsistent-offsets": fixture.lost_write(9, permitted=True) | {"severity": 4},
        "lost-write": fixture.lost_write(9, permitted=True) | {"permits": "acks=1"},
    }
    folder = fixture.build(tmp_path, verdict=fixture.verdict_document(anomalies=anomalies))

    lines = write_report(folder)

    assert lines[0] == "✓ VALID  9 acknowledged records were lost, as acks=1 permits."
    assert sentences.headline(read_record(folder)).endswith(
        "permits. Also inconsistent-offsets ×9 (permitted), nonmonotonic-send ×1 (permitted)."
    )


def test_a_reordering_alone_first_says_that_nothing_was_lost(
    tmp_path: Path,
) -> None:
    polls = fixture.lost_write(3, permitted=True) | {
        "permits": "subscribing in a group",
        "phrase": "polls went back in the log",
    }
    verdict = fixture.verdict_document(anomalies={"nonmonotonic-poll": polls})

    folder = fixture.build(tmp_path, verdict=verdict)

    lead = "None of 62,500 acknowledged records was lost under 4 confirmed faults."
    assert write_report(folder)[0] == f"✓ VALID  {lead}"
    assert sentences.headline(read_record(folder)) == (
        f"{lead} 3 polls went back in the log, as subscribing in a group permits."
    )


def test_a_control_run_says_that_its_loss_is_intended(tmp_path: Path) -> None:
    anomalies = {"lost-write": fixture.lost_write(1, permitted=True)}
    verdict = fixture.verdict_document(anomalies=anomalies)

    lines = write_report(fixture.build(tmp_path, verdict=verdict, provokes=["lost-write"]))

    assert lines[:2] == [
        "✓ VALID  1 acknowledged record was lost, as the contract permits.",
        "  This is a control run, designed to cause that.",
    ]


def test_an_unknown_run_says_which_fault_was_not_confirmed(tmp_path: Path) -> None:
    lines = write_report(fixture.unknown(tmp_path))

    assert lines[0].endswith("but VALID needs more evidence.")
    assert any(line.startswith("  partition on node 3: NOT CONFIRMED") for line in lines)


def test_the_timing_line_omits_phases_that_took_no_time(tmp_path: Path) -> None:
    timing = {
        "start": 8.1,
        "heal": 0.001,
        "faults": 43.0,
        "verify": 11.9,
        "verify: draw lanes": 3.0,
    }
    folder = fixture.build(tmp_path, verdict=fixture.verdict_document(timing_s=timing))

    (took,) = [line for line in write_report(folder) if line.startswith("  took")]

    expected = "  took 63.0 s: start 8.1 s, faults 43.0 s, verify 11.9 s"
    assert took.replace("\u202f", " ") == expected


def test_the_widest_time_without_an_acknowledgement_is_named(tmp_path: Path) -> None:
    text = "\n".join(write_report(fixture.valid(tmp_path))).replace("\u202f", " ")

    assert "longest time without an acknowledgement: 4.1 s, orders/0, from 18.010 s" in text


def test_every_output_says_whether_the_contract_permits_each_anomaly(tmp_path):
    anomalies = {
        "lost-write": fixture.lost_write(4602, permitted=False),
        "duplicate": fixture.lost_write(2, permitted=True),
        "phantom": fixture.lost_write(1, permitted=False) | {"undecided": True},
    }
    run = fixture.build(tmp_path, verdict=fixture.verdict_document("INVALID", anomalies=anomalies))

    console = "\n".join(write_report(run))

    others = "phantom ×1 (not known if permitted), duplicate ×2 (permitted)"
    assert "4,602 acknowledged records were lost, which the contract forbids." in console
    for line in ("lost-write ×4,602  FORBIDDEN", "phantom ×1  UNKNOWN", "duplicate ×2  permitted"):
        assert line in console
    summary = (run / "summary.md").read_text("utf-8").replace("\\", "")
    assert f"anomalies: lost-write ×4,602 (forbidden), {others}" in summary
    junit, page = ((run / name).read_text("utf-8") for name in ("junit.xml", "report.html"))
    for ruling in ("Forbidden by", "Permitted by", "Not known whether"):
        assert f"{ruling} the contract" in junit
        assert f"<h2>{ruling} the contract" in page
