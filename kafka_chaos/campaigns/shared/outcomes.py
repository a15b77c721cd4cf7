"""How the runs of a search ended."""

from collections.abc import Sequence
from dataclasses import dataclass

from harness.core.verdict import Verdict
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings
from kafka_chaos.campaigns.shared.repetitions import firsts, repetitions
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcomes:
    """Numbers of runs without repetitions.

    An INVALID run is `known` if all its findings are, and those of its repetitions too.
    """

    valid: int
    known: int
    new: int
    unknown: int

    @classmethod
    def of(cls, results: Sequence[ScenarioResult], known: AcceptedFindings) -> "Outcomes":
        runs = firsts(results)
        invalid = [run for run in runs if run.verdict is Verdict.INVALID]
        valid = sum(run.verdict is Verdict.VALID for run in runs)
        covered = sum(
            all(
                known.covers(each)
                for each in (run, *repetitions(run, results))
                if each.verdict is Verdict.INVALID
            )
            for run in invalid
        )
        unknown = len(runs) - valid - len(invalid)
        return cls(valid=valid, known=covered, new=len(invalid) - covered, unknown=unknown)

    def __str__(self) -> str:
        total = self.valid + self.known + self.new + self.unknown
        counts = {
            "VALID": self.valid,
            "with known findings": self.known,
            "with new findings": self.new,
            "UNKNOWN": self.unknown,
        }
        texts = [f"{n:,} {name} ({n / total:.0%})" for name, n in counts.items() if n]
        return ", ".join(texts) or "no runs"
