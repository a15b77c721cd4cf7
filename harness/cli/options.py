"""Flags that several commands share, and decorators that add a run's settings to a command."""

import functools
import inspect
import secrets
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Annotated, Any, Literal

import typer

from harness.cli import console
from harness.cli.settings import (
    BY_NAME,
    CLIENT_HELP,
    DURATION_HELP,
    SETTINGS,
    WORKLOAD_HELP,
    Flags,
    option,
    scenario_of,
)
from harness.cli.sources import STEPS, scenario_argument
from harness.configuration.overrides import CONSENT_FIELDS, SCHEDULE_FLAGS
from harness.configuration.secret_flags import HEADER_FLAGS, SECRET_FLAGS, hidden
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.schedule import Mix
from harness.core.secrets.commands import placeholders_in, require_passwords
from harness.core.workload_hooks import workload_hooks
from harness.journals.plan import PLAN
from harness.journals.run_dir import RunDir

DEFAULT_STORE = Path("runs")

ScenarioName = Annotated[
    str | None,
    typer.Argument(
        metavar="[SCENARIO|FILE.yaml]",
        help="A registered scenario or a YAML scenario file. Default: mixed; matrix uses "
        "weak_spots, and search and up use the scenario of their own name.",
        envvar="KAFKA_CHAOS_SCENARIO",
        show_envvar=False,
        is_eager=True,
        callback=scenario_argument,
    ),
]
Again = Annotated[
    Path | None,
    typer.Option(
        "--again",
        metavar="RUN",
        help="Repeat the run in this folder with the same settings, seed and plan.",
    ),
]
Trust = Annotated[
    bool | None,
    typer.Option(
        "--trust",
        help="Execute the commands in a run folder that you did not make on this machine.",
    ),
]
PlanFile = Annotated[
    Path | None,
    typer.Option(
        "--plan",
        metavar="FILE",
        help="Run the scenario, seed and steps of this plan, written by `plan --json`.",
    ),
]
Kafka = Annotated[str | None, option("--kafka", help="Apache Kafka version.")]
KafkaDist = BY_NAME["kafka_dist"].parameter
KafkaPatch = BY_NAME["kafka_patch"].parameter
Kubernetes = BY_NAME["kubernetes"].parameter
KubeContext = BY_NAME["kube_context"].parameter
AgentImage = BY_NAME["agent_image"].parameter
AgentNamespace = BY_NAME["agent_namespace"].parameter
Skip = BY_NAME["skip"].parameter
ClientConfig = BY_NAME["client_config"].parameter
KafkaList = Annotated[
    str | None,
    option("--kafka", metavar="VERSION,…", help="Comma-separated Apache Kafka versions."),
]
WorkloadName = Annotated[str | None, option("--workload", help=WORKLOAD_HELP)]
Client = Annotated[str | None, option("--client", help=CLIENT_HELP)]
Duration = Annotated[str | None, option("--duration", help=DURATION_HELP, metavar="DURATION")]
Resume = Annotated[
    bool, typer.Option("--resume", help="Resume the latest campaign with the same settings.")
]
Seed = Annotated[int | None, option("--seed", help="Seed of the plan. Default: random.", min=0)]
Store = Annotated[Path, option("--store", help="Directory for run folders.")]
Master = Annotated[str | None, option("--master", help="Spark master. Default: local[*].")]
KnownFile = Annotated[
    Path | None,
    option(
        "--known",
        metavar="FILE|builtin",
        help="Known findings, which do not affect the result. Default: known.yaml, if it exists. "
        "builtin adds the catalogue of upstream defects to known.yaml; see `list defects`.",
    ),
]
JobCount = Annotated[
    int | None,
    option(
        "--jobs",
        min=1,
        max=64,
        help="Clusters to run at once. Default: one for every 4 cores and 8 GiB of memory.",
    ),
]
ShardName = Annotated[
    str | None,
    option(
        "--shard",
        metavar="I/N",
        help="Run part I of a campaign that N machines share. `index` merges their stores.",
    ),
]
Keep = Annotated[
    Literal["never", "failed", "always"],
    option("--keep-cluster", help="When to keep the containers after the run."),
]
ReplicaLimit = Annotated[
    int | None,
    option(
        "--replica-limit-mib",
        help="Maximum MiB of replica logs to copy, in total. Default: a third of the free disk.",
        min=0,
    ),
]
Watch = Annotated[
    bool, typer.Option("--watch", help="Repeat the run when the program's files change.")
]
Json = Annotated[bool, typer.Option("--json", help="Print one JSON document to stdout.")]
Verified = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="PATH…",
        help="Run folders (such as runs/latest) or histories (JSON, EDN), as paths or URIs "
        "(such as hdfs://name/runs/…).",
    ),
]
Archived = Annotated[
    list[str],
    typer.Argument(
        metavar="RUN… URI",
        help="Run folders (such as runs/latest), then the destination folder.",
    ),
]
Subscribe = Annotated[
    bool,
    option(
        "--subscribe",
        help="For op histories: consumers used subscribe, so a rebalance may move them between "
        "ops.",
    ),
]
Exact = Annotated[
    bool,
    option(
        "--exact",
        help="Check every record and execute every checker, without shortcuts.",
    ),
]
AppExpect = Annotated[
    str | None, option("--app-expect", help="Replace the run's query on the inputs.", metavar="SQL")
]
AppActual = Annotated[
    str | None,
    option("--app-actual", help="Replace the run's query on the outputs.", metavar="SQL"),
]
AppWhere = Annotated[
    str | None, option("--app-where", help="Replace the run's filter.", metavar="CONDITION")
]
AppTolerance = Annotated[
    str | None,
    option("--app-tolerance", help="Replace the run's tolerance.", metavar="[COLUMN=]AMOUNT,…"),
]
SelfTest = Annotated[
    bool,
    typer.Option(
        "--self-test",
        help="Inject every kind of anomaly into copies of one run folder, and check that each is "
        "detected.",
    ),
]
Plots = Annotated[
    Path | None,
    option(
        "--plots",
        help="For op histories: write plots of unseen records, lag, and the order of keys with "
        "violations to this folder.",
        metavar="FOLDER",
    ),
]
WwDeps = Annotated[
    bool,
    option(
        "--ww-deps", help="For op histories: make each write depend on the previous one in the log."
    ),
]
Anomaly = Annotated[
    str | None,
    typer.Option(
        "--anomaly",
        metavar="ANOMALY",
        help="The forbidden anomaly to reproduce. Default: the most severe one in the run.",
    ),
]
RunFolder = Annotated[Path, typer.Argument(help="A run folder, such as runs/latest.")]


