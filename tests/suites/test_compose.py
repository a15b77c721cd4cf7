"""A user's own Compose file: foreign brokers found, broken, healed and removed again."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import docker
import pytest

from harness.core.version import DEFAULT_KAFKA
from tests.suites.console import console_of
from tests.suites.leftovers import left_behind
from tests.suites.recorded import lost_records
from tests.suites.user_data import compose_file_with_data, snapshot
from tests.suites.verdicts import assert_nothing_new

pytestmark = pytest.mark.docker

CLI = [sys.executable, "-m", "kafka_chaos.cli.main"]
EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "compose.yaml"


@pytest.fixture
def environment(foreign_image: str) -> dict[str, str]:
    return {**os.environ, "KAFKA_IMAGE": foreign_image, "CI": "1", "COMPOSE_PROJECT_NAME": "theirs"}


@pytest.fixture
def taken_name(foreign_image: str) -> Iterator[str]:
    """A container of the user's that has the name which the file fixes."""
    engine = docker.from_env()
    container = engine.containers.run(
        foreign_image, name="kafka-2", entrypoint=["tail", "-f", "/dev/null"], detach=True
    )
    yield str(container.id)
    container.remove(force=True, v=True)


def run(
    folder: Path, environment: dict[str, str], *flags: str, file: Path = EXAMPLE
) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*CLI, "run", "--compose", str(file), "--store", str(folder), "--json", *flags],
        capture_output=True,
        text=True,
        timeout=1500,
        check=False,
        env=environment,
    )


def nothing_new(done: subprocess.CompletedProcess[str], store: Path) -> tuple[dict[str, Any], Path]:
    """Return the verdict and the folder of the only run of a store, which found nothing new."""
    assert done.returncode in {0, 1}, done.stderr
    folder = (store / "latest").resolve()
    assert done.returncode == assert_nothing_new(folder).exit_code, done.stderr
    return json.loads(done.stdout), folder


@pytest.mark.nightly
def test_faults_work_on_a_foreign_image_and_leave_the_users_data_unchanged(
    tmp_path, tmp_path_factory, environment, foreign_image
):
    data = tmp_path_factory.mktemp("data")
    with compose_file_with_data(EXAMPLE, foreign_image, data) as file:
        before = snapshot(data)
        done = run(
            tmp_path,
            environment,
            "--duration",
            "48s",
            "--seed",
            "7",
            "--faults",
            "power_loss,partition(listener=replication),broker_pause,gc_pause",
            file=file,
        )

    assert snapshot(data) == before
    assert "a copy without its Kafka and ZooKeeper data" in console_of(done)
    verdict, folder = nothing_new(done, tmp_path)
    assert verdict["kafka"] == DEFAULT_KAFKA
    assert {fault["name"] for fault in verdict["faults"] if fault["proven"]} == {
        "power_loss",
        "broker_pause",
        "gc_pause",
        "partition",
    }
    assert verdict["counts"]["acked"] > 10_000
    assert lost_records(folder) == {}
    facts = json.loads((folder / "run.json").read_text())
    assert (facts["kafka"], facts["cluster"]["brokers"]) == (DEFAULT_KAFKA, 3)
    assert "kafka-chaos-supervisor/supervisor" in (folder / "compose.yaml").read_text()
    for name in ("kafka-1", "kafka-2", "kafka-3"):
        kept = {path.name for path in (folder / "cluster" / name).iterdir()}
        assert kept >= {"effective.json", "server.log", "gc.log"}
    assert left_behind(folder) == []


def test_a_name_that_is_taken_ends_the_run_and_leaves_its_owner_alone(
    tmp_path: Path, environment: dict[str, str], taken_name: str
) -> None:
    done = run(tmp_path, environment, "--duration", "30s")

    assert done.returncode == 4, done.stderr
    assert "container name kafka-2" in console_of(done)
    assert "Traceback" not in done.stderr
    assert docker.from_env().containers.get(taken_name).status == "running"
    assert left_behind(tmp_path / "latest") == []


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("services: [", "not a valid Compose file"),
        ("services: {database: {image: x}}", "has no brokers"),
        ("services: {kafka-1: {image: x}}", "publishes no port"),
    ],
)
def test_a_file_that_cannot_be_used_leaves_no_run_folder(
    tmp_path: Path, environment: dict[str, str], text: str, sentence: str
) -> None:
    (tmp_path / "mine.yaml").write_text(text)
    store = tmp_path / "runs"

    done = subprocess.run(
        [*CLI, "run", "--compose", str(tmp_path / "mine.yaml"), "--store", str(store)],
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
        env=environment,
    )

    assert done.returncode == 2, done.stderr
    assert sentence in console_of(done)
    assert not store.exists()


@pytest.mark.nightly
def test_a_version_that_does_not_exist_is_answered_with_those_that_do(tmp_path: Path) -> None:
    done = subprocess.run(
        [*CLI, "run", "--kafka", "4.99", "--store", str(tmp_path / "runs")],
        capture_output=True,
        text=True,
        timeout=400,
        check=False,
    )

    assert done.returncode == 2, done.stderr
    assert DEFAULT_KAFKA in done.stderr
    assert not (tmp_path / "runs").exists()
