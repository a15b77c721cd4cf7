"""The `validate` command."""

from dataclasses import asdict
from pathlib import Path
from typing import Any

import typer

from harness.cli import console
from harness.cli.options import Json, experiment
from harness.cluster.compose_files.nodes import ServiceNode
from harness.cluster.compose_files.read import ComposeFile, read_compose_cluster
from harness.configuration.stated_contract import source_lines
from harness.core.client_properties import ClientConfigSummary, summarize_client_properties
from harness.core.run_dir import canonical_json
from harness.core.scenario import Scenario


@experiment
def validate(scenario: Scenario, seed: int, as_json: Json = False) -> None:
    """Check a scenario file, Compose files and client settings without starting anything."""
    from harness.cluster.compose_files.preview import planned_changes
    from harness.run.nemesis import plan

    spec = scenario.cluster
    steps = len(plan(scenario, seed))
    document: dict[str, Any] = {
        "scenario": scenario.name, "steps": steps, "compose": None, "client_config": None,
        "contract": {
            each.field: {"value": each.value, "source": each.kind, "origin": each.origin}
            for each in scenario.contract_sources
        },
    }  # fmt: skip
    if spec.compose:
        file = read_compose_cluster(spec)
        changes = planned_changes(file)
        document["compose"] = _compose_json(file, changes)
        _print_compose(file, changes)
    console.say(f"Contract: {scenario.contract}")
    for line in source_lines(scenario):
        console.say(f"- {line}")
    if spec.client_config:
        summary = summarize_client_properties(Path(spec.client_config))
        document["client_config"] = asdict(summary)
        _print_client_config(summary)
    console.say(f"Scenario {scenario.name} is valid: {steps:,} steps.")
    if as_json:
        typer.echo(canonical_json(document), nl=False)


def _other_services(file: ComposeFile) -> list[str]:
    return sorted(set(file.document["services"]) - {node.service for node in file.nodes})


def _compose_json(file: ComposeFile, changes: list[str]) -> dict[str, Any]:
    return {
        "files": [str(path) for path in file.paths],
        "metadata": "zookeeper" if file.has_zookeeper else "kraft",
        "nodes": [
            {
                "node_id": node.node_id,
                "service": node.service,
                "kind": node.kind,
                "listener": node.listener and node.listener.name,
                "host_port": node.port,
            }
            for node in file.nodes
        ],
        "other_services": _other_services(file),
        "not_started": list(file.skipped),
        "changes": changes,
    }


def _print_compose(file: ComposeFile, changes: list[str]) -> None:
    mode = "ZooKeeper" if file.has_zookeeper else "KRaft"
    console.say(f"{' + '.join(map(str, file.paths))}: a cluster in {mode} mode.")
    console.print_table(
        ["service", "role", "node id", "client address"],
        [[node.service, node.kind, str(node.node_id), _address(node)] for node in file.nodes],
    )
    if others := _other_services(file):
        console.say(f"Also started: {', '.join(others)}.")
    console.say("Changes in the run's copy:")
    for change in changes:
        console.say(f"- {change}")


def _address(node: ServiceNode) -> str:
    if node.kind == "controller":
        return ""
    address = f"127.0.0.1:{node.port}" if node.port else "127.0.0.1, a free port"
    name = node.listener.name if node.listener else None
    return f"{address} (listener {name})" if name else address


def _print_client_config(summary: ClientConfigSummary) -> None:
    mechanism = f" with {summary.mechanism}" if summary.mechanism else ""
    certificate = " and a client certificate" if summary.has_client_certificate else ""
    console.say(
        f"Clients use {summary.protocol}{mechanism}{certificate}. "
        f"Settings used: {', '.join(summary.used) or 'none'}."
    )
