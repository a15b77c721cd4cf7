"""The temporary folder of a Compose file that has unmasked secrets."""

import re
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path

FILE = "compose.yaml"

_PREFIX = "kafka-chaos-compose-"
_OWNED = re.compile(rf"{_PREFIX}(\d+@\d*(?:@\w+)?)-\w+")
_FOLDER_LABEL = "com.docker.compose.project.working_dir"


def create_folder(owner: str) -> Path:
    """Create a folder that only this user can read. Its name says which process it belongs to."""
    return Path(tempfile.mkdtemp(prefix=f"{_PREFIX}{owner}-"))


def folders_with_owners() -> Iterator[tuple[Path, str]]:
    """Yield the folders in this process's temporary directory, each with its owner."""
    for folder in sorted(Path(tempfile.gettempdir()).glob(f"{_PREFIX}*")):
        if match := _OWNED.fullmatch(folder.name):
            yield folder, match[1]


def folder_of(container_labels: Mapping[str, str]) -> Path | None:
    """Return the folder that a container was started from, if it is one of these.

    This also finds those in another temporary directory, and those without an owner in their name.
    """
    folder = Path(container_labels.get(_FOLDER_LABEL, ""))
    return folder if folder.is_absolute() and folder.name.startswith(_PREFIX) else None


def remove_folder(folder: Path) -> bool:
    """Remove a folder if it holds at most the Compose file, and return whether it was removed."""
    try:
        if folder.is_symlink() or {path.name for path in folder.iterdir()} - {FILE}:
            return False
        (folder / FILE).unlink(missing_ok=True)
        folder.rmdir()
    except OSError:
        # It is gone already, or belongs to another user.
        return False
    return True
