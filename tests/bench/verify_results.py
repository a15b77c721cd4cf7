"""Compare the CPU time of a user's queries with DuckDB's, and for ten times the inputs.

Usage: `kafka-chaos bench verify-results [--inputs N]`. The inputs are JSON orders of 10,000
customers. The output has the new total for each order, and 100 final totals are wrong. Both
engines parse the same files, sum the orders, take the latest totals, and find the differences.
Neither time includes the engine's start.
"""

import argparse
import json
import sys
import tempfile
from pathlib import Path

import duckdb

from harness.history.tables import table_file
from tests.bench._goals import Goal, against_record, exit_code
from tests.bench._runs import run_child

CUSTOMERS, WRONG, PARTITIONS = 10_000, 100, 5
MAX_GROWTH = 12

CHILD = f"""
import json, sys
from pathlib import Path
from harness.core.app import AppSpec
from harness.core.app_queries import Queries
from harness.history.tables import table_file
from harness.journals.app import AppCompared, TableCut
from tests.bench._usage import cpu_s, peak_mib
from verifiers.facts.results.queries import ResultQueries, summary
from verifiers.spark.session import open_session, tuned
folder, rows = Path(sys.argv[1]), int(sys.argv[2])
queries = Queries(
    expect="SELECT customer, sum(cents) AS total FROM orders GROUP BY customer",
    actual="SELECT key AS customer, total FROM latest_totals")
spec = AppSpec(input="orders", outputs=("totals",), partitions={PARTITIONS}, queries=queries)
fields = {{"orders": {{"id": "string", "customer": "string", "cents": "long", "at": "string"}},
          "totals": {{"total": "long"}}}}
ends = dict.fromkeys(range({PARTITIONS}), rows)
cuts = {{name: TableCut(rows=rows, ends=ends, key="text", window="", value="text", fields=own)
        for name, own in fields.items()}}
spark = open_session(rows=2 * rows)
spark.range(10).groupBy("id").count().collect()
before_s = cpu_s()
own = ResultQueries(spark, spec, [str(table_file(folder, n)) for n in range(2)])
with tuned(own.spark, rows=2 * rows):
    outcome = own.compare(AppCompared(time_ns=0, tables=cuts))
    count = summary(outcome.differences, outcome.expected).count
print(json.dumps({{"cpu_s": round(cpu_s() - before_s, 1), "wrong": count, "peak_mib": peak_mib()}}))
"""
DUCKDB = """
import json, sys, time
import duckdb
path, begin_s = sys.argv[1] + "/history/tables", time.process_time()
duckdb.execute("set enable_progress_bar = false")
rows = duckdb.execute(f'''
    with orders as (
        select unnest(from_json(decode(value), '{{"customer": "varchar", "cents": "bigint"}}'))
        from '{path}/0.parquet'),
    latest as (select key, arg_max(value, "offset") as value from '{path}/1.parquet' group by key),
    expected as (select customer, sum(cents) as total from orders group by customer),
    actual as (
        select decode(key) as customer, (decode(value) ->> 'total')::bigint as total from latest)
    select * from expected full join actual using (customer)
    where expected.total is distinct from actual.total''').fetchall()
print(json.dumps({"cpu_s": round(time.process_time() - begin_s, 2), "wrong": len(rows)}))
"""


def write_tables(folder, inputs):
    table_file(folder, 0).parent.mkdir(parents=True)
    orders = f"""
        select n, 'customer-' || (n % {CUSTOMERS}) as customer, (hash(n) % 500)::bigint as cents
        from range({inputs}) as numbers(n)"""
    total = f"sum(cents) over (partition by customer order by n) + (n >= {inputs - WRONG})::int"
    values = (
        "json_object('id', md5(n::varchar), 'customer', customer, 'cents', cents, 'at', "
        "epoch_ms(1800000000000 + 10 * n))",
        f"json_object('total', {total})",
    )
    for number, value in enumerate(values):
        duckdb.execute(f"""
            copy (
                select (n % {PARTITIONS})::int as partition, n // {PARTITIONS} as "offset",
                    10 * n as time_ms, encode(customer) as key, encode({value}) as value,
                    []::varchar[] as ids, false as is_unknown
                from ({orders}) order by n
            ) to '{table_file(folder, number)}' (compression zstd, row_group_size 500000)""")


def main(arguments):
    """Print one JSON document; return 1 for a regression or a wrong count."""
    parser = argparse.ArgumentParser(prog="kafka-chaos bench verify-results", description=__doc__)
    parser.add_argument("--inputs", type=int, default=5_000_000)
    inputs, results = parser.parse_args(arguments).inputs, {}
    duckdb.execute("set enable_progress_bar = false")
    for name, count in (("tenth", inputs // 10), ("verify", inputs)):
        with tempfile.TemporaryDirectory(prefix="kafka-chaos-bench-") as scratch:
            write_tables(Path(scratch), count)
            results[name] = run_child(CHILD, scratch, str(count))
            results["duckdb"] = run_child(DUCKDB, scratch)
    ratio, growth = (
        round(results["verify"]["cpu_s"] / results[n]["cpu_s"], 2) for n in ("duckdb", "tenth")
    )
    document = {"inputs": inputs, **results, "ratio": ratio, "growth": growth}
    sys.stdout.write(json.dumps(document, indent=2) + "\n")
    wrong = sum(result["wrong"] != WRONG for result in results.values())
    return exit_code(
        [
            against_record("verify-results", "queries / DuckDB", ratio),
            Goal(name="CPU time for ten times the inputs", measured=growth, at_most=MAX_GROWTH),
            Goal(name="runs with wrong counts", measured=wrong, at_most=0),
        ]
    )
