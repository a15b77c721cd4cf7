"""The value that each setting of `run` has if nobody sets it."""

from dataclasses import fields
from functools import cache
from typing import Any

from harness.core.scenario import Scenario
from harness.core.settings.declaration import CALLS, Setting
from harness.core.settings.record import RunSettings, settings, settings_of, workloads_by_setting
from harness.core.support.registry import registered_name
from harness.core.workload import WORKLOADS
from kafka_chaos.cli.scenario_file import scenario_flags
from kafka_chaos.configuration.configure import configure
from kafka_chaos.configuration.setting_text import BY_NAME, write_value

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
    usual = scenario_flags(_default_scenario())
    others = (name for name in WORKLOADS if name not in ("none", usual["workload"]))
    chosen = {name: settings(workload_name=name) for name in others}
    chosen["app"] = settings(app="a", app_input="b", app_output="c")
    chosen["mirror"] = settings(mirror_maker=_default_scenario().cluster.kafka)
    return {
        name: {
            key: f"({len(value)} values)" if isinstance(value, list) else value
            for key, value in scenario_flags(configure(each)).items()
            if key not in ("workload", "mirror-maker") and value != usual.get(key, value)
        }
        for name, each in chosen.items()
    }


def _value_of(setting: Setting) -> object:
    value = settings_of(_default_scenario()).get(setting.field)
    if setting.syntax in CALLS:
        return ", ".join(dict.fromkeys(map(registered_name, value))) or None
    if value is None and setting in workloads_by_setting():
        value = next(each.default for each in fields(setting.owner) if each.name == setting.field)
    written = write_value(setting, value)
    return ", ".join(written) if isinstance(written, list) else written


@cache
def _default_scenario() -> Scenario:
    return configure(RunSettings())
