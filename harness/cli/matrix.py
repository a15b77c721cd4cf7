"""The `matrix` command."""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

from harness.cli import console
from harness.cli.client_table import DEFAULT_RUNS, print_table, run_table
from harness.cli.options import (
    DEFAULT_STORE,
    MATRIX_DEFAULTS,
    Json,
    Keep,
    Master,
    Resume,
    Store,
    contracts,
)
from harness.cli.session import campaign_session, end
from harness.cli.settings import BY_NAME, Flags, scenario_of
from harness.core.errors import UsageError

_SEED = 1
"""The default seed is fixed so that a matrix can be resumed."""


@contracts
def matrix(
    given: Flags,
    context: typer.Context = None,  # type: ignore[assignment]  # typer always passes it
    guarantees: Annotated[
        str | None,
        typer.Option(
            "--guarantees",
            metavar="NAME,…",
            help="Compare client libraries instead of contracts: all, or some of durability, "
            "idempotence, transactions, groups and recovery. --client then takes a list; by "
            "default, all seven.",
        ),
    ] = None,
    runs: Annotated[
        int | None,
        typer.Option(
            "--runs",
            min=1,
            max=100,
            help="With --guarantees, the runs per cell, each with the next seed. "
            f"Default: {DEFAULT_RUNS}.",
        ),
    ] = None,
    store: Store = DEFAULT_STORE,
    master: Master = None,
    keep_cluster: Keep = "never",
    resume: Resume = False,
    as_json: Json = False,
) -> None:
    """Run the same faults under several contracts or clients, and tabulate the verdicts."""
    from harness.campaigns.matrix.contracts import (
        DEFAULT_SCENARIO,
        ContractMatrix,
        combine,
        run_contracts,
    )
    from harness.campaigns.shared.campaign import Session, with_own_default_kafka
    from harness.campaigns.shared.resume import on_default_kafka
    from harness.configuration.gaps import gap_lines
    from harness.configuration.overrides import DEFAULT_SCENARIO as DEFAULT_MIX
    from harness.configuration.stated_contract import source_lines, stated_flags
    from harness.provision.versions import reject_unknown_versions

    seed = _SEED if given["seed"] is None else given["seed"]
    new_session = partial(
        campaign_session, store=store, resume=resume, master=master, keep_cluster=keep_cluster
    )
    if guarantees is not None:
        seeds = range(seed, seed + (runs or DEFAULT_RUNS))
        with new_session() as session:
            folder, table = run_table(context, given, guarantees, seeds, session)
        print_table(folder, table, session, as_json=as_json)
    if runs is not None:
        raise UsageError("--runs applies only to --guarantees: leave it out.")
    default = DEFAULT_SCENARIO if given["faults"] is None else DEFAULT_MIX
    common = {**given, "seed": seed, "scenario": given["scenario"] or default}
    dimensions: dict[str, Sequence[Any]] = {
        name: BY_NAME[name].split_values(given[name] or default) or [None]
        for name, default in MATRIX_DEFAULTS.items()
    }
    # If this combination cannot be run, `combine` reports why.
    with suppress(UsageError):
        unvaried = scenario_of(
            {**common, **dict.fromkeys(dimensions), "acks": "all", "kafka": dimensions["kafka"][0]}
        )
        stated = stated_flags(unvaried)
        dimensions |= {name: [None] for name in stated if name in dimensions and not given[name]}

    def start(session: Session) -> tuple[Path, ContractMatrix]:
        make = on_default_kafka(scenario_of, session.default_kafka)
        scenarios, left_out = combine(
            dimensions, lambda choice: make({**common, **choice}, None), seed=seed
        )
        say = session.progress.say
        notes = (
            line
            for each in scenarios
            for line in (*source_lines(each), *gap_lines(each, in_campaign=True))
        )
        for line in dict.fromkeys(notes):
            say(line)
        for choice, why in left_out.items():
            say(f"left out: {choice}: {why}")
        for each in {each.cluster.kafka: each for each in scenarios}.values():
            reject_unknown_versions(each.cluster, each.client, say=say)
        return run_contracts(scenarios, left_out, session, seed=seed)

    with new_session() as session:
        folder, run = with_own_default_kafka(session, start)
    console.print_table(run.heads, [run.cells(result) for result in run.results])
    console.say(f"{run.verdict.name}  {run.tally}, of {run.wanted} contracts")
    for reason in run.reasons():
        console.say(f"  {reason}")
    console.print_lines(run.state.notes)
    console.say(f"  table: {folder / 'matrix.html'}")
    end(session, run.document(folder), run.verdict.exit_code, as_json=as_json)
