"""The lines that brokers and clients logged during this run, with their times."""

import re
from pathlib import Path

from harness.journals.run_dir import RunDir
from verifiers.catalogue.evidence import Event, Place, RunEvidence, in_order, once
from verifiers.run_folder.broker_logs import (
    broker_logs,
    entries_with,
    logged_ms,
    rounding_ns,
    utc_offset_of,
)
from verifiers.run_folder.client_logs import client_lines


@once
def logged(evidence: RunEvidence, text: str) -> list[Event]:
    """Return the brokers' lines that contain a text, in time order.

    A line of an exception is returned together with the line above it that has the timestamp.
    """
    lines = []
    for node, log in broker_logs(RunDir(evidence.run.path)):
        utc_offset_ms, rounded_ns = _utc_offset_ms(evidence, log), rounding_ns(log)
        for line in entries_with(text, log):
            for event in _of_this_run(evidence, line, logged_ms(line, utc_offset_ms), node):
                lines.append(event._replace(margin_ns=event.margin_ns + rounded_ns))
    return in_order(lines)


@once
def logged_about(evidence: RunEvidence, text: str, place: Place) -> list[Event]:
    """Return those that also name a partition, as orders-0 or, before 1.0, as [orders,0]."""
    topic, partition = re.escape(str(place[0])), place[1]
    name = re.compile(rf"(?<![\w.-]){topic}-{partition}(?![\w-])|\[{topic},{partition}\]")
    return [line for line in logged(evidence, text) if name.search(line.text)]


@once
def clients_logged(evidence: RunEvidence, text: str, process: int | None) -> list[Event]:
    """Return a library's lines that contain a text, in one client's log or (None) in all."""
    lines = []
    for at_ms, line in client_lines(evidence.run.path, text, process):
        lines += _of_this_run(evidence, line, at_ms, None)
    return in_order(lines)


@once
def _utc_offset_ms(_: RunEvidence, log: Path) -> int:
    return utc_offset_of(log)


def _of_this_run(
    evidence: RunEvidence, text: str, at_ms: int | None, node: int | None
) -> list[Event]:
    # Clients share the machine's clock with the brokers whose clock is not shifted.
    clock = evidence.events.timeline.clock.of_nodes(() if node is None else (node,))
    span_ns = None if at_ms is None else clock.span_ns(at_ms)
    if span_ns is None or span_ns[1] < evidence.began_ns:
        return []
    return [Event(at_ns=span_ns[1], margin_ns=span_ns[1] - span_ns[0], node=node, text=text)]
