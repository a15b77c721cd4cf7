"""cluster/<service>/effective.json: the configuration that a running broker reported."""

from collections.abc import Mapping
from pathlib import Path

from harness.journals.run_dir import canonical_json, read_object, write_atomically

_NAME = "effective.json"


def write_effective_config(node_folder: Path, settings: Mapping[str, object]) -> None:
    write_atomically(node_folder / _NAME, canonical_json(dict(settings)))


def effective_config_files(run: Path) -> list[Path]:
    return sorted(run.glob(f"cluster/*/{_NAME}"))


def read_effective_config(file: Path) -> dict[str, str]:
    """Return the properties that have a value, or raise HistoryUnreadable.

    A value may be bare, or an object with `value`.
    """
    values = {
        key: entry.get("value") if isinstance(entry, Mapping) else entry
        for key, entry in sorted(read_object(file).items())
    }
    return {key: str(value) for key, value in values.items() if value is not None}
