"""The summary of a search: console lines, summary.json and summary.md."""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from harness.core.verdict import Verdict
from harness.journals.run_dir import SCHEMA, canonical_json, write_atomically
from kafka_chaos.campaigns.search.exceptions import RankedException, ranked_exceptions
from kafka_chaos.campaigns.search.leads import FOLLOW_UP
from kafka_chaos.campaigns.search.skipped_faults import SkippedFault, skipped_faults
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.outcomes import Outcomes
from kafka_chaos.campaigns.shared.pages import render
from kafka_chaos.campaigns.shared.repetitions import AGAIN, firsts, repetitions
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from kafka_chaos.campaigns.shared.time_spent import TimeSpent
from verifiers.facts.situations.situation import SITUATIONS

_EXCEPTIONS_ON_CONSOLE = 5


def invalid_runs(results: Sequence[ScenarioResult]) -> list[ScenarioResult]:
    """Return the INVALID runs, excluding repetitions."""
    return [result for result in firsts(results) if result.verdict is Verdict.INVALID]


def shown_by(result: ScenarioResult) -> frozenset[str]:
    """Return a run's forbidden anomalies, both as `lost-write` and as `lost-write(explained)`."""
    kinds = {f"{each.anomaly}({each.kind})" for each in result.fingerprints if each.kind}
    return frozenset(kinds.union(result.forbidden_counts))


def violations(result: ScenarioResult) -> frozenset[str]:
    """Return `shown_by`, with a node's exceptions and deadlocks told apart by their stacks."""
    failed = [each for each in result.fingerprints if each.failure]
    names = {name for each in failed for name in (each.anomaly, f"{each.anomaly}({each.kind})")}
    return (shown_by(result) - names) | {f"{f.anomaly}({f.kind}) {f.failure}" for f in failed}


