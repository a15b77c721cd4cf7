"""Time the verification of a short run, cold and in a warm Spark session.

Usage: `kafka-chaos bench verify-small [--records N,…] [--repeats N] [--run FOLDER …]`. The
benchmark writes VALID runs of N records with three replicas; `--run` adds recorded runs. `cold_s`
is the total time of `kafka-chaos verify`, including the report. `warm_s` is the median in a process
that has already verified a run, and `warm_cpu_s` its CPU time, including the JVM and workers.
`cold_ratio` is `cold_s` divided by `trivial_s`, the time of a PySpark program with default settings
that counts ten rows, run just before.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from tests.bench._goals import against_record, exit_code
from tests.bench._runs import run_child
from tests.spark.ops import Folder, Rec, final, ok, poll

_POLLED_AT_ONCE = 500
_STEP_NS = 20_000_000

LOOPBACK = {**os.environ, "SPARK_LOCAL_IP": "127.0.0.1"}
TRIVIAL = """
from pyspark.sql import SparkSession
print(SparkSession.builder.master("local[*]").getOrCreate().range(10).count())
"""
WARM = """
import json, os, statistics, sys, time
from pathlib import Path
from verifiers.verdict.job import verify, write_verdict
from tests.bench._usage import cpu_s as spent
first, *others = map(Path, sys.argv[1:])
verify(first)
seconds, cpu, phases = [], [], []
for path in others:
    begin, begin_cpu = time.monotonic(), spent()
    report = verify(path)
    write_verdict(path, report)
    seconds.append(time.monotonic() - begin)
    cpu.append(spent() - begin_cpu)
    phases.append({k: v for k, v in report.timing_s.items() if k.startswith("verify")})
print(json.dumps({"verdict": report.verdict.name, "each_s": [round(s, 2) for s in seconds],
    "warm_s": round(statistics.median(seconds), 2),
    "warm_cpu_s": round(statistics.median(cpu), 2), "last_timing_s": phases[-1]}))
"""


def write_run(path: Path, *, records: int) -> Path:
    """Write the folder of a run in which so many records were sent, polled and finally read."""
    lying = [Rec(1, number, number) for number in range(records)]
    polls = [
        poll(9, number, *lying[begin : begin + _POLLED_AT_ONCE])
        for number, begin in enumerate(range(0, records, _POLLED_AT_ONCE))
    ]
    sends = [ok(1, number, number) for number in range(records)]
    ops = [*sends, *polls, final(*lying)]
    return Folder(ops, whole=True, step_ns=_STEP_NS).write(path)


def measure(run: Path, scratch: Path, *, repeats: int) -> dict[str, Any]:
    """Return what the first and the later verifications of copies of a run needed."""
    copies = [
        Path(shutil.copytree(run, scratch / f"{run.name}-{number}", symlinks=True))
        for number in range(repeats + 2)
    ]
    command = [sys.executable, "-m", "kafka_chaos", "verify", str(copies[0]), "--json"]
    begin = time.monotonic()
    subprocess.run([sys.executable, "-c", TRIVIAL], capture_output=True, check=True, env=LOOPBACK)
    trivial_s = time.monotonic() - begin
    begin = time.monotonic()
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    cold_s = time.monotonic() - begin
    warm = run_child(WARM, *map(str, copies[1:]))
    for copy in copies:
        shutil.rmtree(copy)
    cold = {"cold_s": cold_s, "trivial_s": trivial_s, "cold_ratio": cold_s / trivial_s}
    return {
        **{name: round(value, 2) for name, value in cold.items()},
        "exit": done.returncode,
        **warm,
    }


def main(arguments: list[str]) -> int:
    """Measure and print one JSON document; return 1 for a regression."""
    parser = argparse.ArgumentParser(prog="kafka-chaos bench verify-small", description=__doc__)
    parser.add_argument(
        "--records", default="200,10000,100000", help="comma-separated record counts"
    )
    parser.add_argument("--repeats", type=int, default=3, help="warm verifications of each size")
    parser.add_argument("--run", type=Path, action="append", default=[], help="a recorded run")
    given = parser.parse_args(arguments)
    sizes = [int(size) for size in given.records.split(",") if size]
    made: dict[str, Any] = {}
    goals = []
    with tempfile.TemporaryDirectory(prefix="kafka-chaos-bench-") as folder:
        scratch = Path(folder)
        for size in sizes:
            run = write_run(scratch / f"records-{size}", records=size)
            figures = measure(run, scratch, repeats=given.repeats)
            made[str(size)] = figures
            name = f"{size} records / an empty PySpark program"
            goals.append(against_record("verify-small", name, figures["cold_ratio"]))
        recorded = {run.name: measure(run, scratch, repeats=given.repeats) for run in given.run}
    sys.stdout.write(json.dumps({"made": made, "recorded": recorded}, indent=2) + "\n")
    return exit_code(goals)
