"""The registry of features: groups of frames that are built only for the runs that need them."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from pyspark.sql import DataFrame, SparkSession

from harness.core.support.registry import Registry
from harness.journals.verdict_sections import AppSection
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import CauseWindow
from verifiers.facts.history.recorded import History
from verifiers.facts.replicas.comparison import ReplicaComparison
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.shared_job import JobRun

Figures = Mapping[str, Any]
"""Mostly counts, from which evidence rules decide whether a run exercised the feature."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FeatureInputs:
    """What a feature's frames are built from.

    Attributes:
        members: the runs that use the feature. The frames also have rows of the job's other runs.
        frames: the shared frames by name.
        events: each run's faults and partition states, by member number.
        windows: the recorded events that can explain each run's violations, by member number.
        scratch: a folder that all workers can access.
        digest_first: the history is long, so extra jobs that narrow it down pay off.
        rows: the size of the job's history.
        exact: compute a frame even if a count shows that it is empty.
    """

    spark: SparkSession
    members: Sequence[JobRun]
    history: History
    frames: Mapping[str, DataFrame]
    replicas: ReplicaComparison
    events: Mapping[int, RunEvents]
    scratch: str
    windows: Mapping[int, Sequence[CauseWindow]] = field(default_factory=dict)
    digest_first: bool = False
    rows: int = 0
    exact: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class FeatureFrames:
    """A feature's frames, and those that the caller must unpersist.

    `figures`, and the section `app` of the verdict, are by member number.
    """

    by_name: Mapping[str, DataFrame | None]
    kept: tuple[DataFrame, ...] = ()
    figures: Mapping[int, Figures] = field(default_factory=dict)
    app: Mapping[int, AppSection] = field(default_factory=dict)


Build = Callable[[FeatureInputs], FeatureFrames]


@dataclass(frozen=True, kw_only=True)
class Feature:
    """A registered feature. `absent` says why its checkers are skipped if it does not apply."""

    build: Build
    applies: Callable[[RunInput], bool]
    absent: str

    @property
    def __wrapped__(self) -> Build:
        return self.build


FEATURES: Registry[Feature] = Registry("feature", "verifiers.facts.features")


def feature(
    name: str, *, applies: Callable[[RunInput], bool], absent: str
) -> Callable[[Build], Build]:
    """Return a decorator that registers the function that builds a feature's frames.

    `verifiers/checks/frames/features.py` declares the frames.
    """

    def register(build: Build) -> Build:
        FEATURES.register(name)(Feature(build=build, applies=applies, absent=absent))
        return build

    return register


def reads_followers(inputs: FeatureInputs) -> bool:
    """Return whether a consumer of any run fetched from a replica that it chose by rack."""
    runs = (inputs.events[member.number] for member in inputs.members)
    return any(event["f"] == "fetch-source" for run in runs for event in run.client_events)


def build_features(inputs: FeatureInputs) -> dict[str, FeatureFrames]:
    """Build the features that any of the job's runs use, and return them by name."""
    return {
        name: each.build(replace(inputs, members=members))
        for name, each in FEATURES.items()
        if (members := [member for member in inputs.members if each.applies(member.run)])
    }
