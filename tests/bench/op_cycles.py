"""Time `verify`, including cycle detection, on an op history of a million sends and polls.

Usage: `kafka-chaos bench op-cycles [--records N] [--transactions] [--plant N] [--ww-deps]
[--keep FILE]`. The benchmark writes a simulated history and verifies it in a separate process. As a
baseline, DuckDB finds only the lost, duplicate and inconsistent records in the same file. The JSON
output has seconds by phase, the peak memory of the JVM and its workers, the anomalies, and the
ratio to DuckDB's time, excluding Spark's start-up. `--plant N` injects N records that are polled
before they are sent.
"""

import argparse
import json
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
import numpy.typing as npt

from tests.bench._goals import against_record, exit_code
from tests.bench._runs import run_child

KEYS = 8
PROCESSES = 8
IN_POLL = 20
CHILD = """
import json, resource, sys
from pathlib import Path
from pyspark import SparkContext
from verifiers.op_history.job import verify_histories
from verifiers.op_history.verdict import OpOptions
options = OpOptions(ww_deps=sys.argv[2] == "1")
(verdict,) = verify_histories([Path(sys.argv[1])], options=options, master="local[2]")
process = Path("/proc", str(SparkContext._gateway.proc.pid))
ticks = (process / "stat").read_text().rsplit(")", 1)[1].split()[11:15]
peak = int((process / "status").read_text().split("VmHWM:")[1].split()[0]) // 1024
worker = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss // 1024
timing = dict(verdict.timing_s)
print(json.dumps({"verdict": verdict.verdict.name, "timing_s": timing,
    "after_start_s": round(timing["verify"] - timing["verify: start Spark"], 2),
    "found": {name: one.count for name, one in verdict.anomalies.items()},
    "cpu_s": sum(map(int, ticks)) / 100, "jvm_peak_mib": peak, "largest_child_mib": worker}))
"""

DUCKDB = """
import json, sys, time
import duckdb
begin = time.monotonic()
database = duckdb.connect()
database.execute("set enable_progress_bar = false")
database.execute(
    "create view mops as select unnest(value::JSON[]) as mop from read_json("
    f"'{sys.argv[1]}', format = 'newline_delimited', columns = {{type: 'VARCHAR', value: 'JSON'}}) "
    "where type = 'ok'"
)
database.execute(
    "create table sends as select mop->>1 as key, (mop->2->>0)::bigint as place, "
    "(mop->2->>1)::bigint as value from mops where mop->>0 = 'send'"
)
database.execute(
    "create table polls as select key, (record->>0)::bigint as place, "
    "(record->>1)::bigint as value from (select key, unnest((mop->1->key)::JSON[]) as record "
    "from (select mop, unnest(json_keys(mop->1)) as key from mops where mop->>0 = 'poll'))"
)
questions = {
    "lost": "select count(*) from sends anti join polls using (key, value)",
    "duplicate": "select count(*) from (select 1 from polls group by key, value "
        "having min(place) < max(place))",
    "inconsistent": "select count(*) from (select 1 from (from sends union all from polls) "
        "group by key, place having min(value) < max(value))",
}
found = {name: database.execute(question).fetchone()[0] for name, question in questions.items()}
read = database.execute("select count(*) from polls").fetchone()[0]
print(json.dumps({"found": found, "polled": read, "seconds": time.monotonic() - begin}))
"""

Floats = npt.NDArray[np.float64]
Longs = npt.NDArray[np.int64]


@dataclass(slots=True, kw_only=True)
class Deed:
    """An op: when it began and ended, and its micro-ops as they are completed."""

    process: int
    f: str
    begun: float
    ended: float
    sends: list[list[Any]]
    polls: dict[str, list[list[int]]]


