"""The `bisect` command."""

from typing import Annotated

import typer

from harness.core.scenario import Scenario
from harness.core.verdict import Verdict
from harness.journals.run_dir import RunDir
from kafka_chaos.cli import console
from kafka_chaos.cli.options import DEFAULT_STORE, Anomaly, Json, Master, Resume, RunFolder, Store
from kafka_chaos.cli.run_flags import stored_experiment
from kafka_chaos.cli.session import campaign_session, end
from kafka_chaos.cli.settings import option


@stored_experiment
def bisect(
    scenario: Scenario,
    seed: int,
    path: RunFolder,
    good: Annotated[
        str, typer.Option("--good", metavar="VERSION", help="A release without the finding.")
    ],
    bad: Annotated[
        str | None,
        typer.Option(
            "--bad", metavar="VERSION", help="A release with the finding; default: the run's."
        ),
    ] = None,
    anomaly: Anomaly = None,
    budget: Annotated[str, option("--budget", help="Time limit, such as 30m or 2h.")] = "2h",
    resume: Resume = False,
    store: Store = DEFAULT_STORE,
    master: Master = None,
    as_json: Json = False,
) -> None:
    """Find the Kafka release that fixed or introduced a run's finding.

    Repeats the run on the bad release, the good release and those in between, until each result is
    conclusive. The good release may be older or newer than the bad one.
    """
    from harness.journals.verdict import read_verdict
    from harness.provision.images import kafka_versions
    from kafka_chaos.campaigns.narrowing.bisect import Bisect, on_release, run_bisect
    from kafka_chaos.campaigns.narrowing.trials import TargetFinding

    run_dir = RunDir.open(path)
    finding = TargetFinding.of(run_dir, read_verdict(run_dir), anomaly)
    bad = bad or getattr(scenario.workload, "mirror_maker", scenario.cluster.kafka)
    for version in (bad, good):
        on_release(scenario, version)  # Fails early if the scenario cannot run on this release.
    bisected = Bisect(
        scenario=scenario,
        seed=seed,
        finding=finding,
        releases=kafka_versions(console.say),
        bad=bad,
        good=good,
    )
    with campaign_session(store=store, resume=resume, master=master, budget=budget) as session:
        summary = run_bisect(bisected, run_dir.name, session)
    console.print_lines(summary.lines())
    verdict = (
        Verdict.VALID if bisected.is_answered and not bisected.trials.gaps else Verdict.UNKNOWN
    )
    end(session, summary.document(), verdict.exit_code, as_json=as_json)
