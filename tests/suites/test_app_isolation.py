"""A program's services on a real cluster: what they can reach, and what is stored of them."""

import socket
import subprocess
import sys

import pytest
import yaml

from harness.core.wait import wait_until
from harness.provision.engine import connect
from harness.provision.images import ensure_agent_image
from harness.provision.routes import free_ports
from tests.suites.leftovers import left_behind

pytestmark = [pytest.mark.docker, pytest.mark.nightly, pytest.mark.program]

PLANTED = "planted-7c1"
SERVER = """
import os, socketserver
rows = []
class Rows(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            if line.decode().strip() == os.environ.get("DB_PASS"):
                return self.wfile.write(b"".join(rows))
            rows.append(line)
            print(line.decode(), end="", flush=True)
socketserver.ThreadingTCPServer(("", 7000), Rows).serve_forever()
"""
"""Stores and prints lines, and returns them to a client that sends the password."""
CONSUMER = (
    "java -Xmx128m -XX:TieredStopAtLevel=1 -cp '/opt/kafka/libs/*' "
    "org.apache.kafka.tools.consumer.ConsoleConsumer --bootstrap-server $$KAFKA_BOOTSTRAP_SERVERS "
    "--topic orders --from-beginning --consumer-property enable.auto.commit=false"
)


@pytest.fixture
def staging():
    """A container outside the run, and the address at which it is published to containers."""
    engine, (port,) = connect(), free_ports(1)
    container = engine.containers.run(
        ensure_agent_image(say=print),
        ["-c", SERVER],
        entrypoint="python3",
        detach=True,
        ports={"7000/tcp": port},
    )
    try:
        container.reload()
        network = container.attrs["NetworkSettings"]["Networks"]["bridge"]

        def listens():
            with socket.socket() as client:
                return client.connect_ex((network["IPAddress"], 7000)) == 0

        wait_until(listens, timeout_s=60, what="the staging server")
        yield container, network["Gateway"], port
    finally:
        container.remove(force=True)
        engine.close()


def services(kafka_image, host, port, db_port):
    def visitor(name):
        """Send a name to staging, at its own address and through the run's gateway."""
        hosts = f"{host} $$(ip route | awk '/default/ {{print $$3}}')"
        visits = f"for h in {hosts}; do echo {name} >/dev/tcp/$$h/{port}; done"
        return {
            "image": ensure_agent_image(say=print),
            "env_file": "app.env",
            "entrypoint": ["bash", "-c", f'{visits}; exec python3 -c "$$0"', SERVER],
        }

    settings = {
        "NODE_ID": 1,
        "PROCESS_ROLES": "broker,controller",
        "HEAP_OPTS": "-Xmx256m",
        "KRAFT_CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw",
        "CONTROLLER_QUORUM_VOTERS": "1@kafka:9093",
        "CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "OFFSETS_TOPIC_REPLICATION_FACTOR": 1,
        "LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093",
        "OFFSETS_TOPIC_NUM_PARTITIONS": 1,
        "ADVERTISED_LISTENERS": "PLAINTEXT://localhost:9092",
    }
    environment = {f"KAFKA_{name}": value for name, value in settings.items()}
    work = f"env; echo worker >/dev/tcp/{host}/{port}; exec {CONSUMER} >/dev/tcp/db/7000"
    return {
        "kafka": {"image": kafka_image, "environment": environment},
        "db": visitor("db") | {"ports": [f"127.0.0.1:{db_port}:7000"], "hostname": "store"},
        "mailer": visitor("mailer"),
        "worker": {
            "image": kafka_image,
            "env_file": "app.env",
            "entrypoint": ["bash", "-c", work],
            "depends_on": ["kafka", "db", "mailer"],
        },
    }


def test_staging_is_reached_only_on_request_and_no_secret_is_kept(tmp_path, foreign_image, staging):
    (container, host, port), (db_port,) = staging, free_ports(1)
    document = {"services": services(foreign_image, host, port, db_port)}
    (tmp_path / "c.yaml").write_text(yaml.safe_dump(document))
    (tmp_path / "app.env").write_text(
        f"KAFKA_BOOTSTRAP_SERVERS={host}:{port}\nDB_PASS={PLANTED}-a\nTENANT={PLANTED}-b\n"
        f"DATABASE_URL=postgresql://shop:{PLANTED}-c@db/shop\n"
    )
    dump = (
        f"DB_PASS={PLANTED}-a API_TOKEN={PLANTED}-d bash -c 'echo $API_TOKEN >&2; "
        f"exec 3<>/dev/tcp/127.0.0.1/{db_port}; echo $DB_PASS >&3; grep -a kc <&3'"
    )

    def execute(*words):
        return subprocess.run(
            [sys.executable, "-m", "kafka_chaos.cli.main", *words],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=1200,
            check=False,
        )

    done = execute(
        "run",
        "--compose",
        tmp_path / "c.yaml",
        "--compose-egress",
        "mailer",
        "--json",
        "--app-service",
        "worker",
        "--app-instances",
        "1",
        "--app-input",
        "orders",
        "--app-dump",
        dump,
        "--faults",
        "app_kill(after=nothing)",
        "--duration",
        "12s",
        "--seed",
        "1",
        "--store",
        tmp_path / "runs",
    )

    assert done.returncode == 0, done.stdout
    assert container.logs().split() == [b"mailer", b"mailer"]
    run = (tmp_path / "runs" / "latest").resolve()
    log = (run / "app" / "instance-0.log").read_text()
    assert "TENANT={hidden:TENANT}" in log
    assert f"{port}: Connection refused" in log
    files = [path for path in (tmp_path / "runs").rglob("*") if path.is_file()]
    assert [path for path in files if PLANTED.encode() in path.read_bytes()] == []
    assert PLANTED not in done.stdout
    assert left_behind(run) == []
    assert "give --app-dump again" in execute("run", "--again", run).stdout
    assert execute("validate", "--again", run, "--app-dump", dump).returncode == 0
