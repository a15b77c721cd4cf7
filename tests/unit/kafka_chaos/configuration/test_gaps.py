"""What rules out VALID is said before the start."""

import json

import pytest
from typer.testing import CliRunner

from kafka_chaos.cli.main import app
from kafka_chaos.runs import prepare_run
from tests.unit.fake_pods import discovered

PODS = ("--kubernetes", "kafka/kafka", "--context", "test")
NO_AGENTS = (
    "This run cannot be VALID: corrupt-batch, deadlock cannot be tried, because the brokers' JVMs "
    "are out of reach. To try them, give --agent-image; to leave them out, add "
    "--skip corrupt-batch,deadlock."
)


@pytest.fixture(autouse=True)
def pods(monkeypatch, tmp_path):
    discovered(monkeypatch)
    monkeypatch.chdir(tmp_path)


def validate(*words):
    done = CliRunner().invoke(app, ["validate", *words, "--json"])
    assert done.exit_code == 0, done.output
    return " ".join(done.stderr.split()), json.loads(done.stdout)


def test_validate_and_run_give_the_remedy_and_the_skip(tmp_path):
    said = []
    cluster = {"kubernetes": "kafka/kafka", "kube_context": "test"}
    prepare_run(
        "mixed", seed=1, store=tmp_path, keep_cluster="never", say=said.append, cluster=cluster
    )
    text, _ = validate(*PODS)

    assert NO_AGENTS in said
    assert NO_AGENTS in text
    assert "is valid" not in text


@pytest.mark.parametrize(
    ("flags", "names"),
    [
        (("--skip", "deadlock"), [["corrupt-batch"]]),
        (("--skip", "deadlock,corrupt-batch"), []),
        (("--agent-image", "agent"), []),
    ],
)
def test_only_what_is_neither_tried_nor_skipped_is_a_gap(flags, names):
    text, document = validate(*PODS, *flags)

    assert [gap["names"] for gap in document["gaps"]] == names
    assert ("is valid" in text) == (not names)


def test_no_skip_is_offered_for_brokers_whose_disks_cannot_be_read():
    text, _ = validate("undisturbed", "--bootstrap", "127.0.0.1:1")

    assert "This run cannot be VALID" in text
    assert "--skip" not in text


def test_a_night_file_with_a_gap_is_not_called_valid(tmp_path):
    night = "kubernetes: kafka/kafka\ncontext: test\nworkload: [send_poll, transactional]\n"
    (tmp_path / "night.yaml").write_text(night)
    assert f"{NO_AGENTS} night.yaml can run, but cannot be VALID" in validate("night.yaml")[0]

    (tmp_path / "night.yaml").write_text(f"{night}skip: [corrupt-batch, deadlock]\n")
    assert "is a valid night file" in validate("night.yaml")[0]


PROGRAM = ("--app", "./relay", "--app-input", "in", "--app-output", "out")
ONE_BROKER = ("--brokers", "1", "--replication-factor", "1", "--min-isr", "1")


def test_the_cases_that_cannot_be_tried_are_named_until_they_are_skipped(monkeypatch):
    # As for a service, which keeps the brokers' real addresses.
    monkeypatch.setattr("harness.run.app.applicability.is_imitated", lambda *_: False)
    flags, case, remedy = ONE_BROKER, "leader-deposed", "use --brokers 3"
    text, document = validate(*PROGRAM, *flags)
    names = [name for gap in document["gaps"] for name in gap["names"]]

    assert case in names
    assert remedy in text
    assert f"--skip {','.join(names)}" in text
    assert "is valid" in validate(*PROGRAM, *flags, "--skip", ",".join(names))[0]


@pytest.mark.parametrize("duration", ["5s", "2m"])
def test_a_duration_that_is_too_short_is_named(duration):
    text, _ = validate(*PROGRAM, "--duration", duration)

    assert "cannot be VALID" in text
    assert "leave out --duration" in text


@pytest.mark.parametrize(
    "flags",
    [
        (),
        ("--duration", "20m"),
        ("--app-instances", "1"),
        ("--security", "ssl"),
        ONE_BROKER,
        PODS,
        ("--bootstrap", "127.0.0.1:1"),
    ],
)
def test_a_checklist_that_can_be_tried_has_no_gap(flags):
    assert validate(*PROGRAM, *flags)[1]["gaps"] == []
