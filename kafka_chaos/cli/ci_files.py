"""Writes the recipe for a CI system into a user's repository."""

import shutil
from pathlib import Path
from typing import Literal

from harness.core.errors import UsageError
from kafka_chaos.cli.manual import index_page

CiSystem = Literal["github", "gitlab"]

_SCRIPT = "run-scenario"
_RECIPES: dict[CiSystem, tuple[str, str]] = {
    "github": (".github/actions/kafka-chaos", "action.yml"),
    "gitlab": ("ci/kafka-chaos", "gitlab-ci.yml"),
}


def write_recipe(system: CiSystem) -> Path:
    """Write it below the current folder, and return its main file. Never overwrites a file."""
    folder, name = _RECIPES[system]
    source, target = index_page().parents[1] / "examples" / "ci", Path(folder)
    for path in (target / name, target / _SCRIPT):
        if path.exists() or path.is_symlink():
            raise UsageError(f"{path} already exists: remove it to get the current recipe.")
    try:
        target.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source / name, target / name)
        Path(shutil.copyfile(source / _SCRIPT, target / _SCRIPT)).chmod(0o755)
    except OSError as error:
        raise UsageError(f"{target} cannot be written ({error.strerror}).") from error
    return target / name
