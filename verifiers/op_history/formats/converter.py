"""Converts a history of any supported format, unless Spark's tasks can parse it as it is."""

from pathlib import Path

from verifiers.op_history.formats.op_events import needs_rewriting, rewrite_events
from verifiers.op_history.formats.origin import HistoryInput, Origin, ToolLogs
from verifiers.op_history.formats.source import opened
from verifiers.op_history.formats.tool_logs.files import ToolLog
from verifiers.op_history.formats.tool_logs.job import RunTasks, convert_tool_logs, in_driver
from verifiers.op_history.formats.tool_logs.lines import Role
from verifiers.spark import storage


def convert(history: HistoryInput, target: Path | str, run: RunTasks = in_driver) -> Origin | None:
    """Write the op history to `target`, or return None if the input is one. Raises Unreadable.

    `run` runs the tasks that convert tool logs, which also write other files beside `target`.
    """
    name = storage.name_of(target)
    if isinstance(history, ToolLogs):
        logs = [ToolLog(file, role, file) for file, role in _roles(history).items()]
        return convert_tool_logs(logs, name, run)
    with opened(history) as source:
        if not source.is_tool_log:
            if not needs_rewriting(source):
                return None
            with storage.atomic_output(name) as output:
                return rewrite_events(source, output)
    return convert_tool_logs([ToolLog(str(history), "both", None)], name, run)


def _roles(logs: ToolLogs) -> dict[str, Role]:
    produced, consumed = list(map(str, logs.produced)), list(map(str, logs.consumed))
    roles: dict[str, Role] = dict.fromkeys(produced, "produced")
    return roles | {name: "both" if name in roles else "consumed" for name in consumed}
