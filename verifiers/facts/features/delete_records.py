"""The frame `undeleted`: records that were still there after DeleteRecords was confirmed."""

from collections.abc import Iterator, Mapping, Sequence

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from harness.core.support.grouping import by_key
from harness.journals.log_starts import LogStart
from verifiers.facts.causes.matching import unexplained, written
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import CauseWindow
from verifiers.facts.features.feature import FeatureInputs, reads_followers
from verifiers.facts.replicas.copied import Replica
from verifiers.oracle.causes import Cause
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import INT, LONG, TEXT, struct

_PARTITION = ["topic", "partition"]
_CONFIRMED_SCHEMA = struct(
    topic=TEXT, partition=INT, requested=LONG, confirmed_ns=LONG, fragile_ns=LONG
)
_SEEN_SCHEMA = struct(
    topic=TEXT, partition=INT, requested=LONG, offset=LONG, time_ns=LONG, source=TEXT, broker=INT
)
_SEEK_NS = 1_000_000_000
"""A seek is recorded after it took effect, so its first fetch may be this much older."""


def undeleted(
    inputs: FeatureInputs,
    lines: Mapping[JobRun, Sequence[LogStart]],
    in_sync: Mapping[JobRun, Sequence[Replica]],
) -> DataFrame:
    """Return each confirmed request with the first later evidence of an offset below it.

    What a deposed leader may have answered is ignored.

    Columns:
        topic, partition, requested, confirmed_ns: the request.
        fragile_ns: when the ISR was first below two replicas or min.insync.replicas, since the
            request; null if never.
        offset, time_ns, source, broker, process: the evidence. Its source is leader, replica (a
            log start offset), or read.
    """
    confirmed, seen = [], []
    for member, own in lines.items():
        events = inputs.events[member.number]
        for (topic, number), of_partition in by_key(own, lambda x: (x.topic, x.partition)).items():
            name = member.named(topic)
            samples = _trusted(of_partition, inputs.windows[member.number], in_sync[member])
            # Of several requests for one offset, the first counts.
            firsts = {x.offset: x for x in reversed(of_partition) if x.event == "delete-confirmed"}
            for request in firsts.values():
                fragile_ns = _fragile_ns(events, request)
                confirmed.append((name, number, request.offset, request.answered_ns, fragile_ns))
                seen += [(name, number, *row) for row in _first_below(request, samples)]
    requests = F.broadcast(frame_of(inputs.spark, confirmed, _CONFIRMED_SCHEMA))
    evidence = F.struct("time_ns", "offset", "source", "broker", "process")
    return (
        frame_of(inputs.spark, seen, _SEEN_SCHEMA)
        .unionByName(_reads_below(inputs, requests), allowMissingColumns=True)
        .groupBy(*_PARTITION, "requested")
        .agg(F.min(evidence).alias("first"))
        .select(*_PARTITION, "requested", "first.*")
        .join(requests, [*_PARTITION, "requested"])
    )


def from_current_leader(reads: DataFrame, inputs: FeatureInputs, since: str) -> DataFrame:
    """Return the reads that no outdated replica can have served, from a time until `time_ns`."""
    causes = [Cause.DEPOSED_LEADER, *([Cause.REPLICA_FAULT] if reads_followers(inputs) else [])]
    return unexplained(reads, inputs.frames["cause_windows"], causes, written(since, "time_ns"))


def _trusted(
    lines: Sequence[LogStart], windows: Sequence[CauseWindow], in_sync: Sequence[Replica]
) -> list[LogStart]:
    keys = {replica.key for replica in in_sync}
    tp = lines[0].topic, lines[0].partition
    stale = [each for each in windows if (each.cause, each.tp) == (Cause.DEPOSED_LEADER, tp)]

    def may_be_stale(line: LogStart) -> bool:
        return any(window.overlaps(line.asked_ns, line.answered_ns) for window in stale)

    return [
        line
        for line in lines
        if (line.event == "leader" and not may_be_stale(line))
        or (line.event == "replica" and (line.broker, line.topic, line.partition) in keys)
    ]


def _first_below(request: LogStart, samples: Sequence[LogStart]) -> Iterator[tuple[object, ...]]:
    for sample in samples:
        if sample.asked_ns > request.answered_ns and sample.offset < request.offset:
            yield request.offset, sample.offset, sample.answered_ns, sample.event, sample.broker
            return


def _fragile_ns(events: RunEvents, request: LogStart) -> int | None:
    states = events.timeline.states.get((request.topic, request.partition))
    if not states:
        return 0
    enough = max(2, events.run.contract.min_isr)
    small = (s for s in states if len(s.isr) < enough and s.to_ns >= request.asked_ns)
    return next((state.after_ns for state in small), None)


def _reads_below(inputs: FeatureInputs, requests: DataFrame) -> DataFrame:
    """Return the reads below a request, by consumers that sought after it was confirmed."""
    stream = ["process", *_PARTITION]
    floors = (
        inputs.history.events.where(F.col("f") == "seek")
        .join(requests, _PARTITION)
        .where(F.col("confirmed_ns") + _SEEK_NS < F.col("time_ns"))
        .groupBy(*stream, F.col("time_ns").alias("seek_ns"))
        .agg(F.max("requested").alias("requested"))
    )
    reads = inputs.history.polls.join(F.broadcast(floors), stream).where(
        (F.col("time_ns") > F.col("seek_ns")) & (F.col("offset") < F.col("requested"))
    )
    return from_current_leader(reads, inputs, "seek_ns").select(
        *stream, "requested", "offset", "time_ns", F.lit("read").alias("source")
    )
