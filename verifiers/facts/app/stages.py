"""The graph of a pipeline, and the stages and places that each id has passed.

A set of stages is a bit set of their positions in `AppSpec.stages`. A place is an output or a link,
by its index in `places_of`. An array of counts has a column for each id, a row with its number of
records for each place, and a last row for the run's input.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

import numpy as np
from pyspark.sql import Column
from pyspark.sql import functions as F

from harness.core.app.model import AppSpec
from verifiers.facts.scanning.scan import Flags, Numbers
from verifiers.spark.places import OFFSET_BITS

NULL = np.iinfo(np.int64).max
ALLOWED = "allowed"
"""The kind of a violation that neither its stage's guarantee nor the pipeline's forbids."""
EVERY_WRITER = 31
"""In `passed`, a place's bit is shifted by this if it has a record for each writer with the id."""

_PARTITION_BITS, _TOPIC_BITS = 10, 5


@dataclass(frozen=True, slots=True, kw_only=True)
class Wiring:
    """One stage, for the ids of one of the run's inputs.

    Attributes:
        sources, outputs: the rows of the counts that it reads and writes.
        is_strict: its guarantee forbids repeats.
    """

    sources: tuple[int, ...]
    outputs: tuple[int, ...]
    is_strict: bool

    def has_got(self, counts: Numbers) -> Flags:
        has_got: Flags = np.logical_or.reduce(counts[list(self.sources)] > 0)
        return has_got


@dataclass(frozen=True, slots=True, kw_only=True)
class Path:
    """The places from `ends` on are links. `is_strict` is for the pipeline's own guarantee."""

    stages: tuple[Wiring, ...]
    ends: int
    places: int
    is_strict: bool

    def writers(self, place: int) -> list[int]:
        return [number for number, stage in enumerate(self.stages) if place in stage.outputs]

    def sources(self, place: int) -> list[int]:
        """Return what the writers of a place read, once for each that does."""
        return [row for number in self.writers(place) for row in self.stages[number].sources]

    def in_flow_order(self) -> list[int]:
        """Return the places, each after those from which it gets records."""
        return sorted(range(self.places), key=lambda place: self.writers(place)[-1])


def places_of(spec: AppSpec) -> tuple[str, ...]:
    return (*spec.outputs, *spec.links)


def path_of(spec: AppSpec, topic: str) -> Path:
    rows = (*places_of(spec), topic)
    stages = (
        Wiring(
            sources=tuple(rows.index(name) for name in stage.inputs if name in rows),
            outputs=tuple(map(rows.index, stage.outputs)),
            is_strict=stage.guarantee != "at-least-once",
        )
        for stage in spec.programs
    )
    return Path(
        stages=tuple(stages),
        ends=len(spec.outputs),
        places=len(rows) - 1,
        is_strict=spec.guarantee != "at-least-once",
    )


def bit_set(positions: Iterable[int]) -> int:
    return sum(1 << position for position in set(positions))


def feeding(spec: AppSpec, outputs: Sequence[str]) -> int:
    """Return `AppSpec.feeding` as a bit set."""
    return bit_set(map(spec.stages.index, spec.feeding(outputs)))


def commit_key(spec: AppSpec, stage: int, topic: str, partition: int) -> int:
    """Return the key of a partition that a stage reads, as `read_by` gives it."""
    link = 1 + spec.links.index(topic) if topic in spec.links else 0
    return (stage << _TOPIC_BITS | link) << _PARTITION_BITS | partition


def read_by(stage: Column) -> tuple[Column, Column]:
    """Return the `commit_key` and the offset of an id in the input of a stage, or of a program."""
    place = F.get("read_at", stage)
    key = stage * (1 << _TOPIC_BITS + _PARTITION_BITS) + F.shiftright(place, OFFSET_BITS)
    offset = place.bitwiseAND((1 << OFFSET_BITS) - 1)
    return F.coalesce(key.cast("int"), "partition"), F.coalesce(offset, "offset")


def lowest_of(stages: Column) -> Column:
    """Return the set that has only the first of some stages."""
    return stages.bitwiseAND(-stages)


def counts_of(ids: Mapping[str, Numbers]) -> Numbers:
    """Return the array of counts, from the columns of `traced`."""
    return np.stack([*(ids[name] for name in ids if name.startswith("count_")), ids["copies"]])


def possible_writers(counts: Numbers, path: Path, place: int) -> Numbers:
    """Return the stages that may have written each id to a place: those that got it, or else all.

    A record does not show which stage has written it.
    """
    writers = path.writers(place)
    having = np.bitwise_or.reduce(
        [path.stages[number].has_got(counts).astype(np.int64) << number for number in writers]
    )
    return np.where(having == 0, bit_set(writers), having)


def passage(counts: Numbers, path: Path) -> dict[str, Numbers]:
    """Return the way of each id through the pipeline.

    Columns:
        entered, left: the stages that got it, and those that wrote it.
        passed: the places that have it, as a bit set. See also EVERY_WRITER.
    """
    got = np.array([stage.has_got(counts) for stage in path.stages], np.int64)
    left, passed = np.zeros((2, counts.shape[1]), np.int64)
    for place in range(path.places):
        has_it = counts[place] > 0
        is_from_all = has_it & (counts[place] >= got[path.writers(place)].sum(0))
        left |= has_it * possible_writers(counts, path, place)
        passed |= has_it * (1 << place) | is_from_all * (1 << EVERY_WRITER + place)
    entered = np.bitwise_or.reduce(got << np.arange(len(got))[:, None])
    return {"entered": entered, "left": left, "passed": passed}


def traced(
    ids: Mapping[str, Numbers], records: Numbers, positions: Numbers, path: Path
) -> dict[str, Numbers]:
    """Return further columns for ids, given their records and first position in each place.

    Columns, besides those of `passage`:
        count_N: its records in place N.
        read_at_N: its first position in the input of stage N.
    """
    columns = {f"count_{place}": count for place, count in enumerate(records)}
    counts = np.vstack([records, ids["copies"]])
    for number, stage in enumerate(path.stages):
        read_at = np.full(counts.shape[1], NULL)
        for row in stage.sources:
            if row == path.places:
                position = ids["partition"] << OFFSET_BITS | ids["offset"]
            else:
                position = positions[row] | 1 + row - path.ends << _PARTITION_BITS + OFFSET_BITS
            read_at = np.where(counts[row] > 0, position, read_at)
        columns[f"read_at_{number}"] = read_at
    return columns | passage(counts, path)
