"""Sealing: converts the clients' raw files to the Parquet datasets that the verifier reads."""

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Literal

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

from harness.core.errors import HistoryUnreadable
from harness.core.op import OpType, value_of
from harness.core.support.input_limits import decode_json
from harness.history.format import (
    EVENT_SCHEMA,
    NO_OUTCOME,
    OUTPUT_SCHEMA,
    POLL_SCHEMA,
    SEND_SCHEMA,
    SEND_TYPES,
    TXN_SCHEMA,
    read_frames,
)
from harness.history.pending import Int64s
from harness.history.row_groups import RowGroupWriter
from harness.journals.run_dir import canonical_json, write_atomically

Dataset = Literal["send", "txn", "poll", "final", "event", "output"]

SCHEMAS: dict[Dataset, pa.Schema] = {
    "send": SEND_SCHEMA,
    "txn": TXN_SCHEMA,
    "poll": POLL_SCHEMA,
    "final": POLL_SCHEMA,
    "event": EVENT_SCHEMA,
    "output": OUTPUT_SCHEMA,
}

INVENTORY = "sealed.json"
"""In `history/`: the sealed raw files, with their row counts by dataset."""

_INFO_ROWS = 65_536
_MAX_INVOKED = 65_536
"""Completed invocations are dropped from memory when there are more than this many."""
_NAMES = pa.array([str(kind) for kind in SEND_TYPES], pa.string())
_NEWEST = ("complete_ns", "time_ns", "invoke_ns")
"""Time columns. The first one that a table has holds its latest times."""
_ADDED_BY_SEALING = {"send": ("type", "info"), "txn": ("type", "info"), "event": ("f", "crash")}


def seal(run_dir: Path) -> None:
    """Convert a run's `history/raw/` to one folder per dataset in `history/`, and `ends.json`.

    It can be repeated: files that have not grown are skipped, and each file is written atomically.
    One client per CPU is sealed at a time, and each holds at most a row group per dataset in
    memory.

    Raises HistoryUnreadable if a raw file has shrunk since it was sealed (its Parquet files are
    kept), is damaged before its last frame, or is inconsistent.
    """
    history = run_dir / "history"
    raw = history / "raw"
    if not raw.is_dir():
        raise HistoryUnreadable(
            f"{run_dir} has no folder history/raw: it is not a run folder, or was never started."
        )
    for dataset in SCHEMAS:
        (history / dataset).mkdir(exist_ok=True)
    inventory = history / INVENTORY
    sealed: dict[str, Any] = _read_json(inventory) if inventory.exists() else {}
    _reject_truncated(raw, sealed)
    open_files = [
        path
        for path in _raw_files(raw)
        if not _is_sealed(sealed.get(path.name), path.stat().st_size, history)
    ]
    with ThreadPoolExecutor(os.cpu_count(), "seal") as executor:
        sealings = [executor.submit(_Sealing(path, history).run) for path in open_files]
        try:
            for path, sealing in zip(open_files, sealings, strict=True):
                sealed[path.name] = sealing.result()
                write_atomically(inventory, canonical_json(sealed))
        except BaseException:
            executor.shutdown(cancel_futures=True)
            raise
    ends = [end for path in sorted(raw.glob("*.ends.json")) for end in _read_json(path)]
    ends.sort(key=lambda end: (end["topic"], end["partition"]))
    sealed_ends = history / "ends.json"
    if not sealed_ends.exists() or len(ends) >= len(_read_json(sealed_ends)):
        write_atomically(sealed_ends, canonical_json(ends))


def _reject_truncated(raw: Path, sealed: dict[str, Any]) -> None:
    """Refuse to rewrite a sealed history from less data than it was sealed from."""
    for name, entry in sealed.items():
        path = raw / name
        # The first release recorded only the size.
        sealed_bytes = entry["bytes"] if isinstance(entry, dict) else entry
        if path.is_file() and (size := path.stat().st_size) < sealed_bytes:
            raise HistoryUnreadable(
                f"{path} has {size:,} bytes and had {sealed_bytes:,} when it was sealed: restore "
                "it, or remove history/raw to verify the sealed history alone."
            )


