"""Temporary folders that last as long as a run, and that `clean` finds after a killed one."""

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from harness.host.owner import is_owned, owning

_PREFIX, _OWNER = "kafka-chaos-", ".kafka-chaos-owner"


@contextmanager
def owned_folder(purpose: str) -> Iterator[Path]:
    """Yield a new folder that only this user can read, and remove it afterwards."""
    folder = Path(tempfile.mkdtemp(prefix=f"{_PREFIX}{purpose}-"))
    try:
        with owning(folder / _OWNER):
            yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def remove_abandoned_folders() -> list[Path]:
    """Remove this user's folders of `owned_folder` whose process has ended, and return them."""
    removed = []
    for file in sorted(Path(tempfile.gettempdir()).glob(f"{_PREFIX}*/{_OWNER}")):
        # `rmtree` refuses a link to a folder.
        with suppress(OSError):
            if file.parent.lstat().st_uid == os.getuid() and not is_owned(file):
                shutil.rmtree(file.parent)
                removed.append(file.parent)
    return removed
