"""The flags that the settings of a run have on the command line."""

from typing import Annotated, Any, Literal

import typer
from typer.models import TyperPath

import workloads
from harness.core.settings.declaration import Setting
from harness.core.settings.record import all_settings, workloads_by_setting
from kafka_chaos.cli.single_values import single_value
from kafka_chaos.configuration.setting_text import BY_NAME
from kafka_chaos.configuration.upgrade import setting_name

_METAVARS = {
    "duration": "DURATION",
    "durations": "DURATION-DURATION",
    "pairs": "KEY=VALUE",
    "files": "FILE",
    "names": "NAME",
}
_PANELS = {
    "cluster": "Cluster",
    "contract": "Contract (topic and producer settings)",
    "faults": "Faults",
}


def option(name: str, *, help: str, **more: Any) -> Any:  # noqa: ANN401 (typer's own)
    """Return a typer option that KAFKA_CHAOS_<NAME> can also set."""
    variable = f"KAFKA_CHAOS_{name[2:].replace('-', '_').upper()}"
    return typer.Option(name, help=help, envvar=variable, show_envvar=False, **more)


def parameter(name: str, *, takes_list: bool = False) -> Any:  # noqa: ANN401 (an annotation)
    """Return the typer annotation of a setting's flag, for one value or a comma-separated list."""
    setting = BY_NAME[name]
    kind: Any = list[str] if setting.is_repeatable else str
    # Without a metavar, the help shows the type or its choices.
    help_, metavar = setting.help, setting.metavar or _METAVARS.get(setting.syntax)
    if takes_list:
        help_, metavar = f"{help_} Takes a comma-separated list.", "VALUE,…"
    elif setting.syntax == "text":
        kind = Literal["on", "off"] if setting.type is bool else setting.type
    # A path type splits an environment variable like PATH, instead of at spaces.
    more = {"click_type": TyperPath(readable=False)} if setting.syntax == "files" else {}
    flag = option(
        setting.flag, help=help_, metavar=metavar, rich_help_panel=_panel(setting), **more
    )
    return Annotated[kind | None, flag]


def _panel(setting: Setting) -> str:
    """Return the flag's heading in `--help-all`."""
    users = workloads_by_setting().get(setting, [])
    if 0 < len(users) < len(workloads.WITH_FLAGS):
        return f"For --workload {', '.join(users)}"
    return _PANELS.get(all_settings()[setting], "Workload")


def setting_for(key: object) -> Setting | None:
    """Return the setting of a run that a key of a file means, if there is one."""
    return BY_NAME.get(setting_name(str(key)))


def is_text_setting(key: str) -> bool:
    """Return whether a key of a file is a setting, and not one that is on or off."""
    setting = setting_for(key)
    return setting is not None and setting.type is not bool


def as_given(value: Any, *, repeatable: bool, name: str = "") -> Any:  # noqa: ANN401 (what a file holds)
    """Convert a file's value of the setting `name` to its command-line form."""
    value = single_value(name.replace("-", "_"), value)
    if isinstance(value, list):
        texts = [as_given(entry, repeatable=False) for entry in value]
        return texts if repeatable else ",".join(texts)
    text = {True: "on", False: "off"}[value] if isinstance(value, bool) else str(value)
    return [text] if repeatable else text
