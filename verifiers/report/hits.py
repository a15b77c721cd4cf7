"""The hits of request faults and failpoints: their chart, and the one that precedes an anomaly."""

from operator import attrgetter

from harness.core.hit import Hit
from harness.core.support.grouping import by_key
from harness.journals.verdict import ViolationExample
from verifiers.facts.timeline.explanations import AFTER_S
from verifiers.facts.timeline.late_requests import sender_of
from verifiers.report import units
from verifiers.report.model import RunRecord
from verifiers.report.svg import Drawing, TimeAxis, box, colour, path

_MAX_TITLES = 500
"""With more hits, they have no tooltips, which keeps the page small."""
_MARK_WIDTH = 2.0


def hits_chart(record: RunRecord, axis: TimeAxis) -> Drawing | None:
    """Return a mark for each hit, with one row per node; None if there are no hits."""
    hits = [hit for fault in record.faults for hit in fault.hits]
    by_node = by_key((hit for hit in hits if axis.shows(_at_s(record, hit))), attrgetter("node"))
    if not by_node:
        return None
    chart = Drawing(
        name="hits",
        note=f"{units.count(len(hits))}, one row per node",
        height=max(28.0, 4.0 + 11 * len(by_node)),
        described="requests, connections and failpoints that faults hit",
    )
    for row, node in enumerate(sorted(by_node)):
        marks = {}
        for hit in by_node[node]:
            at_s = _at_s(record, hit)
            mark = box(axis.x(at_s), axis.x(at_s) + _MARK_WIDTH, 3 + 11.0 * row, 9)
            marks[mark] = f"{units.instant(at_s)}: {_name(hit)}"
        kind = f"hit b{colour(node)}"
        if len(hits) <= _MAX_TITLES:
            chart.stretched += [path(kind, [mark], title) for mark, title in marks.items()]
        else:
            chart.stretched.append(path(kind, list(marks), f"hits on node {node}"))
    return chart


def preceding_hit(record: RunRecord, example: ViolationExample) -> str:
    """Describe the last hit shortly before a violation, preferring one of its client; or empty."""
    time_ns = example.time_ns
    if time_ns is None:
        return ""
    # A hit can stall a send for much longer than AFTER_S.
    invoked = example.detail.get("invoke_ns") or ""
    since_ns = min(time_ns, int(invoked) if invoked.isdecimal() else time_ns) - AFTER_S * 1e9
    recent = [
        hit for fault in record.faults for hit in fault.hits if since_ns <= hit.at_ns <= time_ns
    ]
    own = [
        hit for hit in recent if example.process is not None and sender_of(hit) == example.process
    ]
    last = max(own or recent, key=attrgetter("at_ns"), default=None)
    return f"{units.span((time_ns - last.at_ns) / 1e9)} after the {_name(last)}" if last else ""


def _name(hit: Hit) -> str:
    return f"{units.visible(hit.what)} on node {hit.node}"


def _at_s(record: RunRecord, hit: Hit) -> float:
    return (hit.at_ns - record.origin_ns) / 1e9