def _is_sealed(entry: object, size: int, history: Path) -> bool:
    """Return whether a raw file of this size is sealed and its Parquet files exist."""
    # The first release recorded only the size.
    if not isinstance(entry, dict) or entry["bytes"] != size:
        return False
    return all((history / name / f"{entry['process']}.parquet").is_file() for name in entry["rows"])


def is_sealed(run_dir: Path) -> bool:
    """Return whether every raw file is sealed in its current state; true if there are none."""
    history = run_dir / "history"
    inventory = history / INVENTORY
    sealed: dict[str, Any] = _read_json(inventory) if inventory.exists() else {}
    return all(
        _is_sealed(sealed.get(path.name), path.stat().st_size, history)
        for path in _raw_files(history / "raw")
    )


def _raw_files(raw: Path) -> list[Path]:
    if not raw.is_dir():
        return []
    return [
        path
        for path in sorted(raw.iterdir())
        # A name that starts with a dot is a draft left by a killed client.
        if not (path.name.startswith(".") or path.suffix == ".json" or path.stat().st_size == 0)
    ]


class _Sealing:
    def __init__(self, path: Path, history: Path) -> None:
        self._path = path
        self._history = history
        self._process: int | None = None
        self._clock: str | None = None
        self._topic = ""
        self._writers: dict[Dataset, _Writer] = {}
        self._reserved = 0
        self._used: int | None = None
        self._last_ns = 0
        self._done = _Completed()
        self._invoked: dict[int, tuple[int, int | None]] = {}
        self._begun: dict[int, int] = {}

    def run(self) -> dict[str, Any]:
        """Write all frames and unfinished operations, and return the file's inventory entry."""
        size = self._path.stat().st_size
        complete_up_to = 0
        try:
            for end, batch in read_frames(self._path):
                self._take(batch)
                complete_up_to = end
            if self._process is not None:
                if self._used is None:
                    self._crashed(size - complete_up_to)
                self._write_unfinished()
                self._reject_fewer_rows()
        except BaseException:
            for writer in self._writers.values():
                writer.discard()
            raise
        for writer in self._writers.values():
            writer.publish()
        return {
            "bytes": size,
            "process": self._process,
            "clock": self._clock,
            "rows": {dataset: writer.rows for dataset, writer in self._writers.items()},
        }

    def _reject_fewer_rows(self) -> None:
        """Protect the sealed files of this client, even if the inventory has been lost."""
        for dataset in SCHEMAS:
            path = self._history / dataset / f"{self._process}.parquet"
            sealed_rows = _sealed_rows(path, dataset)
            writer = self._writers.get(dataset)
            if sealed_rows > (writer.recorded_rows if writer else 0):
                raise HistoryUnreadable(
                    f"{self._path} has fewer rows than were sealed into {path}: restore it, or "
                    "remove history/raw to verify the sealed history alone."
                )

    def _take(self, batch: pa.RecordBatch) -> None:
        metadata = batch.schema.metadata or {}
        table = metadata.get(b"table", b"").decode()
        self._process = int(metadata[b"process"])
        self._topic = metadata[b"topic"].decode()
        self._clock = metadata[b"clock"].decode() if b"clock" in metadata else None
        columns = dict(zip(batch.schema.names, batch.columns, strict=True))
        times = [columns[name] for name in _NEWEST if name in columns]
        if times and batch.num_rows:
            self._last_ns = max(self._last_ns, pc.max(times[0]).as_py())
        if table == "mark":
            self._take_marks(batch)
        elif table == "invoke":
            self._take_invocations(columns)
        elif table == "send":
            self._take_sends(columns)
        elif table == "begin":
            self._begun.update((row["txn"], row["invoke_ns"]) for row in batch.to_pylist())
        elif table == "txn":
            self._take_txns(columns)
        elif table in ("poll", "final", "event", "output"):
            dataset: Dataset = table
            self._write(dataset, batch.num_rows, **columns)
        else:
            raise self._unreadable(f"holds a table {table!r} that this version does not know")

    def _take_marks(self, batch: pa.RecordBatch) -> None:
        for mark in batch.to_pylist():
            if mark["kind"] == "reserve":
                self._reserved = max(self._reserved, mark["bound"])
            else:
                self._used = mark["bound"]

    def _take_txns(self, columns: dict[str, pa.Array]) -> None:
        for txn in columns["txn"].to_pylist():
            if self._begun.pop(txn, None) is None:
                raise self._unreadable(f"ends transaction {txn}, which was not begun")
        columns["type"] = _NAMES.take(columns["type"])
        self._write("txn", len(columns["txn"]), **columns)

    def _take_invocations(self, columns: dict[str, pa.Array]) -> None:
        ops = columns["value"].to_numpy() - self._first
        # Older files have no transactions.
        txns = columns["txn"].to_pylist() if "txn" in columns else [None] * len(ops)
        times = columns["invoke_ns"].to_pylist()
        self._invoked.update(zip(ops.tolist(), zip(times, txns, strict=True), strict=True))
        if len(self._invoked) > _MAX_INVOKED:
            open_ops = self._done.lacking(np.fromiter(self._invoked, np.int64)).tolist()
            self._invoked = {op: self._invoked[op] for op in open_ops}

    def _take_sends(self, columns: dict[str, pa.Array]) -> None:
        ops: Int64s = columns["value"].to_numpy() - self._first
        unreserved = ops[(ops < 0) | (ops >= self._reserved)]
        if len(unreserved):
            raise self._unreadable(f"completes send {unreserved[0]}, which was never reserved")
        twice = self._done.add(ops)
        if twice is not None:
            raise self._unreadable(f"completes send {twice} twice")
        columns["type"] = _NAMES.take(columns["type"])
        self._write("send", len(ops), op=pa.array(ops), topic=self._topic, **columns)

    def _crashed(self, torn_bytes: int) -> None:
        detail = "the process ended without closing its history"
        if torn_bytes:
            detail += f"; {torn_bytes} bytes of an unfinished frame are left out"
        self._write("event", 1, f="crash", time_ns=self._last_ns, detail=detail)

    def _write_unfinished(self) -> None:
        """Write the sends and transactions that never completed as INFO.

        A send counts if it was reserved (and used, if that is known). A transaction's commit may
        have been attempted.
        """
        in_doubt = {
            "type": str(OpType.INFO),
            "complete_ns": self._last_ns,
            "error": NO_OUTCOME,
        }
        missing = self._done.missing(self._reserved if self._used is None else self._used)
        for begin in range(0, len(missing), _INFO_ROWS):
            ops = missing[begin : begin + _INFO_ROWS]
            invoked = [self._invoked.get(op, (None, None)) for op in ops.tolist()]
            self._write(
                "send",
                len(ops),
                op=pa.array(ops),
                topic=self._topic,
                value=pa.array(self._first + ops),
                invoke_ns=pa.array([invoke_ns for invoke_ns, _ in invoked], pa.int64()),
                txn=pa.array([txn for _, txn in invoked], pa.int64()),
                **in_doubt,
            )
        if self._begun:
            self._write(
                "txn",
                len(self._begun),
                txn=pa.array(self._begun.keys(), pa.int64()),
                invoke_ns=pa.array(self._begun.values(), pa.int64()),
                committing=True,
                **in_doubt,
            )

    @property
    def _first(self) -> int:
        return value_of(self._process or 0, 0)

    def _write(self, dataset: Dataset, rows: int, **columns: Any) -> None:  # noqa: ANN401
        """Write rows from arrays or single values. Omitted columns are null, as in older files."""
        writer = self._writers.get(dataset)
        if writer is None:
            path = self._history / dataset / f"{self._process}.parquet"
            writer = self._writers[dataset] = _Writer(path, dataset)
        columns["process"] = self._process
        values = ((columns.get(field.name), field.type) for field in SCHEMAS[dataset])
        writer.add_columns(
            [
                value if isinstance(value, pa.Array) else pa.repeat(pa.scalar(value, kind), rows)
                for value, kind in values
            ]
        )

    def _unreadable(self, what: str) -> HistoryUnreadable:
        return HistoryUnreadable(
            f"{self._path} {what}: it was changed or written by another program. "
            "This run cannot be verified; repeat it."
        )


