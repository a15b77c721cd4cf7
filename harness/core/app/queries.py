"""The SQL with which a user states the right result of a program."""

import re
from dataclasses import dataclass, replace
from typing import Self

from harness.core.errors import UsageError

RESULT = "app-result"
"""The anomaly of a row in which the two results differ."""

UNREADABLE = "unreadable"
"""The kind of difference of an output record that the queries cannot read."""
ROUNDING = "rounding"
"""The kind of difference that a sum in 32-bit floats, or printing six decimals, could explain."""
FLOAT_ERROR = 2**-12
"""Such a sum of 50,000 prices stays within this share, even if they all end in .99."""
ROUNDING_FIX = (
    "If the program uses 32-bit floats, give --app-tolerance 0.03%. If it prints six decimals, "
    "give --app-tolerance 0.000001."
)
WRONG_SUMS = ("too-high", "too-low")
"""The kinds of difference that show a wrong state, which explains other kinds too."""
LIKE_ANOMALY = {"repeated": "app-duplicate", "missing": "app-missing"}
"""By kind of difference, the anomaly of ids that has the same usual causes."""


_TOLERANCE = re.compile(r"(?:(.+?) *= *)?((?:\d+\.?\d*|\.\d+)(?:[eE]-?\d{1,2})?) *(%?)")


@dataclass(frozen=True, slots=True, kw_only=True)
class Tolerance:
    """By how much a number may differ. `share` is of the expected number."""

    amount: float = 0.0
    share: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Queries:
    """Either `expect` and `actual` with an optional `tolerance`, or the condition `where`."""

    expect: str | None = None
    actual: str | None = None
    where: str | None = None
    tolerance: str | None = None

    @classmethod
    def given(
        cls, expect: str | None, actual: str | None, where: str | None, tolerance: str | None = None
    ) -> Self | None:
        """Return None if the user has given none."""
        own = cls(expect=expect, actual=actual, where=where, tolerance=tolerance)
        return None if own == cls() else own

    def check(self) -> None:
        given = [bool((text or "").strip()) for text in (self.expect, self.actual, self.where)]
        if self.tolerances() and not any(given[:2]):
            raise UsageError("--app-tolerance needs --app-expect and --app-actual.")
        if given not in ([True, True, False], [False, False, True]):
            raise UsageError("Give both --app-expect and --app-actual, or only --app-where.")

    def tolerances(self) -> dict[str, Tolerance]:
        """Return them by column in lower case; "" is for the other fractions. Raises UsageError."""
        by_column = {}
        for text in self.tolerance.split(",") if self.tolerance is not None else ():
            match = _TOLERANCE.fullmatch(text.strip())
            column = (match[1] or "").strip("`").lower() if match else ""
            if not match or column in by_column or (match[3] and float(match[2]) >= 100):
                raise UsageError(
                    f"--app-tolerance {self.tolerance}: write an amount such as 0.01 or 0.1%, or "
                    "one for each column, as in total=0.01,average=0.1%."
                )
            number = float(match[2])
            by_column[column] = (
                Tolerance(share=number / 100) if match[3] else Tolerance(amount=number)
            )
        return by_column

    def completed_by(self, stored: Self) -> Self:
        """Take the rest from the queries of a stored run, or raise UsageError."""
        whole = self
        if self.where is None:
            whole = replace(
                self,
                expect=self.expect or stored.expect,
                actual=self.actual or stored.actual,
                tolerance=self.tolerance or stored.tolerance,
            )
        whole.check()
        return whole


def reject_queries(given: Queries | None) -> None:
    """Raise UsageError for queries on a history that is not a run's."""
    if given:
        raise UsageError("--app-expect, --app-actual and --app-where apply only to run folders.")


def table_name(name: str) -> str:
    """Return what a query calls a topic, the feed, the dump or the endpoint."""
    return name.strip("()")
