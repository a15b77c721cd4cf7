"""Every documented command is accepted, and one that starts a run gets as far as its plan."""

import re
import shlex
import shutil
import socket
from collections.abc import Sized

import pytest

from harness.run.runner import Runner
from kafka_chaos.campaigns.shared import campaign
from kafka_chaos.cli.commands import with_flag_spellings
from kafka_chaos.cli.main import app
from kafka_chaos.cli.night_file import TEMPLATE as NIGHT_TEMPLATE
from tests import documented, stored_runs
from tests.experiments.stand_ins import patch_stand_in, tarball_stand_in
from tests.unit.campaign_fixture import any_version
from tests.unit.faults.test_failpoint_plans import documented as documented_file
from tests.unit.kafka_chaos.cli.test_offered_commands import why_refused

__all__ = ["any_version"]

COMMANDS = [each for each in documented.shown() if each.startswith("kafka-chaos")]
STARTS_A_RUN = r"kafka-chaos (run|up|search|nightly|matrix|claims run)\b.*"
CANNOT_BE_PLANNED = {
    r".* --kubernetes .*": "reads the cluster first",
    r".* --resume\b.*": "needs an earlier campaign",
    r".* --step": "needs a terminal",
    r".* … .*": "is an excerpt",
    r".* orderly-handover": "needs the claim that the tutorial writes",
    r"kafka-chaos search --client .*": "installs the library, and starts a cluster for its lanes",
    r".* --client sarama:\.\./sarama": "needs a checkout of the library",
}


class Planned(BaseException):
    """No command catches it."""


def words_of(command):
    """Return the arguments, without what a shell does with the output and without an ellipsis."""
    words = shlex.split(re.split(r" [>|] ", command)[0])[1:]
    return with_flag_spellings([word for word in words if word != "…"])


def can_be_planned(command):
    is_excluded = any(re.fullmatch(pattern, command) for pattern in CANNOT_BE_PLANNED)
    return bool(re.fullmatch(STARTS_A_RUN, command)) and not is_excluded


@pytest.fixture(scope="module")
def readers_files(tmp_path_factory):
    """A folder with a stand-in for each file that the manual assumes its reader to have."""
    folder = tmp_path_factory.mktemp("reader")
    documented.write_inputs(folder)
    (folder / "docs").symlink_to(documented.ROOT / "docs")
    for name in ("billing", "my-service", "break.sh", "heal.sh", "look.sh"):
        (folder / name).write_text("#!/bin/sh\n")
        (folder / name).chmod(0o755)
    for name in ("kip101.yaml", "points.yaml"):
        (folder / name).write_text(documented_file(name))
    shutil.copy(NIGHT_TEMPLATE, folder / "night.yaml")
    (folder / "client.properties").write_text("security.protocol=PLAINTEXT\n")
    shutil.copy(folder / "examples" / "compose.yaml", folder / "docker-compose.yml")
    (folder / "kafka.tgz").write_bytes(tarball_stand_in())
    (folder / "fix.jar").write_bytes(patch_stand_in())
    run = stored_runs.unpack(stored_runs.DUPLICATE, folder / "runs")
    for name in ("latest", "RUN"):
        (folder / "runs" / name).symlink_to(run)
    shutil.copy(run / "plan.json", folder)
    return folder


@pytest.fixture
def reader(readers_files, any_version, no_engine, monkeypatch):
    def plan(runner):
        runner.run.plan_json(runner.seed)
        raise Planned

    def plan_first_cell(started, *_):
        # An endless campaign draws its runs, so only its settings are those of the command.
        if isinstance(started.cells, Sized):
            plan(next(iter(started.cells)))
        raise Planned

    def refuse(*address, **_):
        pytest.fail(f"The command would connect to {address}.")

    monkeypatch.chdir(readers_files)
    monkeypatch.setattr(Runner, "execute", plan)
    monkeypatch.setattr(campaign, "_Runs", plan_first_cell)
    monkeypatch.setattr("kafka_chaos.cli.search._failed_checks", lambda *_: [])
    monkeypatch.setattr(socket, "getaddrinfo", refuse)


@pytest.mark.parametrize("command", list(filter(can_be_planned, COMMANDS)), ids=str)
def test_a_command_that_starts_a_run_builds_its_plan(command, reader, tmp_path):
    with pytest.raises(Planned):
        app([*words_of(command), "--store", str(tmp_path)], standalone_mode=False)


@pytest.mark.parametrize(
    "command", [each for each in COMMANDS if not can_be_planned(each)], ids=str
)
def test_the_arguments_of_any_other_command_are_accepted(command):
    words = words_of(command)

    # A benchmark has its own parser, whose options test_documents.py checks.
    assert why_refused(shlex.join(words[:2] if words[0] == "bench" else words)) is None
