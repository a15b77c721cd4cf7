"""Sources of settings, by precedence: flags, KAFKA_CHAOS_*, a scenario file, pyproject.toml.

A setting that a command cannot apply is an error. Ignoring it could produce a passing run on a
different cluster from the one that the user meant.
"""

import os
import shlex
import tomllib
from collections.abc import Callable, Collection, Iterable, Mapping
from pathlib import Path
from typing import Any

import typer

from harness.core.errors import UsageError
from harness.core.scenario import SCENARIOS
from harness.core.support.input_limits import read_limited
from harness.core.support.user_text import text_of
from harness.parsers.spellings import registered_spelling
from kafka_chaos.cli.commands import Command
from kafka_chaos.cli.file_kinds import kind_of_file, reject_other_kind
from kafka_chaos.cli.scenario_file import is_scenario_file, read_scenario_file
from kafka_chaos.cli.settings import as_given
from kafka_chaos.configuration.setting_text import BY_NAME, SCHEDULE_NAMES, read_value
from kafka_chaos.configuration.upgrade import setting_name
from kafka_chaos.configuration.yaml_file import nearest

_PREFIX = "KAFKA_CHAOS_"
STEPS = "kafka-chaos.steps"
"""The key of a scenario file's steps in the command context's `meta`."""
_LOG_LEVEL = "KAFKA_CHAOS_LOG"
"""The only KAFKA_CHAOS_ variable that has no flag."""

_EPILOG = (
    "Most flags can also be set, highest precedence first, by an environment variable "
    "(KAFKA_CHAOS_MAX_AT_ONCE for --max-at-once), in a scenario file, or in the tool.kafka-chaos "
    "table of pyproject.toml (max-at-once)."
)
_PYPROJECT = "[tool.kafka-chaos] in pyproject.toml"


class ConfiguredCommand(Command):
    """A command that also reads its flags from the environment and ./pyproject.toml.

    It rejects settings that no command has, and ignores those of other commands.
    """

    must_honour: Collection[str] | None = ()
    """The settings of `run` that this command rejects instead of ignoring; None means all."""

    def __init__(self, *args: Any, **more: Any) -> None:  # noqa: ANN401 (typer's own)
        super().__init__(*args, **{**more, "epilog": more.get("epilog") or _EPILOG})

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:  # noqa: ANN401 (click's own)
        """Load the project's settings as defaults, then parse the flags."""
        if not set(args) & set(ctx.help_option_names):
            _reject_variables(ctx)
            settings = project_settings(Path.cwd())
            ctx.default_map = applicable_settings(ctx, settings, where=_PYPROJECT)
        return list(super().parse_args(ctx, args))


class RunningCommand(ConfiguredCommand):
    """A command that starts clusters. It rejects any setting of `run` that it does not have."""

    must_honour: Collection[str] | None = None


def scenario_argument(context: typer.Context, value: str | None) -> str | None:
    """Apply a scenario file's settings below flags and the environment, above pyproject.toml."""
    if value is None or not is_scenario_file(value):
        return value and registered_spelling(value, SCENARIOS)
    reject_other_kind(Path(value), expected="scenario file", advice=f"write --compose {value}")
    file = read_scenario_file(Path(value))
    try:
        file.reject(_setting_validator(context))
    except UsageError as error:
        if kind_of_file(Path(value)) != "night":
            raise
        raise UsageError(
            f"{error}\n{value} has several values for a setting, as a night file does: if it is "
            f"one, use `kafka-chaos nightly {shlex.quote(value)}`."
        ) from error
    settings = applicable_settings(context, file.settings, where=f"The scenario file {value}")
    if file.steps is not None:
        if "plan" not in {parameter.name for parameter in context.command.params}:
            raise UsageError(
                f"The scenario file {value} has steps, which `{context.command_path}` cannot "
                "execute: remove them, or use `run`."
            )
        context.meta[STEPS] = file.steps
    defaults = dict(context.default_map or {})
    if file.steps is not None:
        # Steps replace the generated schedule that pyproject.toml configures.
        defaults = {name: value for name, value in defaults.items() if name not in SCHEDULE_NAMES}
    context.default_map = {**defaults, **settings}
    name = context.default_map.get("scenario")
    return None if name == value else name