class _Completed:
    """The set of completed sequence numbers, which stays small as they complete nearly in order."""

    _TRIM = 65_536

    def __init__(self) -> None:
        self._base = 0
        self._flags = np.zeros(self._TRIM, np.bool_)

    def add(self, ops: Int64s) -> int | None:
        """Add non-negative numbers. Return one that was already in the set, if any."""
        if not len(ops):
            return None
        indexes = ops - self._base
        low, high = int(indexes.min()), int(indexes.max()) + 1
        if low < 0:
            return low + self._base
        self._reach(high)
        duplicates = self._flags[indexes]
        if duplicates.any():
            return int(ops[duplicates][0])
        before = np.count_nonzero(self._flags[low:high])
        self._flags[indexes] = True
        if np.count_nonzero(self._flags[low:high]) < before + len(ops):
            values, counts = np.unique(ops, return_counts=True)
            return int(values[counts > 1][0])
        self._trim()
        return None

    def lacking(self, ops: Int64s) -> Int64s:
        """Return those of the numbers that are not in the set."""
        indexes = ops - self._base
        known = (indexes >= 0) & (indexes < len(self._flags))
        done = indexes < 0
        done[known] = self._flags[indexes[known]]
        return ops[~done]

    def missing(self, bound: int) -> Int64s:
        """Return the numbers below `bound` that are not in the set, in order."""
        self._reach(bound - self._base)
        return np.flatnonzero(~self._flags[: max(0, bound - self._base)]) + self._base

    def _reach(self, indexes: int) -> None:
        if indexes > len(self._flags):
            self._flags = np.concatenate([self._flags, np.zeros(indexes, np.bool_)])

    def _trim(self) -> None:
        complete_up_to = int(np.argmin(self._flags))
        if complete_up_to >= self._TRIM:
            self._flags = self._flags[complete_up_to:].copy()
            self._base += complete_up_to


