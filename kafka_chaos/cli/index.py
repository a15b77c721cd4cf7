"""The `index` command."""

from pathlib import Path
from typing import Annotated

import typer

from kafka_chaos.cli import console
from kafka_chaos.cli.options import DEFAULT_STORE, KnownFile, Store

Sources = Annotated[
    list[Path] | None,
    typer.Argument(
        metavar="[STORE]…",
        show_default=False,
        help="Other stores, such as those of shards, whose campaigns are first copied to --store.",
    ),
]


def index(store: Store = DEFAULT_STORE, known: KnownFile = None, sources: Sources = None) -> None:
    """Regenerate index.html, the overview of a store's nightly campaigns and searches."""
    from kafka_chaos.campaigns.nightly.index_page import write_index
    from kafka_chaos.campaigns.nightly.merge import merge_stores
    from kafka_chaos.campaigns.nightly.run_log import read_nights
    from kafka_chaos.campaigns.nightly.shard_groups import join_shards
    from kafka_chaos.cli.known_file import known_findings

    findings = known_findings(known)
    if sources:
        console.say(f"new folders copied to {store}: {merge_stores(sources, store):,}")
    runs = join_shards(list(read_nights(store)))
    console.say(f"page: {write_index(store, runs, known=findings)}")
