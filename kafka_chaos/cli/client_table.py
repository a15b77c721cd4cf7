"""`matrix --guarantees`: the table of what each client library guarantees."""

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

import typer

from harness.core.errors import UsageError
from harness.core.settings.record import RunSettings
from kafka_chaos.cli import console
from kafka_chaos.cli.nightly import explicit_flags
from kafka_chaos.cli.session import end
from kafka_chaos.configuration.setting_text import BY_NAME

if TYPE_CHECKING:
    from kafka_chaos.campaigns.matrix.clients import ClientTable
    from kafka_chaos.campaigns.shared.campaign import Session

DEFAULT_RUNS = 2
_SET_BY_PLANS = (
    "workload",
    "duration",
    "faults",
    "dense_faults",
    "targets",
    "patterns",
    "hold",
    "gap",
)


def run_table(
    context: typer.Context, given: RunSettings, guarantees: str, seeds: range, session: "Session"
) -> "tuple[Path, ClientTable]":
    """Run the cells that the flags select, or raise UsageError."""
    from kafka_chaos.campaigns.matrix.clients import LIBRARIES, row_name, run_client_table
    from kafka_chaos.campaigns.matrix.guarantees import GUARANTEES
    from kafka_chaos.campaigns.shared.campaign import with_own_default_kafka

    if conflicts := explicit_flags(context, ("scenario", *_SET_BY_PLANS)):
        listed = ", ".join(conflicts).replace("--scenario", "the scenario")
        raise UsageError(f"Each guarantee has its own plan: leave out {listed}.")
    names = list(GUARANTEES) if guarantees == "all" else _split(guarantees)
    if not names or not set(names) <= set(GUARANTEES):
        raise UsageError(
            f"--guarantees cannot be {guarantees!r}: choose all, or from {', '.join(GUARANTEES)}."
        )
    clients = _split(given.client or "")
    if given.client_cmd is not None:
        clients.append(f"command:{given.client_cmd}")
    rows = list(dict.fromkeys(map(row_name, clients or LIBRARIES)))
    of_plans = (BY_NAME[name].field for name in _SET_BY_PLANS)
    shared = given.without("scenario", "client", "client_cmd", *of_plans)
    return with_own_default_kafka(
        session, partial(run_client_table, rows, names, shared, seeds=seeds)
    )


def _split(text: str) -> list[str]:
    return [part.strip() for part in text.split(",") if part.strip()]


def print_table(
    folder: Path, table: "ClientTable", session: "Session", *, as_json: bool
) -> NoReturn:
    """Print the table, and exit with the code of its verdict."""
    console.print_table(
        ["library", "guarantee", "result"],
        [
            [table.label(client), guarantee.name, str(cell)]
            for client in table.clients
            for guarantee in table.guarantees
            if (cell := table.cell(client, guarantee)).outcome != "not run"
        ],
    )
    console.say(f"{table.verdict.name}  {table.tally}")
    for reason in table.reasons():
        console.say(f"  {reason}")
    console.print_lines(table.state.notes)
    console.say(f"  table: {folder / 'matrix.html'}")
    end(session, table.document(folder), table.verdict.exit_code, as_json=as_json)
