"""The `init` command."""

import json
import shlex
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from harness.core.deployment.spec import DEFAULT_AGENT_NAMESPACE, require_kubernetes_names
from harness.core.errors import UsageError
from kafka_chaos.cli import console
from kafka_chaos.cli.ci_files import CiSystem, write_recipe
from kafka_chaos.cli.options import AgentImage, AgentNamespace, Kubernetes
from kafka_chaos.cli.scenario_file import FILL_IN, is_scenario_file


def init(
    context: typer.Context,
    file: Annotated[Path | None, typer.Argument(metavar="[FILE.yaml]")] = None,
    compose: Annotated[
        list[Path] | None,
        typer.Option("--compose", metavar="FILE", help="The Compose file of your service."),
    ] = None,
    app_service: Annotated[
        str | None,
        typer.Option(
            "--app-service",
            metavar="NAME,…",
            help="The service to test, or the stages of a pipeline. Default: those that use Kafka.",
        ),
    ] = None,
    compose_cluster: Annotated[
        str | None,
        typer.Option(
            "--compose-cluster",
            metavar="SERVICE",
            help="A broker of the cluster to use. Default: the cluster that the programs name.",
        ),
    ] = None,
    app: Annotated[
        str | None,
        typer.Option("--app", metavar="COMMAND", help="Instead, the command of your program."),
    ] = None,
    ci: Annotated[
        CiSystem | None, typer.Option("--ci", help="Write the recipe for this CI system.")
    ] = None,
    kubernetes: Kubernetes = None,
    agent_image: AgentImage = None,
    agent_namespace: AgentNamespace = None,
) -> None:
    """Write a scenario file for your program, a CI recipe, a night file, or a Kubernetes Role."""
    from kafka_chaos.cli.night_file import TEMPLATE, write_template
    from kafka_chaos.cli.service_scenario import compose_scenario

    if compose_cluster and not compose:
        raise UsageError("--compose-cluster names a broker of a Compose file: add --compose FILE.")
    has_others = compose or app_service or kubernetes or agent_image or agent_namespace
    if (ci and (file or app or has_others)) or (app is not None and has_others):
        raise UsageError("`init` writes one thing at a time: give only --ci, or only --app.")
    if ci:
        console.say(f"Wrote {write_recipe(ci)} and its script. Its first lines say how to use it.")
        return
    if app is not None:
        _write_scenario(file or Path("scenario.yaml"), lambda _: _command_scenario(app), context)
        return
    if kubernetes and not (compose or app_service):
        from harness.cluster.kubernetes.rights import manifest

        require_kubernetes_names(
            kubernetes, namespace := agent_namespace or DEFAULT_AGENT_NAMESPACE
        )
        file = file or Path("kafka-chaos-role.yaml")
        write_template(file, manifest(kubernetes, namespace if agent_image else None))
        console.say(f"Wrote {file}. Read it, then run `kubectl apply -f {shlex.quote(str(file))}`.")
        return
    if kubernetes or agent_image or agent_namespace:
        raise UsageError("A Role needs --kubernetes, and neither --compose nor --app-service.")
    file = file or Path("scenario.yaml" if compose else "night.yaml")
    if not compose and not app_service:
        _write_with_schema(file, TEMPLATE.read_text(encoding="utf-8"), "night", context)
        name = shlex.quote(str(file))
        console.say(f"Wrote {file}. Edit it, then run `kafka-chaos nightly {name} --budget 8h`.")
        return
    if not compose:
        raise UsageError("--app-service names a service of a Compose file: add --compose FILE.")
    names = list(dict.fromkeys(filter(None, map(str.strip, (app_service or "").split(",")))))
    _write_scenario(
        file, partial(compose_scenario, compose, names, cluster=compose_cluster), context
    )


def _command_scenario(command: str) -> str:
    return (
        f"app: {json.dumps(command, ensure_ascii=False)}\n"
        f"app-input: {FILL_IN}  # the topics that it reads\n"
        f"app-output: {FILL_IN}  # the topics that it writes\n"
        "# Tries the cases side by side, in copies of the program. Remove it if they would share\n"
        "# a database, a folder or a port, or if you add app-dump or app-endpoint.\n"
        "app-lanes: auto\n"
    )


def _write_scenario(file: Path, text_for: Callable[[Path], str], context: typer.Context) -> None:
    if not is_scenario_file(str(file)):
        raise UsageError(f"The name of a scenario file must end in .yaml, unlike {file}.")
    _write_with_schema(file, text_for(file), "scenario", context)
    name = shlex.quote(str(file))
    console.say(
        f"Wrote {file}. Replace each {FILL_IN} and check each guess. Then run "
        f"`kafka-chaos validate {name}` and `kafka-chaos run {name}`."
    )


def _write_with_schema(file: Path, text: str, kind: str, context: typer.Context) -> None:
    """Write a file, and beside it the schema to which it refers. Only an older one is replaced."""
    from kafka_chaos.cli.file_schemas import schema_text, title_of
    from kafka_chaos.cli.night_file import write_template

    schema = file.with_name(f"{kind}.schema.json")
    write_template(file, f"# yaml-language-server: $schema={schema.name}\n{text}")
    if schema.is_file() and title_of(kind).encode() in schema.read_bytes()[:200]:
        schema.unlink()
    if not schema.exists():
        write_template(schema, schema_text(kind, context.find_root().command))
