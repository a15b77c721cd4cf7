"""The value that each setting of `run` has if nobody sets it."""

from functools import cache
from typing import Any

from harness.cli.settings import BY_NAME, Setting, flags_of, scenario_of
from harness.core.fault import describe
from harness.core.scenario import Scenario
from harness.core.workload import WORKLOADS

MARK = "Default: "
"""A help text that has this states its own default, which depends on other settings."""


def help_and_default(parameter: Any) -> tuple[str, str]:  # noqa: ANN401 (click's own)
    """Return a flag's help without its default, and the default; "" if it has none."""
    text, _, stated = (parameter.help or "").partition(MARK)
    if stated:
        default, _, rest = stated.partition(". ")
        return f"{text}{rest}".strip(), default.removesuffix(".")
    setting = BY_NAME.get(parameter.name)
    value = _value_of(setting) if setting and parameter.default is None else parameter.default
    return text, "" if value is None or value is False else str(value)


def defaults_by_workload() -> dict[str, dict[str, object]]:
    """Return the values that differ from those of a plain `run`, by workload and flag."""
    usual, program = (
        flags_of(_default_scenario()),
        {"app": "a", "app_input": "b", "app_output": "c"},
    )
    chosen = {
        name: {"workload": name} for name in WORKLOADS if name not in ("none", usual["workload"])
    }
    return {
        name: {
            key: f"({len(value)} values)" if isinstance(value, list) else value
            for key, value in flags_of(scenario_of(settings)).items()
            if key != "workload" and value != usual.get(key, value)
        }
        for name, settings in (chosen | {"app": program}).items()
    }


def _value_of(setting: Setting) -> object:
    scenario = _default_scenario()
    value = flags_of(scenario).get(setting.name.replace("_", "-"))
    if setting.syntax == "calls":
        names = (describe(each)["name"] for each in getattr(scenario.schedule, setting.name))
        value = list(dict.fromkeys(names)) or None
    if value is None and hasattr(setting.owner, "cli_flags"):
        field = setting.owner.__dataclass_fields__[setting.field]  # type: ignore[attr-defined]
        value = setting.to_file_value(field.default)
    return ", ".join(value) if isinstance(value, list) else value


@cache
def _default_scenario() -> Scenario:
    return scenario_of({})
