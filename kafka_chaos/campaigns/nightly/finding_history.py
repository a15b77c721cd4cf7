"""Classify findings across nightly campaigns as new, ongoing, rare or resolved."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Literal

from harness.core.version import numbers
from kafka_chaos.campaigns.nightly.known_findings import KnownFindings
from kafka_chaos.campaigns.nightly.run_log import NightRun, conclusive_nights
from kafka_chaos.campaigns.shared.accepted_findings import Known
from verifiers.verdict.fingerprint import Fingerprint

State = Literal["new", "ongoing", "rare", "resolved"]

RECENT_NIGHTS = 10
"""The number of campaigns, including the latest, that determine a finding's state."""
_ONGOING_SHARE = 0.25
_RANK: dict[State, int] = {"new": 0, "ongoing": 1, "rare": 2, "resolved": 3}


@dataclass(frozen=True, slots=True, kw_only=True)
class NightFinding:
    """One finding across all nightly campaigns.

    Attributes:
        state: `new` if first seen in the latest campaign. Otherwise, of the recent campaigns, at
            least a quarter (`ongoing`), fewer (`rare`) or none (`resolved`) showed it.
        runs: all runs that showed it, newest first; `tonight` counts those of the latest campaign.
        recent_nights: the number of recent campaigns; `seen_in` counts those that showed it. One
            that did not end, or verified only controls, counts only if it showed the finding.
        known: the entry of known.yaml or of the catalogue that covers it, if any.
    """

    fingerprint: Fingerprint
    state: State
    runs: Sequence[NightRun]
    tonight: int
    recent_nights: int
    seen_in: int
    known: Known | None = None

    @property
    def kafka(self) -> list[str]:
        """The Kafka versions that showed it, oldest first."""
        return sorted({run.result.kafka for run in self.runs}, key=numbers)

    def document(self, *, night: str) -> dict[str, Any]:
        """Return the finding as JSON, listing its runs in the campaign `night`."""
        tonight = [run for run in self.runs if run.night == night]
        return {
            **self.fingerprint.document(),
            "state": self.state,
            "known": None if self.known is None else self.known.document(),
            "nights": len({run.night for run in self.runs}),
            "first_night": self.runs[-1].night,
            "last_night": self.runs[0].night,
            "kafka": self.kafka,
            "tonight": [
                {
                    "run": run.result.run,
                    "kafka": run.result.kafka,
                    "seed": run.result.settings.get("seed"),
                    "report": run.report,
                }
                for run in tonight
            ],
        }


def findings_of(
    runs: Sequence[NightRun], *, night: str, known: KnownFindings | None = None
) -> list[NightFinding]:
    """Return all findings as of the campaign `night`, sorted by state and then latest first."""
    conclusive = conclusive_nights(runs)
    runs_by_fingerprint: dict[Fingerprint, list[NightRun]] = defaultdict(list)
    for run in runs:
        for fingerprint in run.result.fingerprints:
            runs_by_fingerprint[fingerprint].append(run)
    findings = []
    for fingerprint, showing in runs_by_fingerprint.items():
        ordered = sorted(showing, key=lambda run: (run.night, run.result.run), reverse=True)
        seen = {run.night for run in showing}
        recent = sorted(conclusive | seen)[-RECENT_NIGHTS:]
        finding = NightFinding(
            fingerprint=next(f for f in ordered[0].result.fingerprints if f == fingerprint),
            state=_state(seen, recent, night),
            runs=ordered,
            tonight=sum(run.night == night for run in showing),
            recent_nights=len(recent),
            seen_in=len(seen.intersection(recent)),
            known=_known(fingerprint, ordered, known or KnownFindings(), night),
        )
        findings.append(finding)
    findings.sort(key=lambda finding: (finding.runs[0].night, finding.tonight), reverse=True)
    return sorted(findings, key=lambda finding: _RANK[finding.state])


def _state(seen: set[str], recent: Sequence[str], night: str) -> State:
    if seen == {night}:
        return "new"
    count = len(seen.intersection(recent))
    if not count:
        return "resolved"
    return "ongoing" if count / len(recent) >= _ONGOING_SHARE else "rare"


def _known(
    fingerprint: Fingerprint, ordered: Sequence[NightRun], known: KnownFindings, night: str
) -> Known | None:
    """Return the finding's entry, or None unless every run with it tonight is covered."""
    tonight = [run for run in ordered if run.night == night] or ordered[:1]
    entries = [known.in_run(fingerprint, run.result) for run in tonight]
    return entries[0] if all(entries) else None
