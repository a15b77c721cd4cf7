"""Measure how the cost of verification grows with the length of a run, for every workload.

Usage: `kafka-chaos bench scaling [--seconds N] [--workloads NAME,…] [--store DIR]`. It makes a real
run of N seconds and one of ten times as long. A new process verifies the short one to warm up, and
then both. It fails if the long one takes over twelve times the CPU time, or over 4 GiB. Runs that
are already in the store are only verified again.
"""

import argparse
import json
import shlex
import sys
from pathlib import Path

from harness.core.workload import WORKLOADS
from harness.journals.run_dir import RunDir
from kafka_chaos.cli.console import say
from kafka_chaos.runs import prepare_run
from tests.bench._goals import Goal, exit_code
from tests.bench._runs import run_child
from tests.bench._usage import MAX_MIB

SCALE, MAX_GROWTH = 10, 12
_BILLING = Path(__file__).parents[2] / "examples" / "billing" / "billing.py"
_PROGRAM = {
    "app": shlex.join([sys.executable, str(_BILLING)]),
    "app_input": "orders",
    "app_output": "invoices",
    "faults": ("app_kill", "broker_kill"),
}

CHILD = """
import json, sys
from pathlib import Path
from tests.bench._usage import cpu_s, peak_mib
from verifiers.verdict.job import verify
figures = {}
for name, run in (("short", sys.argv[1]), ("short", sys.argv[1]), ("long", sys.argv[2])):
    before_s, report = cpu_s(), verify(Path(run), say=lambda _: None)
    figures[name] = {"cpu_s": round(cpu_s() - before_s, 1), "peak_mib": peak_mib(),
        "sends": report.counts.sends, "verdict": report.verdict.name}
print(json.dumps(figures))
"""


def recorded_run(workload, duration_s, store):
    latest = store.resolve() / f"{workload}-{duration_s}s" / "latest"
    if not latest.exists() or RunDir(latest).meta()["state"] != "complete":
        say(f"Running {workload} for {duration_s} s.")
        settings = _PROGRAM if workload == "app" else {"workload_name": workload}
        _, runner = prepare_run(
            "mixed",
            seed=1,
            store=latest.parent,
            keep_cluster="never",
            say=lambda _: None,
            duration_s=duration_s,
            cluster={"brokers": 3},
            **settings,
        )
        runner.execute()
    return str(latest.resolve())


def main(arguments):
    known = sorted(set(WORKLOADS) - {"none"})
    parser = argparse.ArgumentParser(prog="kafka-chaos bench scaling", description=__doc__)
    parser.add_argument("--seconds", type=int, default=30, help="the length of the short run")
    parser.add_argument("--workloads", default=",".join(known))
    parser.add_argument("--store", type=Path, default=Path("runs", "scaling"))
    given = parser.parse_args(arguments)
    if unknown := set(given.workloads.split(",")) - set(known):
        parser.error(f"no workload {', '.join(sorted(unknown))}: choose from {', '.join(known)}")
    results, limits = {}, []
    for name in given.workloads.split(","):
        runs = [recorded_run(name, given.seconds * scale, given.store) for scale in (1, SCALE)]
        figures = run_child(CHILD, *runs)
        growth = round(figures["long"]["cpu_s"] / figures["short"]["cpu_s"], 2)
        results[name] = {**figures, "growth": growth}
        limits += [
            Goal(name=f"{name}, growth", measured=growth, at_most=MAX_GROWTH),
            Goal(name=f"{name}, MiB", measured=figures["long"]["peak_mib"], at_most=MAX_MIB),
        ]
    sys.stdout.write(json.dumps(results, indent=2) + "\n")
    return exit_code(limits)
