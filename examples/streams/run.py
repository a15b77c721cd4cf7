"""Tests a Kafka Streams program under exactly-once, with a custom checker. Needs Maven and a JDK.

python examples/streams/run.py exactly_once_v2    # VALID
python examples/streams/run.py at_least_once      # INVALID
"""

import argparse
import shlex
import subprocess
import sys
from pathlib import Path

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

import kafka_chaos

HERE = Path(__file__).resolve().parent
# With OAUTHBEARER, Kafka's Java client calls only the token endpoints that this property lists.
ALLOWED_URLS = (
    '-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="$KAFKA_SASL_OAUTHBEARER_TOKEN_ENDPOINT_URL"'
)


@kafka_chaos.checker("wrong-count", one="count is wrong", many="counts are wrong")
def wrong_count(app_outputs: DataFrame) -> DataFrame:
    """Find the outputs of a key that do not continue the counts 1, 2, 3, …."""
    count = F.substring_index(F.col("payload").cast("string"), " ", 1).cast("long")
    before = F.lag(count, default=0).over(Window.partitionBy("topic", "key").orderBy("offset"))
    counts = app_outputs.withColumns({"count": count, "expected": before + 1})
    wrong = counts.where("count != expected")
    return kafka_chaos.offences(wrong, detail={name: F.col(name) for name in ("count", "expected")})


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("processing_guarantee", choices=["exactly_once_v2", "at_least_once"])
    parser.add_argument("--seed", type=int)
    parser.add_argument("--store", default="runs")
    arguments = parser.parse_args()

    subprocess.run(["mvn", "-q", "compile", "dependency:copy-dependencies"], cwd=HERE, check=True)
    classpath = shlex.quote(f"{HERE}/target/classes:{HERE}/target/dependency/*")
    result = kafka_chaos.run(
        # Otherwise each killed instance would leave a copy of RocksDB's library in /tmp.
        app=f'ROCKSDB_SHAREDLIB_DIR="$APP_STATE_DIR" java -Xmx192m -XX:TieredStopAtLevel=1 '
        f"{ALLOWED_URLS} -cp {classpath} Counts {arguments.processing_guarantee}",
        app_input="orders",
        app_output="counts",
        guarantee="exactly-once",
        app_ordered=True,
        faults=("app_kill", "app_pause", "app_wipe", "app_stop", "broker_kill"),
        seed=arguments.seed,
        store=arguments.store,
        say=print,
    )
    print("\n".join(result.summary))
    return result.verdict.exit_code


if __name__ == "__main__":
    sys.exit(main())
