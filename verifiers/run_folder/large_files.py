"""The large files of a run: its sealed history and its replica segments.

They are read in place. For a run on remote storage, only the other files are fetched into a local
folder (`verifiers.run_folder.remote`), with a note of the run's location and the large files'
sizes.
"""

import json
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from harness.journals.run_dir import canonical_json
from verifiers.spark import storage

NOTE = ".home.json"
"""In a folder of fetched files: the run's location and the sizes of its large files."""

_HISTORY = re.compile(r"history/(send|txn|poll|final|event|output|tables|mirror)/[^/]+\.parquet")
_SEGMENT = re.compile(r"cluster/[^/]+/data[^/]*/[^/]+/[^/]+\.log")


def is_history(file: str) -> bool:
    """Return whether a path relative to the run folder is part of the sealed history."""
    return _HISTORY.fullmatch(file) is not None


def is_large(file: str) -> bool:
    """Return whether a path relative to the run folder is a history file or a segment."""
    return is_history(file) or _SEGMENT.fullmatch(file) is not None


@dataclass(frozen=True, slots=True, kw_only=True)
class LargeFiles:
    """Locates the large files of a run.

    `folder` is the run folder or the local folder of fetched files. `home` is the run's storage
    name (`verifiers.spark.storage`). `sizes_bytes` is None unless the run is on remote storage.
    """

    folder: Path
    home: str
    sizes_bytes: dict[str, int] | None = field(default=None, repr=False)

    @classmethod
    def of(cls, folder: Path) -> Self:
        note = folder / NOTE
        if not note.is_file():
            return cls(folder=folder, home=str(folder))
        location = json.loads(note.read_text(encoding="utf-8"))
        return cls(folder=folder, home=location["home"], sizes_bytes=location["sizes_bytes"])

    def note(self) -> None:
        """Record the run's location in the local folder."""
        location = {"home": self.home, "sizes_bytes": self.sizes_bytes}
        (self.folder / NOTE).write_text(canonical_json(location), encoding="utf-8")

    @property
    def elsewhere(self) -> bool:
        """Whether the run is on remote storage."""
        return self.sizes_bytes is not None

    def within(self, folder: Path, suffix: str) -> list[Path]:
        """Return the sorted files directly in a folder. Paths of a remote run cannot be opened."""
        files = {*folder.glob(f"*{suffix}"), *self._listed_within(folder)}
        return sorted(file for file in files if file.parent == folder and file.suffix == suffix)

    def folders_within(self, folder: Path) -> list[Path]:
        """Return the sorted subfolders of a folder."""
        entries = folder.iterdir() if folder.is_dir() else ()
        local = {entry for entry in entries if entry.is_dir()}
        below = (file.relative_to(folder).parts for file in self._listed_within(folder))
        return sorted({*local, *(folder / parts[0] for parts in below if len(parts) > 1)})

    def size_bytes(self, file: Path) -> int:
        listed = (self.sizes_bytes or {}).get(str(file.relative_to(self.folder)))
        return file.stat().st_size if listed is None else listed

    def name(self, file: Path) -> str:
        """Return the storage name of a history file."""
        return storage.join(self.home, str(file.relative_to(self.folder)))

    @property
    def segments_home(self) -> str:
        """The storage name below which Spark tasks find the segments.

        If tasks cannot open the run's storage, the segments were fetched with the small files.
        """
        return self.home if storage.opens_in_tasks(self.home) else str(self.folder)

    def _listed_within(self, folder: Path) -> list[Path]:
        files = map(self.folder.joinpath, self.sizes_bytes or ())
        return [file for file in files if folder in file.parents]
