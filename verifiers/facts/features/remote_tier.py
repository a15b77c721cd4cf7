"""Compares where the local logs of a tiered topic begin with how far it was uploaded."""

from collections.abc import Iterator, Sequence

import pyarrow.compute as pc

from harness.journals.topic_cleanup import REMOTE_SEGMENTS
from verifiers.facts.replicas.copied import Replica
from verifiers.facts.replicas.segments import read_headers
from verifiers.run_folder.folder import RunInput
from verifiers.spark.columns import INT, LONG, TEXT, struct

NOT_UPLOADED_SCHEMA = struct(topic=TEXT, partition=INT, broker=INT, offset=LONG, start=LONG)
"""One row per in-sync replica whose local log has a `start` above the first `offset` that is
neither deleted nor in remote storage."""


def not_uploaded(
    run: RunInput, in_sync: Sequence[Replica]
) -> Iterator[tuple[str, int, int, int, int]]:
    remote = run.path / "cluster" / REMOTE_SEGMENTS
    if not run.info.cluster.tiered or run.info.reasons:
        # A reason may be that the remote segments were not copied.
        return
    lows = {(end.topic, end.partition): end.low for end in run.ends if end.low >= 0}
    for replica in in_sync:
        if replica.topic_partition not in lows:
            continue
        ends = (
            (pc.max(rows["last_offset"]).as_py() or -1) + 1
            for segment in (remote / replica.name).glob("*.log")
            for rows in read_headers(segment)
        )
        needed = max([lows[replica.topic_partition], *ends])
        if replica.first_segment > needed:
            yield *replica.topic_partition, replica.broker, needed, replica.first_segment


def remote_offsets(run: RunInput, in_sync: Sequence[Replica]) -> int:
    """Return how many offsets of the final read only remote storage had."""
    local = {replica.topic_partition: replica.first_segment for replica in in_sync if replica.leads}
    return sum(
        max(0, min(local.get((end.topic, end.partition), 0), end.reached) - end.low)
        for end in run.ends
        if end.low >= 0
    )
