"""The brokers' server logs: their nodes, their lines in the default layout, and their times."""

import io
import re
from collections import deque
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from functools import lru_cache
from pathlib import Path
from typing import BinaryIO, NamedTuple, TextIO

from harness.core.kafka.log_layouts import (
    MAY_NEED_CONVERSION,
    WITHOUT_MILLISECONDS,
    in_default_layout,
)
from harness.journals.processes import PROCESSES
from harness.journals.replicas import COPIED_LOGS, CopiedLogs
from harness.journals.run_dir import RunDir
from harness.journals.run_info import salvage_info
from harness.journals.samples import (
    SAMPLES,
    ClockSample,
    samples_of,
)

_TIME = re.compile(r"\[(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:[,.]\d{3})?)\]")
_START = re.compile(r"Kafka startTimeMs: (\d+)")
_ZONE_STEP_MS = 15 * 60_000
"""Every time zone is a whole number of quarter hours from UTC."""


def broker_logs(folder: RunDir) -> list[tuple[int, Path]]:
    """Return the node id and server.log of each node that has one."""
    logs = [(node_id, path / "server.log") for node_id, path in node_folders(folder)]
    return [(node_id, log) for node_id, log in logs if log.is_file()]


def node_folders(folder: RunDir) -> list[tuple[int, Path]]:
    """Return the node id and folder of each node.

    The id comes from replicas.json or processes.json, or else from the number at the end of the
    folder's name. A folder with none of these is skipped.
    """
    cluster = folder.path / "cluster"
    copied = COPIED_LOGS.read(folder.path) or CopiedLogs(brokers={})
    node_ids = {broker.service: node_id for node_id, broker in copied.brokers.items()}
    if processes := PROCESSES.read(folder.path):
        # A controller has no replicas, and the number of its pod is not its id.
        node_ids = {each.service: str(each.node) for each in processes.nodes} | node_ids
    folders = []
    for path in sorted(cluster.glob("*/")):
        node_id = node_ids.get(path.name) or re.sub(r".*\D", "", path.name)
        if node_id:
            folders.append((int(node_id), path))
    return folders


def open_log(log: Path) -> TextIO:
    """Open a server log in Kafka's default layout. Every reader must use this or the next one."""
    return io.TextIOWrapper(open_log_bytes(log), encoding="utf-8", errors="replace")


def open_log_bytes(log: Path) -> BinaryIO:
    converted = _conversion(log)
    return log.open("rb") if converted is None else io.BytesIO(converted.content)


def rounding_ns(log: Path) -> int:
    """Return how long before its timestamp a line of `open_log` may have been written."""
    converted = _conversion(log)
    return 999_000_000 if converted and converted.lacks_milliseconds else 0


class _Conversion(NamedTuple):
    content: bytes
    lacks_milliseconds: bool


def _conversion(log: Path) -> _Conversion | None:
    status = log.stat()
    return _converted(log, (status.st_mtime_ns, status.st_size))


@lru_cache(maxsize=16)
def _converted(log: Path, _version: tuple[int, int]) -> _Conversion | None:
    """Convert a log once for all of its readers; None if it needs no conversion."""
    with log.open("rb") as content:
        if not any(map(MAY_NEED_CONVERSION.match, content)):
            return None
        content.seek(0)
        lacks_milliseconds = any(map(WITHOUT_MILLISECONDS.match, content))
        content.seek(0)
        lines = in_default_layout(line.decode(errors="replace") for line in content)
        return _Conversion("".join(lines).encode(errors="replace"), lacks_milliseconds)


def entries_with(text: str, log: Path) -> Iterator[str]:
    """Yield the lines with a text. A line of an exception follows the one with its timestamp."""
    wanted, dated = text.encode(), b""
    with open_log_bytes(log) as content:
        for line in content:
            if line.startswith(b"["):
                dated = line
            if wanted in line:
                yield (line if line is dated else dated + line).decode(errors="replace").rstrip()


def logged_ms(line: str, utc_offset_ms: int) -> int | None:
    """Return a line's time by the broker's clock, in ms since 1970; None without a timestamp.

    Timestamps are in local time and name no zone. `utc_offset_of` gives `utc_offset_ms`.
    """
    when = _TIME.search(line)
    if when is None:
        return None
    return round(datetime.fromisoformat(f"{when[1]}+00:00").timestamp() * 1000) - utc_offset_ms


def utc_offset_of(log: Path) -> int:
    """Return how far the timestamps of `cluster/<node>/server.log` are ahead of UTC, in ms.

    The built-in images log UTC, but a user's Compose file may set any time zone. One offset is used
    for the whole log, so a change to or from daylight saving time during a run is not followed.
    """
    with open_log(log) as lines:
        stated_ms = stated_utc_offset(lines)
    return _estimated_utc_offset(log) if stated_ms is None else stated_ms


def stated_utc_offset(lines: Iterable[str]) -> int | None:
    """Return a log's offset from UTC in ms, by the start time that Kafka logs since 2.3."""
    for line in lines:
        if (start := _START.search(line)) and (local_ms := logged_ms(line, 0)) is not None:
            return _nearest_zone_ms(local_ms - int(start[1]))
    return None


def _estimated_utc_offset(log: Path) -> int:
    """Compare a log's last timestamp with the clock samples: the log is saved as the run ends."""
    run = log.parent.parent.parent
    if not (run / "run.json").is_file():
        return 0
    folder = RunDir(run)
    if salvage_info(folder.meta())[0].cluster.backend.builds_brokers:
        return 0
    clock_ms = [each.host_ns // 1_000_000 for each in samples_of(ClockSample, SAMPLES.read(run))]
    with open_log(log) as lines:
        last = deque(filter(_TIME.match, lines), maxlen=1)
    local_ms = logged_ms(last[0], 0) if last else None
    if local_ms is None or not clock_ms or min(clock_ms) <= local_ms <= max(clock_ms):
        return 0
    return _nearest_zone_ms(local_ms - max(clock_ms))


def _nearest_zone_ms(difference_ms: int) -> int:
    return round(difference_ms / _ZONE_STEP_MS) * _ZONE_STEP_MS


def in_utc(at_ms: int) -> str:
    """Format milliseconds since 1970 as a UTC timestamp in the style of a broker's log."""
    when = datetime.fromtimestamp(at_ms / 1000, tz=UTC)
    return when.strftime("%Y-%m-%d %H:%M:%S.%f")[:-3]
