"""Throughput and latency over time, and the longest gaps between acknowledgements.

The same pass collects the send statistics (sends.py). Each task reads the sends of all producers
for one time range, from the row groups that overlap it. Percentiles are therefore exact per bin,
nothing is shuffled, and memory is bounded by the sends in one range. When short runs are verified
as a batch, each run (a `JobRun`) is one range, and a task handles several.
"""

import itertools
import pickle
import sys
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from operator import itemgetter
from pathlib import Path

from pyspark.sql import DataFrame, Row
from pyspark.sql import functions as F
from pyspark.sql.types import StructType

from harness.core.support.grouping import by_key
from harness.journals.faults import RecordedFault
from harness.journals.run_info import RunInfo
from harness.journals.throughput import PartitionGap, ThroughputData, TimeBin, write_throughput
from harness.journals.verdict import Counts
from harness.journals.verdict_sections import (
    LongestGap,
)
from verifiers.facts.history.recorded import History
from verifiers.facts.scanning.bin_counts import (
    COUNTED_SCHEMA,
    FINE_NS,
    LATENCY_COLUMNS,
    OUTAGE_NS,
    OUTCOMES,
    POLLED_SCHEMA,
    QUANTILES,
    poll_counter,
    send_counter,
)
from verifiers.facts.scanning.scan import (
    scan,
    scan_shares,
)
from verifiers.facts.scanning.sends import COLUMNS, Sends, SendsWanted
from verifiers.facts.scanning.time_ranges import ALL_BINS, RunPlan, RunPlans, task_shares
from verifiers.run_folder.schema import SEND_SCHEMA
from verifiers.run_folder.shared_job import MEMBER, JobRun, number_column
from verifiers.spark.arrow import map_in_arrow

SECOND_NS = 1_000_000_000
MAX_BINS = 2000
_FINEST_BIN_NS = 100_000_000
_SENT = StructType([SEND_SCHEMA[name] for name in COLUMNS])


@dataclass(frozen=True, slots=True, kw_only=True)
class Throughput(ThroughputData):
    """Sends and reads over time, and their totals without the final read."""

    counts: Counts
    outages: Sequence[PartitionGap] = ()
    """Every gap of a second or more."""

    @property
    def widest_gap(self) -> LongestGap | None:
        """The longest acknowledgement gap and its partition; None if nothing was acknowledged."""
        if not self.partitions:
            return None
        return self._entry(max(self.partitions, key=_length_ns))

    def outages_during(self, faults: Sequence[RecordedFault]) -> dict[str, list[LongestGap]]:
        """Return each partition's longest outage from a fault until the next, by id; worst first.

        An operation has the outages of its own faults too. Request faults are too frequent.
        """
        by_fault = {}
        longest_first = sorted(self.outages, key=_length_ns, reverse=True)
        listed = [
            fault
            for fault in faults
            if not (
                fault.traits.hits_requests or fault.traits.hits_app or fault.traits.delays_threads
            )
        ]
        starts_ns = [*sorted(fault.decided_ns for fault in listed), sys.maxsize]
        for fault in listed:
            until_ns = starts_ns[bisect_left(starts_ns, fault.end_ns, hi=len(listed))]
            own: dict[tuple[str, int], PartitionGap] = {}
            for gap in longest_first:
                # A gap begins with the last acknowledgement, which is shortly before its cause.
                since_ns = max(gap.gap_from_ns, fault.decided_ns)
                if min(gap.gap_to_ns, until_ns) - since_ns >= OUTAGE_NS // 2:
                    own.setdefault((gap.topic, gap.partition), gap)
            by_fault[fault.id] = list(map(self._entry, own.values()))
        return by_fault

    def _entry(self, gap: PartitionGap) -> LongestGap:
        return {
            "topic": gap.topic,
            "partition": gap.partition,
            "gap_s": gap.gap_s,
            "from_s": round((gap.gap_from_ns - self.origin_ns) / SECOND_NS, 3),
        }

    def write(self, run_dir: Path) -> None:
        """Write lanes.json into the run's folder, atomically."""
        write_throughput(run_dir, self)


def _length_ns(gap: PartitionGap) -> int:
    return gap.gap_to_ns - gap.gap_from_ns


