"""Copy log segments and checkpoints from the brokers' disks into the run folder.

Index files are skipped, because they are preallocated and can be rebuilt. The commands also work
with BusyBox, because they may run in a user's image.
"""

import logging
import re
import shutil
import tarfile
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import IO, Protocol, cast

from tenacity import before_sleep_log, retry, retry_if_exception_type, stop_after_attempt

from harness.core.errors import KafkaChaosError
from harness.journals.records import as_json
from harness.journals.replicas import (
    COPIED_LOGS,
    REPLICA_EPOCHS,
    REPLICA_LIMIT_BYTES,
    SHARE_STATE_FOLDER,
    BrokerCopy,
    CopiedLogs,
    TransactionsCopy,
)
from harness.journals.run_dir import canonical_json, write_atomically

log = logging.getLogger(__name__)

CHECKPOINTS = (
    "replication-offset-checkpoint",
    "recovery-point-offset-checkpoint",
    "log-start-offset-checkpoint",
    "meta.properties",
)

_METADATA = "__cluster_metadata-0"
_TRANSACTIONS = "__transaction_state-"
_SHARE_STATE = "__share_group_state-"
_STATE_LOGS = (f"{_TRANSACTIONS}*", f"{_SHARE_STATE}*")
_ATTEMPTS = 3
_SEGMENT = re.compile(r"\d{20}\.log")
_NUMBERED = re.compile(r"/(\d{20})(?:\.log|-\d+\.checkpoint)$")
# A busy engine can truncate output, so the final "listed" marks a complete listing. It is also
# missing if a file was deleted meanwhile. The arguments are patterns for the names of logs.
_LIST = """cd "$0" || exit 2
files=
for log in $@; do
    [ ! -d "$log" ] || [ -r "$log" ] || exit 2
    for file in "$log"/*.log "$log"/*checkpoint "$log"/meta.properties; do
        [ ! -f "$file" ] || files="$files ${file#./}"
    done
done
[ -z "$files" ] || stat -c '%s %b %n' -- $files && echo listed"""
# tar exits with 1 if a file grew while it was read. The copy is still a valid prefix.
_TAR = """case $(tar --version 2>&1) in *GNU*) options="--sparse --format=gnu" ;; esac
exec tar -c -f - $options -C "$0" -- "$@\""""
_TAR_EXIT_CODES = frozenset({0, 1})


class Stream(Protocol):
    """Runs a program and yields its stdout, as `Agent.stream` does."""

    def __call__(
        self, command: Sequence[str], *, may_end_in: Collection[int] = (0,)
    ) -> Iterator[bytes]: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerDisk:
    """One broker's log directories, as paths inside its container; empty if unknown.

    The programs of `stream` see the container's file system below `root`. `edit_checkpoint`
    changes the offset checkpoints of a log directory before they are written.
    """

    node_id: int
    service: str
    stream: Stream
    root: str = ""
    log_dirs: tuple[str, ...]
    edit_checkpoint: Callable[[bytes], bytes] = bytes


class _Incomplete(Exception):
    """A program's output is incomplete."""


_retry_incomplete = retry(
    retry=retry_if_exception_type(_Incomplete),
    stop=stop_after_attempt(_ATTEMPTS),
    before_sleep=before_sleep_log(log, logging.WARNING),
    reraise=True,
)


