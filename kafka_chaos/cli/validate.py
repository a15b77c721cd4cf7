"""The `validate` command."""

import json
from contextlib import nullcontext
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer

from harness.app_records.check import sample_records, template_warnings
from harness.app_records.schema import load_schema
from harness.app_records.templates import is_function
from harness.cluster.docker.compose_files.nodes import ServiceNode
from harness.cluster.docker.compose_files.read import ComposeFile, read_compose_cluster
from harness.core.app.formats import AppFormats, AppSetup
from harness.core.app.model import FEED, INPUT_HEADER, AppSpec
from harness.core.deployment.needs import cluster_to_start
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.secrets.commands import placeholders_in
from harness.core.secrets.settings import reject_broker_secrets
from harness.core.support.grouping import by_key
from harness.core.workload_hooks import workload_hooks
from harness.journals.run_dir import canonical_json
from harness.parsers.mirror.description import description, key_notes
from harness.security.client_properties import ClientConfigSummary, summarize_client_properties
from kafka_chaos.cli import console
from kafka_chaos.cli.file_kinds import kind_of_file
from kafka_chaos.cli.nightly import NIGHT_SETTINGS, explicit_flags
from kafka_chaos.cli.options import Json
from kafka_chaos.cli.run_flags import experiment
from kafka_chaos.cli.scenario_file import is_scenario_file
from kafka_chaos.cli.sources import ConfiguredCommand
from kafka_chaos.configuration.gaps import gap_lines, known_gaps, untried_cases
from kafka_chaos.configuration.setting_text import read_flags
from kafka_chaos.configuration.stated_contract import source_lines
from kafka_chaos.configuration.versions import reject_misspelt_versions

if TYPE_CHECKING:
    from workloads.clients.conformance.session import CheckResult

_NIGHT_FILE = "kafka-chaos.night-file"
"""The key of a night file's path in the command context's `meta`."""


