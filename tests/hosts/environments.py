"""The five kinds of engine that users have, each in namespaces of its own.

The user's machine has only a loopback, and cannot see this machine's engine. Everything that it
starts ends with it. The engine runs inside it, in the root of `tests.hosts.system`.
"""

import json
import os
import shlex
import subprocess
import sys
import tempfile
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

import psutil

from harness.core.wait import wait_until
from tests.hosts.system import STEP_S, ensure_system

HERE = Path(__file__).resolve().parent
CHECKOUT = HERE.parents[1]
KINDS = ("local", "podman", "desktop", "socket", "dind")
OWN_CLOCK = ("unshare", "--time", "--monotonic", "86400", "--boottime", "86400", "--fork")

_CGROUP = "kafka-chaos-hosts"
_NAMESPACES = ("unshare", "--mount", "--pid", "--fork", "--kill-child")
_USER_ADDRESS, _ENGINE_ADDRESS = "192.0.2.1", "192.0.2.2"
_PLUGINS = "root/usr/libexec/docker/cli-plugins"
_PODMAN = """
[containers]
default_ulimits = ["nofile=1024:4096", "nproc=4096:4096"]
[engine]
cgroup_manager = "cgroupfs"
runtime = "runc"
events_logger = "file"
"""


@dataclass(frozen=True)
class Host:
    """`prefix` and `variables` run a command on the user's machine."""

    kind: str
    prefix: tuple[str, ...]
    variables: dict[str, str]

    def start(self, *words, cwd=CHECKOUT, variables=(), **options):
        enter, *rest = self.prefix
        command = [enter, f"--wdns={cwd}", *rest, *map(str, words)]
        return subprocess.Popen(command, env=self.variables | dict(variables), **options)

    def run(self, *words, cwd=CHECKOUT, **variables):
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        with self.start(*words, cwd=cwd, variables=variables, **pipes) as process:
            output, errors = process.communicate(timeout=STEP_S)
        return subprocess.CompletedProcess(words, process.returncode, output, errors)

    def check(self, *words):
        done = self.run(*words)
        assert done.returncode == 0, done.stderr
        return done.stdout


@contextmanager
def running_host(kind, images, folder):
    """Start an engine with copies of this machine's `images`. Its logs are in `folder`."""
    system, (sockets, tools) = ensure_system(), (folder / "sockets", folder / "bin")
    for each in (sockets, tools):
        each.mkdir()
    inherited = {name: value for name, value in os.environ.items() if "DOCKER" not in name}
    variables = inherited | {
        "CI": "1",
        "PATH": f"{tools}:{os.environ['PATH']}",
        "DOCKER_CONFIG": str(folder / "cli"),
        "DOCKER_HOST": f"unix://{sockets}/engine.sock",
    }
    with _user_machine() as pid, (folder / "engine.log").open("w") as log:
        host = Host(kind, ("nsenter", f"--target={pid}", "--mount", "--net", "--pid"), variables)
        is_local = kind in ("local", "podman")
        shared = (CHECKOUT, tempfile.gettempdir()) if is_local else ()
        daemon = _podman(system, sockets) if kind == "podman" else _docker(kind, sockets)
        engine = host.start(
            *_NAMESPACES,
            *["--net"] * (not is_local),
            HERE / "enter-root",
            system / "root",
            *shared,
            sockets,
            "--",
            *daemon,
            stdout=log,
            stderr=log,
        )
        helpers = []
        try:
            first = _first_process(engine)
            _write_cli(kind, system, folder, _inner_pid(first))
            if kind == "dind":
                host = _over_tls(host, _inner_pid(first), sockets)
            wait_until(
                lambda: host.run("docker", "version").returncode == 0 and _is_served(sockets, kind),
                timeout_s=120,
                interval_s=0.5,
                what=f"the engine; see {log.name}",
            )
            _load(host, images, folder)
            if kind == "desktop":
                network = f"/proc/{_inner_pid(first)}/ns/net"
                forwarder = (sys.executable, HERE / "port_forwarder.py", network)
                helpers.append(host.start(*forwarder, stderr=log))
                as_on_macos = {"PYTHONPATH": str(HERE / "without_proc")}
                host = Host(kind, (*host.prefix, *OWN_CLOCK), host.variables | as_on_macos)
            yield host
        finally:
            _stop(engine, *helpers)
    groups = (Path("/sys/fs/cgroup").glob(f"{above}{_CGROUP}/**") for above in ("", "*/"))
    for group in sorted((each for own in groups for each in own), reverse=True):
        with suppress(OSError):
            group.rmdir()


@contextmanager
def _user_machine():
    # bash reaps the orphans while it waits for its input to end.
    script = "ip link set lo up && mount -t tmpfs tmpfs /run && echo ready && cat; true"
    command = [*_NAMESPACES, "--net", "--mount-proc", "bash", "-c", script]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as machine:
        assert machine.stdout.readline() == b"ready\n"
        yield psutil.Process(machine.pid).children()[0].pid


