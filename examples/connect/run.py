"""Tests Kafka Connect with Debezium on a new PostgreSQL. Needs Maven, a JDK, PostgreSQL and curl.

python examples/connect/run.py at-least-once                          # VALID
python examples/connect/run.py exactly-once                           # INVALID
python examples/connect/run.py exactly-once --exactly-once-source     # VALID
"""

import argparse
import os
import shlex
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import kafka_chaos

HERE = Path(__file__).resolve().parent


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


@contextmanager
def postgres() -> Iterator[int]:
    """Start a database with the table `orders` in a temporary directory, and yield its port."""
    # Debian keeps the server's programs off the PATH.
    folders = [os.environ["PATH"], *map(str, Path("/usr/lib/postgresql").glob("*/bin"))]
    pg_ctl = shutil.which("pg_ctl", path=os.pathsep.join(folders)) or sys.exit(
        "Install PostgreSQL."
    )
    # PostgreSQL does not run as root.
    user, port = "nobody" if os.geteuid() == 0 else None, free_port()
    with TemporaryDirectory(prefix="postgres-") as data:
        if user:
            shutil.chown(data, user)

        def control(*arguments: str) -> None:
            subprocess.run([pg_ctl, "-s", "-D", data, *arguments], user=user, cwd=data, check=True)

        control("initdb", "-o", "--username=postgres --auth=trust")
        # A frozen worker holds the replication slot until wal_sender_timeout.
        settings = f"-h 127.0.0.1 -p {port} -k '' -c wal_level=logical -c wal_sender_timeout=15s"
        control("start", "-l", f"{data}/server.log", "-o", settings)
        try:
            table = "CREATE TABLE orders (id text PRIMARY KEY, customer integer)"
            subprocess.run([*shlex.split(psql(port)), "-c", table], check=True)
            yield port
        finally:
            control("stop", "-m", "immediate")


def psql(port: int) -> str:
    return f"psql -h 127.0.0.1 -p {port} -U postgres --no-psqlrc --quiet --tuples-only --no-align"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("guarantee", choices=["at-least-once", "exactly-once"])
    parser.add_argument("--exactly-once-source", action="store_true")
    parser.add_argument("--freeze", action="store_true", help="also freeze unfenced workers")
    parser.add_argument("--seed", type=int)
    parser.add_argument("--store", default="runs")
    arguments = parser.parse_args()

    subprocess.run(["mvn", "-q", "dependency:copy-dependencies"], cwd=HERE, check=True)
    worker = shlex.quote(str(HERE / "worker.sh"))
    support = "enabled" if arguments.exactly_once_source else "disabled"
    # Only exactly-once source support fences a zombie: see finding 27 in docs/results/findings.md.
    freezes = ["app_pause"] if arguments.exactly_once_source or arguments.freeze else []
    with postgres() as port:
        result = kafka_chaos.run(
            app=f"PGPORT={port} REST_PORT=18083 {worker} {support}",
            # psql prints the id once the row is committed.
            app_record="INSERT INTO orders VALUES ('{id}', {key}) RETURNING id;",
            app_feed=psql(port),
            app_output="shop.public.orders",
            guarantee=arguments.guarantee,
            app_ready_within_s=180,
            app_stuck_after_s=180,
            workload={"rate_per_s": 100},
            faults=("app_kill", *freezes, "app_stop", "broker_kill"),
            duration_s=40,
            seed=arguments.seed,
            store=arguments.store,
            say=print,
        )
    print("\n".join(result.summary))
    return result.verdict.exit_code


if __name__ == "__main__":
    sys.exit(main())
