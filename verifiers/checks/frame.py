"""The registry of the DataFrames that checkers request. `frames/` declares the built-in ones."""

import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import Flag, auto
from functools import cached_property
from typing import Any

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.types import StructType

from harness.core.support.registry import Registry, first_sentence
from verifiers.checks.absences import Absence, RunFacts
from verifiers.facts.causes.matching import RunWindows
from verifiers.facts.features.feature import FEATURES
from verifiers.facts.replicas.comparison import ReplicaComparison
from verifiers.spark.arrow import frame_of
from verifiers.spark.plans import keep, known_size
from verifiers.spark.session import is_short

FrameMaker = Callable[..., DataFrame]
"""A pure function of frames, which it requests by parameter name."""

_CUSTOM = "custom."
"""Custom frames have their own names, so that a new built-in frame breaks no extension."""


class Input(Flag):
    """What is verified."""

    RUN_FOLDER = auto()
    OP_HISTORY = auto()
    ANY = RUN_FOLDER | OP_HISTORY


@dataclass(frozen=True, slots=True, kw_only=True)
class FrameSources:
    """What the frames of a job's run folders are built from.

    Attributes:
        history: the results of `shared_frames.build`, without those that are empty.
        timeline: the rows of all runs, by their key in `timeline.builder.SCHEMAS`.
    """

    spark: SparkSession
    history: Mapping[str, DataFrame]
    replicas: ReplicaComparison
    timeline: Mapping[str, Sequence[Mapping[str, Any]]]
    windows: Sequence[RunWindows]


@dataclass(frozen=True, kw_only=True, eq=False)
class Frame:
    """A declared frame. For run folders, its builder is `build`, `derive` or `feature`.

    Attributes:
        meaning: Markdown; its first sentence says what a row is.
        columns: None for a custom frame that declares none.
        build: returns it, or None if it has no rows.
        derive: builds it from other frames, when it is first requested.
        feature: builds it, for the runs to which that feature applies.
        described_by: the function whose docstring lists its columns; by default `derive`.
        inputs: those that have it; a derived frame also needs its own frames.
            `op_history/conversion.py` builds the frames of op histories.
        is_screened: in an op history, it covers only the keys that screening did not clear.
        why_empty: returns why a run has no data for it; None if the run has.
    """

    name: str
    meaning: str
    columns: StructType | None
    build: Callable[[FrameSources], DataFrame | None] | None = None
    derive: FrameMaker | None = None
    feature: str = ""
    described_by: FrameMaker | None = None
    inputs: Input = Input.RUN_FOLDER
    is_screened: bool = False
    why_empty: Callable[[RunFacts], Absence | None] | None = None

    @property
    def __wrapped__(self) -> object:
        """Let the registry name the function of a derived frame."""
        return self.derive or self.meaning

    def __call__(self, **frames: DataFrame) -> DataFrame:
        if self.derive is None:
            raise LookupError(f"The frame {self.name} was not built for this input.")
        return self.derive(**frames)

    @cached_property
    def base_frames(self) -> tuple["Frame", ...]:
        """The frames that it is derived from in the end; itself if it is not derived."""
        if self.derive is None:
            return (self,)
        return tuple(
            base for each in requested_by(self.derive).values() for base in each.base_frames
        )

    def exists_for(self, kind: Input) -> bool:
        return all(kind in base.inputs for base in self.base_frames)

    def absence(self, facts: RunFacts) -> Absence | None:
        """Return why a run has no data for this frame; None if it has."""
        if self.feature and not FEATURES[self.feature].applies(facts.run):
            return Absence(FEATURES[self.feature].absent, exists=False)
        return self.why_empty(facts) if self.why_empty else None


FRAMES: Registry[Frame] = Registry("frame", "verifiers.checks.frames")


def declare(name: str, meaning: str, columns: StructType, **fields: Any) -> None:  # noqa: ANN401 (the fields of Frame)
    """Register a built-in frame."""
    FRAMES.register(name)(Frame(name=name, meaning=meaning, columns=columns, **fields))


