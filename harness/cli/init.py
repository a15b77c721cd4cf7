"""The `init` command."""

import shlex
from pathlib import Path
from typing import Annotated

import typer

from harness.cli import console
from harness.cli.scenario_file import FILL_IN, is_scenario_file
from harness.core.errors import UsageError


def init(
    file: Annotated[Path | None, typer.Argument(metavar="[FILE.yaml]")] = None,
    compose: Annotated[
        list[Path] | None,
        typer.Option("--compose", metavar="FILE", help="The Compose file of your service."),
    ] = None,
    app_service: Annotated[
        str | None, typer.Option("--app-service", metavar="NAME", help="The service to test.")
    ] = None,
) -> None:
    """Write a commented scenario file for your service, or a nightly campaign file."""
    from harness.cli.night_file import write_template
    from harness.cli.service_scenario import service_scenario

    file = file or Path("scenario.yaml" if compose else "night.yaml")
    if not compose and not app_service:
        write_template(file)
        console.say(f"Wrote {file}. Edit it, then run `kafka-chaos nightly {file} --budget 8h`.")
        return
    if not compose or not app_service:
        raise UsageError("A scenario file needs both --compose FILE and --app-service NAME.")
    if not is_scenario_file(str(file)):
        raise UsageError(f"The name of a scenario file must end in .yaml, unlike {file}.")
    write_template(file, service_scenario(compose, app_service, file))
    name = shlex.quote(str(file))
    console.say(
        f"Wrote {file}. Replace each {FILL_IN} and check each guess. Then run "
        f"`kafka-chaos validate {name}` and `kafka-chaos run {name}`."
    )
