"""Decorators that give a command the flags of a run, and pass it what they describe."""

import functools
import inspect
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Annotated, Any

import typer

from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.schedule import Mix
from harness.core.secrets.commands import placeholders_in, require_passwords
from harness.core.settings.record import SCHEDULE_FIELDS, RunSettings
from harness.core.workload_hooks import workload_hooks
from harness.journals.plan import PLAN
from harness.journals.run_dir import RunDir
from kafka_chaos.cli import console
from kafka_chaos.cli.options import Seed, new_seed
from kafka_chaos.cli.settings import option, parameter
from kafka_chaos.cli.sources import STEPS, scenario_argument
from kafka_chaos.configuration.configure import configure
from kafka_chaos.configuration.descriptions import read_plan
from kafka_chaos.configuration.secret_flags import HEADER_FLAGS, SECRET_FLAGS, hidden
from kafka_chaos.configuration.setting_fields import read_fields
from kafka_chaos.configuration.setting_text import BY_FIELD, BY_NAME, read_flags
from kafka_chaos.configuration.stored_run import CONSENT_FIELDS, PROGRAM_FIELDS, repeated

_Command = Callable[..., None]
_Values = Mapping[str, Any]
"""What typer has parsed, by the name of the flag."""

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

_RUN_PARAMETERS: Mapping[str, Any] = {
    "scenario": ScenarioName,
    **{name: parameter(name) for name in BY_NAME},
    "seed": Seed,
}
_CONSENT = [BY_FIELD[field].name for field in CONSENT_FIELDS]


def experiment(command: _Command) -> _Command:
    """Add a run's settings to a command, which receives a scenario and a seed.

    --again takes both from an earlier run. It overrides the environment and all files, and cannot
    be combined with another setting's flag, except those that `_stored_experiment` accepts.
    Only a command with a store starts runs; any other must execute nothing from a run folder, and
    learns of one through its parameter `is_stored`.
    """
    parameters = inspect.signature(command).parameters
    _, _, *own_parameters = (each for name, each in parameters.items() if name != "is_stored")
    starts_runs = "store" in parameters

    def with_experiment(values: _Values, **others: Any) -> None:  # noqa: ANN401
        again, plan, steps = values["again"], values["plan"], values["ctx"].meta.get(STEPS)
        if again is not None:
            if plan is not None:
                raise UsageError("--again uses the run's own plan: leave out --again or --plan.")
            others |= {"is_stored": True} if "is_stored" in parameters else {}
            if starts_runs:
                _require_trust(again, values)
            command(*_stored_experiment(again, values, subject="--again"), **others)
            return
        given, seed = read_flags({**values, "steps": steps}), values["seed"]
        if plan is not None:
            folder = plan.resolve().parent
            if starts_runs and plan.resolve().name == PLAN and (folder / "run.json").is_file():
                _require_trust(folder, values, plan_only=True)
            if steps:
                raise UsageError("--plan cannot be combined with a scenario file that has steps.")
            given, seed = _with_plan(plan, given, seed)
        scenario = configure(given)
        _warn_without_checklist(scenario, given)
        command(scenario, new_seed() if seed is None else seed, **others)

    flags = {**_RUN_PARAMETERS, "plan": PlanFile, "again": Again, "ctx": typer.Context}
    flags |= {"trust": Trust} if starts_runs else {}
    return _with_flags(command, with_experiment, flags, own_parameters)


def _with_plan(path: Path, given: RunSettings, seed: int | None) -> tuple[RunSettings, int]:
    """Add a plan's steps, and its other values where the user has given none."""
    plan = read_plan(path)
    of_plan = read_fields(
        plan.scenario, duration_s=plan.duration_s, max_at_once=plan.max_at_once, steps=plan.steps
    )
    return of_plan | given, plan.seed if seed is None else seed


def _require_trust(folder: Path, values: _Values, *, plan_only: bool = False) -> None:
    from kafka_chaos.cli.trust import require_trust

    require_trust(RunDir.open(folder), is_trusted=bool(values["trust"]), plan_only=plan_only)


def _warn_without_checklist(scenario: Scenario, given: RunSettings) -> None:
    is_mixed = isinstance(scenario.schedule, Mix) and workload_hooks(scenario.workload).application
    flags = [BY_FIELD[name].flag for name in SCHEDULE_FIELDS if given.has(name)]
    if is_mixed and flags and not given.has("faults"):
        console.say(f"Warning: {flags[0]} replaces the checklist with random faults.")


