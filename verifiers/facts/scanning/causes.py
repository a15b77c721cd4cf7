"""Counts the errors that left sends and transactions with an unknown outcome."""

from collections.abc import Mapping, Sequence
from operator import itemgetter
from typing import Final

from pyspark.sql import functions as F

from harness.core.support.grouping import by_key
from harness.journals.verdict_sections import (
    UnknownCauses,
)
from verifiers.facts.history.recorded import History
from verifiers.run_folder.shared_job import MEMBER, JobRun, number_by_process

MAX_CAUSES = 32
"""Maximum number of errors listed per run."""

METRIC: Final = "info-txn-causes"
"""The metric's key in verdict.json."""

Unknown = Mapping[str | None, int]
"""Number of unknown outcomes by error. The key is None if no error was recorded."""


def causes(sends: Unknown, txns: Unknown) -> UnknownCauses:
    """Return one run's metric for verdict.json (docs/reference/run-folder.md).

    Returns:
        `distinct`: the number of causes. `causes`: the most frequent ones, each with its `error`
            (null if none was recorded) and its number of `sends` and `txns`.
    """
    numbers = {error: (sends.get(error, 0), txns.get(error, 0)) for error in {**sends, **txns}}
    errors = sorted(numbers, key=lambda error: (-sum(numbers[error]), error is None, error or ""))
    return {
        "distinct": len(errors),
        "causes": [
            {"error": error, "sends": numbers[error][0], "txns": numbers[error][1]}
            for error in errors[:MAX_CAUSES]
        ],
    }


def unknown_txns(history: History, members: Sequence[JobRun]) -> Mapping[int, Unknown]:
    """Count the transactions of unknown outcome in each run of a batch. Runs one small job."""
    unknown = history.txns.where(F.col("type") == "info")
    counted = unknown.groupBy(number_by_process(members).alias(MEMBER), "error").count()
    return {
        number: {row["error"]: row["count"] for row in rows}
        for number, rows in by_key(counted.collect(), itemgetter(MEMBER)).items()
    }
