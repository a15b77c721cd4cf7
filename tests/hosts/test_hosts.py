"""The same runs have the same verdicts, and check the same invariants, on every kind of engine."""

import errno
import json
import shlex
import shutil
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path
from subprocess import PIPE

import psutil
import pytest
import yaml
from junitparser import JUnitXml

from harness.core.wait import wait_until
from harness.host.cache import cache_folder
from harness.processes import connect_filter
from harness.provision.images import agent_image
from tests.hosts.environments import CHECKOUT, HERE
from tests.suites.commands import BILLING, CLI, EXAMPLES, TOPICS, verdict_of
from tests.suites.other_engines import HELD_REQUESTS, assert_invariants_checked
from tests.suites.verdicts import kinds_ruled

KILL = ("--app-cases", "kill-before-produce", "--app-stuck-after", "20s", "--seed", "1")
ONE_BROKER = ("--brokers", "1", "--replication-factor", "1", "--min-isr", "1")
OTHER_KAFKA = """
import socket, sys
server = socket.create_server(("127.0.0.1", 9092))
print("listening", flush=True)
sys.stdin.read()
server.setblocking(False)
try:
    while True:
        sys.stdout.buffer.write(server.accept()[0].recv(100))
except BlockingIOError:
    pass
"""
REFUSED_IN_A_CONTAINER = """
import subprocess
peers, call = [], "import socket; print(socket.socket().connect_ex(('127.0.0.1', 9092)))"
start = lambda: subprocess.Popen([sys.executable, "-c", call])
start_filtered(start, lambda peer: peers.append(peer) or errno.EACCES).wait()
print(peers[-1].address, peers[-1].port)
"""
DIRECT, RELAYED = "directly", "through a relay"
ROUTES = {
    "local": (DIRECT, DIRECT),
    "podman": (DIRECT, DIRECT),
    "desktop": (DIRECT, RELAYED),
    "socket": (RELAYED, RELAYED),
    "dind": (RELAYED, RELAYED),
}


def labelled(host):
    kinds = (("ps", "--all"), ("network", "ls"), ("volume", "ls"))
    return "".join(host.check("docker", *k, "-q", "--filter=label=kafka-chaos") for k in kinds)


@pytest.fixture(autouse=True)
def nothing_is_left(host):
    yield
    left = labelled(host)
    host.run(*CLI, "clean", "--all")
    assert not left


def only_in(host, *kinds):
    if host.kind not in kinds:
        pytest.skip(f"only in: {', '.join(kinds)}")


def test_doctor_names_the_engine_and_its_routes(host):
    done = host.run(*CLI, "doctor", "--json")

    details = {check["name"]: check["detail"] for check in json.loads(done.stdout)}
    assert done.returncode == 0, done.stderr
    assert details["Docker engine"].startswith("Podman" if host.kind == "podman" else "Docker 2")
    assert "reached {}, and containers {};".format(*ROUTES[host.kind]) in details["routes"]
    assert ("its own clock" in details["routes"]) == (host.kind == "desktop")
    assert "unavailable" not in details["fault agent"]


def test_the_default_experiment(host, tmp_path):
    done = host.run(*CLI, "run", "--seed", "7", "--store", tmp_path)

    assert_invariants_checked(verdict_of(done, tmp_path))


def test_held_requests_excuse_their_own_reordering(host, tmp_path):
    done = host.run(*CLI, "run", *HELD_REQUESTS, "--store", tmp_path)

    report = verdict_of(done, tmp_path)
    assert kinds_ruled(report, "permitted")
    assert_invariants_checked(report)


