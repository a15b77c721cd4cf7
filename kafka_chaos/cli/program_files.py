"""The files whose changes repeat a run with --watch."""

import os
import re
import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import islice
from pathlib import Path

from harness.core.errors import UsageError

_SOURCE = re.compile(
    r"Dockerfile|.+\.(py|java|kt|scala|clj|go|rs|[cm]?[jt]s|cs|rb|php|exs?|c|cc|cpp|h|sh|sql"
    r"|properties|ya?ml|toml|conf|ini)"
)
_BUILT = re.compile(r".+\.(jar|class|dll|json|xml)")
_BUILD_FOLDERS = frozenset({"build", "dist", "obj", "out", "target"})
_LIBRARIES = frozenset({"node_modules", "site-packages", "__pycache__"})
_MAX_FILES = 50_000

Versions = Mapping[Path, tuple[int, int]]
"""The modification time and the size of each file."""


class ProgramFiles:
    """The code and settings below `folders`, and the files that a command names."""

    def __init__(self, command: str, folders: list[Path], store: Path) -> None:
        self._folders, self._store = {each.resolve() for each in folders}, store.resolve()
        self._named: set[Path] = set()
        with suppress(ValueError):
            words = (part for word in shlex.split(command) for part in re.split("[=:]", word))
            self._named = {Path(word).resolve() for word in words if os.path.isfile(word)}
        if next(islice(self._walk(), _MAX_FILES, None), None):
            raise UsageError(
                f"--watch would follow more than {_MAX_FILES:,} files: run it in the program's "
                "own folder."
            )

    def _walk(self) -> Iterator[Path]:
        for folder, folders, names in (each for root in self._folders for each in os.walk(root)):
            folders[:] = [
                name
                for name in folders
                if name[0] != "." and name not in _LIBRARIES and Path(folder, name) != self._store
            ]
            # The folder of a run in another store.
            if "run.json" in names and "plan.json" in names:
                folders.clear()
            else:
                yield from (Path(folder, name) for name in names if name[0] != ".")

    def versions(self) -> Versions:
        own = (p for p in self._walk() if _SOURCE.fullmatch(p.name) or _BUILT.fullmatch(p.name))
        versions = {}
        for path in (*self._named, *own):
            with suppress(OSError):
                status = path.stat()
                versions[path] = status.st_mtime_ns, status.st_size
        return versions

    def changed(self, before_run: Versions, after_run: Versions) -> list[Path]:
        """Return the changed files. During a run only sources count: a program writes files too."""
        edited = filter(self._is_source, _differences(before_run, after_run))
        return sorted({*edited, *_differences(after_run, self.versions())})

    def _is_source(self, path: Path) -> bool:
        below = [path.relative_to(root).parts for root in self._folders if root in path.parents]
        return bool(_SOURCE.fullmatch(path.name)) and all(map(_BUILD_FOLDERS.isdisjoint, below))


def _differences(first: Versions, second: Versions) -> set[Path]:
    return {path for path, _ in first.items() ^ second.items()}
