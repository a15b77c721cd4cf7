"""The `prune` command."""

from typing import Annotated

import typer

from harness.core.errors import UsageError
from harness.journals.run_dir import canonical_json
from harness.parsers.duration import parse_duration_s
from harness.parsers.size import parse_size_bytes
from kafka_chaos.cli import console
from kafka_chaos.cli.options import DEFAULT_STORE, Json, Store


def prune(
    older: Annotated[
        str | None,
        typer.Option(
            "--older", metavar="DURATION", help="Prune passing runs older than this: 30d."
        ),
    ] = None,
    max_size: Annotated[
        str | None,
        typer.Option(
            "--max",
            metavar="SIZE",
            help="Prune passing runs, oldest first, until the store fits this size: 20GB.",
        ),
    ] = None,
    store: Store = DEFAULT_STORE,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Only print what would be pruned.")
    ] = False,
    as_json: Json = False,
) -> None:
    """Free disk space by reducing passing runs to their verdict, report, plan and faults."""
    from kafka_chaos.campaigns.nightly.prune import prune as prune_store

    if older is None and max_size is None:
        raise UsageError("Select the runs to prune: --older 30d, --max 20GB, or both.")
    if not store.is_dir():
        raise UsageError(f"There is no store {store}: name the folder of the runs with --store.")
    done = prune_store(
        store.resolve(),
        older_s=None if older is None else parse_duration_s(older),
        max_bytes=None if max_size is None else parse_size_bytes(max_size),
        dry_run=dry_run,
    )
    console.print_lines(done.lines(dry_run=dry_run))
    if as_json:
        typer.echo(canonical_json(done.document()), nl=False)
    raise typer.Exit(4 if done.failures else 0)
