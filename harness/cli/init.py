"""The `init` command."""

import shlex
from pathlib import Path
from typing import Annotated

import typer

from harness.cli import console
from harness.cli.options import AgentImage, AgentNamespace, Kubernetes
from harness.cli.scenario_file import FILL_IN, is_scenario_file
from harness.core.deployment.spec import DEFAULT_AGENT_NAMESPACE, require_kubernetes_names
from harness.core.errors import UsageError


def init(
    context: typer.Context,
    file: Annotated[Path | None, typer.Argument(metavar="[FILE.yaml]")] = None,
    compose: Annotated[
        list[Path] | None,
        typer.Option("--compose", metavar="FILE", help="The Compose file of your service."),
    ] = None,
    app_service: Annotated[
        str | None, typer.Option("--app-service", metavar="NAME", help="The service to test.")
    ] = None,
    kubernetes: Kubernetes = None,
    agent_image: AgentImage = None,
    agent_namespace: AgentNamespace = None,
) -> None:
    """Write a scenario file for your service, a nightly campaign file, or a Kubernetes Role."""
    from harness.cli.night_file import TEMPLATE, write_template
    from harness.cli.service_scenario import service_scenario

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
        console.say(f"Wrote {file}. Edit it, then run `kafka-chaos nightly {file} --budget 8h`.")
        return
    if not compose or not app_service:
        raise UsageError("A scenario file needs both --compose FILE and --app-service NAME.")
    if not is_scenario_file(str(file)):
        raise UsageError(f"The name of a scenario file must end in .yaml, unlike {file}.")
    _write_with_schema(file, service_scenario(compose, app_service, file), "scenario", context)
    name = shlex.quote(str(file))
    console.say(
        f"Wrote {file}. Replace each {FILL_IN} and check each guess. Then run "
        f"`kafka-chaos validate {name}` and `kafka-chaos run {name}`."
    )


def _write_with_schema(file: Path, text: str, kind: str, context: typer.Context) -> None:
    """Write a file, and beside it the schema to which it refers. Only an older one is replaced."""
    from harness.cli.file_schemas import schema_text, title_of
    from harness.cli.night_file import write_template

    schema = file.with_name(f"{kind}.schema.json")
    write_template(file, f"# yaml-language-server: $schema={schema.name}\n{text}")
    if schema.is_file() and title_of(kind).encode() in schema.read_bytes()[:200]:
        schema.unlink()
    if not schema.exists():
        write_template(schema, schema_text(kind, context.find_root().command))
