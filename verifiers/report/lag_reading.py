"""Computes consumer lag over time from polled offsets and sampled high watermarks."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from operator import attrgetter
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from harness.journals.run_info import RunInfo
from harness.journals.samples import Sample, WatermarkSample, samples_of
from verifiers.report.model import Lag, Partition

_MAX_ROWS = 2_000_000
"""Above this many polled records, lag is skipped to keep the report fast."""
_GROUP = "group"
_COLUMNS = ["topic", "partition", "offset", "time_ns"]

_Progress = Mapping[Partition, tuple[np.ndarray[Any, Any], np.ndarray[Any, Any]]]
"""By partition: poll times, and one past the highest offset polled up to each time."""


def lags(
    run_dir: Path, run: RunInfo, samples: Sequence[Sample], origin_ns: int, until_s: float
) -> tuple[Lag, ...]:
    """Return each reader's lag in records at every high watermark sample before `until_s`.

    A reader is one assigned consumer, or all subscribed consumers together. A partition whose
    leader did not respond keeps its last known lag.
    """
    rounds = list(_rounds(samples))
    reader_lags = []
    for reader, files in _files(run_dir, run).items():
        if sum(pq.read_metadata(file).num_rows for file in files) > _MAX_ROWS:
            continue
        progress = _progress(pa.concat_tables(pq.read_table(f, columns=_COLUMNS) for f in files))
        behind: dict[Partition, int] = {}
        line = []
        for at_ns, marks in rounds:
            at_s = (at_ns - origin_ns) / 1e9
            if at_s > until_s:
                break
            behind.update(
                {place: max(0, mark - _position(progress, place, at_ns)) for place, mark in marks}
            )
            line.append((at_s, sum(behind.values())))
        reader_lags.append(Lag(reader=reader, records=tuple(line)))
    return tuple(reader_lags)


def _files(run_dir: Path, run: RunInfo) -> dict[str, list[Path]]:
    """Return the sealed files of what each reader polled."""
    files: dict[str, list[Path]] = {}
    for client in run.clients:
        process, mode = client.process, client.mode
        file = run_dir / "history" / "poll" / f"{process}.parquet"
        if client.role == "consumer" and file.is_file():
            reader = _GROUP if mode in ("subscribe", "share") else f"client {process}"
            files.setdefault(reader, []).append(file)
    return files


def _rounds(samples: Sequence[Sample]) -> Iterator[tuple[int, list[tuple[Partition, int]]]]:
    """Yield each round of high watermark samples with the time of its last response."""
    marks = samples_of(WatermarkSample, samples)
    for _, together in groupby(marks, attrgetter("asked_ns")):
        responses = list(together)
        places = [(line.topic_partition, line.offset) for line in responses]
        yield max(line.answered_ns for line in responses), places


def _progress(polled: pa.Table) -> _Progress:
    polled = polled.sort_by("time_ns")
    places = polled.group_by(["topic", "partition"]).aggregate([]).to_pylist()
    topics = np.array(polled["topic"].to_pylist(), dtype=object)
    numbers, offsets, times = (polled[name].to_numpy() for name in _COLUMNS[1:])
    progress = {}
    for place in places:
        here = (topics == place["topic"]) & (numbers == place["partition"])
        ends = np.maximum.accumulate(offsets[here] + 1)
        progress[place["topic"], place["partition"]] = (times[here], ends)
    return progress


def _position(progress: _Progress, place: Partition, at_ns: int) -> int:
    if place not in progress:
        return 0
    times, ends = progress[place]
    number = int(np.searchsorted(times, at_ns, side="right"))
    return int(ends[number - 1]) if number else 0
