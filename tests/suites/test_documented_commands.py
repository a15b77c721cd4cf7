"""The commands of README and docs, run one after the other as a reader would, in one folder."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from harness.core.verdict import Verdict
from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from tests import documented
from tests.suites.verdicts import assert_nothing_new

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


def stored_exit_code(command, folder):
    """`verify` must repeat the verdicts that its runs have. Returns 0 for other commands."""
    is_plain = command.startswith("kafka-chaos verify") and "--self-test" not in command
    runs = (run for each in re.findall(r"runs/\S+", command) for run in folder.glob(each))
    codes = {read_verdict(RunDir(run)).verdict.exit_code for run in runs if is_plain}
    return min(codes - {0}, default=0)


@pytest.mark.timeout(3600)
def test_each_documented_command_gives_its_expected_verdict(tmp_path, subtests):
    """One test, because a command reads what earlier ones have left."""
    documented.write_inputs(tmp_path)
    for command in documented.run():
        with subtests.test(command):
            check(command, tmp_path)


def check(command: str, folder: Path) -> None:
    if shutil.which("jq") is None:
        # Only the manual's example needs jq, so the command still runs, without its pipe.
        command = command.partition(" | jq")[0]
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    variables = {**os.environ, "PATH": path, "CI": "1"}
    if re.match(r"kafka-chaos run( --|$)", command) and not re.search(
        r"--(duration|again|plan) ", command
    ):
        # A minute of each would be too long.
        variables["KAFKA_CHAOS_DURATION"] = "20s"

    stored = stored_exit_code(command, folder)

    done = subprocess.run(
        ["/bin/sh", "-c", command],
        cwd=folder,
        env=variables,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=1800,
        check=False,
    )

    assert "Traceback" not in done.stderr
    expected = documented.expected_exit_code(command)
    if command.startswith("kafka-chaos run") and done.returncode == Verdict.INVALID.exit_code:
        # Whether a run meets a known defect of Kafka depends on its timing.
        assert assert_nothing_new((folder / "runs" / "latest").resolve()) is Verdict.INVALID
    else:
        assert done.returncode == (stored or expected), done.stderr[-3000:] + done.stdout[-3000:]