MATRIX_DEFAULTS = {
    "kafka": None,
    "acks": "0,1,all",
    "min_isr": "1,2",
    "idempotence": "on,off",
    "unclean_election": "off",
    "max_in_flight": None,
}
"""The settings that `matrix` varies, with their default values. None keeps the scenario's value."""

_RUN_PARAMETERS: Mapping[str, Any] = {
    "scenario": ScenarioName,
    **{setting.name: setting.parameter for setting in SETTINGS},
    "seed": Seed,
}
_MATRIX_PARAMETERS: Mapping[str, Any] = {
    **_RUN_PARAMETERS,
    "seed": Annotated[int | None, option("--seed", help="Seed of the plan. Default: 1.", min=0)],
    **{
        setting.name: setting.list_parameter
        for setting in SETTINGS
        if setting.name in MATRIX_DEFAULTS
    },
}


def experiment(command: Callable[..., None]) -> Callable[..., None]:
    """Add a run's settings to a command, which receives a scenario and a seed.

    --again takes both from an earlier run. It overrides the environment and all files, and cannot
    be combined with another setting's flag, except those that `_stored_experiment` accepts.
    Only a command with a store starts runs; any other must execute nothing from a run folder, and
    learns of one through its parameter `is_stored`.
    """
    parameters = inspect.signature(command).parameters
    _, _, *own_parameters = (each for name, each in parameters.items() if name != "is_stored")
    starts_runs = "store" in parameters

    def with_experiment(given: Flags, **others: Any) -> None:  # noqa: ANN401
        flags = {name: given[name] for name in _RUN_PARAMETERS}
        again, context = given["again"], given["context"]
        if given["plan"] is not None:
            if again is not None:
                raise UsageError("--again uses the run's own plan: leave out --again or --plan.")
            if starts_runs and (folder := _run_of_plan(given["plan"])):
                _require_trust(folder, given, plan_only=True)
            flags = _with_plan(given["plan"], flags)
        if steps := context.meta.get(STEPS):
            if given["plan"] is not None:
                raise UsageError("--plan cannot be combined with a scenario file that has steps.")
            flags = {**flags, "steps": steps}
        if again is None:
            seed, scenario = flags["seed"], scenario_of(flags)
            _warn_without_checklist(scenario, flags)
            command(scenario, new_seed() if seed is None else seed, **others)
            return
        typed = {name: flags[name] for name in flags if _is_on_command_line(context, name)}
        others |= {"is_stored": True} if "is_stored" in parameters else {}
        if starts_runs:
            _require_trust(again, given)
        command(*_stored_experiment(again, typed, subject="--again", consent=flags), **others)

    flags = {**_RUN_PARAMETERS, "plan": PlanFile, "again": Again, "context": typer.Context}
    flags |= {"trust": Trust} if starts_runs else {}
    return _with_flags(command, with_experiment, flags, own_parameters)


