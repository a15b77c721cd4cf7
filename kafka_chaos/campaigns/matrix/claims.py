"""The claims matrix: one run of each claim on each Kafka version that it applies to."""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Any

from harness.core.errors import UsageError
from harness.core.version import numbers
from harness.journals.claim import ClaimResult, Outcome
from harness.journals.run_dir import SCHEMA, write_atomically
from kafka_chaos.campaigns.shared.campaign import Campaign, Cell, Session, open_folder, run_campaign
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.claim_result import claim_result, without_run
from kafka_chaos.campaigns.shared.pages import render, tally
from kafka_chaos.lab.claim import CLAIMS, Claim, Subject, claims_by_subject
from kafka_chaos.lab.claim_run import ClaimRun
from kafka_chaos.lab.lab import Lab

_ELSE: Subject = "something else"

Row = dict[str, list[ClaimResult]]
"""The results of one claim by version, oldest first."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VersionChange:
    """A confirmed change of behaviour between the adjacent versions `before` and `since`."""

    before: str
    since: str
    was: ClaimResult
    now: ClaimResult


@dataclass(frozen=True, slots=True)
class ClaimMatrix:
    """One row per claim and one column per version.

    `wanted` is the number of planned cells. `runs` is the relative path from the page to the run
    folders; if it is empty, the page has no links.
    """

    results: Sequence[ClaimResult]
    wanted: int = 0
    runs: str = ""
    state: CampaignState = CampaignState.ENDED

    @property
    def exit_code(self) -> int:
        """1 if a claim that was not varied is refuted, 3 if a result is unknown, otherwise 0."""
        outcomes = [result.outcome for result in self.results if not result.stopped]
        if any(r.outcome is Outcome.REFUTED and not r.varied for r in self.results):
            return 1
        if self.state is not CampaignState.ENDED:
            return 3
        return 3 if Outcome.UNKNOWN in outcomes or len(outcomes) < self.wanted else 0

    @property
    def versions(self) -> list[str]:
        """The columns, oldest first. A version run with both KRaft and ZooKeeper has two."""
        return sorted(set(map(_column, self.results)), key=lambda name: (numbers(name), name))

    @property
    def rows(self) -> list[Row]:
        """The rows in catalogue order."""
        # A custom claim may have the number of a built-in one.
        rows: dict[tuple[int, str], Row] = {}
        for result in sorted(self.results, key=lambda result: result.started_utc):
            row = rows.setdefault((result.number, result.claim), {})
            row.setdefault(_column(result), []).append(result)
        versions = self.versions
        return [
            {version: row[version] for version in versions if version in row}
            for _, row in sorted(rows.items())
        ]

    @property
    def subjects(self) -> dict[str, list[Row]]:
        """The rows by subject. Claims that no longer exist come last."""
        grouped = {subject: set(named) for subject, named in claims_by_subject().items()}
        rows: dict[str, list[Row]] = {subject: [] for subject in (*grouped, _ELSE)}
        for row in self.rows:
            name = next(iter(row.values()))[-1].claim
            rows[next((s for s in grouped if name in grouped[s]), _ELSE)].append(row)
        return {subject: group for subject, group in rows.items() if group}

    @property
    def changes(self) -> list[VersionChange]:
        changes = []
        for row in self.rows:
            confirmed = [
                (version, cell[-1])
                for version, cell in row.items()
                if cell[-1].outcome is Outcome.CONFIRMED
            ]
            changes += [
                VersionChange(before=before, since=since, was=was, now=now)
                for (before, was), (since, now) in pairwise(confirmed)
                if _expectations_differ(was, now)
            ]
        return sorted(changes, key=lambda change: (numbers(change.since), change.now.number))

    @property
    def tally(self) -> str:
        outcomes = [cell[-1].outcome for row in self.rows for cell in row.values()]
        return tally("cell", outcomes, Outcome)

    def document(self, folder: Path) -> dict[str, Any]:
        counts = Counter(result.outcome for result in self.results)
        return {
            "schema": SCHEMA,
            "folder": folder.name,
            "state": self.state.value,
            "wanted": self.wanted,
            "outcomes": {str(outcome): counts[outcome] for outcome in Outcome},
            "trials": [result.document() for result in self.results],
        }

    def markdown(self) -> str:
        return render("claims.md.j2", matrix=self, times=times)

    def write(self, folder: Path) -> None:
        """Write matrix.html and matrix.md."""
        write_atomically(folder / "matrix.html", render("claims.html.j2", matrix=self, times=times))
        write_atomically(folder / "matrix.md", self.markdown())


def _expectations_differ(was: ClaimResult, now: ClaimResult) -> bool:
    if now.claim not in CLAIMS:
        return was.expected != now.expected
    # Stored results keep the wording of the release that ran them, so compare today's wording.
    claim = CLAIMS[now.claim]()
    old, new = claim.expectation(was.kafka), claim.expectation(now.kafka)
    return old.words != new.words if old and new else was.expected != now.expected


def times(results: Sequence[ClaimResult]) -> str:
    """Return how many results agree with the latest outcome, such as "3 of 3"."""
    return f"{sum(each.outcome is results[-1].outcome for each in results)} of {len(results)}"


def _column(result: ClaimResult) -> str:
    # The version implies the metadata mode, except where both modes exist.
    both = numbers("3.3") <= numbers(result.kafka) < (4,)
    return f"{result.kafka} {result.metadata}" if both and result.metadata else result.kafka


def run_claims(
    claims: Mapping[str, Claim],
    versions: Sequence[str],
    session: Session,
    *,
    seed: int = 1,
    before: Callable[[Lab, str], None] = lambda *_: None,
) -> tuple[Path, ClaimMatrix]:
    """Test claims on Kafka versions, and return the campaign folder and the matrix.

    `before` is called before each step of a claim's script.

    Raises:
        UsageError: no claim applies to these versions, or there is nothing to resume.
        HealFailed: a fault may still be active, so the campaign was aborted.
    """
    cells = _cells(claims, versions, seed, before)
    if not cells:
        raise UsageError(
            f"None of these claims applies to Kafka {', '.join(versions)}. "
            "Run `kafka-chaos claims` to see the versions of each claim."
        )
    settings = {
        "schema": SCHEMA,
        "claims": sorted(claims),
        "versions": list(versions),
        "seed": seed,
        "varied": {name: claim.variation.words() for name, claim in sorted(claims.items())},
        "default_kafka": session.default_kafka,
    }

    folder = open_folder(session, "claims-*", settings)
    campaign = Campaign(
        cells=cells,
        read=ClaimResult.read,
        summarize=lambda results, state: ClaimMatrix(
            results, wanted=len(cells), runs="../", state=state
        ),
        results_file="trials.jsonl",
    )
    return folder, run_campaign(campaign, folder, session)


def _cells(
    claims: Mapping[str, Claim],
    versions: Sequence[str],
    seed: int,
    before: Callable[[Lab, str], None],
) -> list[Cell[ClaimResult]]:
    """Return the cells by version, with equal cluster configurations adjacent for reuse."""
    runs = [
        ClaimRun(name=name, claim=claim, kafka=kafka, before=before)
        for kafka in versions
        for name, claim in claims.items()
        if claim.expectation(kafka) is not None
    ]
    runs.sort(key=lambda run: (numbers(run.kafka), str(run.cluster), run.claim.number))
    return [
        Cell(
            settings={"claim": run.name, "kafka": run.kafka},
            title=f"claim {run.claim.number}, {run.name}, on Kafka {run.kafka}",
            run=run,
            seed=seed,
            shares_cluster=not run.claim.needs_fresh_cluster,
            # Pass the name, because a script cannot be pickled for the verifier process.
            interpret=partial(claim_result, name=run.name, variation=run.claim.variation),
            without_run=partial(without_run, run),
        )
        for run in runs
    ]
