"""index.html: the latest nightly campaign of a store, compared with earlier ones."""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from statistics import median

from markupsafe import Markup

from harness.core.errors import UsageError
from harness.core.verdict import Verdict
from harness.core.version import numbers
from harness.journals.run_dir import write_atomically
from kafka_chaos.campaigns.nightly.finding_history import NightFinding, State, findings_of
from kafka_chaos.campaigns.nightly.known_findings import KnownFindings, gaps_of_night
from kafka_chaos.campaigns.nightly.run_log import NIGHTS, NightRun, nights_of
from kafka_chaos.campaigns.nightly.search_rows import search_rows
from kafka_chaos.campaigns.nightly.shard_groups import missing_shard_notes
from kafka_chaos.campaigns.nightly.sparklines import Point, sparkline
from kafka_chaos.campaigns.shared.pages import render
from kafka_chaos.campaigns.shared.scenario_result import tally_of
from verifiers.facts.situations.situation import SITUATIONS
from verifiers.report import units

INDEX = "index.html"
LOOKS_BACK = 30
"""The number of campaigns on the page, including the latest."""
_MAX_CARDS = 60
_MAX_RUN_LINKS = 5
_MAX_SEARCH_FINDINGS = 10
_MAX_TEXT_LENGTH = 400

_MEANINGS: dict[State, str] = {
    "new": "first seen in the latest night",
    "ongoing": "seen in at least a quarter of the last ten nights",
    "rare": "seen in less than a quarter of the last ten nights",
    "resolved": "not seen in the last ten nights",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class NightRow:
    """One row of the table of campaigns.

    `under_fault` is the share of run time with a confirmed fault active, and `acked_per_s` is per
    second under load; both are None if unknown. `findings` counts distinct fingerprints.
    """

    name: str
    folders: Sequence[str]
    verdict: Verdict
    heading: str
    runs: str
    under_fault: float | None
    acked_per_s: float | None
    findings: int
    gaps: Sequence[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultRow:
    """Totals for one kind of fault.

    `planned`, `proven` and `felt` count faults. The other fields count verified runs with such a
    fault, and those among them that ended UNKNOWN.
    """

    name: str
    planned: int
    proven: int
    felt: int
    runs: int
    unknown: int
    runs_tonight: int
    unknown_tonight: int

    @property
    def unknown_share(self) -> float:
        return self.unknown / self.runs if self.runs else 0.0


@dataclass(frozen=True, kw_only=True)
class Index:
    """The data behind the page."""

    runs: Sequence[NightRun]
    known: KnownFindings

    @cached_property
    def nights(self) -> list[str]:
        """The campaigns on the page, oldest first."""
        return nights_of(self.runs)[-LOOKS_BACK:]

    @property
    def tonight(self) -> str:
        return self.nights[-1]

    def rows(self) -> list[NightRow]:
        """Return one row per campaign, latest first."""
        findings = self.fingerprints_by_night()
        return [self._row(night, findings.get(night, 0)) for night in reversed(self.nights)]

    def fingerprints_by_night(self) -> dict[str, int]:
        distinct = {(run.night, each) for run in self.runs for each in run.result.fingerprints}
        return Counter(night for night, _ in distinct)

    def _row(self, night: str, findings: int) -> NightRow:
        runs = self._runs_of(night)
        results, state = [run.result for run in runs], runs[-1].night_state
        missing = missing_shard_notes(runs[-1].missing_shards)
        verdict = self.known.verdict_of_night(results, state)
        verdict = Verdict.merge([verdict, Verdict.UNKNOWN]) if missing else verdict
        return NightRow(
            name=night,
            folders=sorted({run.folder or night for run in runs}),
            verdict=verdict,
            heading=self.known.heading(verdict, results),
            runs=tally_of(results),
            under_fault=_under_fault(runs),
            acked_per_s=_acked_per_s(runs),
            findings=findings,
            gaps=[*missing, *gaps_of_night(results, state)],
        )

    def _runs_of(self, night: str) -> list[NightRun]:
        return [run for run in self.runs if run.night == night]

    def findings(self) -> list[NightFinding]:
        """Return the findings that get a card, new first and resolved last."""
        return findings_of(self.runs, night=self.tonight, known=self.known)[:_MAX_CARDS]

    def counts(self) -> dict[State, int]:
        counts = Counter(
            each.state for each in findings_of(self.runs, night=self.tonight, known=self.known)
        )
        return {state: counts[state] for state in _MEANINGS}

    def versions(self) -> list[str]:
        shown = {run.result.kafka for run in self._recent() if run.result.kafka}
        return sorted(shown, key=lambda kafka: (numbers(kafka), kafka))

    def _recent(self) -> list[NightRun]:
        nights = set(self.nights)
        return [run for run in self.runs if run.night in nights]

    def situations(self) -> dict[str, dict[str, tuple[int, int]]]:
        """Return (runs tonight, runs on the page) by situation and version, omitting zeros."""
        tonight, recent = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
        for run in self._recent():
            for name, count in run.result.situations.items():
                if count:
                    recent[name, run.result.kafka] += 1
                    tonight[name, run.result.kafka] += run.night == self.tonight
        versions = self.versions()
        return {
            name: {
                kafka: (tonight[name, kafka], recent[name, kafka])
                for kafka in versions
                if recent[name, kafka]
            }
            for name in SITUATIONS
        }

    def lines(self) -> dict[str, dict[str, Markup]]:
        """Return the sparklines by Kafka version and metric."""
        return {kafka: self._lines_of(kafka) for kafka in self.versions()}

    def _lines_of(self, kafka: str) -> dict[str, Markup]:
        # Controls are scripted to fail, and would distort the trends.
        runs = [
            run
            for run in self._recent()
            if run.result.kafka == kafka and run.result.run and not run.result.control
        ]
        return {
            "median recovery time": sparkline(
                self._points(runs, _recovery_s), label=f"recovery on Kafka {kafka}"
            ),
            "longest time without an ack": sparkline(
                self._points(runs, _unavailable_s), label=f"unavailability on Kafka {kafka}"
            ),
            "acks per second": sparkline(
                self._points(runs, _acked_per_s),
                label=f"throughput on Kafka {kafka}",
                format_value=units.count,
            ),
            "time under fault": sparkline(
                self._points(runs, _under_fault),
                label=f"time under fault on Kafka {kafka}",
                format_value=lambda share: f"{share:.0%}",
            ),
        }

    def _points(
        self, runs: Sequence[NightRun], measure: Callable[[Sequence[NightRun]], float | None]
    ) -> list[Point]:
        by_night: dict[str, list[NightRun]] = {night: [] for night in self.nights}
        for run in runs:
            by_night[run.night].append(run)
        return [(night, measure(of_night)) for night, of_night in by_night.items()]

    def faults(self) -> list[FaultRow]:
        """Return one row per kind of fault, the highest share of UNKNOWN runs first."""
        recent = [run for run in self._recent() if run.result.run and not run.result.stopped]
        names = {name for run in recent for name in run.result.measured.faults}
        rows = [self._fault_row(name, recent) for name in names]
        return sorted(rows, key=lambda row: (-row.unknown_share, row.name))

    def _fault_row(self, name: str, recent: Sequence[NightRun]) -> FaultRow:
        having = [run for run in recent if name in run.result.measured.faults]
        counts = [run.result.measured.faults[name] for run in having]
        unknown = [run for run in having if run.result.verdict is Verdict.UNKNOWN]
        return FaultRow(
            name=name,
            planned=sum(each.planned for each in counts),
            proven=sum(each.proven for each in counts),
            felt=sum(each.felt for each in counts),
            runs=len(having),
            unknown=len(unknown),
            runs_tonight=sum(run.night == self.tonight for run in having),
            unknown_tonight=sum(run.night == self.tonight for run in unknown),
        )


def write_index(store: Path, runs: Iterable[NightRun], *, known: KnownFindings) -> Path:
    """Write index.html into the store and return its path; raise UsageError without any runs.

    The page is self-contained, and its size does not grow with the number of campaigns.
    """
    index = Index(runs=list(runs), known=known)
    searches = search_rows(store, known, limit=LOOKS_BACK)
    if not index.runs and not searches:
        raise UsageError(
            f"There are no nightly runs in {store / NIGHTS}. Run `kafka-chaos nightly` first."
        )
    page = render(
        "index.html.j2",
        index=index,
        searches=searches,
        most_findings=_MAX_SEARCH_FINDINGS,
        meanings=_MEANINGS,
        most_runs=_MAX_RUN_LINKS,
        looks_back=LOOKS_BACK,
        short=lambda text: units.shortened(text, _MAX_TEXT_LENGTH),
        is_web=lambda link: link.startswith(("https://", "http://")),
    )
    path = store / INDEX
    write_atomically(path, page)
    return path


def _under_fault(runs: Sequence[NightRun]) -> float | None:
    made_s = sum(run.result.measured.made_s for run in runs)
    under_s = sum(run.result.measured.under_fault_s for run in runs)
    return under_s / made_s if made_s else None


def _acked_per_s(runs: Sequence[NightRun]) -> float | None:
    load_s = sum(run.result.measured.load_s for run in runs)
    acked = sum(run.result.acked for run in runs if run.result.measured.load_s)
    return acked / load_s if load_s else None


def _recovery_s(runs: Sequence[NightRun]) -> float | None:
    times = [seconds for run in runs for seconds in run.result.measured.recoveries_s]
    return median(times) if times else None


def _unavailable_s(runs: Sequence[NightRun]) -> float | None:
    times = [r.result.unavailable_s for r in runs if r.result.unavailable_s is not None]
    return max(times, default=None)
