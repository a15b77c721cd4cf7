"""When the connections of producers with acks=0 were closed.

A broker reads one request of a connection at a time, and such a producer does not wait for it. The
requests that are still unread are lost with the connection, whichever partition they are for.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from operator import attrgetter
from typing import Any

from harness.journals.run_dir import RunDir
from verifiers.facts.causes.machine import lost_ns
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import METADATA_NS, CauseWindow, S
from verifiers.facts.timeline.late_requests import process_of_client
from verifiers.oracle.causes import Cause
from verifiers.run_folder.broker_logs import broker_logs, entries_with, logged_ms, utc_offset_of
from verifiers.run_folder.client_logs import client_lines

_UNREAD_NS = 30 * S
"""How long a request may stay unread if its broker has fallen behind."""
_USUAL_UNREAD_NS = S
_CLOSED_BY_BROKER = "Closing connection due to error during produce request"
_TIMED_OUT = re.compile(r"/(\d+): Timed out \d+ in-flight")
"""librdkafka logs this with the broker's id, and then disconnects."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClosedConnection:
    """What a producer sent from `since_ns` to `until_ns` may not have been read.

    `broker` is None if the producer exited, which closed all its connections.
    """

    process: int
    broker: int | None
    at_ns: int
    since_ns: int
    until_ns: int


def closed_connections(events: RunEvents) -> list[ClosedConnection]:
    """Return them in order. Those of one producer and broker are merged if they overlap."""
    merged: list[ClosedConnection] = []
    latest: dict[tuple[int, int | None], int] = {}
    for closed in sorted([*_by_brokers(events), *_by_producers(events)], key=attrgetter("at_ns")):
        index = latest.get((closed.process, closed.broker))
        if index is not None and closed.since_ns <= merged[index].until_ns:
            merged[index] = replace(merged[index], until_ns=closed.until_ns)
        else:
            latest[closed.process, closed.broker] = len(merged)
            merged.append(closed)
    return merged


def _by_brokers(events: RunEvents) -> Iterator[ClosedConnection]:
    for broker, log in broker_logs(RunDir(events.run.path)):
        utc_offset_ms = utc_offset_of(log)
        for line in entries_with(_CLOSED_BY_BROKER, log):
            at_ns = events.run_time_ns(logged_ms(line, utc_offset_ms), broker)
            process = process_of_client(line.partition("from client id ")[2].partition(" ")[0])
            if at_ns is not None and process is not None:
                yield _closed(process, broker, at_ns, _UNREAD_NS)


def _by_producers(events: RunEvents) -> Iterator[ClosedConnection]:
    producers = [client.process for client in events.run.info.clients if client.role == "producer"]
    for process in producers:
        for at_ms, line in client_lines(events.run.path, "|REQTMOUT|", process):
            at_ns = events.run_time_ns(at_ms, None)
            if at_ns is not None and (broker := _TIMED_OUT.search(line)):
                yield _closed(process, int(broker[1]), at_ns, _UNREAD_NS)
    for event in events.client_events:
        if event["f"] == "close" and event["process"] in producers:
            ended_ns = event["time_ns"]
            was_busy = lost_ns(events.timeline.machine, ended_ns - _UNREAD_NS, ended_ns) > 0
            unread_ns = _UNREAD_NS if was_busy else _USUAL_UNREAD_NS
            yield _closed(event["process"], None, ended_ns, unread_ns)


def _closed(process: int, broker: int | None, at_ns: int, unread_ns: int) -> ClosedConnection:
    # A producer keeps writing until it notices.
    return ClosedConnection(
        process=process,
        broker=broker,
        at_ns=at_ns,
        since_ns=at_ns - unread_ns,
        until_ns=at_ns + METADATA_NS,
    )


def reconnects(loss_causes: Iterable[Mapping[str, Any]]) -> Iterator[CauseWindow]:
    """Yield a window for each row of `loss_causes` after which a producer connected again."""
    for row in loss_causes:
        if row.get("producer") is not None and row["cause"].broker is not None:
            yield CauseWindow(
                cause=Cause.RECONNECT,
                text=row["words"],
                at_ns=row["at_ns"] - METADATA_NS,
                from_ns=row["at_ns"] - METADATA_NS,
                to_ns=row["until_ns"],
                tp=(row["topic"], row["partition"]),
                process=row["producer"],
            )
