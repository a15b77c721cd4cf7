"""Query the Python package index with pip."""

import functools
import re
import sys

from harness.core.errors import EnvironmentBroken
from harness.core.support.progress import Say
from harness.provision.programs import run_checked

_INDEX_S = 120
WHEELS_ONLY = "--only-binary=:all:"
"""A source distribution may need a compiler and a library's headers."""


@functools.cache
def published_versions(package: str, say: Say) -> tuple[str, ...]:
    """Return the versions of a package that have a wheel for this Python, newest first."""
    say(f"Querying the package index for the versions of {package} (at most {_INDEX_S} s).")
    text = run_checked(
        [*pip("index"), "versions", WHEELS_ONLY, package],
        timeout_s=_INDEX_S,
        purpose=(
            f"query the package index for the versions of {package}; check the network and its "
            "proxy, and that this Python has pip (`python -m ensurepip`)"
        ),
    )
    listed = re.search(r"^Available versions: (.*)$", text, re.MULTILINE)
    if listed is None:
        raise EnvironmentBroken(
            f"pip listed no version of {package} and printed {text[:200]!r}: update it with "
            "`python -m pip install --upgrade pip`."
        )
    return tuple(version.strip() for version in listed[1].split(","))


def pip(command: str) -> list[str]:
    """Return the start of a pip command line."""
    return [sys.executable, "-m", "pip", command, "--disable-pip-version-check", "--no-input"]
