"""The `nightly` command."""

from collections.abc import Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal

import typer

from harness.core.errors import KafkaChaosError, UsageError
from harness.core.settings.record import RunSettings
from harness.journals.run_dir import SCHEMA
from kafka_chaos.cli import console
from kafka_chaos.cli.options import (
    DEFAULT_STORE,
    JobCount,
    Json,
    KnownFile,
    Master,
    Resume,
    ShardName,
    Store,
    new_seed,
)
from kafka_chaos.cli.run_flags import experiments
from kafka_chaos.cli.session import campaign_session, end
from kafka_chaos.cli.settings import option
from kafka_chaos.configuration.setting_text import read_flags

if TYPE_CHECKING:
    from kafka_chaos.campaigns.nightly.campaign import Night
    from kafka_chaos.campaigns.nightly.user_matrix import NightMatrix

NIGHT_SETTINGS = ("kafka", "kafka_dist", "kafka_patch", "workload", "client", "duration", "skip")


@experiments(*NIGHT_SETTINGS)
def nightly(
    given: RunSettings,
    seed: int | None,
    context: typer.Context = None,  # type: ignore[assignment]  # typer always passes it
    file: Annotated[
        Path | None,
        typer.Argument(
            metavar="[FILE.yaml]",
            help="A campaign file (see `kafka-chaos init`); default: the built-in contracts.",
        ),
    ] = None,
    budget: Annotated[str, option("--budget", help="Time limit, such as 20m or 8h.")] = "20m",
    resume: Resume = False,
    store: Store = DEFAULT_STORE,
    master: Master = None,
    known: KnownFile = None,
    keep: Annotated[
        Literal["all", "failed"],
        option(
            "--keep",
            help="Which runs keep all files. The others keep verdict, report, plan and faults.",
        ),
    ] = "failed",
    on_finish: Annotated[
        str | None,
        option(
            "--on-finish",
            metavar="COMMAND",
            help="Run at the end with the JSON result on stdin. Does not affect the exit code.",
        ),
    ] = None,
    as_json: Json = False,
    jobs: JobCount = None,
    shard: ShardName = None,
) -> None:
    """Run a control, then a matrix of experiments until the time budget is spent."""
    from kafka_chaos.campaigns.nightly.campaign import Night, last_nightly_settings, run_nightly
    from kafka_chaos.campaigns.shared.campaign import with_own_default_kafka
    from kafka_chaos.cli.known_file import known_findings
    from kafka_chaos.cli.on_finish import parse_command, run_hook

    findings = known_findings(known)
    command = parse_command(on_finish)
    if shard is not None and seed is None and not resume:
        raise UsageError(
            "--shard needs --seed: give every shard of one night the same seed, by which `index` "
            "recognises them."
        )
    # Without a seed, --resume accepts a campaign with any seed.
    seed = new_seed() if seed is None and not resume else seed
    night: Night | NightMatrix
    explicit = explicit_flags(context, NIGHT_SETTINGS)
    if file is not None:
        night = _campaign_from_file(file, explicit, given, seed)
    elif resume and not explicit and (asked := last_nightly_settings(store)):
        night = _resumed_campaign(asked, seed)
    else:
        night = Night(settings=given, seed=seed)
    with campaign_session(
        store=store, resume=resume, master=master, budget=budget, jobs=jobs, shard=shard
    ) as session:
        try:
            summary = with_own_default_kafka(
                session, partial(run_nightly, night, known=findings, keeps_all=keep == "all")
            )
        except KafkaChaosError as error:
            # A usage error starts nothing, so the exit code is enough.
            if command is not None and not isinstance(error, UsageError):
                document = {"schema": SCHEMA, "verdict": None, "error": str(error)}
                run_hook(document, command, say=session.progress.say)
            raise
    console.print_lines(summary.lines())
    if command is not None:
        run_hook(summary.document(), command, say=console.say)
    end(session, summary.document(), summary.verdict.exit_code, as_json=as_json)


def explicit_flags(context: typer.Context, names: Iterable[str]) -> list[str]:
    """Return the flags set on the command line or in the environment."""
    sources = {name: context.get_parameter_source(name) for name in names}
    return [
        f"--{name.replace('_', '-')}"
        for name, source in sources.items()
        if source is not None and source.name in ("COMMANDLINE", "ENVIRONMENT")
    ]


def _resumed_campaign(asked: Mapping[str, Any], seed: int | None) -> "Night | NightMatrix":
    from kafka_chaos.campaigns.nightly.campaign import Night
    from kafka_chaos.campaigns.nightly.user_matrix import NightMatrix

    try:
        if "matrix" not in asked:
            return Night(settings=read_flags(asked["flags"]), seed=seed)
        return NightMatrix.read(asked["matrix"], seed)
    except (KeyError, TypeError, ValueError) as error:
        raise UsageError(
            f"The settings of the last nightly campaign cannot be read ({error!r}): pass its file "
            "or its flags with --resume."
        ) from error


def _campaign_from_file(
    file: Path, explicit: list[str], given: RunSettings, seed: int | None
) -> "NightMatrix":
    """Read a campaign file, which overrides pyproject.toml and conflicts with explicit flags."""
    from kafka_chaos.cli.night_file import describe_night, read_night

    if explicit:
        raise UsageError(f"{file} defines the runs: leave out {', '.join(explicit)}.")
    night = read_night(file, below=given, seed=seed)
    for line in describe_night(night)[1]:
        console.say(line)
    return night
