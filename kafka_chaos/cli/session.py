"""Starts and ends the session of a command that makes many runs."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, NoReturn

import typer

from harness.journals.run_dir import canonical_json
from harness.parsers.duration import parse_duration_s
from kafka_chaos.cli import console
from kafka_chaos.cli.process import INTERRUPTED, stoppable

if TYPE_CHECKING:
    from kafka_chaos.campaigns.shared.campaign import Session


@contextmanager
def campaign_session(
    *,
    store: Path,
    resume: bool,
    master: str | None,
    keep_cluster: Literal["never", "failed", "always"] = "never",
    budget: str | None = None,
    jobs: int | None = 1,
    shard: str | None = None,
) -> "Iterator[Session]":
    """Yield a session that prints its progress and stops on Ctrl-C or SIGTERM.

    `budget` is a duration such as "20m"; None means no limit. With `jobs` None, the machine's
    size decides.
    """
    from kafka_chaos.campaigns.shared.campaign import Session
    from kafka_chaos.campaigns.shared.jobs import default_jobs
    from kafka_chaos.campaigns.shared.shard import Shard

    part = Shard.parse(shard)
    budget_s = None if budget is None else parse_duration_s(budget)
    with stoppable() as stop, console.live_progress() as progress:
        yield Session(
            store=store,
            resume=resume,
            master=master,
            keep_cluster=keep_cluster,
            progress=progress,
            stop=stop,
            budget_s=budget_s,
            jobs=jobs or default_jobs(),
            shard=part,
        )


def end(session: "Session", document: Mapping[str, Any], code: int, *, as_json: bool) -> NoReturn:
    """Print the result if `as_json`, and exit with `code`, or with 130 if interrupted."""
    if as_json:
        typer.echo(canonical_json(document), nl=False)
    raise typer.Exit(INTERRUPTED if session.stop.is_set() else code)
