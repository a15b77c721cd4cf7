"""Formats the metrics of one op history for its JSON document and the console."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from verifiers.op_history.metrics import (
    CAUSES,
    CONSUMED,
    LAGS,
    OF_KEY,
    OF_PROCESS,
    REPEATED,
    WORST,
    Record,
)

_MAX_CAUSES = 3
_NO_LAG: Record = {"time": 0, "lag": 0}
_NO_REASON = "no reason recorded"


@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryMetrics:
    """The metrics of one history. They do not affect the verdict.

    `records` maps each metric to its records in rank order. `crashes` maps each part of the
    document that could not be computed to an error message.
    """

    records: Mapping[str, Sequence[Record]] = field(default_factory=dict)
    crashes: Mapping[str, str] = field(default_factory=dict)

    def to_json(self) -> dict[str, Any]:
        """Return `metrics` of the document (docs/reference/op-history.md)."""
        document: dict[str, Any] = {
            WORST: _with_seconds(self._worst or _NO_LAG),
            LAGS: {
                "processes": self._total(OF_PROCESS),
                "keys": self._total(OF_KEY),
                "by-process": [_with_seconds(record) for record in self._of(OF_PROCESS)],
                "by-key": [_with_seconds(record) for record in self._of(OF_KEY)],
            },
            CONSUMED: {
                "distribution": {
                    str(record["times"]): record["values"] for record in self._of(CONSUMED)
                },
                "repeated": self._total(REPEATED),
                "examples": [_without_total(record) for record in self._of(REPEATED)],
            },
            CAUSES: {
                "distinct": self._total(CAUSES),
                "causes": [
                    {"error": cause.get("error"), "ops": cause["ops"]} for cause in self._of(CAUSES)
                ],
            },
        }
        for part in self.crashes:
            document |= dict.fromkeys((WORST, LAGS) if part == LAGS else (part,))
        return document | ({"crashed": list(self.crashes.values())} if self.crashes else {})

    @property
    def sentence(self) -> str | None:
        """A one-line summary; None if there is nothing to report."""
        parts = []
        worst = self._worst
        if worst is not None and worst["lag"] > 0:
            parts.append(
                f"worst realtime lag {worst['lag'] / 1e9:.3g} s (process {worst['process']}, "
                f"key {worst['key']}, op {worst['op']})"
            )
        repeated = self._total(REPEATED)
        if repeated:
            plural = "value" if repeated == 1 else "values"
            parts.append(f"{repeated:,} {plural} delivered more than once to one subscriber")
        causes = self._of(CAUSES)
        if causes:
            named = [f"{_cause(cause)} ({cause['ops']:,})" for cause in causes[:_MAX_CAUSES]]
            more = self._total(CAUSES) - len(named)
            named += [f"{more} more"] if more > 0 else []
            parts.append(f"unknown outcomes caused by {', '.join(named)}")
        parts += self.crashes.values()
        return "; ".join(parts) or None

    @property
    def _worst(self) -> Record | None:
        return next(iter(self._of(WORST)), None)

    def _of(self, measure: str) -> Sequence[Record]:
        return self.records.get(measure, ())

    def _total(self, measure: str) -> int:
        """Return the total number of records, including those that are not listed."""
        return next((int(record["of"]) for record in self._of(measure)), 0)


def _without_total(record: Record) -> dict[str, Any]:
    return {name: value for name, value in record.items() if name != "of"}


def _with_seconds(record: Record) -> dict[str, Any]:
    seconds = {f"{name}_s": record[name] / 1e9 for name in ("time", "lag")}
    return _without_total(record) | seconds


def _cause(record: Record) -> str:
    error = str(record.get("error", _NO_REASON))
    return error if len(error) <= 60 else f"{error[:60]}…"