def _run_of_plan(path: Path) -> Path | None:
    folder = path.resolve().parent
    return folder if path.resolve().name == PLAN and (folder / "run.json").is_file() else None


def _require_trust(folder: Path, given: Flags, *, plan_only: bool = False) -> None:
    from harness.cli.trust import require_trust

    require_trust(RunDir.open(folder), is_trusted=bool(given["trust"]), plan_only=plan_only)


def _warn_without_checklist(scenario: Scenario, flags: Flags) -> None:
    is_mixed = isinstance(scenario.schedule, Mix) and workload_hooks(scenario.workload).application
    given = [_spelling(name) for name in SCHEDULE_FLAGS if flags.get(name)]
    if is_mixed and given and not flags["faults"]:
        console.say(f"Warning: {given[0]} replaces the checklist with random faults.")


def stored_experiment(command: Callable[..., None]) -> Callable[..., None]:
    """Give a command the scenario and seed of the run at its `path`, and flags for passwords."""
    kinds = dict.fromkeys(SECRET_FLAGS, str | None) | dict.fromkeys(HEADER_FLAGS, list[str] | None)

    def with_stored(given: Flags, **others: Any) -> None:  # noqa: ANN401
        context = given["context"]
        typed = {name: given[name] for name in flags if _is_on_command_line(context, name)}
        path, subject = others["path"], command.__name__
        _require_trust(path, given)
        command(*_stored_experiment(path, typed, subject=subject, consent=given), **others)

    help_ = "The run's value again, if it has a password."
    flags: dict[str, Any] = {
        name: Annotated[kind, option(_spelling(name), help=help_)] for name, kind in kinds.items()
    } | {name: BY_NAME[name].parameter for name in ("skip", *CONSENT_FIELDS)}
    _, _, *own_parameters = inspect.signature(command).parameters.values()
    by_keyword = [each.replace(kind=each.KEYWORD_ONLY) for each in own_parameters]
    more = {"trust": Trust, "context": typer.Context}
    return _with_flags(command, with_stored, flags | more, by_keyword)


