"""The `search` command."""

from pathlib import Path
from typing import Annotated, Literal

import typer

from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.settings.record import SCHEDULE_FIELDS, RunSettings
from harness.core.support.progress import Say
from harness.core.workload import WORKLOADS
from kafka_chaos.cli import console
from kafka_chaos.cli.options import (
    DEFAULT_STORE,
    JobCount,
    Json,
    Keep,
    Master,
    Resume,
    ShardName,
    Store,
    new_seed,
)
from kafka_chaos.cli.run_flags import experiments
from kafka_chaos.cli.session import campaign_session, end
from kafka_chaos.cli.settings import option
from kafka_chaos.configuration.configure import MakeScenario, with_implied
from kafka_chaos.configuration.gaps import gap_lines
from kafka_chaos.configuration.stated_contract import source_lines, stated_settings

_ALL = "all"


@experiments()
def search(
    given: RunSettings,
    chosen_seed: int | None,
    budget: Annotated[str, option("--budget", help="Time limit, such as 30m or 8h.")] = "30m",
    stop_at_first: Annotated[
        bool,
        typer.Option(
            "--stop-at-first", help="Stop after the first forbidden anomaly and its repeat runs."
        ),
    ] = False,
    stop_at: Annotated[
        str | None,
        typer.Option(
            "--stop-at",
            help="Stop, without repeat runs, when one of these anomalies is found and forbidden. "
            "See `list checkers`. To select one kind, write lost-write(explained).",
            metavar="ANOMALY,…",
        ),
    ] = None,
    settings: Annotated[
        Literal["drawn", "fixed"],
        option("--settings", help="Whether unspecified settings are randomised for each run."),
    ] = "drawn",
    keep_cluster: Keep = "never",
    resume: Resume = False,
    store: Store = DEFAULT_STORE,
    master: Master = None,
    as_json: Json = False,
    known: Annotated[
        Path | None,
        option(
            "--known",
            metavar="FILE|builtin",
            help="Known findings, which are not repeated and do not affect the result. builtin is "
            "the catalogue of upstream defects, plus known.yaml if it exists.",
        ),
    ] = None,
    jobs: JobCount = None,
    shard: ShardName = None,
) -> None:
    """Search for failures with short runs that randomise settings, faults and load.

    --workload all rotates through the workloads that the Kafka version supports. With --client,
    it tests that library instead, in dozens of lanes at once on one cluster.
    """
    from harness.provision.versions import reject_unknown_versions
    from kafka_chaos.campaigns.lanes.campaign import MOST_LANES, LaneSearch, run_lanes
    from kafka_chaos.campaigns.lanes.choices import LOADS
    from kafka_chaos.campaigns.lanes.design import Designer
    from kafka_chaos.campaigns.search.campaign import SCENARIO, Search, chooses_faults, run_search
    from kafka_chaos.campaigns.search.sampled_settings import without_unsupported
    from kafka_chaos.campaigns.search.summary import SearchSummary
    from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings
    from kafka_chaos.campaigns.shared.campaign import Session, with_own_default_kafka
    from kafka_chaos.campaigns.shared.resume import on_default_kafka
    from kafka_chaos.cli.known_file import known_findings
    from verifiers.checks.checker import CHECKERS
    from verifiers.oracle.table import rules_for

    given = given.replace(
        scenario=given.scenario or SCENARIO, workload_name=with_implied(given).workload_name
    )
    seed = new_seed() if chosen_seed is None else chosen_seed
    findings = AcceptedFindings() if known is None else known_findings(known)
    wanted = frozenset(word.strip() for word in (stop_at or "").split(",") if word.strip())
    for entry in wanted:
        anomaly, _, kind = entry.removesuffix(")").partition("(")
        CHECKERS[anomaly]  # An unknown name is rejected.
        kinds = rules_for(anomaly).kinds
        if kind and kind not in kinds:
            raise UsageError(
                f"--stop-at: {anomaly} has no kind {kind!r}; it has {', '.join(kinds) or 'none'}."
            )
    if wanted and stop_at_first:
        raise UsageError(
            "--stop-at-first stops at any forbidden anomaly and --stop-at only at those named: "
            "leave out one of them."
        )

    def start_lanes(session: Session) -> SearchSummary:
        designer = Designer(on_default_kafka(session.default_kafka), given)
        lanes = LaneSearch(
            designer=designer,
            workloads=designer.workloads(),
            seed=seed,
            known=findings,
            stop_at_first=stop_at_first,
            stop_at=wanted,
            most_lanes=jobs or MOST_LANES,
        )
        return run_lanes(lanes, session)

    def start(session: Session) -> SearchSummary:
        make = without_unsupported(on_default_kafka(session.default_kafka), given)
        workloads = _workloads(given, make)
        first = make(given.replace(workload_name=workloads[0]) if workloads else given)
        reject_unknown_versions(first.cluster, first.client, say=session.progress.say)
        for line in (
            *source_lines(first, sampled=settings == "drawn"),
            *gap_lines(first, in_campaign=True),
        ):
            session.progress.say(line)
        campaign = Search(
            make=make,
            settings=given,
            stated=stated_settings(first),
            kafka=first.cluster.kafka,
            seed=seed,
            draws=settings == "drawn",
            stop_at_first=stop_at_first,
            stop_at=wanted,
            known=findings,
            workloads=workloads,
        )
        if campaign.swarms:
            campaign.failed_checks = _failed_checks(first, session.progress.say)
        return run_search(campaign, session)

    with campaign_session(
        store=store,
        resume=resume,
        master=master,
        keep_cluster=keep_cluster,
        budget=budget,
        jobs=jobs,
        shard=shard,
    ) as session:
        has_lanes = given.has("client", "client_cmd") and given.workload_name in (None, *LOADS)
        has_lanes &= settings == "drawn" and chooses_faults(given)
        has_lanes &= not (given.has(*SCHEDULE_FIELDS) or given.get("coverage"))
        summary = with_own_default_kafka(session, start_lanes if has_lanes else start)
    console.print_lines(summary.lines())
    end(session, summary.document(), summary.verdict.exit_code, as_json=as_json)


def _workloads(given: RunSettings, make: MakeScenario) -> list[str]:
    """Return the workloads that take turns, if any; raise UsageError if none of them can run."""
    if given.workload_name != _ALL:
        return []
    usable, errors = [], []
    for name in WORKLOADS:
        try:
            scenario = make(given.replace(workload_name=name))
        except UsageError as error:
            errors.append(error)
        else:
            usable += [name] if scenario.workload.clients(scenario.contract) else []
    if not usable:
        raise errors[-1]
    return usable


def _failed_checks(scenario: Scenario, say: Say) -> list[str]:
    """Return the mechanisms of the swarm's faults that this machine lacks."""
    from harness.provision.agent_check import failed_checks
    from kafka_chaos.campaigns.search.swarm import checks_of_swarm

    failed = failed_checks(checks_of_swarm(scenario), say=say)
    for name, error in failed.items():
        say(f"The search leaves out the faults that need {name}: {error}")
    return list(failed)