def copy_replicas(
    sources: Sequence[BrokerDisk],
    topics: Mapping[str, int],
    folder: Path,
    *,
    limit_bytes: int = REPLICA_LIMIT_BYTES,
    transactions: TransactionsCopy | None = None,
) -> None:
    """Copy the replicas of `topics` to `folder/<service>/data/`, and write the manifest.

    `topics` gives partition counts, and `transactions` is the result of `copy_transactions`.
    Nothing is copied if the total exceeds `limit_bytes`. Failures are not raised: they are
    recorded in the manifest for the verifier.
    """
    begin_ns = time.monotonic_ns()
    wanted = {f"{topic}-{p}" for topic, partitions in topics.items() for p in range(partitions)}
    listed: dict[int, list[tuple[str, dict[str, int]]]] = {}
    failed: dict[int, str] = {}
    for source in sources:
        try:
            listed[source.node_id] = [
                (log_dir, _list(source, log_dir, [".", *sorted(wanted)], _log_file_filter(wanted)))
                for log_dir in _known_dirs(source)
            ]
        except (*_FAILURES, _Incomplete) as error:
            failed[source.node_id] = _error_message(error)
    total_bytes = sum(
        size for disks in listed.values() for _, sizes in disks for size in sizes.values()
    )
    reasons = []
    if total_bytes > limit_bytes:
        reasons.append(
            f"The replicas were not copied: they take {total_bytes / 1024**2:,.0f} MiB, and the "
            f"limit is {limit_bytes / 1024**2:,.0f} MiB; free some disk space, or "
            "raise --replica-limit-mib."
        )
    brokers = {}
    for source in sources:
        error_text = failed.get(source.node_id)
        if error_text is None and not reasons:
            error_text = _copy_all(source, listed[source.node_id], folder / source.service)
        paths = [path for _, sizes in listed.get(source.node_id, ()) for path in sizes]
        logs = {str(PurePosixPath(path).parent) for path in paths} & wanted
        brokers[str(source.node_id)] = BrokerCopy(
            service=source.service,
            copied=error_text is None and not reasons,
            why=error_text,
            partitions=tuple(sorted(logs)),
        )
    copied = CopiedLogs(
        reasons=tuple(reasons),
        brokers=brokers,
        bytes=total_bytes,
        from_ns=begin_ns,
        to_ns=time.monotonic_ns(),
        transactions=transactions,
    )
    folder.mkdir(parents=True, exist_ok=True)
    write_atomically(folder / Path(COPIED_LOGS.name).name, canonical_json(as_json(copied)))


def copy_transactions(sources: Sequence[BrokerDisk], folder: Path) -> TransactionsCopy:
    """Copy the transaction state logs to `folder/<service>/transactions/`.

    The share coordinator's logs go to `share-state/`. No checker needs them, so a failure to copy
    them is only a warning.
    """
    asked_ns, failures = time.monotonic_ns(), []
    for source in sources:
        try:
            for number, log_dir in enumerate(_known_dirs(source), start=1):
                sizes = _list(source, log_dir, _STATE_LOGS, _is_state_segment)
                paths = [path for path, occupied_bytes in sizes.items() if occupied_bytes]
                home = folder / source.service
                suffix = "" if number == 1 else f"-{number}"
                if logs := [path for path in paths if path.startswith(_TRANSACTIONS)]:
                    _copy(source, log_dir, logs, home / f"transactions{suffix}")
                if logs := [path for path in paths if path.startswith(_SHARE_STATE)]:
                    _copy_or_warn(source, log_dir, logs, home / f"{SHARE_STATE_FOLDER}{suffix}")
        except (*_FAILURES, _Incomplete) as error:
            failures.append(f"{source.service}: {_error_message(error)}")
    return TransactionsCopy(asked_ns=asked_ns, why="; ".join(failures) or None)


def _is_state_segment(path: PurePosixPath) -> bool:
    is_state = path.parts[0].startswith((_TRANSACTIONS, _SHARE_STATE))
    return is_state and _SEGMENT.fullmatch(path.name) is not None


def _copy_or_warn(source: BrokerDisk, log_dir: str, paths: Sequence[str], target: Path) -> None:
    try:
        _copy(source, log_dir, paths, target)
    except (*_FAILURES, _Incomplete) as error:
        log.warning("Cannot copy %s: %s", target, _error_message(error))


def copy_metadata(sources: Sequence[BrokerDisk], folder: Path, since_offset: int = 0) -> None:
    """Copy the KRaft metadata log to `folder/<service>/metadata/`.

    The copy begins with the last snapshot that ends by `since_offset`, if there is one. A failure
    is only a warning here: the verifier notices if it needs the missing copy.
    """
    for source in sources:
        try:
            for log_dir in _known_dirs(source):
                paths = _list(source, log_dir, [_METADATA], lambda path: path.parts[0] == _METADATA)
                logs = _from_snapshot(sorted(paths), since_offset)
                if logs:
                    target = folder / source.service / "metadata"
                    _copy(source, log_dir, logs, target)
                    break
        except (*_FAILURES, _Incomplete) as error:
            log.warning(
                "Cannot copy the metadata log of %s: %s", source.service, _error_message(error)
            )


def _from_snapshot(paths: Sequence[str], since_offset: int) -> list[str]:
    """Return the last snapshot that ends by an offset, and the segments that may continue it."""
    offsets = {path: int(match[1]) for path in paths if (match := _NUMBERED.search(path))}
    segments = [path for path in offsets if path.endswith(".log")]
    snapshots = [p for p, end in offsets.items() if p not in segments and 0 < end <= since_offset]
    end = offsets[snapshots[-1]] if snapshots else 0
    begin = max((offsets[path] for path in segments if offsets[path] <= end), default=0)
    return [*snapshots[-1:], *(path for path in segments if offsets[path] >= begin)]