def stored_experiment(command: _Command) -> _Command:
    """Give a command the scenario and seed of the run at its `path`, and flags for passwords."""

    def with_stored(values: _Values, **others: Any) -> None:  # noqa: ANN401
        _require_trust(others["path"], values)
        command(*_stored_experiment(others["path"], values, subject=command.__name__), **others)

    kinds = dict.fromkeys(SECRET_FLAGS, str | None) | dict.fromkeys(HEADER_FLAGS, list[str] | None)
    help_ = "The run's value again, if it has a password."
    flags: dict[str, Any] = {
        name: Annotated[kind, option(BY_NAME[name].flag, help=help_)]
        for name, kind in kinds.items()
    } | {name: parameter(name) for name in ("skip", *_CONSENT)}
    _, _, *own_parameters = inspect.signature(command).parameters.values()
    by_keyword = [each.replace(kind=each.KEYWORD_ONLY) for each in own_parameters]
    more = {"trust": Trust, "ctx": typer.Context}
    return _with_flags(command, with_stored, flags | more, by_keyword)


def _stored_experiment(path: Path, values: _Values, *, subject: str) -> tuple[Scenario, int]:
    """Return a run's scenario and seed. Flags may only give passwords, cases, skips and consent."""
    from harness.run.user_commands import commands_of

    def reject(names: Sequence[str]) -> None:
        if flags := ["SCENARIO" if n == "scenario" else f"--{n.replace('_', '-')}" for n in names]:
            raise UsageError(
                f"{subject} repeats a run with all of its settings: "
                f"leave out {', '.join(sorted(flags))}."
            )

    sources = {name: values["ctx"].get_parameter_source(name) for name in _RUN_PARAMETERS}
    typed = [name for name, source in sources.items() if source and source.name == "COMMANDLINE"]
    accepted = [*_CONSENT, *(name for name in (*PROGRAM_FIELDS, "skip") if name in typed)]
    supplied = {n: placeholders_in(str(values[n])) for n in typed if n not in accepted}
    reject([name for name in supplied if not supplied[name]])
    scenario, seed = repeated(RunDir.open(path), read_flags({n: values[n] for n in accepted}))
    commands = commands_of(scenario)
    require_passwords(commands)
    stored = {name for _, command in commands for name in placeholders_in(command)}
    reject([name for name in supplied if not supplied[name] <= stored])
    reject([name for name in _CONSENT if name in typed and not scenario.cluster.kubernetes])
    return scenario, seed


def experiments(*names: str, **own_flags: Any) -> Callable[[_Command], _Command]:  # noqa: ANN401 (annotations)
    """Add the settings that a campaign's runs share. The command receives them and the seed.

    With `names`, it gets only those. `own_flags` replace some by another annotation, and the
    command finds their values in its context.
    """
    flags = {name: _RUN_PARAMETERS[name] for name in (*(names or _RUN_PARAMETERS), "seed")}

    def decorate(command: _Command) -> _Command:
        def with_settings(values: _Values, **others: Any) -> None:  # noqa: ANN401
            shared = {name: value for name, value in values.items() if name not in own_flags}
            command(read_flags(shared), values["seed"], **others)

        _, _, *own_parameters = inspect.signature(command).parameters.values()
        return _with_flags(command, with_settings, flags | own_flags, own_parameters)

    return decorate


def _with_flags(
    command: _Command,
    call: _Command,
    flags: Mapping[str, Any],
    own_parameters: list[inspect.Parameter],
) -> _Command:
    """Wrap a command for typer, so that `call` receives the values of `flags` as one mapping."""

    @functools.wraps(command)
    def with_flags(**values: Any) -> None:  # noqa: ANN401 (any flag's value)
        given = {name: hidden(name, values.pop(name)) for name in flags}
        # A repeatable flag that was not passed may have an empty sequence.
        call({name: None if each in ([], ()) else each for name, each in given.items()}, **values)

    kind = inspect.Parameter.POSITIONAL_OR_KEYWORD
    parameters = [
        inspect.Parameter(name, kind, default=None, annotation=annotation)
        for name, annotation in flags.items()
    ]
    # Typer reads a command's flags from its signature and annotations.
    with_flags.__signature__ = inspect.Signature([*parameters, *own_parameters])  # type: ignore[attr-defined]
    with_flags.__annotations__ = {
        each.name: each.annotation for each in (*parameters, *own_parameters)
    }
    return with_flags