class ValidateCommand(ConfiguredCommand):
    """Also takes Compose files or a night file in place of the scenario."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:  # noqa: ANN401 (click's own)
        words: list[str] = []
        for argument in self.arguments(args):
            word = argument.words[0]
            is_file = argument.flag is None and is_scenario_file(word)
            kind = kind_of_file(Path(word)) if is_file else None
            if kind == "night" and _NIGHT_FILE not in ctx.meta:
                ctx.meta[_NIGHT_FILE] = Path(word)
            else:
                words += ["--compose", word] if kind == "compose" else argument.words
        return super().parse_args(ctx, words)

    def invoke(self, ctx: Any) -> Any:  # noqa: ANN401 (click's own)
        if _NIGHT_FILE not in ctx.meta:
            return super().invoke(ctx)
        return _validate_night(ctx.meta[_NIGHT_FILE], ctx)


def _validate_night(path: Path, context: typer.Context) -> None:
    from kafka_chaos.cli.night_file import describe_night, read_night

    settings = [name for name in context.params if name not in ("as_json", "seed")]
    if explicit := explicit_flags(context, settings):
        raise UsageError(f"{path} defines the runs: leave out {', '.join(explicit)}.")
    below = read_flags({name: context.params[name] for name in NIGHT_SETTINGS})
    night = read_night(path, below=below, seed=0)
    count, lines, has_gaps = describe_night(night)
    if not count:
        night.reject()
    console.print_lines(lines)
    state = "can run, but cannot be VALID" if has_gaps else "is a valid night file"
    console.say(f"{path} {state}: {count:,} combinations for `kafka-chaos nightly`.")
    if context.params["as_json"]:
        document = {"night_file": str(path), "combinations": count, "notes": lines}
        typer.echo(canonical_json(document), nl=False)


@experiment
def validate(scenario: Scenario, seed: int, as_json: Json = False, is_stored: bool = False) -> None:
    """Check a scenario, night or Compose file and client settings without starting a cluster."""
    from harness.cluster.docker.compose_files.preview import planned_changes
    from harness.run.nemesis import plan

    spec = scenario.cluster
    console.print_lines(reject_misspelt_versions(scenario))
    steps = len(plan(scenario, seed))
    document: dict[str, Any] = {
        "scenario": scenario.name,
        "steps": steps,
        "compose": None,
        "client_config": None,
        "contract": {
            each.field: {"value": each.value, "source": each.kind, "origin": each.origin}
            for each in scenario.contract_sources
        },
    }
    if spec.compose:
        file = read_compose_cluster(cluster_to_start(scenario))
        changes = planned_changes(file)
        document["compose"] = _compose_json(file, changes)
        _print_compose(file, changes)
    reject_broker_secrets(spec.config)
    console.say(f"Contract: {scenario.contract}")
    for line in source_lines(scenario):
        console.say(f"- {line}")
    document |= _print_mirror(scenario)
    if setup := workload_hooks(scenario.workload).app_setup_plan:
        document["records"] = _print_records(setup.formats)
        for warning in template_warnings(setup.formats):
            console.say(warning)
    if app := workload_hooks(scenario.workload).application:
        from harness.run.app.guarding import announce_unguarded

        announce_unguarded(app, setup or AppSetup(), spec, console.say)
        formats = setup.formats if setup else AppFormats()
        document |= _print_expected(app, formats, is_stored=is_stored)
        document["untried_cases"] = _print_untried(scenario, app)
    if spec.client_config:
        summary = summarize_client_properties(Path(spec.client_config))
        document["client_config"] = asdict(summary)
        _print_client_config(summary)
    checks = _check_protocol(scenario, is_stored=is_stored)
    document["client_checks"] = None if checks is None else [asdict(each) for each in checks]
    failed = dict.fromkeys(each.op for each in checks or () if each.is_failure)
    document["gaps"] = [asdict(gap) for gap in known_gaps(scenario)]
    console.print_lines(gap_lines(scenario))
    if failed:
        console.say(f"The client cannot run this scenario: correct {', '.join(failed)}.")
    else:
        state = "can run, but cannot be VALID" if document["gaps"] else "is valid"
        console.say(f"Scenario {scenario.name} {state}: {steps:,} steps.")
    if as_json:
        typer.echo(canonical_json(document), nl=False)
    if failed:
        raise typer.Exit(UsageError.exit_code)


def _print_mirror(scenario: Scenario) -> dict[str, dict[str, Any]]:
    """Print and return what a run would test of MirrorMaker, and do about each of its keys."""
    if (mirror := workload_hooks(scenario.workload).mirror) is None:
        return {}
    console.print_lines(description(mirror, scenario.cluster.brokers))
    return {"mirror": asdict(mirror) | {"keys": key_notes(mirror, scenario.cluster.brokers)}}


def _print_untried(scenario: Scenario, app: AppSpec) -> dict[str, str]:
    """Return why the settings rule cases out, by name. Print those that the run does not need."""
    untried = untried_cases(scenario, app)
    needless = (name for name, (outcome, _) in untried.items() if outcome != "not tried")
    for (outcome, reason), names in by_key(needless, untried.__getitem__).items():
        console.say(f"- {outcome} ({reason}): {', '.join(names)}")
    return {name: reason for name, (_, reason) in untried.items()}


def _print_expected(app: AppSpec, formats: AppFormats, *, is_stored: bool) -> dict[str, list[str]]:
    """Check any queries, and print and return the first rows that they expect of sample inputs."""
    from harness.journals.comparison import CONSOLE_ROWS
    from harness.journals.output_checks import check_line
    from harness.run.app.comparer import check_queries

    if app.queries is None:
        return {}
    if is_stored and any(is_function(each.record) for each in formats.inputs.values()):
        console.say("Not checked: the stored app_record function, and the queries on its records.")
        return {}
    result = check_queries(app, formats)
    rows = [
        ": ".join(filter(None, (row["row"], row["expected"]))) for row in result.rows[:CONSOLE_ROWS]
    ]
    console.say(f"The queries are valid. For sample inputs they expect {result.expected:,} rows:")
    for row in rows or ["Warning: a run stops if its first inputs give no row either."]:
        console.say(f"- {row}")
    unread = [each for each in result.outputs if not each["is_read"]]
    warnings = [*result.warnings]
    if unread:
        warnings.append(
            f"{check_line(unread)} A run stops if such an output gets records, unless "
            "--app-require leaves it out."
        )
    for warning in warnings:
        console.say(f"Warning: {warning}")
    return {"expected_rows": rows, "query_warnings": warnings}


def _print_records(formats: AppFormats) -> dict[str, dict[str, str]]:
    """Print one record of each input, and return their parts by topic."""

    def shown(content: bytes) -> str:
        text = " ".join(content.decode(errors="replace").split())
        return text if text.isprintable() and "\ufffd" not in text else f"0x{content.hex()}"

    records: dict[str, dict[str, str]] = {}
    for topic, record in sample_records(formats).items():
        secret = {
            n: t.encode() for n, t in formats.inputs[topic].headers.items() if placeholders_in(t)
        }
        public = {**record.headers, **secret}
        headers = {f"header {name}": each for name, each in public.items() if name != INPUT_HEADER}
        parts = {"key": None if topic == FEED else record.key, **headers, "value": record.text}
        records[topic] = {name: shown(each) for name, each in parts.items() if each is not None}
        if schema := formats.schemas.get(topic):
            records[topic]["encoded"] = f"{len(record.value):,} bytes, by {Path(schema).name}"
            records[topic]["decoded"] = json.dumps(
                load_schema(schema).decode(record.value),
                default=lambda value: shown(value) if isinstance(value, bytes) else str(value),
            )
        console.say(f"A record of {'the feed' if topic == FEED else topic}:")
        for name, text in records[topic].items():
            console.say(f"- {name}: {text}")
    return records


def _check_protocol(scenario: Scenario, *, is_stored: bool) -> "list[CheckResult] | None":
    """Check a custom client or a built-in adapter against a mock cluster, and print the results."""
    client = scenario.client
    if client is None or client.kind in ("librdkafka", "java"):
        return None
    if is_stored:
        console.say(f"Not checked, because a stored client is not executed: {str(client)!r}")
        return None
    from harness.host.cache import cache_folder
    from harness.provision.client_packages import ensure_client, reject_unknown_client
    from harness.run.guard.of_client import guarded_check
    from workloads.clients.conformance.session import check_client, needed_ops

    reject_unknown_client(client, say=console.say)
    command = ensure_client(client, say=console.say).command
    path = cache_folder() / "validate-client.log"
    console.say(f"Checking the client against a mock cluster; its stderr: {path}")
    is_users = client.kind == "command"
    guard = guarded_check(client.command, console.say) if is_users else nullcontext()
    with path.open("wb") as log, guard:
        checks = list(check_client(command, needed=needed_ops(scenario.workload), log=log))
    console.print_table(
        ["op", "expectation", "result"],
        [
            [each.op, each.expectation, ": ".join(filter(None, (each.status, each.detail)))]
            for each in checks
        ],
    )
    return checks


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
            for node in (() if file.replaced else file.nodes)
        ],
        "other_services": sorted(file.other_services),
        "not_started": list(file.skipped),
        "changes": changes,
    }


def _print_compose(file: ComposeFile, changes: list[str]) -> None:
    if not file.replaced:
        mode = "ZooKeeper" if file.has_zookeeper else "KRaft"
        console.say(f"{' + '.join(map(str, file.paths))}: a cluster in {mode} mode.")
        console.print_table(
            ["service", "role", "node id", "client address"],
            [[node.service, node.kind, str(node.node_id), _address(node)] for node in file.nodes],
        )
    if others := sorted(file.other_services):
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
