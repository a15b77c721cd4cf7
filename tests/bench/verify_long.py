"""Compare the time to verify a run of eight hours and 3,500 faults with that of one hour.

Usage: `kafka-chaos bench verify-long [--hours N] [--readings N] [--keep FOLDER]`. Both runs are
generated and correct. They have three brokers, six partitions, 100 sends per second, and
`--readings` states of each replica per second. Each is verified by a process of its own, with the
default heap. The ratio leaves out Spark's start.
"""

import argparse
import json
import struct
import sys
import tempfile
from collections import defaultdict
from itertools import pairwise
from pathlib import Path

from tests import metadata
from tests.bench._goals import Goal, against_record, exit_code
from tests.bench._runs import PARTITIONS, PRODUCERS, TOPIC, Shape, run_child, write_run
from verifiers.run_folder.broker_logs import in_utc

BROKERS = (1, 2, 3)
FAULT_EVERY_MS = 8_220
FENCED_MS, HEALED_MS, REJOINED_MS = 2_000, 5_000, 6_500
"""After a fault's decision."""
SEND_MS = 10
MS = 1_000_000
CRASH = {"ends_lead_by": "crash", "stops_process": True}
FAULTS = (
    ("broker_kill", CRASH),
    ("partition", {"cuts_links": True}),
    ("gc_pause", {}),
    ("power_loss", CRASH | {"ends_lead_by": "power loss", "destroys_data": True}),
    ("net_delay", {"slows_links": True}),
)
REGISTER, FENCE, UNFENCE = 0, 7, 8

CHILD = """
import json, resource, sys, time
from pathlib import Path
from verifiers.spark.session import open_session
from verifiers.verdict.job import verify
open_session(None)
begin = time.monotonic()
report = verify(Path(sys.argv[1]), say=lambda _: None)
print(json.dumps({
    "seconds": round(time.monotonic() - begin, 1),
    "driver_peak_mib": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024,
    "anomalies": len(report.anomalies) + list(report.checkers.values()).count("crashed"),
    "faults": len(report.faults),
    "timing_s": {k: v for k, v in report.timing_s.items() if k.startswith("verify")}}))
"""