def newly_shown_by(result: ScenarioResult, known: AcceptedFindings) -> frozenset[str]:
    """Return `shown_by` without the anomalies and kinds of which every finding is known."""
    names_by_known: dict[bool, set[str]] = {True: set(), False: set()}
    for each in result.fingerprints:
        is_known = known.in_run(each, result) is not None
        names_by_known[is_known] |= {each.anomaly, f"{each.anomaly}({each.kind})"}
    return shown_by(result) - (names_by_known[True] - names_by_known[False])


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchSummary:
    """The results of a search so far.

    `elapsed_s` counts from its start or resume, and `earlier` names the runs before the resume.
    """

    seed: int
    kafka: str
    elapsed_s: float
    results: Sequence[ScenarioResult]
    earlier: frozenset[str] = frozenset()
    state: CampaignState = CampaignState.ENDED
    known: AcceptedFindings = field(default_factory=AcceptedFindings)

    @property
    def firsts(self) -> list[ScenarioResult]:
        return firsts(self.results)

    @property
    def verdict(self) -> Verdict:
        has_ended = self.state is CampaignState.ENDED
        return self.known.verdict_of_search(self.results, is_complete=has_ended)

    @property
    def notes(self) -> list[str]:
        """Why the search is not VALID, apart from its findings."""
        is_unknown = self.verdict is Verdict.UNKNOWN
        return [*self.state.notes, *(self.known.gaps_of_search(self.results) if is_unknown else ())]

    @property
    def heading(self) -> str:
        return self.known.heading(self.verdict, self.results)

    @property
    def outcomes(self) -> Outcomes:
        return Outcomes.of(self.results, self.known)

    @property
    def faults_an_hour(self) -> float:
        """Confirmed faults per hour since the start or resume. Each activation counts once."""
        return self._an_hour(lambda result: result.proven)

    @property
    def leader_changes_an_hour(self) -> float:
        return self._an_hour(lambda result: result.leader_changes)

    def _an_hour(self, count_of: Callable[[ScenarioResult], int]) -> float:
        total = sum(count_of(each) for each in self.results if each.run not in self.earlier)
        return 3600 * total / self.elapsed_s if self.elapsed_s else 0.0

    @property
    def situations(self) -> dict[str, int]:
        """The number of runs that reached each situation, rarest first."""
        counts = {
            name: sum(bool(result.situations.get(name)) for result in self.results)
            for name in SITUATIONS
        }
        return dict(sorted(counts.items(), key=lambda item: (item[1], item[0])))

    @property
    def patterns(self) -> dict[str, dict[str, int]]:
        """By situation, the number of runs in which each pattern led to it, highest first."""
        counts = {
            name: Counter(p for result in self.results for p in result.reached_by.get(name, ()))
            for name in self.situations
        }
        return {name: dict(each.most_common()) for name, each in counts.items() if each}

    def _runs_with_findings(self) -> list[ScenarioResult]:
        """Return the INVALID runs, and then each repetition with a violation that they lack."""
        listed = invalid_runs(self.results)
        for result in self.results:
            if AGAIN in result.settings and result.verdict is Verdict.INVALID:
                shown = {name for each in listed for name in violations(each)}
                new = {name for each in listed for name in newly_shown_by(each, self.known)}
                if violations(result) - shown or newly_shown_by(result, self.known) - new:
                    listed.append(result)
        return listed

    @property
    def found(self) -> list[dict[str, Any]]:
        """The runs with findings, and how many of their repetitions had one of their violations."""
        entries = []
        for result in self._runs_with_findings():
            again = repetitions(result, self.results)
            entries.append(
                {
                    "run": result.run,
                    "number": result.settings["number"],
                    "repetition": result.settings.get(AGAIN),
                    "seed": result.settings["seed"],
                    "flags": result.settings["flags"],
                    "forbidden": result.forbidden_counts,
                    "kafka": {
                        name: result.kafka_by_anomaly.get(name, result.kafka or self.kafka)
                        for name in result.forbidden_counts
                    },
                    "shown": sorted(shown_by(result)),
                    "new": sorted(newly_shown_by(result, self.known)),
                    "failures": sorted({each.failure for each in result.fingerprints} - {""}),
                    "fingerprints": [each.id for each in result.fingerprints],
                    "matches": result.defects,
                    "known": self.known.covers(result),
                    "repeated": len(again),
                    "found_again": sum(bool(violations(result) & violations(r)) for r in again),
                }
            )
        return entries

    @property
    def skipped(self) -> list[SkippedFault]:
        return skipped_faults(self.results)

    @property
    def exceptions(self) -> list[RankedException]:
        return ranked_exceptions(self.results)

    @property
    def leads(self) -> list[dict[str, Any]]:
        """The exceptions that the catalogue lacks, and how many follow-up runs had them again."""
        entries = []
        for each in self.exceptions:
            purpose = f"{FOLLOW_UP}{each.first.id}"
            runs = [r.run for r in self.firsts if r.run and r.settings.get("purpose") == purpose]
            again = len(set(runs).intersection(each.runs))
            if not each.defect:
                entries.append({"id": each.first.id, "follow_ups": runs, "found_again": again})
        return entries

    @property
    def lead_count(self) -> str:
        count = len(self.leads)
        return f"{count:,} lead{'s' * (count != 1)}"

    def follow_ups(self, exception: RankedException) -> str:
        """Describe the follow-up runs of a lead; empty if it had none."""
        texts = (
            f"logged again in {lead['found_again']} of {len(lead['follow_ups'])} follow-up runs"
            for lead in self.leads
            if lead["id"] == exception.first.id and lead["follow_ups"]
        )
        return next(texts, "")

    @property
    def time_spent(self) -> TimeSpent:
        return TimeSpent.of(self.results, self.elapsed_s, earlier=self.earlier)

    @property
    def runs_an_hour(self) -> float:
        return self.time_spent.runs_an_hour

    def lines(self) -> list[str]:
        reached = sum(map(bool, self.situations.values()))
        verdicts = Counter(result.verdict.name for result in self.firsts)
        tally = ", ".join(f"{verdicts[v.name]} {v.name}" for v in Verdict if verdicts[v.name])
        headline = (
            f"{self.heading}  {len(self.firsts):,} run{'s' * (len(self.firsts) != 1)} "
            f"({tally}) on Kafka {self.kafka}",
            self.lead_count,
            f"{self.runs_an_hour:,.0f} runs per hour",
            f"{self.faults_an_hour:,.0f} confirmed faults per hour",
            f"{self.leader_changes_an_hour:,.0f} leader changes per hour",
            str(self.time_spent),
            f"{reached} of {len(self.situations)} situations reached",
        )
        lines = [" · ".join(filter(None, headline)), *self.notes]
        if self.outcomes.known:
            lines.append(f"  runs: {self.outcomes}")
        for entry in self.found:
            forbidden = self.forbidden(entry)
            lines.append(
                f"  {forbidden or 'forbidden anomaly'}: run {entry['number']}, "
                f"seed {entry['seed']}, {self.again(entry)}: {entry['run']}"
            )
            lines += [f"    {failure}" for failure in entry["failures"]]
        lines += [f"  {fault}" for fault in self.skipped]
        if exceptions := self.exceptions:
            shown = exceptions[:_EXCEPTIONS_ON_CONSOLE]
            lines.append(
                f"  unexpected errors in broker logs ({len(shown)} of {len(exceptions):,}; those "
                "that match no known defect are leads; none affects the verdict):"
            )
            lines += [
                "    " + " · ".join(filter(None, (str(each), self.follow_ups(each))))
                for each in shown
            ]
        missed = [name for name, runs in self.situations.items() if not runs]
        lines.append(f"  situations never reached: {', '.join(missed) or 'none'}")
        return lines

    def forbidden(self, entry: Mapping[str, Any]) -> str:
        """List the violations of an entry of `found`, with any version but the search's own."""
        others = {n: f" on Kafka {k}" for n, k in entry["kafka"].items() if k != self.kafka}
        return ", ".join(
            f"{name} ×{count:,} (forbidden){others.get(name, '')}"
            for name, count in entry["forbidden"].items()
        )

    @staticmethod
    def again(entry: Mapping[str, Any]) -> str:
        """Describe how often an entry of `found` was reproduced, and what is known about it."""
        reproduced = f"reproduced in {entry['found_again']} of {entry['repeated']} repetitions"
        otherwise = "first seen in a repetition" if entry.get("repetition") else "not repeated"
        texts = (
            entry["known"] and "known",
            entry["matches"] and f"matches {' and '.join(entry['matches'])}",
            reproduced if entry["repeated"] else otherwise,
        )
        return ", ".join(filter(None, texts))

    def document(self) -> dict[str, Any]:
        return {
            "schema": SCHEMA,
            "verdict": self.verdict.name,
            "state": self.state.value,
            "kafka": self.kafka,
            "seed": self.seed,
            "elapsed_s": round(self.elapsed_s, 1),
            "runs_an_hour": round(self.runs_an_hour, 1),
            "faults_an_hour": round(self.faults_an_hour, 1),
            "leader_changes_an_hour": round(self.leader_changes_an_hour, 1),
            "outcomes": asdict(self.outcomes),
            **self.time_spent.document(),
            "found": self.found,
            "skipped": [asdict(fault) for fault in self.skipped],
            "exceptions": [asdict(each) for each in self.exceptions],
            "leads": self.leads,
            "situations": self.situations,
            "patterns": self.patterns,
            "runs": [result.in_summary() for result in self.results],
        }

    def write(self, folder: Path) -> None:
        """Write summary.json and summary.md."""
        write_atomically(folder / "summary.json", canonical_json(self.document()))
        write_atomically(folder / "summary.md", render("search.md.j2", summary=self))
