"""`doctor --fix` against fake programs: it removes nothing and installs no second engine."""

import json
import os
import pwd
from types import SimpleNamespace

import docker.errors
import pytest

from harness.core.errors import EnvironmentBroken
from harness.provision import engine, install
from harness.provision.doctor import checks, examine

REPLACES_DOCKER_CE = """\
The following packages will be REMOVED:
  docker-ce-cli
Remv docker-ce-cli [5:27.3.1-1~debian.12~bookworm]
Inst docker.io (20.10.24+dfsg1-1+deb12u1+b6 Debian:12.15/oldstable [amd64])
"""
INSTALLS_JAVA = """\
Inst libc6 [2.36-9] (2.36-9+deb12u10 Debian:12.15/oldstable [amd64])
Inst java-common (0.74 Debian:12.15/oldstable [all])
Inst openjdk-17-jre-headless (17.0.15+6-1~deb12u1 Debian:12.15/oldstable [amd64])
Conf java-common (0.74 Debian:12.15/oldstable [all])
"""
APT_GET = """
case "$*" in
  *--simulate*) printf '%s' "$SIMULATION" ;;
  *" install "*) echo "install $*" >> "$EVENTS" ;;
esac
"""
# Like the real one, it translates its output and prints nothing for an unknown package.
APT_CACHE = """
for entry in $OFFERED; do
  [ "${entry%%=*}" = "$2" ] || continue
  if [ "$LC_ALL" = C ]; then label=Candidate; else label=Installationskandidat; fi
  printf '%s:\\n  %s: %s\\n' "$2" "$label" "${entry#*=}"
done
"""
NO_DAEMON = "echo 'Cannot connect to the Docker daemon. Is the docker daemon running?' >&2; exit 1"
DENIED = "echo 'dial unix /var/run/docker.sock: connect: permission denied' >&2; exit 1"


class Machine:
    """A PATH that holds only fake programs, and a log of messages and installations."""

    def __init__(self, folder):
        self.folder = folder
        self.log = folder / "events"
        self.log.touch()

    def program(self, name, script):
        path = self.folder / "bin" / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def say(self, message):
        with self.log.open("a") as file:
            file.write(f"{message}\n")

    @property
    def installed(self):
        lines = self.log.read_text().splitlines()
        return [word for line in lines if line.startswith("install ") for word in line.split()]

    def doctor(self, name, *, fix=True):
        (check,) = (check for check in checks() if check.name == name)
        return examine([check], fix=fix, say=self.say)[0]


@pytest.fixture
def machine(tmp_path, monkeypatch):
    fake = Machine(tmp_path)
    fake.program("apt-get", APT_GET)
    fake.program("apt-cache", APT_CACHE)
    fake.program("systemctl", "exit 1")
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG", "SUDO_USER", "JAVA_HOME"):
        monkeypatch.delenv(name, raising=False)
    for name, value in {
        "PATH": tmp_path / "bin",
        "HOME": tmp_path,
        "XDG_CACHE_HOME": tmp_path / "cache",
        "EVENTS": fake.log,
        "LC_ALL": "de_DE.UTF-8",
        "OFFERED": "",
        "SIMULATION": "",
    }.items():
        monkeypatch.setenv(name, str(value))
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(install, "_PLUGIN_FOLDER", tmp_path / "plugins")
    monkeypatch.setattr("harness.host.java._USUAL_PLACES", ())
    return fake


def select_context(home, name):
    (home / ".docker").mkdir(parents=True)
    (home / ".docker" / "config.json").write_text(json.dumps({"currentContext": name}))


def test_an_installation_that_would_remove_a_package_is_refused(machine, monkeypatch):
    monkeypatch.setenv("SIMULATION", REPLACES_DOCKER_CE)
    machine.program("docker", NO_DAEMON)

    finding = machine.doctor("Docker engine")

    assert "would remove docker-ce-cli" in finding.detail
    assert machine.installed == []


def test_all_packages_are_printed_first_and_apt_may_remove_none(machine, monkeypatch):
    monkeypatch.setenv("SIMULATION", INSTALLS_JAVA)

    machine.doctor("Java")

    before, _, after = machine.log.read_text().partition("\ninstall ")
    assert "apt will install java-common, openjdk-17-jre-headless and upgrade libc6." in before
    assert "--no-remove" in after


def test_nothing_is_installed_if_the_simulation_fails(machine):
    machine.program("apt-get", f'case "$*" in *--simulate*) exit 100 ;; esac\n{APT_GET}')

    assert "exit code 100" in machine.doctor("Java").detail
    assert machine.installed == []


@pytest.mark.parametrize(
    ("variable", "value"), [("DOCKER_HOST", "tcp://127.0.0.1:1"), ("DOCKER_CONTEXT", "staging")]
)
def test_no_engine_is_installed_while_a_variable_selects_one(machine, monkeypatch, variable, value):
    monkeypatch.setenv(variable, value)

    assert value in machine.doctor("Docker engine").detail
    assert machine.installed == []