def deeds_of(*, records: int, transactions: bool, plant: int) -> list[Deed]:
    """Return the ops of some processes, each of which does one after the other.

    Args:
        records: values sent and polled, together.
        transactions: everything is done in transactions of two sends and a poll, whose records are
            seen from their commit on; else in plain sends and polls.
        plant: how many records are polled by an op that completed before they were sent.
    """
    draws = np.random.default_rng(1)
    each = records // 2
    per_op = 2 if transactions else 1
    senders = each // per_op
    begun, ended = _busy(draws, senders, mean=1.0)
    # A record is in the log, or its transaction is committed, a while before its sender hears it.
    visible = ended - draws.random(senders) * (0.2 if transactions else 0.9) * (ended - begun)
    deeds = [
        Deed(
            process=n % PROCESSES,
            f="txn" if transactions else "send",
            begun=b,
            ended=e,
            sends=[],
            polls={},
        )
        for n, (b, e) in enumerate(zip(begun.tolist(), ended.tolist(), strict=True))
    ]
    if transactions:
        pollers, polled = deeds, begun + draws.random(senders) * (visible - begun)
    else:
        pollers, polled = _polling(draws, each // IN_POLL, float(visible.max()))
        deeds += pollers
    _exchange(deeds, pollers, polled, visible, each, plant)
    return deeds


def _busy(draws: np.random.Generator, ops: int, *, mean: float) -> tuple[Floats, Floats]:
    """Return when ops begin and end, dealt out to the processes in turn."""
    rows = -(-ops // PROCESSES)
    lengths = draws.gamma(2.0, mean / 2, (rows, PROCESSES))
    ends = np.cumsum(lengths + 0.01, axis=0)
    return (ends - lengths).ravel()[:ops], ends.ravel()[:ops]


def _polling(draws: np.random.Generator, polls: int, until: float) -> tuple[list[Deed], Floats]:
    begun, ended = _busy(draws, polls, mean=until * PROCESSES / polls)
    deeds = [
        Deed(process=PROCESSES + n % PROCESSES, f="poll", begun=b, ended=e, sends=[], polls={})
        for n, (b, e) in enumerate(zip(begun.tolist(), ended.tolist(), strict=True))
    ]
    return deeds, ended


def _exchange(
    deeds: list[Deed],
    pollers: list[Deed],
    polled: Floats,
    visible: Floats,
    each: int,
    plant: int,
) -> None:
    """Fill in what is sent and polled: each key by one process, in the order of its log.

    In the end each process polls once more, so that nothing is left unseen.
    """
    end = max(deed.ended for deed in deeds) + 1
    last = [
        Deed(process=one.process, f="poll", begun=end, ended=end + 1, sends=[], polls={})
        for one in pollers[:PROCESSES]
    ]
    per_op = each // len(visible)
    value = np.arange(each)
    seen = np.repeat(visible, per_op)
    draws = np.random.default_rng(2)
    planted = set(draws.choice(np.arange(each // 2, each), plant, replace=False).tolist())
    for key in range(KEYS):
        mine = value[value % KEYS == key]
        log = mine[np.argsort(seen[mine], kind="stable")]
        # Only the deeds of one process poll this key, in turn: they are every PROCESSES-th.
        its = np.arange(key % PROCESSES, len(pollers), PROCESSES)
        by = np.searchsorted(polled[its], seen[log])
        for offset, (one, turn) in enumerate(zip(log.tolist(), by.tolist(), strict=True)):
            deeds[one // per_op].sends.append(["send", key, [offset, one]])
            early = turn // 4 if one in planted else turn
            poller = pollers[int(its[early])] if early < len(its) else last[key % PROCESSES]
            poller.polls.setdefault(str(key), []).append([offset, one])
    deeds += last


def write_history(path: Path, deeds: list[Deed]) -> None:
    """Write some ops as JSON lines, in the order of their events."""
    events = [(deed.begun, 0, deed) for deed in deeds] + [(deed.ended, 1, deed) for deed in deeds]
    events.sort(key=lambda event: event[:2])
    with path.open("w") as file:
        for index, (time, ends, deed) in enumerate(events):
            polls: list[Any] = [] if deed.f == "send" else [["poll", deed.polls]]
            asked: list[Any] = [] if deed.f == "send" else [["poll"]]
            value = deed.sends + polls if ends else [[*s[:2], s[2][1]] for s in deed.sends] + asked
            event = {
                "index": index,
                "time": int(time * 1e6),
                "process": deed.process,
                "type": "ok" if ends else "invoke",
                "f": deed.f,
                "value": value,
            }
            file.write(json.dumps(event, separators=(",", ":")) + "\n")


def main(arguments: list[str]) -> int:
    """Measure and print one JSON document; return 1 for a regression."""
    parser = argparse.ArgumentParser(prog="kafka-chaos bench op-cycles", description=__doc__)
    parser.add_argument("--records", type=int, default=1_000_000)
    parser.add_argument("--transactions", action="store_true")
    parser.add_argument("--plant", type=int, default=0)
    parser.add_argument("--ww-deps", action="store_true")
    parser.add_argument("--keep", type=Path, default=None)
    given = parser.parse_args(arguments)
    with tempfile.TemporaryDirectory(prefix="kafka-chaos-bench-") as scratch:
        path = given.keep or Path(scratch) / "ops.jsonl"
        if not path.exists():
            deeds = deeds_of(
                records=given.records, transactions=given.transactions, plant=given.plant
            )
            write_history(path, deeds)
        told = run_child(CHILD, str(path), str(int(given.ww_deps)))
        queried = run_child(DUCKDB, str(path))
    ratio = round(told["after_start_s"] / queried["seconds"], 2)
    document = {**vars(given), "keep": str(path), **told, "duckdb": queried, "ratio": ratio}
    sys.stdout.write(json.dumps(document, indent=2) + "\n")
    return exit_code([against_record("op-cycles", "verifier / DuckDB", ratio)])