def test_a_compose_file_with_mounted_files(host, tmp_path, foreign_image):
    """Each broker starts only if it finds the folder, the file and the secret."""
    (tmp_path / "scripts").mkdir()
    (tmp_path / "scripts/start").write_text(
        '#!/bin/sh\n[ "$(cat /mounted /run/secrets/token)" = onetwo ] || exit 9\n'
        '[ "$(stat -c %u /mounted)" = 1000 ] && exec entrypoint /etc/kafka/server.properties\n'
    )
    (tmp_path / "scripts/start").chmod(0o755)
    (tmp_path / "token").write_text("two")
    (tmp_path / "file").write_text("one")
    shutil.chown(tmp_path / "file", 1000)
    document = yaml.safe_load((EXAMPLES / "compose.yaml").read_text())
    document["secrets"] = {"token": {"file": "./token"}}
    for service in document["services"].values():
        service.update(image=foreign_image, entrypoint=["/scripts/start"], secrets=["token"])
        service["volumes"] = ["./scripts:/scripts:ro", "./file:/mounted"]
    (tmp_path / "compose.yaml").write_text(yaml.safe_dump(document))

    done = host.run(
        *CLI,
        "run",
        "--compose",
        tmp_path / "compose.yaml",
        "--faults",
        "client_link",
        "--hold",
        "3s-4s",
        "--duration",
        "15s",
        "--seed",
        "1",
        "--store",
        tmp_path,
    )

    figures = verdict_of(done, tmp_path).adequacy["invariants-checked"]["figures"]
    assert figures["not_checked"]["unsafe-high-watermark"] == "the nodes ran without the sampler"


@pytest.mark.parametrize("has_bug", [True, False], ids=["auto_commit", "correct"])
def test_billing(host, tmp_path, has_bug):
    program = BILLING + " --auto-commit" * has_bug

    done = host.run(*CLI, "run", "--app", program, *TOPICS, *KILL, "--store", tmp_path)

    report = verdict_of(done, tmp_path, *["app-missing"] * has_bug)
    assert [case["state"] for case in report.app["cases"]] == ["failed" if has_bug else "passed"]
    assert_invariants_checked(report)


def test_a_connection_to_another_kafka_is_refused_or_the_run_says_that_it_is_not(host, tmp_path):
    """The setup command starts after another Kafka, and tries to write to it."""
    send = "import socket; socket.create_connection(('127.0.0.1', 9092)).sendall(b'record')"
    setup = f"{shlex.join([sys.executable, '-c', send])}; exit 7"
    with host.start(sys.executable, "-c", OTHER_KAFKA, stdin=PIPE, stdout=PIPE) as other:
        assert other.stdout.readline() == b"listening\n"
        done = host.run(
            *CLI,
            "run",
            *ONE_BROKER,
            "--app",
            BILLING,
            *TOPICS,
            "--app-setup",
            setup,
            *KILL,
            "--store",
            tmp_path,
        )
        received, _ = other.communicate()

    is_like_macos = host.kind == "desktop"
    assert done.returncode == 2, done.stderr
    assert ("Every command is not guarded" in done.stderr) == is_like_macos
    assert ("--app-setup tried to connect" in done.stderr) != is_like_macos
    assert received == (b"record" if is_like_macos else b"")


def test_the_filter_works_in_a_container_without_privileges(host):
    """A CI job runs the harness there, under the engine's default seccomp profile."""
    source = Path(connect_filter.__file__).read_text() + REFUSED_IN_A_CONTAINER

    printed = host.check(
        "docker",
        "run",
        "--rm",
        "--network=none",
        "--user=65534",
        "--cap-drop=ALL",
        "--entrypoint=python3",
        agent_image(),
        "-c",
        source,
    )

    assert printed.split() == [str(errno.EACCES), "127.0.0.1", "9092"]


def write_service(folder):
    """Write a repository with a service that is fed over HTTP, and return its scenario file."""
    shutil.copytree(HERE / "intake", folder / "intake")
    shutil.copytree(Path(find_spec("kafka").origin).parent, folder / "intake" / "kafka")
    (folder / "intake" / "Dockerfile").write_text(
        f'FROM {agent_image()}\nCOPY . /app\nENTRYPOINT ["python3", "/app/intake.py"]'
    )
    services = yaml.safe_load((EXAMPLES / "intake" / "compose.yaml").read_text())["services"]
    intake = {"build": "intake", "init": True, "depends_on": ["kafka"]}
    document = {"services": {"kafka": services["kafka"], "intake": intake}}
    scenario = {
        "compose": "compose.yaml",
        "app-service": "intake",
        "brokers": 3,
        "rate": 50,
        "app-feed": "http://intake:8000/payments",
        "app-output": "payments",
        "app-cases": "kill-before-produce",
        "app-stuck-after": "20s",
    }
    (folder / "compose.yaml").write_text(yaml.safe_dump(document))
    (folder / "scenario.yaml").write_text(yaml.safe_dump(scenario))
    return folder / "scenario.yaml"


