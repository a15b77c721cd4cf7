"""Compare the CPU time of the join of a program's inputs and outputs with DuckDB's.

Usage: `kafka-chaos bench verify-app [--ids N]`. It verifies a synthetic run of N ids. Each id is in
one output record, which is read during the run and again at its end, except that 1,000 are missing
and 1,000 repeated. The verifier's time includes finding and attributing those. DuckDB only joins,
counts and takes the percentiles of the latency.
"""

import argparse
import json
import sys
import tempfile
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from harness.history.seal import SCHEMAS
from tests.bench._goals import Goal, against_record, exit_code
from tests.bench._runs import PARTITIONS, TOPIC, Shape, run_child, write_run

WRONG = 1000
_END_NS = 10**15

CHILD = """
import json, sys, time
from pathlib import Path
from tests.bench._usage import cpu_s, peak_mib
from verifiers.verdict import verification
from verifiers.verdict.job import verify
figures, build = {}, verification.build_features
def measured(inputs):
    before_s, built = cpu_s(), build(inputs)
    figures["join_cpu_s"] = round(cpu_s() - before_s, 1)
    return built
verification.build_features = measured
begin = time.monotonic()
report = verify(Path(sys.argv[1]), say=lambda _: None)
print(json.dumps({
    **figures, "seconds": round(time.monotonic() - begin, 1), "peak_mib": peak_mib(),
    "anomalies": {name: finding.count for name, finding in report.anomalies.items()},
    "timing_s": {k: v for k, v in report.timing_s.items() if k.startswith("verify")}}))
"""
DUCKDB = """
import json, sys, time
import duckdb
path, begin_s = sys.argv[1] + "/history", time.process_time()
duckdb.execute("set enable_progress_bar = false")
rows = duckdb.execute(f'''
    with evidence as (
        select value, partition, type, invoke_ns, complete_ns from '{path}/send/*.parquet'
        union all by name select value, partition, "offset" from '{path}/final/*.parquet'
        union all by name
        select unnest(ids) as value, is_final, time_ns from '{path}/output/*.parquet'),
    ids as (
        select min(type) as type, min(invoke_ns) as invoke_ns, count("offset") as copies,
            count(*) filter (is_final) as outputs, min(time_ns) filter (not is_final) as first_ns
        from evidence group by value)
    select count(*) filter (copies > 0 and outputs = 0), count(*) filter (outputs > copies),
        count(*) filter (type = 'ok' and copies = 0),
        approx_quantile(first_ns - invoke_ns, [0.5, 0.95, 0.99])
    from ids group by first_ns // 1000000000''').fetchall()
print(json.dumps({"cpu_s": round(time.process_time() - begin_s, 1), "anomalies": {
    "app-missing": sum(row[0] for row in rows), "app-duplicate": sum(row[1] for row in rows)}}))
"""


def write_app_run(path, ids):
    write_run(path, Shape(sends=ids))
    sends = pq.read_table(path / "history" / "send", columns=["value", "complete_ns"])
    sends = sends.sort_by("complete_ns")
    wrong = np.linspace(ids // 4, ids // 2, 2 * WRONG, dtype=np.int64)
    kept = np.delete(np.arange(sends.num_rows), wrong[::2])
    written = sends.take(np.concatenate([kept, wrong[1::2]]))
    for process, is_final in ((400, False), (410, True)):
        _save_outputs(path, process, written, is_final=is_final)
    app = {
        "command": "./billing",
        "input": TOPIC,
        "outputs": ["invoices"],
        "partitions": PARTITIONS,
        "guarantee": "exactly-once",
    }
    run = json.loads((path / "run.json").read_text())
    (path / "run.json").write_text(json.dumps(run | {"app": app}))
    events = [
        {"event": "ready", "time_ns": -_END_NS},
        {
            "event": "awaited",
            "time_ns": _END_NS,
            "due_ns": _END_NS,
            "outcome": "quiet",
            "still_s": 90.0,
        },
        {"event": "read", "time_ns": _END_NS, "problems": []},
    ]
    (path / "app.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events))


def _save_outputs(path, process, sends, *, is_final):
    count, values = sends.num_rows, sends["value"].combine_chunks()
    offsets, partitions = np.divmod(np.arange(count), PARTITIONS)
    columns = {
        "process": np.full(count, process),
        "is_final": np.full(count, is_final),
        "topic": pa.repeat("invoices", count),
        "partition": partitions,
        "offset": offsets,
        "ids": pa.ListArray.from_arrays(np.arange(count + 1, dtype=np.int32), values),
        "key": pa.nulls(count),
        "payload": values.cast(pa.string()) if is_final else pa.nulls(count),
        "time_ns": sends["complete_ns"].to_numpy() + 5_000_000,
    }
    folder = path / "history" / "output"
    folder.mkdir(exist_ok=True)
    table = pa.table(columns).cast(SCHEMAS["output"])
    pq.write_table(table, folder / f"{process}.parquet", row_group_size=1_000_000)


def main(arguments):
    """Print one JSON document; return 1 for a regression or a wrong count."""
    parser = argparse.ArgumentParser(prog="kafka-chaos bench verify-app", description=__doc__)
    parser.add_argument("--ids", type=int, default=5_000_000)
    ids = parser.parse_args(arguments).ids
    with tempfile.TemporaryDirectory(prefix="kafka-chaos-bench-") as scratch:
        write_app_run(Path(scratch), ids)
        results = {"verify": run_child(CHILD, scratch), "duckdb": run_child(DUCKDB, scratch)}
    ratio = round(results["verify"]["join_cpu_s"] / results["duckdb"]["cpu_s"], 2)
    sys.stdout.write(json.dumps({"ids": ids, **results, "ratio": ratio}, indent=2) + "\n")
    expected = {"app-missing": WRONG, "app-duplicate": WRONG}
    wrong = sum(result["anomalies"] != expected for result in results.values())
    return exit_code(
        [
            against_record("verify-app", "join / DuckDB", ratio),
            Goal(name="runs with wrong counts", measured=wrong, at_most=0),
        ]
    )
