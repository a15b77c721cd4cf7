"""The gate's randomised tests, with a new seed and many more examples."""

import os
import secrets
import subprocess
import sys

import pytest

from tests.night.results import ROOT

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(3 * 3600)]


@pytest.mark.parametrize(
    "path",
    [
        "tests/unit",
        "tests/clients",
        "tests/spark/test_run_reference.py",
        "tests/spark/test_op_reference.py",
        "tests/spark/test_worse_runs.py",
    ],
    ids=lambda path: path.rpartition("/")[2],
)
def test_with_a_new_seed(path):
    drawn = {"DRAWN_HISTORIES": "5000", "DRAWN_SEED": str(secrets.randbelow(1_000_000))}
    options = ["--hypothesis-profile=night", "-m", "spark or not nightly"]

    done = subprocess.run(
        [sys.executable, "-m", "pytest", "--quiet", *options, path],
        cwd=ROOT,
        env=os.environ | drawn,
        check=False,
    )

    assert done.returncode == 0, drawn