def test_a_service_that_is_fed_over_http(host, tmp_path):
    done = host.run(*CLI, "run", write_service(tmp_path), "--seed", "1", "--store", tmp_path)

    report = verdict_of(done, tmp_path)
    assert [case["state"] for case in report.app["cases"]] == ["passed"]
    assert_invariants_checked(report)


def test_a_disk_fault(host, tmp_path):
    only_in(host, "podman")

    done = host.run(
        *CLI,
        "run",
        "--brokers",
        "3",
        "--faults",
        "disk_stall",
        "--hold",
        "3s-4s",
        "--duration",
        "15s",
        "--seed",
        "1",
        "--store",
        tmp_path,
    )

    assert [fault.proven for fault in verdict_of(done, tmp_path).faults][:1] == [True]


def test_the_java_client_is_built_without_a_shared_folder(host, tmp_path):
    only_in(host, "podman", "dind")
    build = "from harness.provision.java_client import *; print(java_command('4.4.0', say=print))"

    done = host.run(sys.executable, "-c", build, XDG_CACHE_HOME=str(tmp_path))

    assert list(tmp_path.glob("**/classes/KafkaChaosClient.class")), done.stderr


def test_clean_leaves_the_live_run_of_another_job(host):
    only_in(host, "socket", "dind")
    job = ("unshare", "--pid", "--fork", "--kill-child", "--mount-proc")
    hold = (
        "import sys, kafka_chaos as k\n"
        "with k.launch(k.ClusterSpec(brokers=1)): print('ready', flush=True); sys.stdin.read()"
    )
    clean_later = (
        "import datetime; from harness.cluster.docker import cleanup, other_jobs\n"
        "other_jobs.START_TIME = datetime.timedelta(0); cleanup.clean(everything=True, say=print)"
    )
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with host.start(*job, sys.executable, "-c", hold, **pipes) as other:
        assert "ready\n" in other.stdout
        before = labelled(host)

        assert "another machine or job" in host.check(sys.executable, "-c", clean_later)
        assert labelled(host) == before

        for process in psutil.Process(other.pid).children(recursive=True):
            process.kill()
    assert "another machine or job" in host.run(*CLI, "clean").stderr
    wait_until(
        lambda: host.check(sys.executable, "-c", clean_later) and not labelled(host),
        timeout_s=60,
        interval_s=1,
        what="the dead job's cluster to be removed",
    )


def test_the_script_of_the_ci_recipes(host, tmp_path):
    """The job has no network, so the wheel's dependencies are downloaded first."""
    only_in(host, "dind")
    wheels, pip = cache_folder() / "hosts-wheels", [sys.executable, "-m", "pip", "wheel", "--quiet"]
    constraints = CHECKOUT / "constraints.txt"
    subprocess.run([*pip, "-w", wheels, "-c", constraints, CHECKOUT], check=True)
    scenario = {
        "app": f"{BILLING} --auto-commit",
        "app-input": "orders",
        "app-output": "invoices",
        "app-cases": "kill-before-produce",
        "app-stuck-after": "20s",
    }
    (tmp_path / "chaos.yaml").write_text(yaml.safe_dump(scenario))

    done = host.run(
        EXAMPLES / "ci" / "run-scenario",
        max(wheels.glob("kafka_chaos-*.whl")),
        "chaos.yaml",
        cwd=tmp_path,
        PIP_NO_INDEX="1",
        PIP_FIND_LINKS=str(wheels),
        PIP_CONSTRAINT=str(constraints),
    )

    results = tmp_path / "kafka-chaos-results"
    assert done.returncode == 1, done.stderr
    assert JUnitXml.fromfile(str(results / "junit.xml")).failures
    assert "INVALID" in (results / "report.html").read_text()
    assert "INVALID" in (results / "summary.md").read_text()
