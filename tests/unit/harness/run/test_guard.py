"""Real commands under the real filter, against servers on the loopback."""

import os
import shlex
import socket
import socketserver
import ssl
import subprocess
import sys
import threading
from contextlib import ExitStack, closing, suppress
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest
from confluent_kafka import Producer

from harness.core.app.formats import AppSetup
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.processes import launchers
from harness.processes.command import ShellCommand
from harness.processes.connect_filter import Peer
from harness.processes.guarded import why_no_guard
from harness.run.app import guarding
from harness.run.guard.kafka_probe import Server, identify
from harness.run.guard.rules import ConnectionRules
from harness.run.guard.server import Guard
from harness.security.tls import serving_context
from workloads.app import App

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has the filter")

CHECKOUT = Path(__file__).resolve().parents[4]
SEND = """
import socket, sys
try:
    socket.create_connection((sys.argv[1], int(sys.argv[2]))).sendall(b"record")
    print("sent")
except OSError as error:
    print(type(error).__name__)
"""


def python(source, *arguments):
    return shlex.join([sys.executable, "-I", "-S", "-c", source, *map(str, arguments)])


class Guarded:
    def __init__(self, **rules):
        self.refusals = []
        rules = {"brokers": tuple, "advice": "KAFKA_BOOTSTRAP_SERVERS, or {address}.", **rules}
        self.guard = Guard(ConnectionRules(**rules), lambda error: self.refusals.append(str(error)))

    def output(self, text):
        command = ShellCommand(text, self.guard.variables, name="It", stdout=subprocess.PIPE)
        with closing(command), command.process.stdout as printed:
            return printed.read().decode().strip()


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def guarded(stack):
    def make(**rules):
        stack.callback((made := Guarded(**rules)).guard.close)
        return made

    return make


@pytest.fixture
def serve(stack):
    def start(handler, tls=None):
        server = stack.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler))
        server.daemon_threads, server.handle_error = True, lambda *_: None
        if tls:
            server.socket = tls.wrap_socket(
                server.socket, server_side=True, do_handshake_on_connect=False
            )
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(server.shutdown)
        return server.server_address

    return start


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setblocking(False)
        yield server


@pytest.fixture(scope="module")
def kafka():
    """The address of a broker of librdkafka's mock cluster, at a port that tells nothing."""
    owner = Producer({"test.mock.num.brokers": 1, "log_level": 0})
    (broker,) = owner.list_topics(timeout=10).brokers.values()
    yield "127.0.0.1", broker.port
    del owner


def was_connected(listener):
    with suppress(BlockingIOError), listener.accept()[0]:
        return True
    return False


class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall(self.request.recv(1000))


class Broker(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall((10).to_bytes(4) + self.request.recv(1000)[8:12] + bytes(6))


class Web(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass


def tls(*, wants_certificate=False, protocols=()):
    context, authority = serving_context({})
    if wants_certificate:
        context.load_verify_locations(cadata=authority)
        context.verify_mode = ssl.CERT_REQUIRED
    if protocols:
        context.set_alpn_protocols(protocols)
    return context


def test_this_machine_has_the_filter():
    assert why_no_guard() == ""


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "0.0.0.0", "::ffff:127.0.0.1"])  # noqa: S104 (nothing is bound)
def test_a_real_broker_gets_no_connection_under_any_of_its_names(guarded, listener, host):
    port = listener.getsockname()[1]
    run = guarded(real_brokers=lambda: [("localhost", port)])

    assert run.output(python(SEND, host, port)) == "ConnectionRefusedError"
    assert not was_connected(listener)
    assert "It tried to connect to a real broker" in run.refusals[0]
    assert run.refusals[0].endswith(f"or localhost:{port}.")


@pytest.mark.parametrize("form", ["({} &) | cat", "setsid {}", "env -i sh -c {!r}"])
def test_descendants_are_guarded_too(guarded, listener, form, tmp_path):
    (tmp_path / "send.py").write_text(SEND)
    host, port = listener.getsockname()
    run = guarded(real_brokers=lambda: [(host, port)])

    printed = run.output(form.format(f"{sys.executable} -S {tmp_path}/send.py {host} {port}"))

    assert printed == "ConnectionRefusedError"
    assert not was_connected(listener)


def test_fast_open_and_io_uring_are_no_way_round(guarded, listener):
    source = f"""
import ctypes, errno, socket
try:
    socket.socket().sendto(b"record", socket.MSG_FASTOPEN, {listener.getsockname()})
except OSError as error:
    print(error.errno == errno.EOPNOTSUPP)
libc = ctypes.CDLL(None, use_errno=True)
libc.syscall(425, 1, ctypes.create_string_buffer(120))
print(ctypes.get_errno() == errno.ENOSYS)
"""
    assert guarded().output(python(source)).split() == ["True", "True"]
    assert not was_connected(listener)