_FAILURES = (KafkaChaosError, OSError, tarfile.TarError)


def _known_dirs(source: BrokerDisk) -> tuple[str, ...]:
    if not source.log_dirs:
        raise _Incomplete("its log directory is unknown: label its service kafka-chaos.data-dir")
    return source.log_dirs


@_retry_incomplete
def _list(
    source: BrokerDisk,
    log_dir: str,
    logs: Sequence[str],
    is_wanted: Callable[[PurePosixPath], bool],
) -> dict[str, int]:
    """Return the disk usage in bytes of the wanted files, by path."""
    command = ["sh", "-c", _LIST, source.root + log_dir, *logs]
    lines = (
        b"".join(source.stream(command, may_end_in=(0, 1))).decode(errors="replace").splitlines()
    )
    if not lines or lines[-1] != "listed":
        raise _Incomplete("the list of its files is incomplete")
    sizes = {}
    for line in lines[:-1]:
        size, blocks, path = line.split(" ", 2)
        if is_wanted(PurePosixPath(path)):
            # Preallocated space is sparse, in the copy as well.
            sizes[path] = min(int(size), int(blocks) * 512)
    return sizes


def _log_file_filter(names: Collection[str]) -> Callable[[PurePosixPath], bool]:
    """Return a filter for the checkpoints, and the segments and epoch files of the named logs."""

    def is_wanted(path: PurePosixPath) -> bool:
        if len(path.parts) == 1:
            return path.name in CHECKPOINTS
        is_replica = _SEGMENT.fullmatch(path.name) is not None or path.name == REPLICA_EPOCHS
        return path.parts[0] in names and is_replica

    return is_wanted


def _copy_all(
    source: BrokerDisk, disks: Sequence[tuple[str, Mapping[str, int]]], folder: Path
) -> str | None:
    """Copy one broker's files; return an error message, or None on success."""
    try:
        for number, (log_dir, sizes) in enumerate(disks, start=1):
            target = folder / ("data" if number == 1 else f"data-{number}")
            _copy(source, log_dir, list(sizes), target)
    except (*_FAILURES, _Incomplete) as error:
        return _error_message(error)
    return None


@_retry_incomplete
def _copy(source: BrokerDisk, log_dir: str, paths: Sequence[str], target: Path) -> None:
    draft = target.with_name(target.name + ".draft")
    draft.mkdir(parents=True)
    try:
        try:
            if paths:
                command = ["sh", "-c", _TAR, source.root + log_dir, *paths]
                parts = source.stream(command, may_end_in=_TAR_EXIT_CODES)
                _unpack(parts, draft, frozenset(paths), source.edit_checkpoint)
            missing = [path for path in paths if not (draft / path).is_file()]
        except tarfile.TarError:
            missing = list(paths)
        if missing:
            raise _Incomplete(
                f"{len(missing)} of {len(paths)} files were not copied, including {missing[0]}"
            )
        shutil.rmtree(target, ignore_errors=True)
        draft.replace(target)
    finally:
        shutil.rmtree(draft, ignore_errors=True)


def _unpack(
    parts: Iterator[bytes], target: Path, wanted: frozenset[str], edit: Callable[[bytes], bytes]
) -> None:
    """Extract only the requested files, whatever else the archive contains."""
    stream = _Stream(parts)
    with tarfile.open(fileobj=cast("IO[bytes]", stream), mode="r|") as archive:
        for entry in archive:
            content = archive.extractfile(entry) if entry.name in wanted else None
            if content is None:
                continue
            path = target / entry.name
            path.parent.mkdir(parents=True, exist_ok=True)
            with path.open("wb") as file:
                if entry.name.endswith("-offset-checkpoint"):
                    file.write(edit(content.read()))
                shutil.copyfileobj(content, file)
    # Drain the padding after the archive: the exit code arrives only after it.
    while stream.read(65536):
        pass


class _Stream:
    """A readable file over an iterator of chunks."""

    def __init__(self, parts: Iterator[bytes]) -> None:
        self._parts = parts
        self._buffered = b""

    def read(self, size: int) -> bytes:
        pieces, length = [self._buffered], len(self._buffered)
        while length < size:
            part = next(self._parts, None)
            if part is None:
                break
            pieces.append(part)
            length += len(part)
        content = b"".join(pieces)
        self._buffered = content[size:]
        return content[:size]


def _error_message(error: BaseException) -> str:
    return (str(error).strip().splitlines() or [type(error).__name__])[-1].rstrip(".")
