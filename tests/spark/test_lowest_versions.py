"""The lowest versions that pyproject.toml allows can verify a run."""

import json
import os
import subprocess
import sys
import tomllib
import venv
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from tests.stored_runs import unpack

CHECKOUT = Path(__file__).parents[2]


def lowest_pins():
    project = tomllib.loads((CHECKOUT / "pyproject.toml").read_text())["project"]
    extras = [line for lines in project["optional-dependencies"].values() for line in lines]
    pins = []
    for requirement in map(Requirement, [*project["dependencies"], *extras]):
        (lowest,) = (each.version for each in requirement.specifier if each.operator == ">=")
        pins.append(f"{requirement.name}=={lowest}")
    return pins


@pytest.mark.nightly
def test_the_lowest_declared_versions_verify_a_stored_run(tmp_path):
    venv.create(tmp_path / "venv", symlinks=True)
    programs = tmp_path / "venv" / "bin"
    pip = [sys.executable, "-m", "pip", "--python", str(programs / "python")]
    install = [*pip, "install", "--quiet", "--no-compile", str(CHECKOUT), *lowest_pins()]
    subprocess.run(install, check=True, timeout=1200)
    run = unpack("85ad0a0-valid", tmp_path)
    environment = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("PYTHON", "PYSPARK", "SPARK_HOME"))
    }

    done = subprocess.run(
        [programs / "kafka-chaos", "verify", run, "--json"],
        cwd=tmp_path,
        env=environment | {"XDG_CACHE_HOME": str(tmp_path / "cache")},
        capture_output=True,
        text=True,
        timeout=500,
        check=False,
    )

    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["verdict"] == "VALID"
