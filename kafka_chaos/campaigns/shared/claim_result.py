"""The result of testing one claim on one Kafka version."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from harness.journals.claim import CLAIM, ClaimResult
from harness.journals.run_dir import RunDir, canonical_json, read_lines, write_atomically
from kafka_chaos.campaigns.shared.campaign import RunFailure
from kafka_chaos.campaigns.shared.single_run import RunResult
from kafka_chaos.lab.claim import CLAIMS, Claim
from kafka_chaos.lab.claim_run import ClaimRun
from kafka_chaos.lab.finding import Finding, unknown
from kafka_chaos.lab.recorded import RecordedRun
from kafka_chaos.lab.variation import Variation
from verifiers.report import write_report


def claim_result(
    result: RunResult,
    seconds: float,
    *,
    name: str,
    claim: Claim | None = None,
    variation: Variation | None = None,
) -> ClaimResult:
    """Evaluate a claim on a verified run and write claim.json.

    `claim` defaults to the one registered as `name`. `seconds` includes verification.
    """
    run_dir = result.run_dir
    run = RecordedRun(run_dir, result.report.to_json())
    claimed = (claim or CLAIMS[name]()).varied(variation or Variation())
    claim_run = ClaimRun(name=name, claim=claimed, kafka=run.kafka)
    concluded = replace(
        _result(claim_run, _conclude(run, claim_run), seconds),
        metadata=str(run.info.cluster.metadata),
        run=run_dir.name,
        started_utc=run.info.started_utc,
        anomalies={kind: found.count for kind, found in result.report.anomalies.items()},
        located=result.report.replicas.get("located"),
        facts=run.all_facts,
        stopped=run.info.stopped,
    )
    write_atomically(run_dir.path / CLAIM.name, canonical_json(concluded.document()))
    write_report(run_dir.path, report=result.report)  # Rewrite it to start with the claim.
    return concluded


def without_run(run: ClaimRun, failure: RunFailure) -> ClaimResult:
    """Return the UNKNOWN result of a run that could not be executed or verified."""
    return replace(_result(run, unknown(failure.reason), failure.seconds), stopped=failure.stopped)


def _result(run: ClaimRun, finding: Finding, seconds: float) -> ClaimResult:
    expectation = run.claim.expectation(run.kafka)
    return ClaimResult(
        claim=run.name,
        number=run.claim.number,
        sentence=run.claim.sentence,
        source=run.claim.source,
        kafka=run.kafka,
        expected=expectation.words if expectation else None,
        outcome=finding.outcome,
        words=finding.words,
        seconds=round(seconds, 1),
        varied=run.claim.variation.words(),
    )


def _conclude(run: RecordedRun, claim_run: ClaimRun) -> Finding:
    expectation = claim_run.claim.expectation(run.kafka)
    if expectation is not None and not run.unmet:
        return expectation.test(run)
    if expectation is None:
        return unknown(f"The claim does not apply to Kafka {run.kafka}.")
    unmet = "; ".join(each.removesuffix(".") for each in run.unmet)
    return unknown(f"A precondition was not met: {unmet}.")


def results_in(store: Path) -> Iterator[ClaimResult]:
    """Yield the claim results in a store's run folders, oldest first."""
    for file in sorted(store.glob(f"*/{CLAIM.name}")):
        if not file.parent.is_symlink():
            yield ClaimResult.read(RunDir(file.parent).read_json(CLAIM.name))


def merge_results(store: Path, measured: Path | None) -> list[ClaimResult]:
    """Merge the results of a store and of a JSON lines file, by start time and without duplicates.

    Varied and stopped runs are omitted, because they do not test the claim.
    """
    earlier = () if measured is None else map(ClaimResult.read, read_lines(measured))
    everything = (result for results in (earlier, results_in(store)) for result in results)
    by_run = {result.run: result for result in everything if not (result.varied or result.stopped)}
    return sorted(by_run.values(), key=lambda result: (result.started_utc, result.run))
