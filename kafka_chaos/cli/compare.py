"""The `compare` command."""

from pathlib import Path
from typing import Annotated

import typer

from harness.journals.run_dir import canonical_json
from kafka_chaos.cli import console
from kafka_chaos.cli.options import DEFAULT_STORE, Json, KnownFile, Store

_NAMED = (
    "a run folder; the folder of a nightly campaign, search or matrix; or a version such as 3.9.1, "
    "a build or a patch, which selects all its nightly runs in the store."
)
SideName = Annotated[str, typer.Argument(show_default=False, help=f"The baseline: {_NAMED}")]
OtherName = Annotated[
    str, typer.Argument(show_default=False, help="The candidate, in the same form.")
]
Page = Annotated[
    Path | None,
    typer.Option("--page", metavar="FILE.html", help="Also write a self-contained HTML page."),
]


def compare(
    a: SideName,
    b: OtherName,
    store: Store = DEFAULT_STORE,
    known: KnownFile = None,
    page: Page = None,
    as_json: Json = False,
) -> None:
    """Compare two runs, campaigns or versions, and fail if only B has a forbidden anomaly.

    Shows anomalies, times and throughput side by side, with their spread.
    """
    from kafka_chaos.campaigns.compare.comparison import compare as compare_sides
    from kafka_chaos.campaigns.compare.run_sets import read_side
    from kafka_chaos.cli.known_file import known_findings

    findings = known_findings(known)
    comparison = compare_sides(read_side(a, store), read_side(b, store), findings)
    names = [comparison.a.name, comparison.b.name]
    console.print_table(["", *names], comparison.about())
    console.say("")
    console.print_table(
        ["over comparable runs", *names, "B/A", ""],
        [row.cells() for row in comparison.quantities],
    )
    if anomalies := comparison.anomalies():
        console.say("")
        heads = ["comparable runs with the anomaly", *names, ""]
        console.print_table(heads, anomalies)
    if comparison.left_out:
        console.print_lines(["", "Not compared:", *(f"  {each}" for each in comparison.left_out)])
    console.print_lines(["", f"{comparison.verdict.name}  {comparison.conclusion}"])
    if page is not None:
        comparison.write_page(page)
        console.say(f"page: {page}")
    if as_json:
        typer.echo(canonical_json(comparison.document()), nl=False)
    raise typer.Exit(comparison.verdict.exit_code)
