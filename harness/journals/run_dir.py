"""Create, open and update a run folder. The formats are in docs/reference/run-folder.md."""

import json
import os
import shlex
import threading
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Generic, TypedDict, TypeVar, Unpack

from harness.core.errors import HistoryUnreadable, UsageError
from harness.core.support.input_limits import decode_json
from harness.journals.records import as_json

SCHEMA = 1
"""The format of verdicts, plans and the results of campaigns."""

FOLDER_SCHEMA = 2
"""The format of a run folder, as `schema` in run.json. Every earlier format is still read."""

_UPDATING = threading.Lock()
"""Serialises updates of run.json, which several threads make."""


_Entry = TypeVar("_Entry")


class RunFields(TypedDict, total=False):
    """The keys of run.json that a run writes. `run_info.RunInfo` describes them."""

    schema: int
    run: str
    run_id: str
    scenario: str
    claim: str
    varied: Mapping[str, str]
    workload: str
    seed: int
    kafka: str
    client: str | None
    command: str
    started_utc: str
    clock: str | None
    origin_ns: int
    ended_ns: int | None
    duration_s: float
    state: str
    stopped: bool
    pruned: bool
    manifest: str
    reasons: Sequence[str]
    provokes: Sequence[str]
    available_within_s: float | None
    skip: Sequence[str]
    fewest_acked: int
    lane: int
    contract: Mapping[str, object]
    settings: Mapping[str, object]
    cluster: object
    cluster_timing_s: Mapping[str, float]
    topics: Sequence[object]
    internal_topics: Mapping[str, object]
    partitions_at_end: Mapping[str, object]
    clients: Sequence[object]
    group: Mapping[str, object]
    app: object
    mirror: object
    phases: Sequence[object]
    recovery: object
    skipped_steps: Sequence[object]
    versions: Mapping[str, str]
    client_versions: Mapping[str, str]


def canonical_json(document: object) -> str:
    """Return deterministic JSON, with sorted keys and a final newline."""
    return json.dumps(document, sort_keys=True, indent=2, ensure_ascii=False) + "\n"


def write_atomically(path: Path, text: str) -> None:
    """Write a file so that a reader sees the old text or the new one, never a part."""
    draft = path.with_name(path.name + ".draft")
    draft.write_text(text, encoding="utf-8")
    draft.replace(path)


@dataclass(frozen=True, slots=True)
class RunDir:
    """The folder of one run. `path` is absolute."""

    path: Path

    @classmethod
    def create(cls, store: Path, *, scenario: str, seed: int) -> "RunDir":
        """Create a folder in `store`, and point the `latest` link at it."""
        stamp = datetime.now(UTC).strftime("%Y%m%dT%H%M%S")
        name = f"{stamp}-{scenario}-{seed}"
        try:
            store.mkdir(parents=True, exist_ok=True)
            path = _make_unique(store.resolve() / name)
            cls.create_at(path)
            _point_latest(store.resolve() / "latest", path.name)
        except OSError as error:
            raise UsageError(
                f"Cannot create a run folder in the store {store} ({error.strerror}). "
                "Choose another with --store."
            ) from error
        return cls(path)

    @classmethod
    def create_at(cls, path: Path) -> "RunDir":
        for part in ("clients", "history/raw", "cluster"):
            (path / part).mkdir(parents=True)
        return cls(path)

    @classmethod
    def open(cls, path: Path) -> "RunDir":
        """Open a run folder; raise UsageError if it is missing or has an unknown schema."""
        if not path.exists():
            raise UsageError(f"There is no run folder {path}. `ls runs/` lists the stored runs.")
        if not (path / "run.json").is_file():
            raise UsageError(
                f"{path} is not a run folder: it has no run.json. Give the folder that "
                "`kafka-chaos run` printed, or runs/latest."
            )
        run_dir = cls(path.resolve())
        run_dir._reject_unknown_schema()
        return run_dir

    def _reject_unknown_schema(self) -> None:
        try:
            schema = self.meta().get("schema", 1)
        except HistoryUnreadable:
            return  # The caller reports a corrupt run.json when it reads it.
        if schema not in range(1, FOLDER_SCHEMA + 1):
            raise UsageError(
                f"{self.path} has schema {schema!r}, and this version of kafka-chaos reads run "
                f"folders of schema 1 to {FOLDER_SCHEMA}: upgrade kafka-chaos."
            )

    @property
    def name(self) -> str:
        return self.path.name

    @property
    def raw_history(self) -> Path:
        """The folder that clients write their histories to."""
        return self.path / "history" / "raw"

    def update(self, **fields: Unpack[RunFields]) -> None:
        """Merge fields into run.json, atomically."""
        path = self.path / "run.json"
        with _UPDATING:
            document = decode_json(path.read_text(encoding="utf-8")) if path.exists() else {}
            write_atomically(path, canonical_json({**document, **as_json(fields)}))

    def meta(self) -> dict[str, Any]:
        """Return run.json; raise HistoryUnreadable if it is corrupt."""
        return self.read_json("run.json")

    def reject_pruned(self) -> None:
        """Raise HistoryUnreadable if the run's history was pruned."""
        if reason := self.why_pruned():
            raise HistoryUnreadable(reason)

    def why_pruned(self) -> str:
        """Return a message if the run's history was pruned, otherwise an empty string."""
        if not self.meta().get("pruned"):
            return ""
        return (
            f"{self.path} was pruned: its verdict and report remain, but its history was deleted. "
            f"Repeat the run: `kafka-chaos run --again {shlex.quote(str(self.path))}`."
        )

    def read_json(self, name: str) -> dict[str, Any]:
        """Return the JSON object in a file; raise HistoryUnreadable if it is missing or corrupt."""
        return read_object(self.path / name)

    def lines(self, name: str) -> Iterator[dict[str, Any]]:
        """Yield the objects of one of its JSON-lines files, as `read_lines` does."""
        return read_lines(self.path / name)


