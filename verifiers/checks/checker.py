"""The checker API: registration, the frames that a checker can request, and its result.

A checker requests frames by naming its parameters after them. Modules are in `verifiers/facts/`.

- sends, txns, polls, final, events: the recorded history (docs/run-folder.md).
- values: the facts about each suspect (topic, value) (history/records.py). One shuffle.
- log: the offsets that are known to hold a record, 64 per row (scanning/offsets.py).
- turns: where a consumer went backwards or skipped records without a seek or rebalance
  (history/order.py, and polling.py in this package). One shuffle.
- producing: consecutive sends of a producer that the log has in reverse order (history/order.py).
  One shuffle.
- slots: the offsets at which more than one value was observed (scanning/offsets.py).
- aborted_reads: read_uncommitted reads of aborted transactions (history/transactions.py). `polls`
  omits such a consumer's reads of transactions that did not commit.
- transactors: the processes that ran transactions.
- txn_reads: the transactional records that transactions read (history/transactions.py).
- txn_cycles: cycles of transactions that read each other's records (cycles/transactions.py).
- parts: the sends of transactions that the final read may contain only partly
  (history/transactions.py).
- answers: error responses that only certain faults explain (history/error_responses.py).
- fatals: fatal client errors (history/fatal_errors.py).
- processing: the records that group members processed (history/consumption.py).
- cause_windows: the recorded events that can explain a violation (causes/matching.py).
- app_inputs, app_outputs: those of a user's application (docs/applications.md).
- ops, mops, interleaved: for op histories only. `verifiers/op_history/conversion.py` lists which of
  the other frames those have.

replicas/comparison.py and timeline/builder.py list further frames. `@shared_frame`
(history/shared.py) declares a custom frame, which is built on demand. The modules in features/
provide frames only for runs that use the feature, and their checkers are skipped in other runs.

For a correct history, `values`, `turns`, `producing` and `slots` are almost empty. A checker's cost
therefore grows with the number of suspect records, not with the size of the history.
"""

import inspect
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from functools import cached_property

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from harness.core.registry import Registry
from verifiers.facts.causes.matching import SPAN
from verifiers.facts.features.feature import feature_frames
from verifiers.facts.history.shared import made_of
from verifiers.oracle.rules import RuleSet
from verifiers.oracle.table import rules_for
from verifiers.run_folder.schema import ANOMALY_SCHEMA
from verifiers.spark.columns import converted

Find = Callable[..., DataFrame]
"""A pure function of shared frames, which it requests by parameter name."""

SUSPECTS = frozenset(
    {
        "values", "turns", "slots", "differences", "disordered", "damaged", "disjoint",
        "aborted_reads", "unmarked",
    }
)  # fmt: skip
"""Frames of suspect rows only. A checker is skipped if all that it requests are empty."""

NEEDED = frozenset(
    {
        "processing", "txns", "txn_reads", "txn_cycles", "parts", "watermarks", "shortages",
        "ceilings", "demands", "recoveries", "processes", "refusals", "elections", "coordinators",
        "group_ends", "explanations", "clients", "voter_logs", "producing",
    }
)  # fmt: skip
"""A checker is skipped if it requests any of these frames and that frame is empty."""

SCREENS = frozenset({"answers", "failed_clients", "fetches_behind", "groups_behind", "reprocessed"})
"""Derived frames without whose rows a checker finds nothing.

For a short history they are computed first, because that is cheaper than planning the checker.
"""

RECORDED = frozenset({"sends", "polls", "final"})
"""Frames that can show violations without any suspect. Requesting one overrides SUSPECTS."""


OF_OPS = frozenset({"ops", "mops", "interleaved"})
"""Frames that only op histories have."""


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

    @property
    def __wrapped__(self) -> Find:
        """Let `inspect` show the function's parameters, docstring and module."""
        return self.find

    @cached_property
    def frames(self) -> tuple[str, ...]:
        """The names of the requested frames. They are needed several times for each run."""
        return frames_wanted(self.find)

    def __call__(self, **frames: DataFrame) -> DataFrame:
        return self.find(**frames)

    def phrase(self, count: int, kinds: Collection[str | None] = ()) -> str:
        """Return the text that follows `count` violations of these kinds; it may be empty."""
        general = self.one, self.many
        phrases = {self.kind_phrases.get(kind, general) for kind in kinds}
        one, many = phrases.pop() if len(phrases) == 1 else general
        return one if count == 1 else many


CHECKERS: Registry[Checker] = Registry(
    "checker", "verifiers.checks.anomalies", deprecated_group="kafka_chaos.op checkers"
)


def checker(
    anomaly: str,
    *,
    severity: Severity = Severity.UNRATED,
    one: str = "",
    many: str = "",
    chapter: RuleSet | None = None,
    kind_phrases: Mapping[str | None, tuple[str, str]] | None = None,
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
            )
        )
        return find

    return register


def frames_wanted(check: Find) -> tuple[str, ...]:
    if isinstance(check, Checker):
        return check.frames
    return tuple(inspect.signature(check).parameters)


def checkers_of_runs() -> list[str]:
    """Return the names of the checkers that apply to run folders."""
    return [name for name in CHECKERS if OF_OPS.isdisjoint(base_frames(CHECKERS[name]))]


def checkers_of_ops(frames: Collection[str]) -> list[str]:
    """Return the names of the checkers that need only these frames."""
    return [name for name in CHECKERS if base_frames(CHECKERS[name], frames) <= set(frames)]


def base_frames(check: Find, available: Collection[str] = ()) -> frozenset[str]:
    """Return the base frames that a checker depends on, resolving derived frames."""
    wanted = frames_wanted(check)
    made = (made_of(name) if name not in available else {name} for name in wanted)
    return frozenset().union(*made)


def can_find(check: Find, empty: Collection[str]) -> bool:
    """Return whether a checker can find anything, given the names of the empty frames."""
    # A derived frame can have rows even if one of its inputs is empty.
    requested = set(frames_wanted(check))
    if NEEDED.intersection(requested, empty) or (requested and requested <= set(empty)):
        return False
    wanted = base_frames(check)
    if feature_frames().intersection(wanted, empty):
        return False
    suspects = SUSPECTS.intersection(wanted)
    return not suspects or not suspects <= set(empty) or not RECORDED.isdisjoint(wanted)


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