def bin_width_ns(info: RunInfo, origin_ns: int) -> int:
    """Return the smallest of 100 ms, 200 ms, 500 ms, 1 s, … that gives at most 2,000 bins."""
    ends = [phase.to_ns for phase in info.phases] + [info.ended_ns]
    begins = [phase.from_ns for phase in info.phases] + [origin_ns]
    known = [end for end in ends if end is not None]
    if not known:
        return SECOND_NS
    length = max(known) - min(begins)
    # The run may begin and end within a bin.
    least = max(1, -(-length // (MAX_BINS - 2)))
    widths: Iterator[int] = (
        step * 10**power * _FINEST_BIN_NS for power in itertools.count() for step in (1, 2, 5)
    )
    return next(width for width in widths if width >= least)


def throughputs(
    history: History, members: Sequence[JobRun], wanted: Sequence[SendsWanted]
) -> dict[int, tuple[Throughput, Sends]]:
    """Return each run's throughput and send statistics, by member number. Runs one job.

    `wanted` has one entry per member.
    """
    tasks = {
        member.number: RunPlan(
            origin_ns=member.run.origin_ns,
            bin_ns=bin_width_ns(member.run.info, member.run.origin_ns),
            wanted=member_wanted.renamed(member.named),
            steady_ns=(member.run.info.load_ns or (0, 0))[0],
        )
        for member, member_wanted in zip(members, wanted, strict=True)
    }
    columns = ["time_ns"] if len(members) == 1 else ["time_ns", "topic"]
    polled = scan(history, "poll", columns, poll_counter(tasks), POLLED_SCHEMA)
    sent = _count_sent(history, members, tasks)
    counted = sent.unionByName(polled, allowMissingColumns=True)
    rows = by_key(counted.collect(), itemgetter(MEMBER))
    return {
        member.number: _of_member(member, tasks[member.number], rows.get(member.number, []))
        for member in members
    }


def _of_member(member: JobRun, task: RunPlan, rows: Sequence[Row]) -> tuple[Throughput, Sends]:
    sends = Sends(attempted=Counter(dict.fromkeys(task.wanted.faults, 0)))
    bins: dict[int | None, Counter[str]] = defaultdict(Counter)
    latencies: dict[int | None, list[int | None]] = defaultdict(lambda: [None] * len(QUANTILES))
    time_ranges: list[Row] = []
    for row in rows:
        if row["sends"] is not None:
            sends.add(pickle.loads(row["sends"]))  # noqa: S301  (written by this job's worker)
        elif row["topic"] is not None:
            time_ranges.append(row)
        else:
            bins[row["bin"]].update({name: row[name] or 0 for name in (*OUTCOMES, "polled")})
            if row[LATENCY_COLUMNS[0]] is not None:
                latencies[row["bin"]] = [row[name] for name in LATENCY_COLUMNS]
    total = sum(bins.values(), Counter())
    # If no partition recovers, sends go on failing after the last acknowledgement.
    failing = [at for at, own in bins.items() if at is not None and own["fail"] + own["info"]]
    until_ns = task.origin_ns + max(failing, default=0) * task.bin_ns
    gaps = list(_gaps(member, time_ranges, until_ns))
    throughput = Throughput(
        origin_ns=task.origin_ns,
        bin_ns=task.bin_ns,
        rows=tuple(
            TimeBin._make(
                (
                    at * task.bin_ns / SECOND_NS,
                    *(bins[at][name] for name in ("ok", "info", "fail")),
                    *(None if ns is None else round(ns / 1e6, 3) for ns in latencies[at]),
                    bins[at]["polled"],
                )
            )
            for at in sorted(at for at in bins if at is not None)
        ),
        partitions=tuple(max(own, key=_length_ns) for own in gaps),
        outages=[gap for own in gaps for gap in own if _length_ns(gap) >= OUTAGE_NS],
        counts=Counts(
            acked=total["ok"],
            failed=total["fail"],
            indeterminate=total["info"],
            sends=total["ok"] + total["fail"] + total["info"],
            reserved=total["reserved"],
            read=total["polled"],
        ),
    )
    return throughput, sends.renamed(member.own)


def _gaps(member: JobRun, rows: Sequence[Row], until_ns: int) -> Iterator[list[PartitionGap]]:
    """Yield each partition's longest gaps: within a time range, between two, or at either end."""
    begin_ns = min((row["first_ns"] for row in rows), default=0)
    end_ns = max([until_ns, *(row["last_ns"] for row in rows)])
    for (topic, partition), time_ranges in sorted(
        by_key(rows, itemgetter("topic", "partition")).items()
    ):
        time_ranges.sort(key=itemgetter("time_range"))
        gaps = [(begin_ns, time_ranges[0]["first_ns"]), (time_ranges[-1]["last_ns"], end_ns)]
        gaps += [
            (row["gap_from_ns"], row["gap_to_ns"])
            for row in time_ranges
            if row["gap_from_ns"] is not None
        ]
        gaps += [
            (before["last_ns"], after["first_ns"])
            for before, after in pairwise(time_ranges)
            # Acknowledgements this close together have been merged: there is no gap.
            if before["last_ns"] // FINE_NS != after["first_ns"] // FINE_NS
        ]
        for times in (row["outages"] or () for row in time_ranges):
            gaps += zip(times[::2], times[1::2], strict=True)
        acked = sum(row["acked"] for row in time_ranges)
        yield [
            PartitionGap(
                topic=member.own(topic),
                partition=partition,
                acked=acked,
                gap_from_ns=since,
                gap_to_ns=until,
            )
            for since, until in dict.fromkeys(gaps)
        ]


def _count_sent(history: History, members: Sequence[JobRun], tasks: RunPlans) -> DataFrame:
    session = history.sends.sparkSession
    if "send" not in history.files:
        # Only Spark can read this storage. Repartition so that no bin is split.
        sends = history.sends.select(*_SENT.names)
        (task, *others) = tasks.values()
        bins = F.floor((F.col("complete_ns") - task.origin_ns) / task.bin_ns)
        together = (
            sends.repartition(number_column("topic", members))
            if others
            else sends.repartitionByRange(bins)
        )
        return map_in_arrow(together, send_counter(tasks, ALL_BINS), COUNTED_SCHEMA)
    shares, bounds = task_shares(
        history.files["send"], members, tasks, session.sparkContext.defaultParallelism
    )
    return scan_shares(
        session,
        shares,
        _SENT,
        lambda share: send_counter(tasks, bounds[share], share),
        COUNTED_SCHEMA,
    )