def read_object(path: Path) -> dict[str, Any]:
    """Return the JSON object in a file; raise HistoryUnreadable if it is missing or corrupt."""
    try:
        document = decode_json(path.read_text(encoding="utf-8"))
    except (OSError, ValueError) as error:
        raise HistoryUnreadable(
            f"{path} cannot be read as JSON ({error}): restore it, or run again."
        ) from error
    if not isinstance(document, dict):
        raise HistoryUnreadable(f"{path} holds no JSON object: restore it, or run again.")
    return document


def read_lines(path: Path) -> Iterator[dict[str, Any]]:
    """Yield the objects of a JSON-lines file, or nothing if the file does not exist.

    A partial last line, as a killed writer leaves it, is skipped. Any other corrupt line raises
    HistoryUnreadable.
    """
    if not path.exists():
        return
    with path.open(encoding="utf-8", errors="replace") as file:
        for number, line in enumerate(file, start=1):
            try:
                document = decode_json(line)
            except json.JSONDecodeError as error:
                if not line.endswith("\n"):
                    return
                raise HistoryUnreadable(
                    f"{path}, line {number} is not JSON ({error.msg}): "
                    "restore the file, or run again."
                ) from error
            yield document


class Journal(Generic[_Entry]):
    """A thread-safe, append-only JSON-lines file. An appended line survives a process kill."""

    def __init__(self, path: Path) -> None:
        self._file = path.open("a", encoding="utf-8")
        self._lock = threading.Lock()

    def append(self, entry: _Entry, *, sync: bool = False) -> None:
        """Write a line; with `sync`, it is on the disk before this returns."""
        line = json.dumps(as_json(entry), sort_keys=True, ensure_ascii=False)
        with self._lock:
            self._file.write(line + "\n")
            self._file.flush()
            if sync:
                os.fsync(self._file.fileno())

    def close(self) -> None:
        with self._lock:
            self._file.close()


def _make_unique(path: Path) -> Path:
    for attempt in range(1, 1000):
        candidate = path if attempt == 1 else path.with_name(f"{path.name}.{attempt}")
        try:
            candidate.mkdir()
        except FileExistsError:
            continue
        return candidate
    raise UsageError(f"The store already has 999 runs named {path.name}: remove some of them.")


def _point_latest(link: Path, name: str) -> None:
    draft = link.with_name(f".latest-{os.getpid()}-{threading.get_ident()}")
    draft.unlink(missing_ok=True)
    draft.symlink_to(name)
    draft.replace(link)