def _stored_experiment(
    path: Path, typed: Flags, *, subject: str, consent: Flags | None = None
) -> tuple[Scenario, int]:
    """Return a run's scenario and seed. `typed` may only give passwords, cases, skips, consent."""
    from harness.configuration.overrides import repeated
    from harness.run.user_commands import commands_of

    def reject(names: list[str]) -> None:
        if names:
            raise UsageError(
                f"{subject} repeats a run with all of its settings: "
                f"leave out {', '.join(sorted(map(_spelling, names)))}."
            )

    typed = dict(typed)
    of_pods = [name for name in CONSENT_FIELDS if typed.pop(name, None) is not None]
    cases, skip = typed.pop("app_cases", None), typed.pop("skip", None)
    supplied = {name: placeholders_in(str(value)) for name, value in typed.items()}
    reject([name for name in typed if not supplied[name]])
    scenario, seed = repeated(RunDir.open(path), cases, skip, consent)
    commands = commands_of(scenario)
    require_passwords(commands)
    stored = {name for _, command in commands for name in placeholders_in(command)}
    reject([name for name in typed if not supplied[name] <= stored])
    reject([] if scenario.cluster.kubernetes else of_pods)
    return scenario, seed


def _with_plan(path: Path, flags: Flags) -> dict[str, Any]:
    """Fill unset flags from a plan file, and add its steps."""
    from harness.configuration.descriptions import read_plan

    plan = read_plan(path)
    from_plan = {
        "scenario": plan.scenario,
        "seed": plan.seed,
        "duration": f"{plan.duration_s:g}s",
        "max_at_once": plan.max_at_once,
    }
    given = {name: value for name, value in flags.items() if value is not None}
    return {**flags, **from_plan, **given, "steps": plan.steps}


def new_seed() -> int:
    """Return a random seed that is short enough to type."""
    return secrets.randbelow(1_000_000)


def contracts(command: Callable[..., None]) -> Callable[..., None]:
    """Add the settings of a contract matrix to a command, passed as its first argument."""
    _, *own_parameters = inspect.signature(command).parameters.values()
    return _with_flags(command, command, _MATRIX_PARAMETERS, own_parameters)


def experiments(command: Callable[..., None]) -> Callable[..., None]:
    """Add the settings that a campaign's runs share to a command, passed as its first argument."""
    _, *own_parameters = inspect.signature(command).parameters.values()
    return _with_flags(command, command, _RUN_PARAMETERS, own_parameters)


def _is_on_command_line(context: typer.Context, name: str) -> bool:
    source = context.get_parameter_source(name)
    return source is not None and source.name == "COMMANDLINE"


def _spelling(name: str) -> str:
    return "SCENARIO" if name == "scenario" else f"--{name.replace('_', '-')}"


def _with_flags(
    command: Callable[..., None],
    call: Callable[..., None],
    flags: Mapping[str, Any],
    own_parameters: list[inspect.Parameter],
) -> Callable[..., None]:
    """Wrap a command for typer, so that `call` receives the values of `flags` as one mapping."""

    @functools.wraps(command)
    def with_flags(**values: Any) -> None:  # noqa: ANN401 (any flag's value)
        if len(values.get("compose") or ()) == 1:
            # --resume compares flags with stored ones, in which one file is a string.
            (values["compose"],) = values["compose"]
        call({name: hidden(name, values.pop(name)) for name in flags}, **values)

    kind = inspect.Parameter.POSITIONAL_OR_KEYWORD
    parameters = [
        inspect.Parameter(name, kind, default=None, annotation=annotation)
        for name, annotation in flags.items()
    ]
    # Typer reads a command's flags from its signature and annotations.
    with_flags.__signature__ = inspect.Signature([*parameters, *own_parameters])  # type: ignore[attr-defined]
    with_flags.__annotations__ = {
        parameter.name: parameter.annotation for parameter in (*parameters, *own_parameters)
    }
    return with_flags
