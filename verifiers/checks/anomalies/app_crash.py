"""Crashes of a user's application."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns


@checker(
    "app-crash",
    severity=Severity.DELAYED,
    skip_if_empty="app_crashes",
    one="time the program crashed",
    many="times the program crashed",
)
def app_crash(app_crashes: DataFrame) -> DataFrame:
    """Find the exits of an instance that only a defect causes, such as a segmentation fault.

    One row per exit. A crash also counts while the run stops the instance.

    Source: "Crashes" in docs/reference/checklist.md.
    """
    return offences(
        app_crashes,
        time_ns="crashed_ns",
        detail=columns("instance", "crash", "stage", "fault_id", nearest_fault="fault"),
    )
