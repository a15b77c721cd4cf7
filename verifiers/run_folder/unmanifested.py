"""Detects lost evidence in run folders of schema 1, which have no manifest.

It uses what those folders do record: the row counts in sealed.json, the list of copied replicas,
and the counts and replica sizes in a stored verdict.json. Unlike a manifest, these do not reveal
changed bytes, or one missing segment of several in a run that was never verified.
"""

from collections.abc import Iterator

from harness.core.errors import HistoryUnreadable, UsageError
from harness.history.manifest import reject_changed
from harness.journals.replicas import COPIED_LOGS
from harness.journals.run_dir import RunDir
from harness.journals.run_info import RunInfo, read_info
from harness.journals.verdict import Report, read_verdict
from verifiers.run_folder.large_files import LargeFiles
from verifiers.run_folder.sealed import SealedHistory, read_sealed


def check_unmanifested(run_dir: RunDir) -> None:
    """Raise HistoryUnreadable, naming the file, if a folder of schema 1 has lost evidence."""
    info = read_info(run_dir)
    if info.schema != 1:
        return
    try:
        verdict = read_verdict(run_dir)
    except (HistoryUnreadable, UsageError):
        verdict = None
    problems = [*_history_problems(run_dir, info, verdict), *_replica_problems(run_dir, verdict)]
    reject_changed(run_dir, problems)


def _history_problems(run_dir: RunDir, info: RunInfo, verdict: Report | None) -> Iterator[str]:
    def has_raw_file(process: int) -> bool:
        # Sealing restores a missing Parquet file from its raw file.
        return (run_dir.raw_history / f"process-{process}.arrows").is_file()

    if all(has_raw_file(client.process) for client in info.clients):
        return
    try:
        history = read_sealed(run_dir.path)
    except HistoryUnreadable:
        return  # Loading the run names the unreadable file.
    for dataset, process in _expected_files(history, info, verdict):
        if (dataset, process) not in history.rows_by_file and not has_raw_file(process):
            yield f"history/{dataset}/{process}.parquet is missing"


def _expected_files(
    history: SealedHistory, info: RunInfo, verdict: Report | None
) -> Iterator[tuple[str, int]]:
    """Yield the dataset and process of the Parquet files that the run must have had."""
    if history.inventory is not None:
        for entry in history.inventory.values():
            yield from ((dataset, entry["process"]) for dataset in entry["rows"])
    elif verdict is not None:
        # The first layout did not count rows per file, so only a shortfall in the total shows.
        counts = verdict.counts
        for dataset, role, verified_rows in (
            ("send", "producer", counts.sends),
            ("poll", "consumer", counts.read),
            ("final", "reader", counts.final),
        ):
            rows = sum(n for (name, _), n in history.rows_by_file.items() if name == dataset)
            if rows < verified_rows:
                yield from ((dataset, c.process) for c in info.clients if c.role == role)


def _replica_problems(run_dir: RunDir, verdict: Report | None) -> Iterator[str]:
    copied = COPIED_LOGS.read(run_dir.path)
    if copied is None:
        return
    large = LargeFiles.of(run_dir.path)
    verified = verdict.replicas.get("brokers", {}) if verdict else {}
    for node, broker in copied.brokers.items():
        home = run_dir.path / "cluster" / broker.service
        disks = [disk for disk in large.folders_within(home) if disk.name.startswith("data")]
        for partition in broker.partitions if broker.copied else ():
            segments = [file for disk in disks for file in large.within(disk / partition, ".log")]
            size = sum(map(large.size_bytes, segments))
            verified_size = verified.get(node, {}).get(partition, {}).get("size_bytes")
            name = (
                f"cluster/{home.name}/{disks[0].name if len(disks) == 1 else 'data*'}/{partition}"
            )
            if not segments and verified_size != 0:
                yield f"{name} has no segment"
            elif size < (verified_size or 0):
                yield f"{name} has {size:,} bytes of segments instead of {verified_size:,}"
