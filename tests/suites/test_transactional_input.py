"""The case in which inputs come in transactions, with a framework that had its bug."""

import shlex
import subprocess
from pathlib import Path

import pytest

from tests.suites.commands import CLI, TOPICS, execute, verdict_of

pytestmark = [pytest.mark.docker, pytest.mark.nightly, pytest.mark.usefixtures("maven")]

SPRING = Path(__file__).parents[1] / "bench" / "programs" / "spring"


def spring_relay(version):
    build = ["mvn", "-q", f"-Dspring-kafka.version={version}", "compile"]
    subprocess.run([*build, "dependency:copy-dependencies"], cwd=SPRING, check=True)
    target = SPRING / "target" / version
    path = f"{target}/classes:{target}/dependency/*"
    return shlex.join(["java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", path, "AsyncRelay"])


@pytest.mark.parametrize(
    ("version", "state", "anomalies"),
    [("3.3.12", "failed", ("app-stuck",)), ("4.0.8", "passed", ())],
)
def test_spring_with_asynchronous_acknowledgments_hangs_until_its_fix(
    tmp_path, version, state, anomalies
):
    done = execute(
        *CLI,
        "run",
        "--app",
        spring_relay(version),
        *TOPICS,
        "--app-cases",
        "transactional-input",
        "--app-stuck-after",
        "20s",
        "--store",
        tmp_path,
    )

    report = verdict_of(done, tmp_path, *anomalies)
    assert [case["state"] for case in report.app["cases"]] == [state]
    assert all(fault.proven for fault in report.faults)