def test_no_engine_is_installed_while_a_context_selects_one(machine):
    select_context(machine.folder, "desktop-linux")

    assert "desktop-linux" in machine.doctor("Docker engine").detail
    assert machine.installed == []


def test_under_sudo_the_context_of_the_calling_user_counts(machine, monkeypatch):
    home = machine.folder / "ada"
    select_context(home, "colima")
    monkeypatch.setenv("SUDO_USER", "ada")
    monkeypatch.setattr(pwd, "getpwnam", lambda _: SimpleNamespace(pw_dir=str(home)))

    assert "colima" in machine.doctor("Docker engine").detail
    assert machine.installed == []


@pytest.mark.parametrize(
    ("offered", "programs", "expected"),
    [
        ("", [], {"docker.io"}),
        ("docker-cli=(none)", [], {"docker.io"}),
        ("docker-cli=26.1.5+dfsg1-9", [], {"docker.io", "docker-cli"}),
        ("docker-cli=26.1.5+dfsg1-9", ["dockerd"], {"docker-cli"}),
    ],
    ids=["debian-12", "ubuntu", "debian-13", "debian-13-without-cli"],
)
def test_the_cli_is_installed_where_it_is_a_separate_package(
    machine, monkeypatch, offered, programs, expected
):
    select_context(machine.folder, "default")
    monkeypatch.setenv("OFFERED", offered)
    monkeypatch.setattr(install, "_start_engine", lambda _: None)
    for name in programs:
        machine.program(name, "exit 1")

    machine.doctor("Docker engine")

    assert {word for word in machine.installed if word.startswith("docker")} == expected


def test_packages_are_found_in_any_locale(machine, monkeypatch):
    monkeypatch.setenv("OFFERED", "openjdk-17-jre-headless=17.0.15+6-1")

    machine.doctor("Java")

    assert "openjdk-17-jre-headless" in machine.installed


@pytest.mark.parametrize(
    ("version", "ok"),
    [("1.29.2", False), ("2.23.0", False), ("v2.23.1", True), ("2.26.1-4", True), ("5.0.0", True)],
)
def test_compose_must_support_inline_configs(machine, version, ok):
    machine.program("docker", f"echo {version}")

    finding = machine.doctor("Compose v2", fix=False)

    assert finding.ok == ok
    assert ok or "2.23.1" in finding.detail


@pytest.mark.parametrize("status", [0, 1])
def test_a_compose_without_a_version_number_is_tried(machine, status):
    machine.program("docker", f'case "$*" in *config*) exit {status} ;; esac; echo dev')

    assert machine.doctor("Compose v2", fix=False).ok == (status == 0)


def test_docker_is_not_installed_beside_podmans_command(machine):
    machine.program("docker", f'[ "$1" != --help ] || echo podman.sock; {NO_DAEMON}')

    assert "systemctl start podman.socket" in machine.doctor("Docker engine").detail
    assert machine.installed == []


@pytest.mark.parametrize(
    ("offered", "expected"),
    [
        ("docker-compose-v2=2.20.2+ds1-0 docker-compose-plugin=2.29.7-1", "docker-compose-plugin"),
        ("docker-compose=1:2.26.1-4", "docker-compose"),
    ],
)
def test_only_a_compose_package_that_is_new_enough_is_installed(
    machine, monkeypatch, offered, expected
):
    monkeypatch.setenv("OFFERED", offered)

    machine.doctor("Compose v2")

    assert [word for word in machine.installed if word.startswith("docker")] == [expected]


def test_a_manually_installed_compose_plugin_is_not_overwritten(machine):
    plugin = machine.folder / "plugins" / "docker-compose"
    plugin.parent.mkdir()
    plugin.write_text("the user's")

    assert str(plugin) in machine.doctor("Compose v2").detail
    assert plugin.read_text() == "the user's"


@pytest.mark.parametrize("fix", [False, True])
def test_a_user_outside_the_docker_group_is_advised_to_join_it(machine, monkeypatch, fix):
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    machine.program("docker", DENIED)

    finding = machine.doctor("Docker engine", fix=fix)

    assert "usermod --append --groups docker" in finding.line()
    assert "install" not in finding.line()


def test_a_run_outside_the_docker_group_gives_the_same_advice(monkeypatch):
    def denied(**_):
        cause = "('Connection aborted.', PermissionError(13, 'Permission denied'))"
        raise docker.errors.DockerException(f"Error while fetching server API version: {cause}")

    monkeypatch.setattr(docker, "from_env", denied)

    with pytest.raises(EnvironmentBroken, match="usermod --append --groups docker") as raised:
        engine.connect()
    assert "install" not in str(raised.value)
