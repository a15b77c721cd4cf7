"""Reads the data for the report's optional lanes."""

import re
from collections.abc import Sequence
from itertools import pairwise
from math import inf
from operator import attrgetter
from pathlib import Path
from typing import Literal

from harness.journals.run_dir import RunDir
from verifiers.report import fields
from verifiers.report.fields import Json
from verifiers.report.model import GroupState, LogSample, Partition, Pause, ScriptStep
from verifiers.report.units import counted, visible
from verifiers.run_folder.broker_logs import node_folders

_PAUSE = re.compile(r"^\[\d+ms\]\[(\d+)ns\]\[gc *\].* Pause .* (\d+\.\d+)ms$")
"""The end of a pause. The brokers' JVMs log the same monotonic clock as the harness uses."""


def logs(
    samples: Sequence[Json], origin_ns: int
) -> dict[Partition, dict[int, tuple[LogSample, ...]]]:
    """Return the sampled offsets of each replica, by partition and broker."""
    by_partition: dict[Partition, dict[int, list[LogSample]]] = {}
    for line in samples:
        if line.get("sample") != "replica":
            continue
        topic, partition = line.get("topic"), fields.integer(line, "partition")
        broker, log_end = fields.integer(line, "broker"), fields.integer(line, "log_end")
        at_ns = fields.integer(line, "answered_ns")
        if (
            isinstance(topic, str)
            and partition is not None
            and broker is not None
            and log_end is not None
            and at_ns is not None
        ):
            sample = LogSample(
                at_s=(at_ns - origin_ns) / 1e9,
                log_end=log_end,
                high_watermark=fields.integer(line, "high_watermark") or 0,
            )
            by_partition.setdefault((topic, partition), {}).setdefault(broker, []).append(sample)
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
    responses = [
        line
        for line in fields.lines(run_dir / "members.jsonl", [])
        if line.get("event") == "group" and fields.integer(line, "answered_ns") is not None
    ]
    begins_s = [(int(line["answered_ns"]) - origin_ns) / 1e9 for line in responses]
    return tuple(
        GroupState(
            from_s=from_s,
            to_s=to_s,
            state=fields.text(line, "state") or "?",
            members={
                visible(name): tuple(n for n in numbers if isinstance(n, int))
                for name, numbers in fields.mapping(line, "members").items()
                if isinstance(numbers, list)
            },
        )
        for line, (from_s, to_s) in zip(responses, pairwise([*begins_s, inf]), strict=True)
    )


def script(run_dir: Path, origin_ns: int) -> tuple[ScriptStep, ...]:
    """Return the steps of a claim's script, in time order."""
    steps = []
    for line in fields.lines(run_dir / "lab.jsonl", []):
        labels, at_ns = _script_labels(line), fields.integer(line, "time_ns")
        if labels is None or at_ns is None:
            continue
        begun_ns = fields.integer(line, "begun_ns")
        steps.append(
            ScriptStep(
                kind=labels[0],
                words=labels[1],
                title=labels[2],
                from_s=((at_ns if begun_ns is None else begun_ns) - origin_ns) / 1e9,
                to_s=(at_ns - origin_ns) / 1e9,
            )
        )
    return tuple(sorted(steps, key=attrgetter("from_s")))


def _script_labels(line: Json) -> tuple[Literal["batch", "wait", "fact"], str, str] | None:
    """Return the kind, label and title of a lab.jsonl line; None if it is shown elsewhere."""
    event, name = line.get("event"), fields.text(line, "name") or "?"
    if event == "batch":
        ok, info, fail = (
            sum(last for *_, last in fields.items(line, kind)) for kind in ("ok", "info", "fail")
        )
        sent = f"{counted(ok, 'record')} acknowledged, {info:,} unknown, {fail:,} failed"
        return "batch", name, f"batch {name}: {sent}"
    if event == "wait":
        what = fields.text(line, "what") or "?"
        return "wait", what, f"waited for {what}" + ("" if line.get("met") else ", timed out")
    if event == "fact":
        value = visible(str(line.get("value")))
        return "fact", name, f"{name}: {value}"
    return None
