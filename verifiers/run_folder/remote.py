"""Runs on remote storage: fetching their small files, archiving them, and uploading results.

Spark tasks read the history and the segments in place (`verifiers.run_folder.large_files`).
"""

import shlex
from pathlib import Path

from harness.core.errors import EnvironmentBroken, UsageError
from harness.history.seal import is_sealed
from harness.journals.app import LANES, lane_folders
from harness.journals.run_dir import RunDir
from harness.journals.run_info import read_info
from verifiers.run_folder.large_files import LargeFiles, is_history, is_large
from verifiers.spark import storage

_OUTPUT_PREFIXES = ("anomalies/", "replicas/", ".verify-")
"""Path prefixes of verification output."""
_RESULTS = ("lanes.json", "spells.jsonl", "report.html", "junit.xml", "summary.md")
_VERDICT, _RUN = "verdict.json", "run.json"
_RAW = "history/raw/"
_CRASH = "crash-*.txt"


def fetch_run(name: str, into: Path) -> RunDir:
    """Fetch the small files of the run at a URI into a new folder below `into`.

    Raises UsageError if there is no such run, and EnvironmentBroken if the storage is unreachable.
    """
    with storage.reachable(name):
        files = storage.files_below(name)
    if not files:
        raise UsageError(f"There is no run folder {name}.")
    if _RUN not in files:
        raise UsageError(
            f"{name} is not a run folder: it has no run.json. Give a run that "
            "`kafka-chaos archive` stored there."
        )
    folder = into / storage.last_part(name)
    folder.mkdir(parents=True)
    files = {file: size for file, size in files.items() if not file.startswith(f"{LANES}/")}
    stays_remote = is_large if storage.opens_in_tasks(name) else is_history
    large = {file: size for file, size in files.items() if stays_remote(file)}
    small = [file for file in files if file not in large and not file.startswith(_OUTPUT_PREFIXES)]
    with storage.reachable(name):
        storage.fetch_all({storage.join(name, file): folder / file for file in small})
    LargeFiles(folder=folder, home=name, sizes_bytes=large).note()
    for lane in lane_folders(folder):
        fetch_run(storage.join(name, LANES, str(lane)), folder / LANES)
    return RunDir.open(folder)


def archive_run(run: RunDir, store: str) -> str:
    """Copy a sealed run, without its raw history, into `store`; return the copy's name.

    run.json is copied last, so an unfinished copy is not taken for a run and can be overwritten.
    Raises UsageError if the run is active, unsealed or already there, and EnvironmentBroken if the
    storage is unreachable.
    """
    if read_info(run).state not in ("complete", "aborted"):
        raise UsageError(f"{run.path} has not ended: archive it when it has.")
    run.reject_pruned()
    if not is_sealed(run.path):
        raise UsageError(
            f"{run.path} is not sealed: `kafka-chaos verify {shlex.quote(str(run.path))}` seals "
            "it, then archive it."
        )
    target = storage.join(store, run.name)
    files = {
        file: size
        for file, size in storage.files_below(str(run.path)).items()
        if not (_RAW in file or file.startswith(".") or file.endswith(".draft"))
    }
    with storage.reachable(store):
        stored = storage.files_below(target)
        if _RUN in stored:
            raise UsageError(
                f"There is a run {target} already: remove it, or choose another store."
            )
        for stale in stored.keys() - files.keys():
            storage.remove(storage.join(target, stale))
        storage.put_all(
            {run.path / file: storage.join(target, file) for file in files if file != _RUN}
        )
        stored = storage.files_below(target)
        wrong_size = [file for file in files if file != _RUN and stored.get(file) != files[file]]
        if wrong_size:
            raise EnvironmentBroken(
                f"{storage.join(target, wrong_size[0])} does not have the size of the original. "
                "Another process may have written to it. Archive the run again."
            )
        storage.put(run.path / _RUN, storage.join(target, _RUN))
    return target


def publish(folder: Path) -> None:
    """Upload the verification output of a fetched run, verdict last. A local run is skipped."""
    large = LargeFiles.of(folder)
    if not large.elsewhere:
        return
    with storage.reachable(large.home):
        for dataset in ("anomalies", "replicas/batches"):
            if (folder / dataset).is_dir():
                storage.replace_folder(str(folder / dataset), storage.join(large.home, dataset))
        crashes = {file.name for file in folder.glob(_CRASH)}
        for stale in storage.files_below(large.home):
            if Path(stale).match(_CRASH) and "/" not in stale and stale not in crashes:
                storage.remove(storage.join(large.home, stale))
        written = [name for name in (*_RESULTS, *crashes) if (folder / name).is_file()]
        storage.put_all({folder / name: storage.join(large.home, name) for name in written})
        storage.put(folder / _VERDICT, storage.join(large.home, _VERDICT))
