"""Reads the data for the report's optional charts."""

import re
from collections.abc import Sequence
from itertools import pairwise
from math import inf
from operator import attrgetter
from pathlib import Path

from harness.journals.lab import LAB_NOTES, BatchNote, FactNote, WaitNote
from harness.journals.members import MEMBERS, GroupReported
from harness.journals.run_dir import RunDir
from harness.journals.samples import ReplicaSample, Sample, samples_of
from verifiers.report.model import GroupState, LogSample, Partition, Pause, ScriptStep
from verifiers.report.units import counted, visible
from verifiers.run_folder.broker_logs import node_folders

_MAX_LABEL_CHARS = 4000
_PAUSE = re.compile(r"^\[\d+ms\]\[(\d+)ns\]\[gc *\].* Pause .* (\d+\.\d+)ms$")
"""The end of a pause. The brokers' JVMs log the same monotonic clock as the harness uses."""


def logs(
    samples: Sequence[Sample], origin_ns: int
) -> dict[Partition, dict[int, tuple[LogSample, ...]]]:
    """Return the sampled offsets of each replica, by partition and broker."""
    by_partition: dict[Partition, dict[int, list[LogSample]]] = {}
    for line in samples_of(ReplicaSample, samples):
        sample = LogSample(
            at_s=(line.answered_ns - origin_ns) / 1e9,
            log_end=line.log_end,
            high_watermark=line.high_watermark or 0,
        )
        by_partition.setdefault(line.topic_partition, {}).setdefault(line.broker, []).append(sample)
    return {
        partition_key: {
            broker: tuple(sorted(samples, key=attrgetter("at_s")))
            for broker, samples in sorted(replicas.items())
        }
        for partition_key, replicas in sorted(by_partition.items())
    }


def pauses(run_dir: Path, origin_ns: int) -> tuple[Pause, ...]:
    """Return the GC pauses of all nodes, in time order."""
    all_pauses = []
    for node, folder in node_folders(RunDir(run_dir)):
        for path in sorted(folder.glob("gc*.log")):
            for line in path.read_text(encoding="utf-8", errors="replace").splitlines():
                if match := _PAUSE.match(line):
                    to_s = (int(match[1]) - origin_ns) / 1e9
                    all_pauses.append(
                        Pause(node=node, from_s=to_s - float(match[2]) / 1e3, to_s=to_s)
                    )
    return tuple(sorted(all_pauses, key=attrgetter("from_s")))


def group(run_dir: Path, origin_ns: int) -> tuple[GroupState, ...]:
    """Return the states of the workload's consumer group, in time order."""
    responses = [event for event in MEMBERS.salvage(run_dir) if isinstance(event, GroupReported)]
    begins_s = [((each.answered_ns or each.time_ns) - origin_ns) / 1e9 for each in responses]
    return tuple(
        GroupState(
            from_s=from_s,
            to_s=to_s,
            state=visible(response.state),
            members={visible(name): numbers for name, numbers in response.members.items()},
        )
        for response, (from_s, to_s) in zip(responses, pairwise([*begins_s, inf]), strict=True)
    )


def script(run_dir: Path, origin_ns: int) -> tuple[ScriptStep, ...]:
    """Return the steps of a claim's script, in time order."""
    steps = []
    for note in LAB_NOTES.salvage(run_dir):
        if isinstance(note, BatchNote | WaitNote | FactNote):
            words, title = _labels(note)
            begun_ns = None if isinstance(note, FactNote) else note.begun_ns
            step = ScriptStep(
                kind=note.event,
                words=words,
                title=title,
                from_s=((note.time_ns if begun_ns is None else begun_ns) - origin_ns) / 1e9,
                to_s=(note.time_ns - origin_ns) / 1e9,
            )
            steps.append(step)
    return tuple(sorted(steps, key=attrgetter("from_s")))


def _labels(note: BatchNote | WaitNote | FactNote) -> tuple[str, str]:
    """Return a step's label and title."""
    name = visible(note.what if isinstance(note, WaitNote) else note.name, _MAX_LABEL_CHARS)
    if isinstance(note, BatchNote):
        ok, info, fail = note.counts
        sent = f"{counted(ok, 'record')} acknowledged, {info:,} unknown, {fail:,} failed"
        return name, f"batch {name}: {sent}"
    if isinstance(note, WaitNote):
        return name, f"waited for {name}" + ("" if note.met else ", timed out")
    return name, f"{name}: {visible(str(note.value))}"
