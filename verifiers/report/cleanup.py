"""Reads and plots how far retention and the cleaner have advanced in each partition."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from harness.core.support.grouping import by_key
from harness.journals.log_starts import LOG_STARTS
from harness.journals.run_dir import RunDir
from harness.journals.run_info import RunInfo
from verifiers.report import units
from verifiers.report.model import CleanupSample, Partition
from verifiers.report.svg import (
    MAX_NAME_CHARS,
    Drawing,
    TimeAxis,
    colour,
    num,
    path,
    staircase,
    vertical_scale,
)
from verifiers.run_folder.broker_logs import broker_logs, logged_ms, open_log, utc_offset_of

_HEIGHT, _TOP = 52.0, 8.0
_CLEANED = re.compile(r"cleaned log (\S+)-(\d+) \(dirty section = \[\d+, (\d+)\]\)")


def read_cleanup(
    run_dir: Path, run: RunInfo, origin_ns: int, clock_offset_ns: int | None
) -> dict[Partition, list[CleanupSample]]:
    """Return each partition's samples in time order."""
    samples = list(_log_starts(run_dir, origin_ns))
    compacted = {topic.name for topic in run.topics if topic.keys}
    if compacted and clock_offset_ns is not None:
        cleaned = _cleaned(run_dir, origin_ns + clock_offset_ns)
        samples += [sample for sample in cleaned if sample.partition[0] in compacted]
    return by_key(sorted(samples, key=lambda sample: sample.at_s), lambda sample: sample.partition)


def _log_starts(run_dir: Path, origin_ns: int) -> Iterator[CleanupSample]:
    last: dict[Partition, int] = {}
    for line in LOG_STARTS.salvage(run_dir):
        partition, offset = (line.topic, line.partition), line.offset
        at_s = (line.answered_ns - origin_ns) / 1e9
        if line.event == "delete-confirmed":
            yield CleanupSample(kind="request", partition=partition, at_s=at_s, offset=offset)
        elif line.event == "leader" and last.get(partition) != offset:
            last[partition] = offset
            yield CleanupSample(kind="log start", partition=partition, at_s=at_s, offset=offset)


def _cleaned(run_dir: Path, broker_origin_ns: int) -> Iterator[CleanupSample]:
    for broker, log in broker_logs(RunDir(run_dir)):
        utc_offset_ms, previous = utc_offset_of(log), ""
        with open_log(log) as lines:
            for line in lines:
                # The cleaner's summary starts on the line after its timestamp.
                if (match := _CLEANED.search(line)) and (
                    at_ms := logged_ms(previous, utc_offset_ms)
                ):
                    yield CleanupSample(
                        kind="cleaned",
                        partition=(match[1], int(match[2])),
                        broker=broker,
                        at_s=at_ms / 1e3 - broker_origin_ns / 1e9,
                        offset=int(match[3]),
                    )
                previous = line


def cleanup_chart(key: Partition, samples: list[CleanupSample], axis: TimeAxis) -> Drawing:
    """Return the chart of the log start offset, or of how far each replica has been cleaned."""
    shown = [sample for sample in samples if sample.at_s <= axis.to_s]
    top = units.nice_ceiling(max((sample.offset for sample in shown), default=1))
    name = f"{units.visible(key[0])}/{key[1]}"
    is_compacted = any(sample.kind == "cleaned" for sample in samples)
    subject = "cleaner" if is_compacted else "log start"
    chart = Drawing(
        name=units.shortened(f"{subject} of {name}", MAX_NAME_CHARS),
        note="offset cleaned, per replica" if is_compacted else "dots: DeleteRecords",
        height=_HEIGHT,
        described=f"progress of the {subject} of {name}",
    )

    def point(sample: CleanupSample) -> tuple[float, float]:
        return axis.x(max(sample.at_s, axis.from_s)), _HEIGHT - sample.offset / top * (
            _HEIGHT - _TOP
        )

    chart.fixed += vertical_scale(_TOP, _HEIGHT, units.count(top))
    steps = (sample for sample in shown if sample.kind != "request")
    lines: Mapping[int, list[CleanupSample]] = by_key(steps, lambda sample: sample.broker or 0)
    for place, (broker, line) in enumerate(sorted(lines.items())):
        points = [*map(point, line), (axis.x(axis.to_s), point(line[-1])[1])]
        style = f"copy n{min(place, 3)} w{colour(broker)}" if broker else "line p50"
        chart.stretched.append(path(style, staircase(points)))
    if requests := [point(sample) for sample in shown if sample.kind == "request"]:
        chart.stretched.append(
            path("watermark request", [f"M{num(x)} {num(y)}h.01" for x, y in requests])
        )
    return chart
