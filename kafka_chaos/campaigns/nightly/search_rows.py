"""The searches of a store, for the index page."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.core.verdict import Verdict
from harness.journals.run_dir import read_lines, read_object
from kafka_chaos.campaigns.nightly.merge import SEARCHES
from kafka_chaos.campaigns.nightly.shard_groups import ShardGroup, missing_shard_notes, shard_groups
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings
from kafka_chaos.campaigns.shared.campaign import RESULTS, campaigns_in
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.outcomes import Outcomes
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from verifiers.verdict.fingerprint import Fingerprint


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchRow:
    """One search with all its shards. `findings` has the first run of each, and if it is known."""

    name: str
    folders: Sequence[str]
    verdict: Verdict
    heading: str
    outcomes: Outcomes
    findings: Sequence[tuple[Fingerprint, str, bool]]
    gaps: Sequence[str]


def search_rows(store: Path, known: AcceptedFindings, *, limit: int) -> list[SearchRow]:
    """Return the latest searches that have results, latest first."""
    folders = [each.name for each in campaigns_in(store, SEARCHES)]
    groups = shard_groups(name for name in folders if (store / name / "summary.json").is_file())
    return [_row(store, group, known) for group in reversed(groups[-limit:])]


def _row(store: Path, group: ShardGroup, known: AcceptedFindings) -> SearchRow:
    folders = [name for _, name in sorted(group.folders.items())]
    results = [
        ScenarioResult.read(line) for name in folders for line in read_lines(store / name / RESULTS)
    ]
    states = {read_object(store / name / "summary.json").get("state") for name in folders}
    gaps = [note for state in CampaignState if state in states for note in state.notes]
    gaps += missing_shard_notes(group.missing)
    findings: dict[tuple[Fingerprint, bool], tuple[Fingerprint, str, bool]] = {}
    for result in results:
        for each in result.fingerprints:
            is_known = known.in_run(each, result) is not None
            findings.setdefault((each, is_known), (each, result.run, is_known))
    verdict = known.verdict_of_search(results, is_complete=not gaps)
    gaps += known.gaps_of_search(results) if verdict is Verdict.UNKNOWN else []
    return SearchRow(
        name=group.name,
        folders=folders,
        verdict=verdict,
        heading=known.heading(verdict, results),
        outcomes=Outcomes.of(results, known),
        findings=sorted(findings.values(), key=lambda entry: entry[2]),
        gaps=gaps,
    )