class LongRun:
    """Each fault takes one broker out of every ISR, and moves the partitions that it leads."""

    def __init__(self, hours):
        self.end_ms = round(hours * 3_600_000)
        self.shape = Shape(sends=self.end_ms // SEND_MS, send_ns=SEND_MS * MS)
        self.faults, self.records, self.logged = [], [], defaultdict(list)
        self.states = {n: [(0, BROKERS[n % 3], 0, BROKERS)] for n in range(PARTITIONS)}
        created = [metadata.partition(n, BROKERS, leader=s[0][1]) for n, s in self.states.items()]
        self.records.append((0, [metadata.topic(TOPIC), *created]))
        for number, at_ms in enumerate(range(5_000, self.end_ms - 10_000, FAULT_EVERY_MS)):
            self._add_fault(number, at_ms)
        self.records.append((self.end_ms, [metadata.no_op()]))

    def offset(self, at_ms):
        return min(self.shape.high, (at_ms // (SEND_MS * PRODUCERS * PARTITIONS) + 1) * PRODUCERS)

    def _add_fault(self, number, at_ms):
        (name, traits), victim = FAULTS[number % len(FAULTS)], BROKERS[number % 3]
        seen, key = {"evidence": {"observed": True, "details": {}}}, {"id": str(number + 1)}
        decided = {"fault": name, "victims": [victim], "traits": traits}
        self.faults += [
            key | {"event": "decided", "time_ns": at_ms * MS} | decided,
            key | {"event": "injected", "time_ns": (at_ms + 1) * MS} | seen,
            key | {"event": "healed", "time_ns": (at_ms + HEALED_MS) * MS} | seen,
        ]
        back = [REGISTER] * ("stops_process" in traits) + [UNFENCE]
        others = tuple(node for node in BROKERS if node != victim)
        self._change(at_ms + FENCED_MS, others, [_registration(FENCE, victim)])
        self.records.append((at_ms + HEALED_MS, [_registration(kind, victim) for kind in back]))
        self._change(at_ms + REJOINED_MS, BROKERS, [])
        cut = (
            f"[UnifiedLog partition={TOPIC}-{number % PARTITIONS}, dir=/data] Truncating to offset"
        )
        when = in_utc(at_ms + HEALED_MS + 500)
        self.logged[victim].append(f"[{when}] INFO {cut} {self.offset(at_ms + FENCED_MS)}\n")

    def _change(self, at_ms, isr, records):
        for number, states in self.states.items():
            _, old, epoch, _ = states[-1]
            leader = old if old in isr else isr[number % 2]
            states.append((at_ms, leader, epoch + (leader != old), isr))
            new = metadata.SAME_LEADER if leader == old else leader
            records.append(metadata.change(number, isr=isr, leader=new))
        self.records.append((at_ms, records))

    def write(self, path, readings_per_s):
        write_run(path, self.shape)
        _write_lines(path / "faults.jsonl", self.faults)
        _write_lines(path / "samples.jsonl", self._samples())
        batches, offset = [metadata.leader_change(0, 0, 1)], 1
        for at_ms, records in self.records:
            batches.append(metadata.batch(offset, at_ms, records))
            offset += len(records)
        metadata.write_metadata(path, b"".join(batches))
        for node in BROKERS:
            folder = path / "cluster" / f"broker-{node}"
            folder.mkdir(exist_ok=True)
            (folder / "server.log").write_text("".join(self.logged[node]))
            with (folder / "replica-states.log").open("w") as file:
                file.write(f"C {1_000 * MS} 1000 .\n")
                file.writelines(self._readings(node, 1_000 // readings_per_s))

    def _spans(self, number):
        states = [*self.states[number], (self.end_ms,)]
        return ((*state, following[0]) for state, following in pairwise(states))

    def _samples(self):
        for at_ms in range(0, self.end_ms + 1_000, 1_000):
            times = dict.fromkeys(("asked_ns", "answered_ns", "host_ns"), at_ms * MS)
            yield {"sample": "clock", **times}
        for number in self.states:
            for from_ms, _, epoch, _, to_ms in self._spans(number):
                for at_ms in range(from_ms + 500, to_ms, 1_000):
                    yield {
                        "sample": "high-watermark",
                        "topic": TOPIC,
                        "partition": number,
                        "asked_ns": at_ms * MS,
                        "answered_ns": at_ms * MS,
                        "offset": self.offset(at_ms),
                        "leader_epoch": epoch,
                    }

    def _readings(self, node, every_ms):
        for number in self.states:
            for version, (from_ms, leader, epoch, isr, to_ms) in enumerate(self._spans(number)):
                own = ",".join(map(str, isr)) if leader == node else "-"
                for at_ms in range(from_ms + 20, to_ms, every_ms) if node in isr else ():
                    end, at_ns = self.offset(at_ms), at_ms * MS
                    state = f"{at_ns} {at_ns} 0 {end} {end} {epoch} {version} 2 {own}"
                    yield f"R {TOPIC}-{number} {state} .\n"


def _registration(kind, node):
    return metadata.frame(kind, struct.pack(">iq", node, 1) + metadata.tagged({}))


def _write_lines(file, rows):
    file.write_text("".join(json.dumps(row) + "\n" for row in rows))


def main(arguments):
    """Print one JSON document; return 1 if the ratio is too high or an anomaly is reported."""
    parser = argparse.ArgumentParser(prog="kafka-chaos bench verify-long", description=__doc__)
    parser.add_argument("--hours", type=float, default=8)
    parser.add_argument("--readings", type=int, default=8)
    parser.add_argument("--keep", type=Path)
    given = parser.parse_args(arguments)
    results = {}
    for name, hours in (("short", given.hours / 8), ("long", given.hours)):
        with tempfile.TemporaryDirectory(prefix="kafka-chaos-bench-") as scratch:
            path = (given.keep or Path(scratch)) / name
            if not path.exists():
                LongRun(hours).write(path, given.readings)
            results[name] = {"hours": hours, **run_child(CHILD, str(path))}
    ratio = round(results["long"]["seconds"] / results["short"]["seconds"], 2)
    sys.stdout.write(json.dumps({**results, "ratio": ratio}, indent=2) + "\n")
    anomalies = sum(result["anomalies"] for result in results.values())
    return exit_code(
        [
            against_record("verify-long", "long / short", ratio),
            Goal(name="anomalies", measured=anomalies, at_most=0),
        ]
    )
