"""Open runs and op histories by local path or by URI."""

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from harness.core.errors import UsageError
from harness.journals.run_dir import RunDir

if TYPE_CHECKING:
    from verifiers.op_history.formats.origin import ToolLogs

Named = Path | str
"""A local path or a URI."""

_JEPSEN_HISTORIES = ("history.edn", "history.edn.gz", "latest/history.edn", "latest/history.edn.gz")


def name_or_path(given: Path | str) -> Named:
    """Return a URI as a string, and anything else as a Path."""
    from verifiers.spark import storage

    is_uri = isinstance(given, str) and storage.is_uri(given)
    return storage.name_of(given) if is_uri else Path(given)


def kind_of(name: Named, *, master: str | None = None) -> str | None:
    """Return "folder", "file", or None if it does not exist.

    Starts Spark on `master` if only Spark can reach the storage. Raises EnvironmentBroken if the
    storage is unreachable.
    """
    if isinstance(name, Path):
        return "folder" if name.is_dir() else "file" if name.exists() else None
    from verifiers.spark import storage

    if not storage.opens_in_tasks(name):
        from verifiers.spark.session import open_session

        open_session(master)
    with storage.reachable(name):
        return storage.kind_of(name)


def history_or_run(given: Path | str, *, master: str | None = None) -> Named:
    """Return the history file if `given` is a folder of Jepsen's store, and else `given` itself.

    Raises UsageError if the folder has several tests but no `latest`, or a test without a history.
    """
    name = name_or_path(given)
    if kind_of(name, master=master) != "folder":
        return name
    for file in _JEPSEN_HISTORIES:
        if kind_of(history := name_or_path(f"{name}/{file}"), master=master) == "file":
            return history
    if not isinstance(name, Path):
        return name
    # A copy of a store often lacks the symbolic link `latest`.
    tests = sorted({*name.glob("*/history.edn*"), *name.glob("*/*/history.edn*")})
    if len({history.resolve().parent for history in tests}) > 1:
        raise UsageError(f"{name} has several Jepsen tests: name one, such as {tests[-1].parent}.")
    if not tests and any((name / test / "test.jepsen").exists() for test in (".", "latest")):
        raise UsageError(
            f"{name} is a Jepsen test without a history.edn, and test.jepsen is not supported. "
            "Run Jepsen's `analyze` command to write it."
        )
    return tests[0] if tests else name


def tool_logs(
    produced: Sequence[Path | str], consumed: Sequence[Path | str], *, master: str | None = None
) -> "ToolLogs | None":
    """Return the logs as one history; None without any. Raises UsageError if a file is missing."""
    from verifiers.op_history.formats.origin import ToolLogs

    if not (produced or consumed):
        return None
    if not (produced and consumed):
        raise UsageError(
            "Both produced and consumed logs are needed. Pass a file with both kinds of line as "
            "a plain path."
        )
    logs = ToolLogs(
        produced=tuple(map(name_or_path, produced)), consumed=tuple(map(name_or_path, consumed))
    )
    for name in (*logs.produced, *logs.consumed):
        if kind_of(name, master=master) != "file":
            raise UsageError(f"There is no file {name}.")
    return logs


def open_run(name: Named, into: Path) -> RunDir:
    """Return a run's folder. The files of a remote run are first fetched into `into`."""
    if isinstance(name, Path):
        return RunDir.open(name)
    from verifiers.run_folder.remote import fetch_run

    into.mkdir(exist_ok=True)
    return fetch_run(name, into)
