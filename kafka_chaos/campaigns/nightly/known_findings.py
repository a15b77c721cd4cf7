"""The verdict of a nightly campaign, and the status of known.yaml, given its known findings."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from harness.core.verdict import Verdict
from kafka_chaos.campaigns.nightly.run_log import (
    CONTROL,
    NightRun,
    conclusive_nights,
    verifies_a_combination,
)
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings, Known
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, undecided_gaps

ABSENT_NIGHTS = 10
"""A known finding that is absent for this many campaigns is reported as possibly fixed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class KnownFindings(AcceptedFindings):
    """Known findings, applied to a series of nightly campaigns."""

    def verdict_of_night(self, results: Sequence[ScenarioResult], state: CampaignState) -> Verdict:
        """Return the worst contribution of any run; at least UNKNOWN if the campaign has gaps."""
        missing = [Verdict.UNKNOWN] if gaps_of_night(results, state) else []
        return Verdict.merge([*map(self.verdict, results), *missing])

    def notes(self, runs: Sequence[NightRun], *, night: str) -> list[str]:
        """Return the status messages for the entries as of the campaign `night`."""
        return [
            f"known {entry.fingerprint}: {note}"
            for entry in self.entries
            for note in self._notes(entry, runs, night)
        ]

    def _notes(self, entry: Known, runs: Sequence[NightRun], night: str) -> Iterable[str]:
        tonight = [run for run in _runs_showing(entry, runs) if run.night == night]
        elsewhere = sorted({r.result.kafka for r in tonight if not entry.covers(r.result.kafka)})
        if elsewhere:
            yield (
                f"found on Kafka {', '.join(elsewhere)}, which the entry does not cover, so it "
                "counts towards the verdict."
            )
        if tonight and self.is_expired(entry):
            yield f"the entry expired after {entry.until}, so it counts towards the verdict."
        elif tonight and len(elsewhere) < len({run.result.kafka for run in tonight}):
            count = sum(entry.covers(run.result.kafka) for run in tonight)
            yield f"found in {count:,} run{'s' * (count != 1)}. {entry.why}"
        covered = [run for run in runs if run.result.run and entry.covers(run.result.kafka)]
        seen = {run.night for run in _runs_showing(entry, covered)}
        recent = sorted(conclusive_nights(covered) | seen)[-ABSENT_NIGHTS:]
        if len(recent) == ABSENT_NIGHTS and not seen.intersection(recent):
            yield f"not seen in the last {ABSENT_NIGHTS} nights. If it is fixed, remove the entry."


def gaps_of_night(results: Sequence[ScenarioResult], state: CampaignState) -> list[str]:
    """Return the reasons why a campaign cannot be VALID even if no run found anything."""
    gaps = [*state.notes, *undecided_gaps(results)]
    if not any(map(verifies_a_combination, results)):
        gaps.append("None of the requested combinations was run to its end and verified.")
    controlled = {
        result.kafka
        for result in results
        if result.settings.get("scenario") == CONTROL and result.verdict is Verdict.VALID
    }
    if without := sorted({result.kafka for result in results} - controlled):
        gaps.append(f"Kafka {', '.join(without)} has no VALID control.")
    return gaps


def _runs_showing(entry: Known, runs: Iterable[NightRun]) -> list[NightRun]:
    return [
        run
        for run in runs
        if any(each.has_id(entry.fingerprint) for each in run.result.fingerprints)
    ]
