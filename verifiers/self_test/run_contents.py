"""The contents of a stored run as arrays, and the records that injections may change.

A record is *clean* if it was acknowledged once, the final read found it once, intact and alone at
that offset, and all polls of it agree.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, fields
from functools import cached_property
from pathlib import Path
from typing import Any, TypeVar

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
from pyspark.sql.pandas.types import to_arrow_schema

from harness.core.op import producer_of
from harness.journals.run_dir import RunDir
from harness.journals.samples import SAMPLES
from verifiers.facts.replicas.copied import Replica, read_copied
from verifiers.facts.replicas.truncations import Truncation, truncations_by_faults
from verifiers.facts.timeline.builder import read_rows
from verifiers.facts.timeline.partition_states import Timeline, read_timeline
from verifiers.run_folder.folder import RunInput, TopicPartition, partition_name, read_run
from verifiers.run_folder.schema import HISTORY_SCHEMAS
from verifiers.run_folder.sealed import read_sealed

Numbers = npt.NDArray[np.int64]
Flags = npt.NDArray[np.bool_]

T = TypeVar("T")

NONE = -(1 << 62)
"""Represents null in an integer column."""

_MS_NS = 1_000_000
_PLACE = ["topic", "partition", "offset"]
_RECORD = [*_PLACE, "value"]
_SEMI, _ANTI = "left semi", "left anti"


class NotInjectable(Exception):
    """The run has nothing that the injection could change. The message says what is missing."""


def first_of(candidates: Iterable[T], lacking: str) -> T:
    """Return the first candidate, or raise NotInjectable with the reason `lacking`."""
    for candidate in candidates:
        return candidate
    raise NotInjectable(lacking)


class Rows:
    """All files of one history dataset as a table. Columns that older folders lack are null."""

    def __init__(self, dataset: str, files: Sequence[str]) -> None:
        schema = to_arrow_schema(HISTORY_SCHEMAS[dataset])
        self.table: pa.Table = schema.empty_table()
        if files:
            self.table = pq.read_table(list(files), schema=schema, partitioning=None)

    def numbers(self, name: str) -> Numbers:
        """Return an integer column, with NONE for null."""
        column = self.table.column(name).cast(pa.int64())
        numbers: Numbers = pc.fill_null(column, NONE).to_numpy()
        return numbers

    def among(self, name: str, *values: str | int) -> Flags:
        """Return a mask of the rows whose column has one of the values."""
        column = self.table.column(name)
        chosen: Flags = pc.is_in(column, value_set=pa.array(values, column.type)).to_numpy()
        return chosen

    def cells(self, chosen: Flags, *names: str) -> Iterator[tuple[Any, ...]]:
        """Yield the index of each chosen row, followed by its values in the named columns."""
        table = self.table.filter(pa.array(chosen))
        columns = (table.column(name).to_pylist() for name in names)
        return zip(np.flatnonzero(chosen).tolist(), *columns, strict=True)

    def row(self, at: int) -> dict[str, Any]:
        row: dict[str, Any] = self.table.slice(at, 1).to_pylist()[0]
        return row


@dataclass(frozen=True, slots=True, kw_only=True)
class Record:
    """A clean record. `op` is its sequence number, and `txn` is None outside a transaction."""

    topic: str
    partition: int
    offset: int
    value: int
    process: int
    op: int
    txn: int | None

    @property
    def topic_partition(self) -> TopicPartition:
        return (self.topic, self.partition)

    @property
    def name(self) -> str:
        """Its location, for messages: orders-0 @17."""
        return f"{partition_name(self.topic_partition)} @{self.offset}"


@dataclass(frozen=True, slots=True, kw_only=True)
class AnomalyRow:
    """An actual or expected row of `anomalies/`. Equality ignores `detail` and `because`.

    In an expected violation, `detail` is a subset of what must be found, and `because` is set if
    the violation follows by definition from another injected one.
    """

    anomaly: str
    topic: str | None = None
    partition: int | None = None
    offset: int | None = None
    value: int | None = None
    process: int | None = None
    kind: str | None = None
    detail: Mapping[str, str] = field(default_factory=dict, compare=False)
    because: str = field(default="", compare=False)

    @property
    def description(self) -> str:
        """A description for messages: lost-write at orders/0 offset 17, value 42."""
        where = "" if self.topic is None else f" at {self.topic}"
        where += "" if self.partition is None else f"/{self.partition}"
        names = ("offset", "value", "process", "kind")
        facts = [(name, getattr(self, name)) for name in names]
        text = ", ".join(f"{name} {fact}" for name, fact in facts if fact not in (None, ""))
        return f"{self.anomaly}{where} {text}".rstrip()


VIOLATION_COLUMNS = tuple(column.name for column in fields(AnomalyRow) if column.compare)
"""The columns that identify a violation."""


def read_violations(anomalies: Path) -> list[AnomalyRow]:
    rows = pq.read_table(anomalies, columns=[*VIOLATION_COLUMNS, "detail"]).to_pylist()
    return [AnomalyRow(**{**row, "detail": dict(row["detail"])}) for row in rows]


class RunContents:
    """A sealed run that injections choose from. `found` holds the run's own violations."""

    def __init__(self, path: Path, found: Iterable[AnomalyRow] = ()) -> None:
        self.path = path
        self.run: RunInput = read_run(path)
        self.folder = RunDir.open(path)
        self.found = tuple(found)
        self._files = read_sealed(self.run.path).files
        self._rows: dict[str, Rows] = {}

    def rows(self, dataset: str) -> Rows:
        """Return a dataset of the history: send, txn, poll, final, event or output."""
        if dataset not in self._rows:
            self._rows[dataset] = Rows(dataset, self._files[dataset])
        return self._rows[dataset]

    def has(self, dataset: str) -> bool:
        return bool(self.rows(dataset).table.num_rows)

    @cached_property
    def new_process(self) -> int:
        """The lowest process number above all those of the run."""
        recorded = [self._highest(dataset, "process") for dataset in HISTORY_SCHEMAS]
        values = [self._highest(dataset, "value") for dataset in ("send", "poll", "final")]
        clients = [client.process for client in self.run.info.clients]
        return max([*recorded, *map(producer_of, values), *clients]) + 1

    @cached_property
    def after_ns(self) -> int:
        """A time after everything that was recorded."""
        columns = {
            "send": "complete_ns",
            "poll": "time_ns",
            "final": "time_ns",
            "event": "time_ns",
            "txn": "complete_ns",
        }
        times = [self._highest(dataset, name) for dataset, name in columns.items()]
        samples = [sample.answered_ns for sample in SAMPLES.read(self.path)]
        phases = [phase.to_ns or 0 for phase in self.run.info.phases]
        return max([*times, *samples, *phases]) + _MS_NS

    def _highest(self, dataset: str, column: str) -> int:
        return int(self.rows(dataset).numbers(column).max(initial=0))

    @cached_property
    def truncations_by_faults(self) -> Sequence[Truncation]:
        """Truncations by faults; empty without a timeline, since no loss is then attributed."""
        return truncations_by_faults(self.run.journal) if self.timeline.states else ()

    @cached_property
    def topic_partitions(self) -> tuple[TopicPartition, ...]:
        """The partitions whose final read was complete."""
        return tuple((end.topic, end.partition) for end in self.run.ends if end.complete)

    @property
    def some_partition(self) -> TopicPartition:
        """A partition whose final read was complete, or NotInjectable."""
        return first_of(self.topic_partitions, "the final read did not complete on any partition")

    def require_transactions(self) -> None:
        if not self.has("txn"):
            raise NotInjectable("the run has no transactions")

    def free_offset(self, tp: TopicPartition) -> int:
        """Return the lowest offset of a partition above all recorded ones."""
        highest = [end.high for end in self.run.ends if (end.topic, end.partition) == tp]
        for dataset in ("send", "poll", "final", "event"):
            offsets = self.rows(dataset).numbers("offset")[self.in_partition(dataset, tp)]
            highest.append(int(offsets.max(initial=-1)) + 1)
        return max(highest)

    def in_partition(self, dataset: str, tp: TopicPartition) -> Flags:
        rows = self.rows(dataset)
        return rows.among("topic", tp[0]) & rows.among("partition", tp[1])

    def of_value(self, dataset: str, values: Iterable[int]) -> Flags:
        return self.rows(dataset).among("value", *values)

    @property
    def sent(self) -> Flags:
        """A mask of the sends that were acknowledged or have an unknown outcome."""
        return self.rows("send").among("type", "ok", "info")

    @cached_property
    def timeline(self) -> Timeline:
        return read_timeline(self.path)

    @cached_property
    def replicas(self) -> tuple[Replica, ...]:
        return read_copied(self.run).replicas

    @cached_property
    def timeline_rows(self) -> Mapping[str, Sequence[Mapping[str, Any]]]:
        return read_rows(self.run, self.replicas).rows

    def name_within(self, file: Path) -> str:
        """Return a file's path relative to the run folder."""
        return str(file.relative_to(self.path))

    @property
    def has_disks(self) -> bool:
        return any(self.path.glob("cluster/*/data*"))

    @cached_property
    def clean(self) -> tuple[Record, ...]:
        """The clean records, sorted by topic, partition and offset."""
        sends, finals, polls = (self.rows(name).table for name in ("send", "final", "poll"))
        acked = _unique(sends, "value").filter(pc.field("type") == "ok")
        undamaged = _unique(finals, *_PLACE).filter(pc.field("problem").is_null())
        read = _unique(finals, "value").join(undamaged.select(_RECORD), _RECORD, join_type=_SEMI)
        damaged = polls.filter(pc.field("problem").is_valid())
        contradicted = polls.join(finals.select(_RECORD), _RECORD, join_type=_ANTI)
        found = pa.table({"value": pa.array([row.value for row in self.found], pa.int64())})
        chosen = acked.join(read.select(_RECORD), _RECORD, join_type=_SEMI)
        for disputed in (damaged, contradicted, found):
            chosen = chosen.join(disputed.select(["value"]), "value", join_type=_ANTI)
        ordered = chosen.sort_by([(name, "ascending") for name in _PLACE])
        columns = [column.name for column in fields(Record)]
        return tuple(Record(**row) for row in ordered.select(columns).to_pylist())

    @property
    def some_clean(self) -> Record:
        """A clean record from the middle of the run, or NotInjectable."""
        return first_of(self.clean[len(self.clean) // 2 :], "no record is free of anomalies")

    @cached_property
    def by_value(self) -> Mapping[int, Record]:
        return {record.value: record for record in self.clean}

    def has_any(self, anomalies: Iterable[str], tp: TopicPartition) -> bool:
        """Return whether the unchanged run has any of these anomalies in a partition."""
        names = set(anomalies)
        return any(row.anomaly in names and (row.topic, row.partition) == tp for row in self.found)


def _unique(table: pa.Table, *names: str) -> pa.Table:
    """Return the rows whose values in these columns are unique."""
    counts = table.group_by([*names]).aggregate([([], "count_all")])
    single = counts.filter(pc.field("count_all") == 1)
    return table.join(single.select([*names]), [*names], join_type=_SEMI)
