"""The summary of a search with lanes: one line for each finding."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.campaigns.lanes.findings import IS_THIN, Finding
from harness.campaigns.search.summary import SearchSummary
from harness.campaigns.shared.pages import render
from harness.campaigns.shared.repetitions import RETRY
from harness.campaigns.shared.scenario_result import ScenarioResult
from harness.core.verdict import Verdict
from harness.journals.run_dir import canonical_json, write_atomically

_CONCLUSIVE_SHARE = 0.2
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
    workloads: Sequence[str]

    @property
    def counted(self) -> Sequence[ScenarioResult]:
        """A lane that was only too short counts only towards the share of its workload."""
        return [
            each
            for each in self.results
            if IS_THIN not in each.settings
            or RETRY in each.settings
            or each.verdict is Verdict.INVALID
        ]

    def gaps(self) -> list[str]:
        gaps = SearchSummary.gaps(self)
        for name in self.workloads:
            own = [r for r in self.firsts if r.workload == name and r.run and not r.stopped]
            conclusive = sum(self.known.verdict(r) is not Verdict.UNKNOWN for r in own)
            if conclusive < max(1, _CONCLUSIVE_SHARE * len(own)):
                gaps.append(
                    f"{conclusive:,} of {len(own):,} lanes of {name} were conclusive, which is too "
                    "few. Use a longer --budget or --duration."
                )
        return gaps

    @property
    def configurations(self) -> int:
        designs = (each.settings["design"] for each in self.firsts if each.run)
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
                "violation": each.name, "known": each.is_known, "run": each.best.result.run,
                "lanes": [lane.result.run for lane in each.lanes],
                "flags": each.best.lane.design.flags(), "faults": each.best.lane.design.faults,
                "trials": len(each.trials), "found_again": len(each.reproductions),
                "with_real_faults": each.with_real_faults, "command": self.command(each),
            }
            for each in self.findings
        ]  # fmt: skip
        return SearchSummary.document(self) | {
            "findings": findings, "configurations": self.configurations,
            "faults": self.confirmed_faults, "most_at_once": self.most_at_once,
        }  # fmt: skip

    def write(self, folder: Path) -> None:
        write_atomically(folder / "summary.json", canonical_json(self.document()))
        write_atomically(folder / "summary.md", render("lanes.md.j2", summary=self))
