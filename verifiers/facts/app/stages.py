"""Finds the stage of a pipeline at which each id was lost or repeated.

A set of stages is a bit set of their positions in `AppSpec.stages`. A place is an output or a link,
by its index in `places_of`.
"""

from collections.abc import Sequence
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

_PARTITION_BITS, _TOPIC_BITS = 10, 5


@dataclass(frozen=True, slots=True, kw_only=True)
class Wiring:
    """One stage, for the ids of one of the run's inputs.

    Attributes:
        reads_input: it reads that input. It also reads the places `links`, and writes `outputs`.
        is_strict: its guarantee forbids repeats.
    """

    reads_input: bool
    links: tuple[int, ...]
    outputs: tuple[int, ...]
    is_strict: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Path:
    """The places from `ends` on are links. `is_strict` is for the pipeline's own guarantee."""

    stages: tuple[Wiring, ...]
    ends: int
    places: int
    is_strict: bool


def places_of(spec: AppSpec) -> tuple[str, ...]:
    return (*spec.outputs, *spec.links)


def path_of(spec: AppSpec, topic: str) -> Path:
    index = places_of(spec).index
    stages = (
        Wiring(
            reads_input=topic in each.inputs, links=tuple(map(index, each.upstream)),
            outputs=tuple(map(index, each.outputs)), is_strict=each.guarantee != "at-least-once",
        )
        for each in spec.programs
    )  # fmt: skip
    return Path(
        stages=tuple(stages), ends=len(spec.outputs), places=len(places_of(spec)),
        is_strict=spec.guarantee != "at-least-once",
    )  # fmt: skip


def feeding(spec: AppSpec, outputs: Sequence[str]) -> int:
    """Return `AppSpec.feeding` as a bit set."""
    return sum(1 << spec.stages.index(stage) for stage in spec.feeding(outputs))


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


def last_of(stages: Column) -> Column:
    """Return the position of the last of a set of stages; null if it is empty."""
    return F.length(F.bin(F.nullif(stages, F.lit(0)))) - 1


def first_of(stages: Column) -> Column:
    return last_of(stages.bitwiseAND(-stages))


def attributed(
    ids: dict[str, Numbers], counts: Numbers, positions: Numbers, path: Path
) -> dict[str, Numbers]:
    """Return further columns for ids, given their records and first position in each place.

    Columns:
        entered, left, added: the stages that got the id, wrote it, or wrote it more often than
            they got it.
        repeated_by: the first stage whose copies its own guarantee forbids, or that reach an output
            of a pipeline that forbids them. Without one, the first stage that added any.
        is_allowed: 1 if there is no such stage.
        repeats, repeated_in: as in `join.joined`, for the outputs of that stage.
        read_at_N: its first position in the input of stage N.
    """
    sent, size = ids["copies"], len(ids["value"])
    columns = {name: np.zeros(size, np.int64) for name in ("entered", "left", "added")}
    in_input = np.where(sent > 0, ids["partition"] << OFFSET_BITS | ids["offset"], NULL)
    added: list[Flags] = []
    for number, stage in enumerate(path.stages):
        got = sent * stage.reads_input + counts[list(stage.links)].sum(0)
        wrote = counts[list(stage.outputs)].max(0)
        added.append(wrote > np.maximum(got, 1))
        for name, flags in (("entered", got > 0), ("left", wrote > 0), ("added", added[-1])):
            columns[name] |= flags.astype(np.int64) << number
        read_at = in_input if stage.reads_input else np.full(size, NULL)
        for place in stage.links:
            link = 1 + place - path.ends << _PARTITION_BITS + OFFSET_BITS
            read_at = np.where(counts[place] > 0, positions[place] | link, read_at)
        columns[f"read_at_{number}"] = read_at
    lasting = _lasting_repeats(counts > np.maximum(sent, 1), path)
    forbidden = [
        own & (stage.is_strict | (path.is_strict & lasts))
        for stage, own, lasts in zip(path.stages, added, lasting, strict=True)
    ]
    is_forbidden, is_added = np.any(forbidden, 0), columns["added"] != 0
    by = np.where(is_forbidden, np.argmax(forbidden, 0), np.argmax(added, 0))
    repeats, repeated_in = ids["repeats"].copy(), ids["repeated_in"].copy()
    for number, stage in enumerate(path.stages):
        own = counts[list(stage.outputs)][:, (rows := is_added & (by == number))]
        repeats[rows], repeated_in[rows] = own.max(0), np.array(stage.outputs)[own.argmax(0)]
    return columns | {
        "repeated_by": np.where(is_added, by, NULL),
        "is_allowed": (is_added & ~is_forbidden).astype(np.int64),
        "repeats": repeats,
        "repeated_in": repeated_in,
        "final_repeats": ids["repeats"],
    }


def _lasting_repeats(is_repeated: Flags, path: Path) -> list[Flags]:
    """Return for each stage whether it and every stage after it, up to an output, has a repeat."""
    reaches = is_repeated.copy()
    reaches[path.ends :] = False
    lasting: list[Flags] = []
    for stage in reversed(path.stages):
        lasting.append(np.logical_or.reduce(reaches[list(stage.outputs)]))
        for place in stage.links:
            reaches[place] |= is_repeated[place] & lasting[-1]
    return lasting[::-1]
