"""The report's lanes of a user's application."""

from collections.abc import Iterator
from itertools import pairwise
from operator import attrgetter

from harness.core.grouping import by_key
from harness.journals.lanes import TimeBin
from verifiers.report import units
from verifiers.report.model import Lag, Lanes, RunRecord
from verifiers.report.quantity_lanes import lag_lane, latency_lane
from verifiers.report.svg import Drawing, Label, TimeAxis, box, path
from verifiers.run_folder.app import AppRecord

_ROW = 15.0
_MAX_TITLES = 300
_STATES = {"started": "running", "resumed": "running", "paused": "frozen"}


def app_lanes(record: RunRecord, axis: TimeAxis) -> list[Drawing]:
    """Return the instances, the program's lag, and the time from a send to its output."""
    if record.app is None:
        return []
    lag = lag_lane(list(_lags(record, record.app)), axis)
    lag.name, lag.described = "program's lag", "inputs that the program had yet to process"
    lanes = [_instances_lane(record, record.app, axis), lag]
    if rows := record.report.app.get("latencies"):
        bins = tuple(TimeBin(row[0], 0, 0, 0, row[2], row[3], row[4]) for row in rows)
        latency = latency_lane(Lanes(bin_s=rows[0][1], bins=bins, gaps=()), axis)
        latency.name, latency.described = "end to end", "time from a send to its first output"
        lanes.append(latency)
    return lanes


def _instances_lane(record: RunRecord, app: AppRecord, axis: TimeAxis) -> Drawing:
    by_instance = by_key(app.changes, attrgetter("instance"))
    lane = Drawing(
        name="instances",
        note="a gap means that it is down",
        height=max(28.0, 4.0 + _ROW * len(by_instance)),
        described="when each instance of the program was running or frozen",
    )
    for row, number in enumerate(sorted(by_instance)):
        changes, y = by_instance[number], 3 + _ROW * row
        times_s = [record.at_s(change.time_ns) or 0.0 for change in changes]
        for change, (from_s, to_s) in zip(changes, pairwise([*times_s, axis.to_s]), strict=True):
            if state := _STATES.get(change.event):
                x0, x1 = axis.x(from_s), axis.x(to_s)
                title = f"instance {number}: {state} from {units.instant(from_s)}"
                kind = "member" if state == "running" else "member idle"
                is_few = len(changes) < _MAX_TITLES
                lane.stretched.append(path(kind, [box(x0, x1, y, 12)], title if is_few else ""))
                text = str(number) if state == "running" else f"{number} {state}"
                label = Label(text=text, x0=x0, x1=x1, y=y + 9.5, kind="small")
                lane.placed.append(label.markup(keep_hidden=is_few))
    return lane


def _lags(record: RunRecord, app: AppRecord) -> Iterator[Lag]:
    waiting = ((record.at_s(line.time_ns) or 0.0, line.waiting) for line in app.progress)
    yield Lag(
        reader="not processed" if app.spec.queries else "not in the output", records=tuple(waiting)
    )
    if app.commits:
        yield Lag(reader="not committed", records=tuple(_uncommitted(record, app)))


def _uncommitted(record: RunRecord, app: AppRecord) -> Iterator[tuple[float, int]]:
    """Yield the group's lag at each sample of a high watermark or of its committed offsets."""
    changes = [
        (sample.at_s, True, {number: sample.high_watermark})
        for (topic, number), by_broker in record.logs.items()
        if topic == app.spec.input
        for samples in by_broker.values()
        for sample in samples
    ]
    changes += [
        (record.at_s(c.time_ns) or 0.0, False, dict(c.offsets))
        for c in app.commits_of(app.spec.input)
    ]
    ends, committed, last_s = dict[int, int](), dict[int, int](), float("-inf")
    for at_s, is_end, offsets in sorted(changes, key=lambda change: change[0]):
        if at_s >= last_s + 1:
            last_s = at_s
            yield at_s, sum(max(0, end - committed.get(n, 0)) for n, end in ends.items())
        if is_end:
            # A follower reports an older high watermark.
            ends |= {number: max(end, ends.get(number, 0)) for number, end in offsets.items()}
        else:
            committed |= offsets
