"""The cache folder of this machine, for build logs, locks and archives."""

import os
from pathlib import Path

from harness.core.errors import EnvironmentBroken


def cache_folder() -> Path:
    """Return `kafka-chaos` in the XDG cache directory. Raises EnvironmentBroken without one."""
    folder = _location()
    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise unusable_cache(error) from error
    return folder


def is_in_cache(path: Path) -> bool:
    return path.is_relative_to(_location())


def unusable_cache(error: OSError) -> EnvironmentBroken:
    return EnvironmentBroken(
        f"The cache folder {_location()} cannot be used ({error}): remove it, or set "
        "XDG_CACHE_HOME to a folder that you can write to."
    )


def _location() -> Path:
    root = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    return Path(root, "kafka-chaos")