@pytest.mark.parametrize("rule", ["brokers", "permitted"])
def test_the_gateway_and_what_the_user_names_are_reached(guarded, kafka, rule):
    run = guarded(**{rule: lambda: [("localhost", kafka[1])]})

    assert run.output(python(SEND, *kafka)) == "sent"
    assert run.refusals == []
    assert run.guard.rules.connected == ({"It"} if rule == "brokers" else set())


def test_another_kafka_is_refused_at_any_port(guarded, kafka):
    run = guarded(permitted=lambda: [("localhost", 1)])

    assert run.output(python(SEND, *kafka)) == "ConnectionRefusedError"
    assert "another Kafka" in run.refusals[0]


def test_a_stage_may_not_use_the_entrance_of_another(guarded, kafka):
    run = guarded(brokers=lambda: [kafka], brokers_of={"It": tuple})

    assert run.output(python(SEND, *kafka)) == "ConnectionRefusedError"


def test_an_outside_registry_is_refused_but_another_web_server_is_not(guarded, serve):
    registry, other = serve(Web), serve(Web)
    run = guarded(registry=registry)

    assert run.output(python(SEND, *other)) == "sent"
    assert run.output(python(SEND, *registry)) == "ConnectionRefusedError"
    assert ["SCHEMA_REGISTRY_URL" in each for each in run.refusals] == [True]


def test_a_closed_port_stops_nothing_and_is_examined_once_it_opens(guarded):
    run = guarded()
    with socketserver.TCPServer(("127.0.0.1", 0), Broker, bind_and_activate=False) as server:
        server.server_bind()
        assert run.output(python(SEND, *server.server_address)) == "ConnectionRefusedError"
        assert run.refusals == []
        server.server_activate()
        threading.Thread(target=server.handle_request, daemon=True).start()
        assert run.output(python(SEND, *server.server_address)) == "ConnectionRefusedError"
    assert len(run.refusals) == 1


def test_looking_up_a_real_broker_is_no_connection(guarded):
    """To sort addresses, the resolver connects a UDP socket to each."""
    run = guarded(real_brokers=lambda: [("localhost", 9)])
    source = "import socket; socket.socket(type=socket.SOCK_DGRAM).connect(('127.0.0.1', 9))"

    assert run.output(python(source) + " && echo done") == "done"
    assert run.refusals == []


def test_a_commands_own_server_gets_only_its_own_connection(guarded):
    source = """
import socket
server = socket.create_server(("127.0.0.1", 0))
socket.create_connection(server.getsockname()).sendall(b"own")
print(server.accept()[0].recv(100).decode())
"""
    assert guarded().output(python(source)) == "own"


def test_after_the_run_nothing_new_is_reached(listener):
    run = Guarded(brokers=lambda: [listener.getsockname()])
    run.guard.close()

    assert run.output(python(SEND, *listener.getsockname())) == "ConnectionRefusedError"
    assert not was_connected(listener)


def test_a_script_that_uses_a_container_engine_needs_consent(guarded, tmp_path):
    def refuse(name, reason):
        raise UsageError(f"{name}: {reason}")

    source = "import socket; print(socket.socket(socket.AF_UNIX).connect_ex('{}.sock') == 0)"
    run = guarded(unguarded=refuse)
    with ExitStack() as servers:
        for name in ("docker", "postgres"):
            servers.enter_context(
                socket.create_server(f"{tmp_path}/{name}.sock", family=socket.AF_UNIX)
            )
        printed = [run.output(python(source.format(tmp_path / n))) for n in ("docker", "postgres")]

    assert printed == ["False", "True"]
    assert run.refusals == ["It: it uses a container engine"]
    with pytest.raises(UsageError, match="memory"):
        run.guard.rules.decide("It", Peer("unknown"))


@pytest.mark.parametrize(
    ("handler", "context", "expected"),
    [
        (Broker, None, Server.KAFKA),
        (Broker, {}, Server.KAFKA),
        (Broker, {"wants_certificate": True}, Server.LOCKED),
        (Echo, None, Server.OTHER),
        (Web, None, Server.OTHER),
        (Web, {}, Server.OTHER),
        (Web, {"wants_certificate": True, "protocols": ["h2"]}, Server.OTHER),
    ],
)
def test_a_server_is_identified_without_a_login(serve, handler, context, expected):
    assert identify(serve(handler, None if context is None else tls(**context))) == expected