def _docker(kind, sockets):
    # The defaults of Engine 29.
    settings = {"features": {"containerd-snapshotter": True}, "cgroup-parent": f"/{_CGROUP}"}
    (sockets / "daemon.json").write_text(json.dumps(settings))
    listener = [f"--host=unix://{sockets}/engine.sock"]
    if kind == "dind":
        _write_certificates(sockets)
        listener = [
            "--host=tcp://0.0.0.0:2376",
            "--tlsverify",
            f"--tlscacert={sockets}/ca.pem",
            f"--tlscert={sockets}/cert.pem",
            f"--tlskey={sockets}/key.pem",
        ]
    return [
        "prlimit",
        "--nofile=1024:",
        "env",
        "DOCKER_MIN_API_VERSION=1.44",
        "dockerd",
        f"--config-file={sockets}/daemon.json",
        *listener,
    ]


def _podman(system, sockets):
    (system / "root/etc/containers/containers.conf").write_text(_PODMAN)
    return ["podman", "system", "service", "--time=0", f"unix://{sockets}/engine.sock"]


def _is_served(sockets, kind):
    return kind == "dind" or (sockets / "engine.sock").exists()


def _write_cli(kind, system, folder, engine_pid):
    """Podman brings its own command. Docker Desktop has Debian's, and the others the newest."""
    if kind == "podman":
        enter = f'nsenter --target={engine_pid} --mount --pid --wdns="$PWD"'
        (folder / "bin/docker").write_text(f'#!/bin/sh\nexec {enter} /usr/bin/podman "$@"\n')
        (folder / "bin/docker").chmod(0o755)
        return
    is_newest = kind != "desktop"
    cli = system / ("conda/bin/docker" if is_newest else "root/usr/bin/docker")
    compose = next((system / ("conda" if is_newest else _PLUGINS)).glob("**/docker-compose"))
    (plugins := folder / "cli/cli-plugins").mkdir(parents=True)
    (folder / "bin/docker").symlink_to(cli)
    (plugins / "docker-compose").symlink_to(compose)
    (plugins / "docker-buildx").symlink_to(system / _PLUGINS / "docker-buildx")


def _write_certificates(folder):
    """One throwaway certificate serves both the engine and its client."""
    new = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2"]
    for arguments in (
        "-subj /CN=ca -keyout ca-key.pem -out ca.pem -addext keyUsage=keyCertSign",
        "-subj /CN=docker -keyout key.pem -out cert.pem -CA ca.pem -CAkey ca-key.pem "
        f"-addext subjectAltName=IP:{_ENGINE_ADDRESS} -addext basicConstraints=CA:FALSE",
    ):
        subprocess.run([*new, *shlex.split(arguments)], cwd=folder, check=True, capture_output=True)


def _over_tls(host, engine_pid, certificates):
    host.check("ip", "link", "add", "user", "type", "veth", "peer", "engine", "netns", engine_pid)
    inside = ("nsenter", f"--target={engine_pid}", "--net")
    for prefix, name, address in (((), "user", _USER_ADDRESS), (inside, "engine", _ENGINE_ADDRESS)):
        host.check(*prefix, "ip", "address", "add", f"{address}/30", "dev", name)
        host.check(*prefix, "ip", "link", "set", name, "up")
    variables = {
        "DOCKER_HOST": f"tcp://{_ENGINE_ADDRESS}:2376",
        "DOCKER_TLS_VERIFY": "1",
        "DOCKER_CERT_PATH": str(certificates),
        # As in an image that trusts a company's proxy.
        "REQUESTS_CA_BUNDLE": "/etc/ssl/certs/ca-certificates.crt",
    }
    return replace(host, variables=host.variables | variables)


def _first_process(engine):
    def found():
        assert engine.poll() is None, "the engine has exited"
        own = psutil.Process(engine.pid).children(recursive=True)
        return next((each for each in own if each.name() == "docker-init"), None)

    return wait_until(found, timeout_s=60, what="the engine's first process")


def _inner_pid(process):
    """Return its pid on the user's machine."""
    status = Path(f"/proc/{process.pid}/status").read_text()
    return int(status.partition("NSpid:")[2].partition("\n")[0].split()[-2])


def _load(host, images, folder):
    missing = [each for each in images if host.run("docker", "image", "inspect", each).returncode]
    if missing:
        with subprocess.Popen(["docker", "save", *missing], stdout=subprocess.PIPE) as saving:
            with (folder / "load.log").open("w") as log:
                loading = host.start("docker", "load", stdin=saving.stdout, stdout=log, stderr=log)
            assert loading.wait(STEP_S) == 0, log.name


def _stop(engine, *helpers):
    """The engine gets time to stop its containers and to save its state."""
    with suppress(psutil.Error, AssertionError):
        _first_process(engine).terminate()
    with suppress(subprocess.TimeoutExpired):
        engine.wait(60)
    for process in (engine, *helpers):
        process.kill()
        process.wait()
