"""What each KRaft voter held as committed: its batches, and its refusals to truncate them."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness.journals.quorum import QUORUM, VoterState
from harness.journals.run_dir import RunDir
from verifiers.facts.replicas.records import read_v2_batches
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.run_folder.broker_logs import broker_logs, logged_ms, open_log, utc_offset_of
from verifiers.run_folder.folder import RunInput

_Row = dict[str, Any]
# KafkaRaftClient.handleFetchResponse, and the log's own check behind it.
_REFUSAL = re.compile(
    r"(?:The leader requested truncation|Attempt to truncate) to offset (\d+), which is below the "
    r"current high watermark (?:LogOffsetMetadata\(offset=)?(\d+)"
)


def read_voter_logs(run: RunInput, clock: BrokerClock) -> list[_Row]:
    """Return the rows of the `voter_logs` frame; none unless several voters were recorded."""
    quorum = QUORUM.read(run.path)
    if quorum is None or len(quorum.voters) < 2:
        return []
    # A custom image may lack a JVM that can be queried.
    is_required = not (run.info.cluster.has_compose_brokers or run.info.cluster.image)
    rows = [
        row
        for voter in quorum.voters
        for row in _rows_of(voter, run.path)
        if is_required or row["kind"] != "unread"
    ]
    for node, log in broker_logs(RunDir(run.path)):
        rows += _refusals(node, log, clock, since_ns=run.origin_ns)
    return [{"topic": "", **row} for row in rows]


def segments_of(voter: VoterState, run: Path) -> list[Path]:
    """Return the copied segments of a voter's metadata log, in offset order."""
    return sorted((run / "cluster" / voter.service / "metadata").glob("**/*.log"))


def _rows_of(voter: VoterState, run: Path) -> Iterator[_Row]:
    segments = segments_of(voter, run)
    if voter.why is not None or (voter.high_watermark is not None and not segments):
        yield {"node": voter.node, "kind": "unread", "why": voter.why or "its log was not copied"}
    elif voter.high_watermark is not None:
        for batch, _ in read_v2_batches(segments):
            yield {
                "node": voter.node,
                "kind": None,
                "offset": batch["base_offset"],
                "epoch": batch["leader_epoch"],
                "crc": batch["crc"],
                "high_watermark": voter.high_watermark,
            }


def _refusals(node: int, log: Path, clock: BrokerClock, *, since_ns: int) -> Iterator[_Row]:
    """Yield each distinct refusal since the load began. The log may include earlier runs."""
    utc_offset_ms, dated = utc_offset_of(log), ""
    seen: set[tuple[int, int]] = set()
    with open_log(log) as lines:
        for line in lines:
            # The message is in a stack trace, below the line that has the time.
            dated = line if line.startswith("[") else dated
            if not (match := _REFUSAL.search(line)):
                continue
            at_ms = logged_ms(dated, utc_offset_ms)
            span_ns = None if at_ms is None else clock.span_ns(at_ms)
            offsets = int(match[1]), int(match[2])
            if span_ns and span_ns[1] >= since_ns and offsets not in seen:
                seen.add(offsets)
                yield {
                    "node": node,
                    "kind": "truncation",
                    "offset": offsets[0],
                    "high_watermark": offsets[1],
                    "time_ns": span_ns[1],
                }
