"""Writes a command's `--help` and `--help-all`."""

import inspect
from typing import Any

from harness.core.support.grouping import by_key
from kafka_chaos.cli.defaults import MARK, help_and_default
from kafka_chaos.cli.help_pages import HELP_PAGES, HelpPage
from kafka_chaos.cli.manual import with_installed_pages

HELP_ALL = "--help-all"
_FLAG_COLUMNS = 26


def write_help(command: Any, ctx: Any, formatter: Any, *, is_full: bool) -> None:  # noqa: ANN401 (click's own)
    """Write the examples and the most needed flags, or all flags under their headings."""
    page = HELP_PAGES.get(ctx.command_path.partition(" ")[2], HelpPage({}))
    command.format_usage(ctx, formatter)
    formatter.write_paragraph()
    formatter.write_text(inspect.cleandoc(command.help or ""))
    if page.examples:
        calls = {f"{ctx.command_path} {words}".strip(): why for words, why in page.examples.items()}
        width = max(map(len, calls))
        formatter.write("\nExamples:\n")
        formatter.write("".join(f"  {call:<{width}}  # {why}\n" for call, why in calls.items()))
    listed = [each for each in command.params if each.get_help_record(ctx)]
    wanted = None if is_full or page.flags is None else page.flags.split()
    shown = [
        each for each in listed if not _is_flag(each) or wanted is None or each.opts[0] in wanted
    ]

    def heading(parameter: Any) -> str:  # noqa: ANN401 (click's own)
        if not _is_flag(parameter):
            return "Arguments"
        return (wanted is None and parameter.rich_help_panel) or "Options"

    for title, parameters in by_key(shown, heading).items():
        with formatter.section(title):
            rows = [_row(each, ctx, with_default=page.shows_defaults) for each in parameters]
            formatter.write_dl(rows, col_max=_FLAG_COLUMNS)
    if hidden := len(listed) - len(shown):
        formatter.write(f"\n`{ctx.command_path} {HELP_ALL}` shows {hidden} more flags.\n")
    elif command.epilog:
        formatter.write_paragraph()
        formatter.write_text(command.epilog)


def _row(parameter: Any, ctx: Any, *, with_default: bool) -> tuple[str, str]:  # noqa: ANN401 (click's own)
    names, text = parameter.get_help_record(ctx)
    if with_default and _is_flag(parameter) and parameter.default is None and MARK not in text:
        default = help_and_default(parameter)[1]
        text += f" {MARK}{default}." * bool(default)
    return names, with_installed_pages(text)


def _is_flag(parameter: Any) -> bool:  # noqa: ANN401 (click's own)
    return bool(parameter.param_type_name == "option")
