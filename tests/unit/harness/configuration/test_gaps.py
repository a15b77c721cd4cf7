"""What rules out VALID is said before the start."""

import json

import pytest
from typer.testing import CliRunner

from harness.cli.main import app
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
