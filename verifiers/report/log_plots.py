"""Plots a partition's replica logs, both over time and as found on disk."""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from operator import itemgetter
from typing import Any

from markupsafe import Markup

from harness.journals.verdict_sections import ReplicaEntry, ReplicasSection
from verifiers.report import units
from verifiers.report.model import LogSample, Partition
from verifiers.report.svg import (
    LEFT,
    MAX_NAME_CHARS,
    RIGHT,
    Drawing,
    TimeAxis,
    colour,
    join,
    num,
    path,
    staircase,
    text,
    vertical_scale,
)

_SCALE_CHARS = 5
"""The top of the scale is printed in the line of a chart's name."""
_HEIGHT = 64.0
_TOP = 8.0
_STEPS = (1, 1.5, 2, 3, 4, 6, 8, 10)
_ROW = 30.0
_BAR = 14.0
_LABEL_ROW = 11.0
_MAX_PLOTS = 6
_NARROW = 34.0


def log_chart(
    key: Partition, replicas: Mapping[int, tuple[LogSample, ...]], axis: TimeAxis
) -> Drawing:
    """Return the chart of each replica's log end offset and high watermark.

    A truncation is a drop in the line, labelled with the number of records removed.
    """
    shown = {
        broker: [sample for sample in samples if axis.shows(sample.at_s)]
        for broker, samples in replicas.items()
    }
    ends = [sample.log_end for samples in shown.values() for sample in samples]
    top = units.nice_ceiling(max(ends, default=1), _STEPS)
    name = f"{units.visible(key[0])}/{key[1]}"
    chart = Drawing(
        name=units.shortened(f"log of {name}", MAX_NAME_CHARS - _SCALE_CHARS),
        note="ends; dots: high watermarks",
        height=_HEIGHT + 4,
        described=f"log end and high watermark of each replica of {name}",
    )

    def y(offset: int) -> float:
        return _HEIGHT + 4 - min(offset, top) / top * (_HEIGHT + 4 - _TOP)

    chart.fixed += vertical_scale(_TOP, _HEIGHT + 4, units.count(top))
    marks_x: list[float] = []
    for place, (broker, samples) in enumerate(shown.items()):
        line = staircase((axis.x(s.at_s), y(s.log_end)) for s in samples)
        # Later lines are thinner, so that overlapping replicas all stay visible.
        chart.stretched.append(path(f"copy n{min(place, 3)} w{colour(broker)}", line))
        dots = [f"M{num(axis.x(s.at_s))} {num(y(s.high_watermark))}h.01" for s in samples]
        chart.stretched.append(path(f"watermark w{colour(broker)}", dots))
        for before, after in pairwise(samples):
            if after.log_end < before.log_end:
                # Replicas often truncate together, so stack labels that would overlap.
                x = axis.x(after.at_s)
                row = sum(abs(x - other) < _NARROW for other in marks_x)
                marks_x.append(x)
                top_y = y(before.log_end)
                label_y = top_y + row * (_LABEL_ROW if top_y < _HEIGHT / 2 else -_LABEL_ROW)
                chart.placed.append(_truncation_mark(broker, before, after, axis, label_y))
    return chart


def _truncation_mark(
    broker: int, before: LogSample, after: LogSample, axis: TimeAxis, y: float
) -> Markup:
    lost = before.log_end - after.log_end
    title = f"broker {broker}: log truncated from offset {before.log_end:,} to {after.log_end:,}"
    return Markup(
        '<g class="mark cut" data-a="{0}" transform="translate({0} 0)"><title>{1}</title>'
        '<text class="value" x="-3" y="{2}">−{3}</text></g>'
    ).format(num(axis.x(after.at_s)), title, num(max(9.0, y - 2)), units.count(lost))


def on_disk(replicas: ReplicasSection, divergences: Sequence[Mapping[str, Any]]) -> list[Markup]:
    """Plot the logs of the partitions that have lost records or divergent replicas.

    `replicas` is as in verdict.json. Each divergence has `topic`, `partition`, `first`, `last`,
    `brokers` and `ruling`.
    """
    lost = replicas.get("located", {}).get("stretches", ())
    places = dict.fromkeys(
        (str(entry.get("topic")), int(entry.get("partition") or 0))
        for entry in (*divergences, *lost)
    )
    plots = []
    for topic, partition in places:
        name = f"{topic}-{partition}"
        logs = {
            int(broker): own[name]
            for broker, own in replicas.get("brokers", {}).items()
            if broker.isdigit() and own.get(name, {}).get("leo") is not None
        }
        here = [entry for entry in lost if _is_at(entry, topic, partition)]
        divergent = _joined([entry for entry in divergences if _is_at(entry, topic, partition)])
        if logs:
            plots.append(_partition_plot(f"{topic}/{partition}", logs, here, divergent))
    return plots[:_MAX_PLOTS]


def _is_at(entry: Mapping[str, Any], topic: str, partition: int) -> bool:
    return (entry.get("topic"), entry.get("partition")) == (topic, partition)