def _setting_validator(context: typer.Context) -> Callable[[str, Any], None]:
    """Return a function that rejects an unknown setting or an invalid value in a file."""
    known = [_flag(name) for name in all_settings(context.find_root().command)]

    def check(name: str, value: Any) -> None:  # noqa: ANN401 (what the file holds)
        key = setting_name(name)
        if _flag(key) not in known:
            raise UsageError(f"There is no setting {name}.{nearest(name, known)}")
        if setting := BY_NAME.get(key):
            read_value(setting, as_given(value, repeatable=setting.is_repeatable, name=key))

    return check


def applicable_settings(
    context: typer.Context, settings: Mapping[str, Any], *, where: str
) -> dict[str, Any]:
    """Return a file's settings that this command has, in command-line form.

    Raises:
        UsageError: no command has a setting, or this command may not ignore it.
    """
    all_known = all_settings(context.find_root().command)
    known = _settings_of([context.command])
    unknown = sorted(set(settings) - set(all_known))
    if unknown:
        raise UsageError(
            f"{where} sets {', '.join(map(_flag, unknown))}, and there is no such setting. "
            f"Known: {', '.join(map(_flag, sorted(all_known)))}."
        )
    command: Any = context.command
    not_ignorable = _run_only(context) if command.must_honour is None else command.must_honour
    rejected = sorted(set(settings) & set(not_ignorable))
    if rejected:
        raise UsageError(
            f"{where} sets {', '.join(map(_flag, rejected))}, which `{context.command_path}` "
            "cannot honour: remove it, or run in another directory."
        )
    return {
        name: as_given(value, repeatable=known[name].multiple, name=name)
        for name, value in settings.items()
        if name in known
    }


def _reject_variables(context: typer.Context) -> None:
    """Reject unknown or inapplicable variables: a typo would silently change the run."""
    given = {name for name, value in os.environ.items() if name.startswith(_PREFIX) and value}
    settings = all_settings(context.find_root().command).values()
    all_known = {_LOG_LEVEL, *(each.envvar for each in settings)}
    for variable in sorted(given - all_known):
        hint = nearest(variable, all_known)
        raise UsageError(f"{variable} is set, and there is no such setting.{hint}")
    rejected = {each.envvar for each in _run_only(context).values()} & given
    if rejected:
        raise UsageError(
            f"{', '.join(sorted(rejected))} is set, which `{context.command_path}` cannot honour: "
            "unset it."
        )


def _run_only(context: typer.Context) -> dict[str, Any]:
    """Return the settings that `run` has and this cluster-starting command lacks."""
    command: Any = context.command
    if command.must_honour == ():
        return {}
    root: Any = context.find_root().command
    known = _settings_of([command])
    of_run = _settings_of([root.commands["run"]])
    return {name: parameter for name, parameter in of_run.items() if name not in known}


def all_settings(root: Any) -> dict[str, Any]:  # noqa: ANN401 (click's own)
    """Return the settings of all commands by name; one that `run` has, as it has it."""
    commands = [root]
    for command in commands:
        commands += getattr(command, "commands", {}).values()
    return _settings_of([*commands, root.commands["run"]])


def _settings_of(commands: Iterable[Any]) -> dict[str, Any]:
    """Return the parameters that are settings, which are those with an environment variable."""
    return {p.name: p for command in commands for p in command.params if p.envvar}


def _flag(name: str) -> str:
    return name.replace("_", "-")


def project_settings(folder: Path) -> dict[str, Any]:
    """Return `[tool.kafka-chaos]` from a folder's pyproject.toml, or {} if it is missing."""
    path = folder / "pyproject.toml"
    if not path.is_file():
        return {}
    try:
        document = tomllib.loads(text_of(read_limited(path, what="project file")))
    except RecursionError:
        raise UsageError(f"{path} is nested too deeply to be read.") from None
    except ValueError as error:
        raise UsageError(f"{path} is not TOML ({error}): fix it, or run elsewhere.") from error
    return _validated(document.get("tool", {}).get("kafka-chaos", {}), str(path))


def _validated(document: Any, where: str) -> dict[str, Any]:  # noqa: ANN401 (what the file holds)
    if document == {}:
        return {}
    # pydantic takes 0.1 s to import, which a project without settings need not pay.
    from pydantic import TypeAdapter, ValidationError

    plain = str | bool | int | float
    try:
        settings = TypeAdapter(dict[str, plain | list[plain]]).validate_python(document)
    except ValidationError as error:
        keys = [str(entry["loc"][0]) for entry in error.errors() if entry["loc"]]
        raise UsageError(
            f"{where} must map each setting to a plain value or a list"
            f"{'; check ' + ', '.join(dict.fromkeys(keys)) if keys else ''}."
        ) from error
    return {setting_name(name): value for name, value in settings.items()}
