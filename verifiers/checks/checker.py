"""The checker API: registration, and the rows that a checker returns.

A checker requests frames by naming its parameters after them. docs/reference/frames.md lists them.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from functools import cached_property

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from harness.core.errors import UsageError
from harness.core.support.registry import Registry
from verifiers.checks.frame import Frame, Input, frame_named, requested_by
from verifiers.facts.causes.matching import SPAN
from verifiers.oracle.rules import RuleSet
from verifiers.oracle.table import rules_for
from verifiers.run_folder.schema import ANOMALY_SCHEMA
from verifiers.spark.columns import converted

Find = Callable[..., DataFrame]
"""A pure function of shared frames, which it requests by parameter name."""


class Severity(IntEnum):
    """How serious an anomaly is. Reports sort by severity, then by name."""

    LOST = 1
    """An acknowledged record is gone."""
    FALSE = 2
    """A client read something that is missing from the log, entirely or in part."""
    TOO_EARLY = 3
    """Kafka acknowledged or served something too early."""
    DIFFERENT = 4
    """A record is duplicated, or replicas or clients disagree about it."""
    PASSED_OVER = 5
    """A consumer group will never process a record."""
    UNKNOWN = 6
    """It is unknown whether a record is in the log."""
    DISORDERED = 7
    """Records were written or read out of order."""
    DELAYED = 8
    """An operation took too long, never finished, or had to be repeated."""
    UNRATED = 9
    """The checker declares no severity."""


@dataclass(frozen=True, kw_only=True)
class Checker:
    """A registered checker. The function `checker` describes the attributes."""

    find: Find
    severity: Severity
    one: str
    many: str
    chapter: RuleSet
    kind_phrases: Mapping[str | None, tuple[str, str]] = field(default_factory=dict, hash=False)
    skip_if_empty: tuple[str, ...] = ()
    skip_if_all_empty: tuple[str, ...] = ()

    @property
    def __wrapped__(self) -> Find:
        """Let `inspect` show the function's parameters, docstring and module."""
        return self.find

    @cached_property
    def requested(self) -> Mapping[str, Frame]:
        """Its frames by parameter name. Here and below, an unknown name raises UsageError."""
        return requested_by(self.find)

    @cached_property
    def conditions(self) -> tuple[tuple[Frame, ...], ...]:
        """Groups of frames. It finds nothing if all frames of any one group are empty."""
        groups = (*((name,) for name in self.skip_if_empty), self.skip_if_all_empty)
        return tuple(
            tuple(frame_named(name, self.find) for name in group) for group in groups if group
        )

    @cached_property
    def base_frames(self) -> tuple[Frame, ...]:
        """The frames that its parameters and conditions depend on, without derived ones."""
        named = (*self.requested.values(), *(each for group in self.conditions for each in group))
        return tuple(dict.fromkeys(base for frame in named for base in frame.base_frames))

    def applies_to(self, kind: Input) -> bool:
        try:
            return all(frame.exists_for(kind) for frame in self.base_frames)
        except UsageError:
            # A checker with an unknown frame must crash, not be left out.
            return True

    def __call__(self, **frames: DataFrame) -> DataFrame:
        return self.find(**frames)

    def phrase(self, count: int, kinds: Collection[str | None] = ()) -> str:
        """Return the text that follows `count` violations of these kinds; it may be empty."""
        general = self.one, self.many
        phrases = {self.kind_phrases.get(kind, general) for kind in kinds}
        one, many = phrases.pop() if len(phrases) == 1 else general
        return one if count == 1 else many


CHECKERS: Registry[Checker] = Registry("checker", "verifiers.checks.anomalies")


def checker(  # noqa: PLR0913 (optional keywords of a public decorator)
    anomaly: str,
    *,
    severity: Severity = Severity.UNRATED,
    one: str = "",
    many: str = "",
    chapter: RuleSet | None = None,
    kind_phrases: Mapping[str | None, tuple[str, str]] | None = None,
    skip_if_empty: str | Sequence[str] = (),
    skip_if_all_empty: str | Sequence[str] = (),
) -> Callable[[Find], Find]:
    """Return a decorator that registers a checker under the name of the anomaly that it finds.

    Args:
        anomaly: a unique name.
        severity: orders the anomalies in a report.
        one: the summary text for one violation, such as "acknowledged record was lost". Without it,
            a report states how often the anomaly occurred.
        many: the plural of `one`.
        chapter: the rule set that decides which contracts permit the anomaly. The default is the
            built-in rule set of that name. If there is none, the anomaly is always forbidden.
        kind_phrases: by kind, a more exact `one` and `many`. They are used if they fit all the
            violations that are counted.
        skip_if_empty: frames, requested or not. The checker finds nothing if any one of them has no
            rows, and may then be skipped. Without a condition, it is executed whenever its frames
            exist.
        skip_if_all_empty: the same, if none of these frames has rows.

    Raises:
        ValueError: the rule set belongs to another anomaly.
    """
    if chapter is not None and chapter.anomaly != anomaly:
        raise ValueError(f"The checker {anomaly!r} was given the rule set of {chapter.anomaly!r}.")

    def register(find: Find) -> Find:
        CHECKERS.register(anomaly)(
            Checker(
                find=find,
                severity=severity,
                one=one,
                many=many,
                chapter=chapter or rules_for(anomaly),
                kind_phrases=kind_phrases or {},
                skip_if_empty=_names(skip_if_empty),
                skip_if_all_empty=_names(skip_if_all_empty),
            )
        )
        return find

    return register


def _names(given: str | Sequence[str]) -> tuple[str, ...]:
    return (given,) if isinstance(given, str) else tuple(given)


def checkers_of_runs() -> list[str]:
    return [name for name, check in CHECKERS.items() if check.applies_to(Input.RUN_FOLDER)]


def checkers_of_ops() -> list[str]:
    """Return the names of the checkers that apply to op histories."""
    return [name for name, check in CHECKERS.items() if check.applies_to(Input.OP_HISTORY)]


def offences(
    frame: DataFrame,
    *,
    detail: Mapping[str, Column],
    span: Column | None = None,
    **columns: Column | str | None,
) -> DataFrame:
    """Return one violation per row of `frame`, in the columns of ANOMALY_SCHEMA.

    Args:
        frame: the violating rows.
        detail: further facts by name. Nulls are omitted. If the frame has a map column `facts`,
            that is used instead.
        span: when an event must have happened to explain the violation, from `seen` or `written`
            in `verifiers.facts.causes.matching`. It becomes a further column. Without it, the
            violation is taken as seen at `time_ns`.
        columns: any of topic, partition, offset, value, process, time_ns and kind, each as a
            column or a column name. The default is the frame's column of that name. None, or a
            missing column, gives null.

    Raises:
        ValueError: a keyword is not one of these columns.
    """
    names = [name for name in ANOMALY_SCHEMA.names if name != "detail"]
    unknown = set(columns) - set(names)
    if unknown:
        raise ValueError(f"An anomaly has no column {sorted(unknown)}: choose from {names}.")
    frame_columns = set(frame.columns)
    chosen = [
        converted(columns.get(name, name if name in frame_columns else None), ANOMALY_SCHEMA[name])
        for name in names
    ]
    facts = [part for name, fact in detail.items() for part in (F.lit(name), fact.cast("string"))]
    all_facts = F.col("facts") if "facts" in frame_columns else F.create_map(*facts)
    known = F.map_filter(all_facts, lambda _, fact: fact.isNotNull())
    spans = () if span is None else (span.alias(SPAN),)
    return frame.select(*chosen, converted(known, ANOMALY_SCHEMA["detail"]), *spans)
