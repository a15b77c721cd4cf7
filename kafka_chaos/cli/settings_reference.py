"""Writes the page of all settings, and the schemas of the files, from the commands' flags."""

import re
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import typer

from harness.core.support.grouping import by_key
from kafka_chaos.cli.defaults import defaults_by_workload, help_and_default
from kafka_chaos.cli.file_schemas import KINDS, schema_text
from kafka_chaos.cli.main import app

COMMAND = "python -m kafka_chaos.cli.settings_reference docs"
_HEAD = f"""# Settings

<!-- Generated from the flags: {COMMAND} -->

Each setting has a flag, a key in files and a variable in the environment.
[The command line](cli.md#settings) describes their precedence and their spellings. The defaults
are those of `run` with the scenario `mixed`. Another scenario, a campaign or your own cluster may
have others, and so has [another workload](#defaults-of-the-workloads). A night file takes only the
settings of a run's scenario: give the others, such as `seed` and `budget`, as flags or in
`pyproject.toml`.
"""


def files() -> dict[str, str]:
    """Return the text of each generated file, by its path in the manual."""
    root = typer.main.get_command(app)
    schemas = {f"schemas/{kind}.schema.json": schema_text(kind, root) for kind in KINDS}
    return {"reference/settings.md": "\n".join([_HEAD, *_sections(root), _workloads()]), **schemas}


def _sections(root: Any) -> Iterator[str]:  # noqa: ANN401 (click's own)
    of_run = _flags(root.commands["run"])
    for title, flags in by_key(of_run, lambda each: each.rich_help_panel or "The run").items():
        yield _section(title.replace("--workload", "the workload"), flags)
    shared = {flag.opts[0] for flag in of_run}
    for name, command in _commands(root):
        if own := [flag for flag in _flags(command) if flag.opts[0] not in shared]:
            yield _section(f"Further flags of `{name}`", own)


def _workloads() -> str:
    rows = [
        f"| `{name}` | {', '.join(f'`{key}` {value}' for key, value in own.items())} |"
        for name, own in defaults_by_workload().items()
    ]
    head = "## Defaults of the workloads\n\n| workload | defaults that differ |\n|---|---|"
    note = "A program's checklist ends when its cases do, so its `duration` is only a limit."
    return "\n".join([head, *rows, "", note, ""])


def _commands(group: Any) -> Iterator[tuple[str, Any]]:  # noqa: ANN401 (click's own)
    for name, command in sorted(getattr(group, "commands", {}).items()):
        yield name, command
        yield from ((f"{name} {inner}", each) for inner, each in _commands(command))


def _flags(command: Any) -> list[Any]:  # noqa: ANN401 (click's own)
    return [each for each in command.params if each.param_type_name == "option" and not each.hidden]


def _section(title: str, flags: Sequence[Any]) -> str:
    return "\n".join([f"## {title}\n", *map(_entry, flags)])


def _entry(flag: Any) -> str:  # noqa: ANN401 (click's own)
    """Each has a heading, because a search ranks those first."""
    meaning, default = (re.sub(r"([<*])", r"\\\1", text) for text in help_and_default(flag))
    name, choices = flag.opts[0], getattr(flag.type, "choices", None)
    value = "" if flag.is_flag else "|".join(map(str, choices or ())) or flag.metavar
    facts = [
        value and f"Value: `{value}`.",
        default and f"Default: {default}.",
        flag.envvar and f"In a file: `{name[2:]}`. In the environment: `{flag.envvar}`.",
    ]
    paragraphs = (f"### `{name}`", meaning, " ".join(filter(None, facts)))
    return "\n\n".join(filter(None, paragraphs)) + "\n"


def main(arguments: Sequence[str]) -> int:
    if len(arguments) != 1 or not Path(arguments[0], "reference").is_dir():
        sys.stderr.write(f"Usage: {COMMAND}\n")
        return 2
    for name, text in files().items():
        Path(arguments[0], name).parent.mkdir(exist_ok=True)
        Path(arguments[0], name).write_text(text, encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
