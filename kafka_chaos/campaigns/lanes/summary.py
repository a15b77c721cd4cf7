"""The summary of a search with lanes: one line for each finding."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.journals.run_dir import canonical_json, write_atomically
from kafka_chaos.campaigns.lanes.findings import Finding
from kafka_chaos.campaigns.search.summary import SearchSummary
from kafka_chaos.campaigns.shared.pages import render
from kafka_chaos.campaigns.shared.repetitions import DESIGN

_REAL = {
    True: "shows without imitated faults",
    False: "did not show with real faults",
    None: "not tried with real faults",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class LaneSummary(SearchSummary):
    """`most_at_once` is the largest number of lanes that ran together."""

    store: Path
    findings: Sequence[Finding]
    most_at_once: int

    @property
    def configurations(self) -> int:
        designs = (each.settings[DESIGN] for each in self.firsts if each.run)
        return len({str((each["workload"], each["choices"])) for each in designs})

    @property
    def confirmed_faults(self) -> int:
        return sum(each.settings.get("faults", 0) for each in self.results)

    @property
    def faults_an_hour(self) -> float:
        return self._an_hour(lambda result: result.settings.get("faults", 0))

    @property
    def figures(self) -> str:
        trials = len(self.results) - len(self.firsts)
        real = sum(bool(each.settings.get("real_faults")) for each in self.firsts)
        texts = (
            f"{len(self.firsts):,} lanes on Kafka {self.kafka}, up to {self.most_at_once} at once",
            f"{real:,} with real faults",
            f"{trials:,} more to repeat and shrink findings" * bool(trials),
            f"{self.configurations:,} configurations",
            f"{self.confirmed_faults:,} confirmed faults",
        )
        return " · ".join(filter(None, texts))

    def command(self, finding: Finding) -> str:
        return shlex.join(
            ["kafka-chaos", "run", "--again", str(self.store / finding.best.result.run)]
        )

    def line(self, finding: Finding) -> str:
        best, count = finding.best, len(finding.lanes)
        faults = [*best.lane.design.faults, *["real faults"] * best.met_real_faults]
        shown = f"shown again by {len(finding.reproductions)} of {len(finding.trials)} trials"
        texts = (
            f"{finding.name} in {count:,} lane{'s' * (count != 1)}{', known' * finding.is_known}"
            f"{finding.violation.matches}",
            " ".join(best.lane.design.flags()),
            f"faults: {', '.join(faults) or 'none'}",
            shown if finding.trials else "not shrunk",
            _REAL[finding.with_real_faults],
        )
        return " · ".join(texts)

    def lines(self) -> list[str]:
        lines = [f"{self.heading}  {self.figures}", *self.notes, f"  lanes: {self.outcomes}"]
        for finding in self.findings:
            lines += [f"  {self.line(finding)}", f"    {self.command(finding)}"]
        return lines

    def document(self) -> dict[str, Any]:
        findings = [
            {
                "violation": each.name,
                "known": each.is_known,
                "run": each.best.result.run,
                "lanes": [lane.result.run for lane in each.lanes],
                "flags": each.best.lane.design.flags(),
                "faults": each.best.lane.design.faults,
                "trials": len(each.trials),
                "found_again": len(each.reproductions),
                "with_real_faults": each.with_real_faults,
                "command": self.command(each),
            }
            for each in self.findings
        ]
        return SearchSummary.document(self) | {
            "findings": findings,
            "configurations": self.configurations,
            "faults": self.confirmed_faults,
            "most_at_once": self.most_at_once,
        }

    def write(self, folder: Path) -> None:
        write_atomically(folder / "summary.json", canonical_json(self.document()))
        write_atomically(folder / "summary.md", render("lanes.md.j2", summary=self))