def _joined(divergent: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Merge adjacent offset ranges that have the same brokers and ruling."""
    joined: list[dict[str, Any]] = []
    group = itemgetter("brokers", "ruling")
    for entry in sorted(divergent, key=itemgetter("brokers", "ruling", "first")):
        before = joined[-1] if joined and group(joined[-1]) == group(entry) else None
        if before is not None and entry["first"] <= before["last"] + 1:
            before["last"] = max(before["last"], entry["last"])
        else:
            joined.append({**entry})
    return joined


def _partition_plot(
    name: str,
    logs: Mapping[int, ReplicaEntry],
    lost: Sequence[Mapping[str, Any]],
    divergent: Sequence[Mapping[str, Any]],
) -> Markup:
    """Plot one bar per replica, divided by leader epoch."""
    begin = min(log.get("log_start") or 0 for log in logs.values())
    marked = [int(entry["last"]) + 1 for entry in (*lost, *divergent)]
    end = max([log["leo"] or 0 for log in logs.values()] + marked + [begin + 1])

    def x(offset: int) -> float:
        return LEFT + (offset - begin) / (end - begin) * (RIGHT - LEFT)

    parts: list[Markup] = [
        text("name", 0, 12, units.shortened(units.visible(name), MAX_NAME_CHARS))
    ]
    for row, (broker, log) in enumerate(sorted(logs.items())):
        y = 20 + _ROW * row
        role = (
            "leader"
            if log.get("leader")
            else "in the ISR"
            if log.get("in_sync")
            else "not in the ISR"
        )
        parts.append(text("note", 0, y + 11, f"broker {broker}, {role}"))
        parts += _bar(broker, log, x, y)
        for entry in lost:
            held = str(broker) in str(entry.get("held_by") or "").split(",")
            kind = "held" if held else "gone"
            title = (
                f"{units.counted(int(entry.get('count') or 0), 'lost record')}, offsets "
                f"{entry['first']:,} to {entry['last']:,}: {'still here' if held else 'not here'}"
            )
            parts.append(_strip(f"lost {kind}", x(entry["first"]), x(entry["last"] + 1), y, title))
        for entry in divergent:
            if broker in entry["brokers"]:
                title = f"offsets {entry['first']:,} to {entry['last']:,} differ between replicas"
                kind = "differs" if entry["ruling"] == "forbidden" else f"differs {entry['ruling']}"
                shape = _strip(kind, x(entry["first"]), x(entry["last"] + 1), y, title)
                parts.append(shape)
    height = 20 + _ROW * len(logs) + 14
    for offset in {begin, end}:
        anchored = "tick" if offset == begin else "value"
        parts.append(text(anchored, x(offset), height - 2, units.count(offset)))
    return Markup(  # noqa: S704 - only numbers are interpolated
        f'<svg class="chart disk" viewBox="0 0 1200 {num(height)}" role="img" aria-label="{{}}">'
        "{}</svg>"
    ).format(f"the log of {name} on each replica, by offset", join(parts))


def _bar(broker: int, log: ReplicaEntry, x: Any, y: float) -> list[Markup]:  # noqa: ANN401 (a function)
    """Return a replica's bar: one segment per epoch, and a tick at the high watermark."""
    begin, end = log.get("log_start") or 0, log["leo"] or 0
    entries = [e for e in log.get("epochs", ()) if len(e) == 2]
    starts = [(int(epoch), max(begin, int(start))) for epoch, start in entries] or [(-1, begin)]
    parts = []
    for number, (epoch, start) in enumerate(starts):
        stop = starts[number + 1][1] if number + 1 < len(starts) else end
        if stop <= start:
            continue
        x0, x1 = x(start), x(stop)
        epoch_label = f"epoch {epoch}" if epoch >= 0 else "epochs unknown"
        title = f"broker {broker}: offsets {start:,} to {stop - 1:,}, {epoch_label}"
        shape = f"M{num(x0)} {num(y)}h{num(max(0.8, x1 - x0 - 0.8))}v{_BAR}H{num(x0)}z"
        parts.append(path(f"b{colour(broker)}", [shape], title))
        if x1 - x0 > _NARROW:
            label = epoch_label if x1 - x0 > 2 * _NARROW else str(epoch)
            parts.append(text(f"lab in on{colour(broker)}", (x0 + x1) / 2, y + 11, label))
    mark = log.get("high_watermark")
    if mark is not None:
        parts.append(
            path(
                "hw", [f"M{num(x(mark))} {num(y - 3)}v{num(_BAR + 6)}"], f"high watermark {mark:,}"
            )
        )
    return parts


def _strip(kind: str, x0: float, x1: float, y: float, title: str) -> Markup:
    if kind.startswith("differs"):
        shape = f"M{num(x0)} {num(y - 1.5)}H{num(max(x1, x0 + 1.5))}v{num(_BAR + 3)}H{num(x0)}z"
    else:
        shape = f"M{num(x0)} {num(y + _BAR + 2)}H{num(max(x1, x0 + 1.5))}v5H{num(x0)}z"
    return path(kind, [shape], title)
