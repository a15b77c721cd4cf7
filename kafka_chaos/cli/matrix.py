"""The `matrix` command."""

from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

from harness.core.errors import UsageError
from harness.core.settings.record import RunSettings
from kafka_chaos.cli import console
from kafka_chaos.cli.client_table import DEFAULT_RUNS, print_table, run_table
from kafka_chaos.cli.options import DEFAULT_STORE, Json, Keep, Master, Resume, Store
from kafka_chaos.cli.run_flags import experiments
from kafka_chaos.cli.session import campaign_session, end
from kafka_chaos.cli.settings import option, parameter
from kafka_chaos.configuration.setting_text import BY_NAME, read_flags, read_value

_SEED = 1
"""The default seed is fixed so that a matrix can be resumed."""
_DIMENSIONS = {
    "kafka": "",
    "acks": "0,1,all",
    "min_isr": "1,2",
    "idempotence": "on,off",
    "unclean_election": "off",
    "max_in_flight": "",
}
"""The settings that a matrix varies, with their default values. "" keeps the scenario's value."""


@experiments(
    seed=Annotated[int | None, option("--seed", help="Seed of the plan. Default: 1.", min=0)],
    **{name: parameter(name, takes_list=True) for name in _DIMENSIONS},
)
def matrix(
    given: RunSettings,
    chosen_seed: int | None,
    ctx: typer.Context = None,  # type: ignore[assignment]  # typer always passes it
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
    from harness.provision.versions import reject_unknown_versions
    from kafka_chaos.campaigns.matrix.contracts import (
        DEFAULT_SCENARIO,
        ContractMatrix,
        combine,
        run_contracts,
    )
    from kafka_chaos.campaigns.shared.campaign import Session, with_own_default_kafka
    from kafka_chaos.campaigns.shared.resume import on_default_kafka
    from kafka_chaos.configuration.configure import DEFAULT_SCENARIO as DEFAULT_MIX
    from kafka_chaos.configuration.configure import configure
    from kafka_chaos.configuration.gaps import gap_lines
    from kafka_chaos.configuration.stated_contract import source_lines, stated_settings

    seed = _SEED if chosen_seed is None else chosen_seed
    lists = {name: ctx.params[name] for name in _DIMENSIONS}
    new_session = partial(
        campaign_session, store=store, resume=resume, master=master, keep_cluster=keep_cluster
    )
    if guarantees is not None:
        seeds = range(seed, seed + (runs or DEFAULT_RUNS))
        with new_session() as session:
            folder, table = run_table(ctx, given | read_flags(lists), guarantees, seeds, session)
        print_table(folder, table, session, as_json=as_json)
    if runs is not None:
        raise UsageError("--runs applies only to --guarantees: leave it out.")
    default = DEFAULT_MIX if given.has("faults") else DEFAULT_SCENARIO
    common = given.replace(scenario=given.scenario or default)
    dimensions = {name: _values(name, lists[name] or _DIMENSIONS[name]) for name in lists}
    # If this combination cannot be run, `combine` reports why.
    with suppress(UsageError):
        stated = stated_settings(
            configure(common.replace(acks="all", kafka=dimensions["kafka"][0]))
        )
        dimensions |= {name: [None] for name in lists if stated.has(name) and not lists[name]}

    def start(session: Session) -> tuple[Path, ContractMatrix]:
        make = on_default_kafka(session.default_kafka)
        scenarios, left_out = combine(common, dimensions, make, seed=seed)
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


def _values(name: str, text: str) -> list[Any]:
    """Return the distinct values of a comma-separated list, or else None alone."""
    parts = filter(None, map(str.strip, text.split(",")))
    return list(dict.fromkeys(read_value(BY_NAME[name], part) for part in parts)) or [None]