OWN, USERS = ClusterSpec(), ClusterSpec(bootstrap="localhost:1")


def announced(cluster, **settings):
    said, app = [], App(**{"app": "./worker", "app_input": "a", "app_output": "b", **settings})
    guarding.announce_unguarded(
        app.application, app.app_setup_plan or AppSetup(), cluster, said.append
    )
    return said


@pytest.mark.parametrize(
    "settings",
    [
        {"app_dump": "docker exec db psql | sort"},
        {"app_setup": "cd db && (kubectl exec db -- migrate)"},
        {"app_feed": "sh -c 'ssh staging ./feed'"},
        {"app_setup": "set -e\n# don't ask\ncd db # first\nkubectl exec db -- migrate"},
        {"app_setup": "(cd db && make); sshpass -e ssh staging ./seed"},
        {"app_setup": "cat <<EOF | uv run oc exec -i db -- ./seed\nit's\nEOF"},
        {"app_dump": 'echo "$(kubectl exec db -- ./dump)"'},
        {"app": "mvnd exec:java"},
        {"app": "docker compose up -d db && ./worker"},
    ],
)
def test_a_launcher_is_announced_and_needs_consent_on_the_users_cluster(settings):
    assert ["is not guarded" in line for line in announced(OWN, **settings)] == [True]
    assert announced(USERS, **settings, app_unguarded=True) == announced(OWN, **settings)
    with pytest.raises(UsageError, match="--app-unguarded"):
        announced(USERS, **settings)


def test_ordinary_commands_and_the_runs_own_services_need_no_notice():
    assert announced(USERS, app_dump="psql -c 'select docker run' ssh") == []
    assert announced(USERS, app_setup="kubectl wait --for=condition=ready pod/db && psql") == []
    assert announced(ClusterSpec(compose="c.yaml"), app_dump="docker compose exec -T db x") == []


def test_a_machine_without_the_filter_needs_consent(monkeypatch):
    monkeypatch.setattr(guarding, "why_no_guard", lambda: "that needs Linux")

    assert len(announced(OWN, app_dump="./dump")) == 1
    with pytest.raises(UsageError, match=r"needs Linux.*--app-unguarded"):
        announced(USERS)


def test_a_command_that_gains_privileges_runs_without_the_filter(guarded, monkeypatch, tmp_path):
    (tmp_path / "sudo").write_text('#!/bin/sh\nexec "$@"\n')
    (tmp_path / "sudo").chmod(0o4755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    run, status = guarded(), "grep -c '^NoNewPrivs:.1' /proc/self/status"
    monkeypatch.setattr(launchers.os, "geteuid", lambda: 1000)

    assert (run.output(status), run.output(f"A=1 sudo {status}")) == ("1", "0")
    with pytest.raises(UsageError, match="`sudo` needs privileges"):
        announced(USERS, app_dump="sudo -u postgres psql")


def test_a_machine_like_macos_says_that_it_has_no_filter():
    source = "from harness.processes.guarded import why_no_guard; print(why_no_guard())"
    path = os.pathsep.join(map(str, (CHECKOUT / "tests/hosts/without_proc", CHECKOUT)))

    printed = subprocess.check_output([sys.executable, "-c", source], env={"PYTHONPATH": path})

    assert printed.startswith(b"that needs Linux")


def test_a_script_that_calls_ssh_needs_consent(guarded, serve, tmp_path):
    notices = []
    run = guarded(unguarded=lambda *notice: notices.append(notice))
    call = f"exec -a ssh bash -c 'echo >/dev/tcp/127.0.0.1/{serve(Web)[1]}; true'"
    (tmp_path / "seed").write_text(call)

    run.output(f"bash {tmp_path}/seed")

    assert notices == [("It", "`ssh` starts a process outside the run")]


def test_gradle_uses_no_daemon_and_keeps_the_users_options(guarded, monkeypatch):
    monkeypatch.setenv("GRADLE_OPTS", "-Xmx1g")

    assert guarded().output("echo $GRADLE_OPTS") == "-Xmx1g -Dorg.gradle.daemon=false"


@pytest.mark.parametrize(("consent", "code"), [((), 2), (("--app-unguarded",), 0)])
def test_validate_asks_for_the_same_consent_as_a_run(invoke, consent, code):
    flags = ("--bootstrap", "127.0.0.1:1", "--app", "x", "--app-input", "a", "--app-output", "b")

    result, _, error = invoke("validate", *flags, "--app-setup", "ssh db ./seed", *consent)

    assert (result, "--app-setup is not guarded" in error) == (code, True)
