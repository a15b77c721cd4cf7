"""The batch headers of a replica's log, from `replicas/batches`."""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from verifiers.catalogue.datasets import read_rows
from verifiers.catalogue.evidence import Place, RunEvidence, once


class Batch(NamedTuple):
    """A batch's header. The timestamp is the producer's, or the leader's for a marker."""

    base_offset: int
    last_offset: int
    producer_id: int
    producer_epoch: int
    max_timestamp_ms: int
    base_sequence: int


@dataclass(frozen=True)
class ReplicaLog:
    """A log as the columns of Batch, by offset. `controls` has each producer's control batches."""

    columns: Sequence[Sequence[int]]
    controls: dict[int, list[int]]

    def batch_at(self, offset: int | None) -> Batch | None:
        if offset is None:
            return None
        row = bisect_right(self.columns[0], offset) - 1
        if row < 0 or self.columns[1][row] < offset:
            return None
        return Batch(*[column[row] for column in self.columns])

    def last_data_batch(self, producer_id: int, *, before: int) -> Batch | None:
        """Return a producer's last batch of records that begins below an offset."""
        offsets, _, producer_ids, *_ = self.columns
        markers = set(self.controls.get(producer_id, []))
        for row in reversed(range(bisect_left(offsets, before))):
            if producer_ids[row] == producer_id and offsets[row] not in markers:
                return self.batch_at(offsets[row])
        return None

    def markers_around(self, batch: Batch) -> tuple[Batch | None, Batch | None]:
        """Return the producer's control batches before and after a batch, even emptied ones."""
        offsets = self.controls.get(batch.producer_id, [])
        after = bisect_left(offsets, batch.base_offset)
        return (
            self.batch_at(offsets[after - 1]) if after else None,
            self.batch_at(offsets[after]) if after < len(offsets) else None,
        )

    @cached_property
    def epoch_starts(self) -> dict[tuple[int, int], int]:
        """The first offset of each producer id and epoch."""
        offsets, _, producer_ids, epochs, *_ = map(reversed, self.columns)
        return dict(zip(zip(producer_ids, epochs, strict=True), offsets, strict=True))


@once
def replica_log(evidence: RunEvidence, place: Place, broker: int | None) -> ReplicaLog | None:
    """Return a broker's log of a partition; None if it was not copied or is empty."""
    if broker is None or None in place:
        return None
    wanted = (
        (pc.field("topic") == place[0])
        & (pc.field("partition") == place[1])
        & (pc.field("broker") == broker)
        & pc.field("problem").is_null()
    )
    columns = ("topic", "partition", "broker", "problem", "is_control", *Batch._fields)
    parts = [
        pa.record_batch({name: rows[name] for name in ("is_control", *Batch._fields)})
        for rows in read_rows(evidence.run.path, "replicas/batches", columns, wanted)
    ]
    if not parts:
        return None
    table = pa.Table.from_batches(parts).sort_by("base_offset")
    markers, controls = table.filter(table["is_control"]), dict[int, list[int]]()
    for producer_id, offset in zip(
        markers["producer_id"].to_pylist(), markers["base_offset"].to_pylist(), strict=True
    ):
        controls.setdefault(producer_id, []).append(offset)
    numbers = (table[name].cast("int64").fill_null(-1).to_numpy() for name in Batch._fields)
    return ReplicaLog([memoryview(column) for column in numbers], controls)


@once
def leader_log(evidence: RunEvidence, place: Place) -> ReplicaLog | None:
    """Return the log of a partition's final leader."""
    name = f"{place[0]}-{place[1]}"
    brokers = evidence.report.replicas.get("brokers", {})
    leaders = (int(broker) for broker, logs in brokers.items() if logs.get(name, {}).get("leader"))
    return replica_log(evidence, place, next(leaders, None))


def written_ns(evidence: RunEvidence, batch: Batch | None) -> int | None:
    """Return a batch's timestamp on the harness's clock; None if it is unknown."""
    if batch is None or batch.max_timestamp_ms < 0:
        return None
    return evidence.events.timeline.clock.of_nodes(()).latest_ns(batch.max_timestamp_ms)
