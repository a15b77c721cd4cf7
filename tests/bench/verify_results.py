"""Compare the time of a user's queries with DuckDB's, and that of `validate` with an empty job.

Usage: `kafka-chaos bench verify-results [--inputs N]`. The inputs are JSON orders of 10,000
customers. The output has the new total for each order, and 100 final totals are wrong. Both
engines make ten comparisons, each with a further tenth of the same files: they sum the orders, take
the latest totals, and find the differences. Neither CPU time includes the engine's start. A dump of
a million rows is then read, in bulk and line by line.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import duckdb

from harness.history.tables import table_file
from tests.bench._goals import Goal, against_record, exit_code
from tests.bench._runs import run_child
from tests.bench.verify_small import LOOPBACK, TRIVIAL

CUSTOMERS, WRONG, PARTITIONS = 10_000, 100, 5
COMPARISONS, DUMP_ROWS = 10, 1_000_000

CHILD = f"""
import json, sys
from pathlib import Path
from harness.core.app.model import AppSpec
from harness.core.app.queries import Queries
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
spark = open_session(rows=2 * rows)
spark.range(10).groupBy("id").count().collect()
before_s = cpu_s()
own = ResultQueries(spark, spec, [str(table_file(folder, n)) for n in range(2)])
for step in range(1, {COMPARISONS} + 1):
    size = rows * step // {COMPARISONS}
    ends = dict.fromkeys(range({PARTITIONS}), size // {PARTITIONS})
    cuts = {{name: TableCut(rows=size, ends=ends, key="text", window="", value="text", fields=types,
                           without_fields=0) for name, types in fields.items()}}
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
for end in sys.argv[2:]:
    rows = duckdb.execute(f'''
    with orders as (
        select unnest(from_json(decode(value), '{{"customer": "varchar", "cents": "bigint"}}'))
        from '{path}/0.parquet' where "offset" < {end}),
    latest as (
        select key, arg_max(value, "offset") as value from '{path}/1.parquet'
        where "offset" < {end} group by key),
    expected as (select customer, sum(cents) as total from orders group by customer),
    actual as (
        select decode(key) as customer, (decode(value) ->> 'total')::bigint as total from latest)
    select * from expected full join actual using (customer)
    where expected.total is distinct from actual.total''').fetchall()
print(json.dumps({"cpu_s": round(time.process_time() - begin_s, 2), "wrong": len(rows)}))
"""
DUMP = f"""
import json, sys, time
from pathlib import Path
from harness.core.app.formats import AppFormats, InputFormat
from harness.run.app.tables import Table
from tests.bench._usage import peak_mib
content = b"customer,n,total\\n" + b"".join(
    b"customer-%d,%d,%d.50\\n" % (n, n % 97, n) for n in range({DUMP_ROWS}))
table = Table(Path(sys.argv[1], "dump"), AppFormats(inputs={{"in": InputFormat()}}), "0" * 16)
table.bulk_bytes, begin_s = int(sys.argv[2]), time.process_time()
table.take_dump(content)
assert table.cut().rows == {DUMP_ROWS}
print(json.dumps({{"cpu_s": round(time.process_time() - begin_s, 2), "peak_mib": peak_mib()}}))
"""
VALIDATE = (
    "-m",
    "kafka_chaos",
    "validate",
    "--app",
    "true",
    "--app-input",
    "orders",
    "--app-output",
    "totals",
    "--app-record",
    '{"customer": "customer-{key}", "cents": {int:1..500}}',
    "--app-expect",
    "SELECT customer, sum(cents) AS total FROM orders GROUP BY customer",
    "--app-actual",
    "SELECT key AS customer, total FROM latest_totals",
)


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


def seconds_of(*arguments):
    begin_s = time.monotonic()
    subprocess.run([sys.executable, *arguments], capture_output=True, check=True, env=LOOPBACK)
    return round(time.monotonic() - begin_s, 2)


def main(arguments):
    """Print one JSON document; return 1 for a regression or a wrong count."""
    parser = argparse.ArgumentParser(prog="kafka-chaos bench verify-results", description=__doc__)
    parser.add_argument("--inputs", type=int, default=5_000_000)
    inputs = parser.parse_args(arguments).inputs
    duckdb.execute("set enable_progress_bar = false")
    ends = (str(inputs * n // COMPARISONS // PARTITIONS) for n in range(1, COMPARISONS + 1))
    with tempfile.TemporaryDirectory(prefix="kafka-chaos-bench-") as scratch:
        write_tables(Path(scratch), inputs)
        own, other = run_child(CHILD, scratch, str(inputs)), run_child(DUCKDB, scratch, *ends)
        bulk, by_line = (run_child(DUMP, scratch, str(size)) for size in (0, 10**12))
    empty_s, validate_s = seconds_of("-c", TRIVIAL), seconds_of(*VALIDATE)
    ratios = {
        "ten comparisons / DuckDB": round(own["cpu_s"] / other["cpu_s"], 2),
        "a dump in bulk / line by line": round(bulk["cpu_s"] / by_line["cpu_s"], 2),
        "validate / an empty PySpark program": round(validate_s / empty_s, 2),
    }
    document = {
        "inputs": inputs,
        "verify": own,
        "duckdb": other,
        "bulk": bulk,
        "by_line": by_line,
        "validate_s": validate_s,
        "empty_s": empty_s,
        "ratios": ratios,
    }
    sys.stdout.write(json.dumps(document, indent=2) + "\n")
    wrong = sum(result["wrong"] != WRONG for result in (own, other))
    return exit_code(
        [
            *(against_record("verify-results", name, ratio) for name, ratio in ratios.items()),
            Goal(name="runs with wrong counts", measured=wrong, at_most=0),
        ]
    )
