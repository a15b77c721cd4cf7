"""Record which runs this user made on this machine.

The record is outside the run folder, so that no folder can bring its own. It is not in the cache
folder either, because CI systems copy that between machines.
"""

import hashlib
import json
import logging
import os
from pathlib import Path

from harness.journals.plan import PLAN
from harness.journals.run_dir import RunDir
from harness.journals.run_info import salvage_info

_LOG = logging.getLogger(__name__)


def record_own_run(run_dir: RunDir) -> None:
    """Record a folder with its present path, settings and plan."""
    try:
        entry = _entry(run_dir)
        entry.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        entry.touch()
    except OSError as error:
        _LOG.info("Repeating this run may need --trust: %s", error)


def is_own_run(run_dir: RunDir) -> bool:
    """Return whether a folder was recorded, and still has that path, those settings and plan."""
    try:
        return _entry(run_dir).stat().st_uid == os.getuid()
    except OSError:
        return False


def _entry(run_dir: RunDir) -> Path:
    settings = salvage_info(run_dir.meta())[0].settings
    described = json.dumps([str(run_dir.path), settings], sort_keys=True)
    digest = hashlib.sha256(described.encode() + (run_dir.path / PLAN).read_bytes())
    root = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
    return Path(root, "kafka-chaos", "own-runs", digest.hexdigest())
