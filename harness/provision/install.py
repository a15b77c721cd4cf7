"""Install what a run needs, as root on Debian and Ubuntu. Elsewhere, errors explain how."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from harness.core.errors import EnvironmentBroken, WaitTimeout
from harness.core.support.progress import Say
from harness.core.wait import wait_until
from harness.host.cache import cache_folder
from harness.provision import apt, engine
from harness.provision.programs import last_error_line, run, run_checked, run_logged, tail

MIN_COMPOSE = (2, 23, 1)
"""The first release with inline `configs.content`, which compose/cluster.yaml.j2 uses."""

_ENGINE_S = 180
_PLUGIN_FOLDER = Path("/usr/local/lib/docker/cli-plugins")
_MIRROR_FORMAT = "$(LABEL)|$(COMPONENT)|$(REPO_URI)"


def provide_engine(*, say: Say) -> None:
    """Install and start the default Docker engine, unless the user has selected another one."""
    if selection := engine.other_engine():
        raise EnvironmentBroken(
            f"{selection} selects another Docker engine, so none is installed or started here: "
            "start that engine and run as the user who selected it, or select the default one."
        )
    if _is_podman():
        raise EnvironmentBroken(
            "`docker` is Podman, whose API is not served: `systemctl start podman.socket`, and set "
            "DOCKER_HOST=unix:///run/podman/podman.sock."
        )
    if shutil.which("dockerd") is None or shutil.which("docker") is None:
        apt.update_lists(say=say)
        apt.install(_missing_engine_packages(), say=say)
    _start_engine(say)


def _is_podman() -> bool:
    if shutil.which("docker") is None:
        return False
    # Under the name `docker`, Podman calls itself that, so the version does not show it.
    return "podman" in run(["docker", "--help"], timeout_s=engine.CALL_S).stdout.lower()


def _missing_engine_packages() -> list[str]:
    engine_packages = ["docker.io", "iptables"]
    # From Debian 13 on, docker.io holds the daemon only.
    if shutil.which("docker") is not None or apt.candidate_version("docker-cli") is None:
        return engine_packages
    return ["docker-cli"] if shutil.which("dockerd") else [*engine_packages, "docker-cli"]


def _start_engine(say: Say) -> None:
    if os.geteuid() != 0:
        raise EnvironmentBroken("Starting the Docker engine needs root: `systemctl start docker`.")
    log = cache_folder() / "dockerd.log"
    if Path("/run/systemd/system").is_dir():
        say("Starting the Docker engine with systemd.")
        run_checked(
            ["systemctl", "start", "docker"], timeout_s=_ENGINE_S, purpose="start the engine"
        )
    else:
        say(f"Starting the Docker engine directly, because systemd is not running; log: {log}")
        # If another dockerd is already starting, this one exits immediately.
        # Fully detached, because an inherited pipe would keep this process's caller waiting.
        with log.open("ab") as output:
            subprocess.Popen(
                ["dockerd"],  # noqa: S607  # found on PATH above
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
                cwd="/",
            )
    say(f"Waiting for the Docker engine (at most {_ENGINE_S} s).")
    try:
        wait_until(_engine_responds, timeout_s=_ENGINE_S, what="the Docker engine", interval_s=0.3)
    except WaitTimeout as error:
        log_tail = f"\n{tail(log)}" if log.exists() else ""
        raise EnvironmentBroken(f"The Docker engine did not come up: {error}{log_tail}") from error


def _engine_responds() -> bool:
    try:
        return run(["docker", "version"], timeout_s=20).returncode == 0
    except EnvironmentBroken:
        return False  # a starting engine may not respond in time


def provide_compose(*, say: Say) -> None:
    """Install Compose v2 as a plug-in of the Docker CLI.

    Ubuntu, Debian 13 and Docker's own repository have a package. Debian 12 has only version 1, so
    there the plug-in is extracted from Debian 13's package, without changing the package sources.
    """
    if not apt.may_install():
        raise EnvironmentBroken(
            'Installing Compose v2 needs root and apt: see "Install the Docker Compose plugin" '
            "in the Docker manual."
        )
    plugin = _PLUGIN_FOLDER / "docker-compose"
    if os.path.lexists(plugin):
        # The Docker CLI prefers this file to any packaged plug-in.
        raise EnvironmentBroken(f"{plugin} exists and is not overwritten: update or remove it.")
    apt.update_lists(say=say)
    for package in ("docker-compose-v2", "docker-compose-plugin", "docker-compose"):
        if (apt.candidate_version(package) or ()) >= MIN_COMPOSE:
            apt.install([package], say=say)
            return
    say(f"The Compose plug-in of Debian 13's docker-compose will be installed as {plugin}.")
    with tempfile.TemporaryDirectory(prefix="kafka-chaos-compose-") as folder:
        _unpack_compose(Path(folder), say)


def _debian_mirror() -> str:
    command = ["apt-get", "indextargets", "--format", _MIRROR_FORMAT, "Created-By: Packages"]
    for line in run(command, timeout_s=60).stdout.splitlines():
        label, component, uri = line.split("|", 2)
        if (label, component) == ("Debian", "main"):
            return uri
    raise EnvironmentBroken(
        "apt has no Debian mirror on this machine, so Compose v2 cannot be downloaded: see "
        '"Install the Docker Compose plugin" in the Docker manual, and run doctor again.'
    )


def _unpack_compose(folder: Path, say: Say) -> None:
    sources = folder / "trixie.list"
    sources.write_text(f"deb {_debian_mirror()} trixie main\n")
    (folder / "lists" / "partial").mkdir(parents=True)
    # apt downloads as an unprivileged user, which needs access to the folder.
    folder.chmod(0o755)
    isolation_options = [
        "-o",
        f"Dir::Etc::sourcelist={sources}",
        "-o",
        "Dir::Etc::sourceparts=-",
        "-o",
        f"Dir::State::lists={folder / 'lists'}",
        "-o",
        "APT::Get::List-Cleanup=0",
        "-o",
        "Dir::Cache::pkgcache=",
        "-o",
        "Dir::Cache::srcpkgcache=",
    ]
    run_logged(
        ["apt-get", *isolation_options, "update", "-q"],
        log=cache_folder() / "apt-trixie.log",
        timeout_s=apt.TIMEOUT_S,
        what="the list of Debian 13's packages",
        say=say,
    )
    say("Fetching docker-compose from Debian 13.")
    result = run(
        ["apt-get", *isolation_options, "download", "-q", "docker-compose"],
        timeout_s=apt.TIMEOUT_S,
        folder=folder,
    )
    package = next(folder.glob("docker-compose_*.deb"), None)
    if package is None:
        raise EnvironmentBroken(
            f"Could not fetch Debian 13's docker-compose: {last_error_line(result)}"
        )
    run_checked(
        ["dpkg-deb", "--extract", str(package), str(folder / "tree")],
        timeout_s=120,
        purpose="unpack docker-compose",
    )
    plugin = next((folder / "tree").rglob("cli-plugins/docker-compose"), None)
    if plugin is None:
        raise EnvironmentBroken("Debian 13's docker-compose no longer contains a CLI plug-in.")
    _PLUGIN_FOLDER.mkdir(parents=True, exist_ok=True)
    shutil.copy2(plugin, _PLUGIN_FOLDER / "docker-compose")


def provide_debootstrap(*, say: Say) -> None:
    """Install debootstrap, which builds the Debian base when no registry is reachable."""
    if shutil.which("debootstrap") is not None:
        raise EnvironmentBroken("debootstrap is already installed, so there is nothing to install.")
    apt.update_lists(say=say)
    apt.install(["debootstrap", "debian-archive-keyring"], say=say)


def provide_java(*, say: Say) -> None:
    """Install Java 17 if apt offers it, otherwise the distribution's default runtime."""
    java17 = "openjdk-17-jre-headless"
    apt.update_lists(say=say)
    apt.install([java17 if apt.candidate_version(java17) else "default-jre-headless"], say=say)