class _Writer(RowGroupWriter):
    """Counts the rows of a dataset, with and without those that sealing adds."""

    def __init__(self, path: Path, dataset: Dataset) -> None:
        texts = [field.name for field in SCHEMAS[dataset] if field.type == pa.string()]
        super().__init__(path, SCHEMAS[dataset], compression_level=1, use_dictionary=texts)
        self._dataset = dataset
        self.rows = self.recorded_rows = 0

    def add_columns(self, columns: list[pa.Array]) -> None:
        batch = pa.RecordBatch.from_arrays(columns, schema=SCHEMAS[self._dataset])
        self.rows += batch.num_rows
        self.recorded_rows += _recorded_rows(batch, self._dataset)
        self.add(batch)


def _recorded_rows(rows: pa.RecordBatch, dataset: Dataset) -> int:
    """Count rows, except the kinds that sealing adds for a client that did not close its history.

    A truncated raw file gets such rows too, so its total can be higher than that of the full file.
    """
    if dataset not in _ADDED_BY_SEALING:
        return int(rows.num_rows)
    column, value = _ADDED_BY_SEALING[dataset]
    return int(pc.sum(pc.not_equal(rows[column], value), min_count=0).as_py())


def _sealed_rows(path: Path, dataset: Dataset) -> int:
    """Return the recorded rows of a Parquet file; 0 if it is missing or unreadable."""
    try:
        with pq.ParquetFile(path) as file:
            if dataset not in _ADDED_BY_SEALING:
                return int(file.metadata.num_rows)
            batches = file.iter_batches(columns=[_ADDED_BY_SEALING[dataset][0]])
            return sum(_recorded_rows(batch, dataset) for batch in batches)
    except (OSError, KeyError, pa.ArrowException):
        return 0


def _read_json(path: Path) -> Any:  # noqa: ANN401 - JSON may be anything
    try:
        return decode_json(path.read_text())
    except (OSError, ValueError) as error:
        raise HistoryUnreadable(
            f"{path} cannot be read as JSON ({error}): restore it from where the run was made."
        ) from error