def shared_frame(
    name: str, *, columns: StructType | None = None
) -> Callable[[FrameMaker], FrameMaker]:
    """Return a decorator that registers a derived frame, which checkers then request by name.

    The first line of the function's docstring is the frame's meaning. A custom frame may have the
    name of a built-in one: custom checkers then get it, and built-in checkers do not.
    """

    def register(derive: FrameMaker) -> FrameMaker:
        frame = Frame(name=name, meaning=first_sentence(derive), columns=columns, derive=derive)
        FRAMES.register(name if is_built_in(derive) else _CUSTOM + name)(frame)
        return derive

    return register


def is_built_in(function: FrameMaker) -> bool:
    return str(getattr(function, "__module__", "")).startswith("verifiers.")


def frame_named(name: str, requester: FrameMaker | None = None) -> Frame:
    """Return the frame that a function means by a name, or raise UsageError."""
    FRAMES.load()
    if requester is not None and not is_built_in(requester) and _CUSTOM + name in FRAMES:
        custom = FRAMES[_CUSTOM + name]
        if custom.derive is not requester:
            return custom
    return FRAMES[name]


def requested_by(function: FrameMaker) -> dict[str, Frame]:
    """Return a function's frames by parameter name. An unknown name raises UsageError."""
    return {name: frame_named(name, function) for name in inspect.signature(function).parameters}


class Frames(Mapping[str, DataFrame]):
    """The frames of one job, by name. Derived frames are built on demand."""

    def __init__(self, spark: SparkSession, by_name: Mapping[str, DataFrame | None]) -> None:
        self._spark = spark
        self._built: dict[Frame, DataFrame] = {}
        self._empty: set[Frame] = set()
        self._kept: list[DataFrame] = []
        self.add(by_name)

    @classmethod
    def of_runs(cls, sources: FrameSources) -> "Frames":
        """Build the frames of run folders, except those of features."""
        built = {each.name: each.build(sources) for each in FRAMES.values() if each.build}
        return cls(sources.spark, built)

    def add(self, by_name: Mapping[str, DataFrame | None]) -> None:
        """Add built frames. None stands for a frame without rows."""
        for name, rows in by_name.items():
            if rows is None:
                self._empty.add(frame_named(name))
            else:
                self._built[frame_named(name)] = rows

    def rows_of(self, frame: Frame) -> DataFrame:
        if frame not in self._built:
            if frame in self._empty and frame.columns is not None:
                # Spark optimises away a frame that is literally empty.
                self._built[frame] = frame_of(self._spark, [], frame.columns)
            else:
                wanted = requested_by(frame.derive) if frame.derive else {}
                self._built[frame] = frame(**{n: self.rows_of(f) for n, f in wanted.items()})
        return self._built[frame]

    def is_empty(self, frame: Frame) -> bool:
        """Return whether a frame is known to have no rows. The caller must call `unpersist`.

        A derived frame of a short history is computed, which is cheaper than planning a checker.
        """
        if frame.derive and is_short(self._spark):
            # A frame that fails here fails again in its checkers, which are recorded as crashed.
            with suppress(Exception):
                if known_size(rows := self.rows_of(frame)) is None:
                    self._built[frame] = keep(rows)
                    self._kept.append(self._built[frame])
        return frame in self._empty or (
            frame in self._built and known_size(self._built[frame]) == 0
        )

    def unpersist(self) -> None:
        """Free the frames that `is_empty` computed."""
        while self._kept:
            self._kept.pop().unpersist()

    def __getitem__(self, name: str) -> DataFrame:
        return self.rows_of(frame_named(name))

    def __contains__(self, name: object) -> bool:
        return name in set(self)

    def __iter__(self) -> Iterator[str]:
        return (frame.name for frame in {*self._built, *self._empty})

    def __len__(self) -> int:
        return len({*self._built, *self._empty})
