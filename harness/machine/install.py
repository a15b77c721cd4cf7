"""Installing what a run needs: as root on Debian and Ubuntu; elsewhere errors say how."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from harness.core.cache import cache_folder
from harness.core.errors import EnvironmentBroken, WaitTimeout
from harness.core.progress import Say
from harness.core.wait import wait_until
from harness.machine import apt, engine
from harness.machine.programs import last_words, run, run_checked, run_logged, tail

MIN_COMPOSE = (2, 23, 1)
"""The first release with inline `configs.content`, which compose/cluster.yaml.j2 uses."""

_ENGINE_S = 60
_PLUGIN_FOLDER = Path("/usr/local/lib/docker/cli-plugins")
_MIRROR_QUESTION = "$(LABEL)|$(COMPONENT)|$(REPO_URI)"


def provide_engine(*, say: Say) -> None:
    """Install the Docker engine if there is none, start it, and wait until it responds.

    Raises:
        EnvironmentBroken: `DOCKER_HOST` or a Docker context selects another engine, installing
            would remove a package, or the engine did not start.
    """
    if selection := engine.other_engine():
        raise EnvironmentBroken(
            f"{selection} selects another Docker engine, so none is installed or started here: "
            "start that engine and run as the user who selected it, or select the default one."
        )
    if shutil.which("dockerd") is None or shutil.which("docker") is None:
        apt.update_lists(say=say)
        apt.install(_missing_engine_packages(), say=say)
    _start_engine(say)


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
        say(f"Starting the Docker engine: no init system does it here; log: {log}")
        # If another one is just coming up, this one ends at once.
        # Detached in every way: a pipe that it held open would keep the caller of ours waiting.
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
        wait_until(_engine_answers, timeout_s=_ENGINE_S, what="the Docker engine", interval_s=0.3)
    except WaitTimeout as error:
        words = f"\n{tail(log)}" if log.exists() else ""
        raise EnvironmentBroken(f"The Docker engine did not come up: {error}{words}") from error


def _engine_answers() -> bool:
    try:
        return run(["docker", "version"], timeout_s=20).returncode == 0
    except EnvironmentBroken:
        return False  # an engine that is coming up may hold a question for a while


def provide_compose(*, say: Say) -> None:
    """Install Compose v2 as a plug-in of the Docker CLI.

    Ubuntu, Debian 13 and Docker's own repository have a package. Debian 12 has only version 1, so
    there the plug-in is extracted from Debian 13's package, without changing the package sources.

    Raises:
        EnvironmentBroken: we may not, or none of the ways worked.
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
    """Return where this machine's apt gets Debian itself from.

    Raises:
        EnvironmentBroken: nowhere: it is another distribution, or has no sources.
    """
    asked = ["apt-get", "indextargets", "--format", _MIRROR_QUESTION, "Created-By: Packages"]
    for line in run(asked, timeout_s=60).stdout.splitlines():
        label, component, uri = line.split("|", 2)
        if (label, component) == ("Debian", "main"):
            return uri
    raise EnvironmentBroken(
        "This machine's apt knows no Debian mirror, so Compose v2 cannot be had from there: see "
        'the Docker manual, "Install the Docker Compose plugin", and run doctor again.'
    )


def _unpack_compose(folder: Path, say: Say) -> None:
    sources = folder / "trixie.list"
    sources.write_text(f"deb {_debian_mirror()} trixie main\n")
    (folder / "lists" / "partial").mkdir(parents=True)
    # apt fetches as a user of its own where it can; it has to get into the folder.
    folder.chmod(0o755)
    apart = [
        "-o", f"Dir::Etc::sourcelist={sources}", "-o", "Dir::Etc::sourceparts=-",
        "-o", f"Dir::State::lists={folder / 'lists'}", "-o", "APT::Get::List-Cleanup=0",
        "-o", "Dir::Cache::pkgcache=", "-o", "Dir::Cache::srcpkgcache=",
    ]  # fmt: skip
    run_logged(
        ["apt-get", *apart, "update", "-q"],
        log=cache_folder() / "apt-trixie.log",
        timeout_s=apt.TIMEOUT_S,
        what="the list of Debian 13's packages",
        say=say,
    )
    say("Fetching docker-compose from Debian 13.")
    done = run(
        ["apt-get", *apart, "download", "-q", "docker-compose"],
        timeout_s=apt.TIMEOUT_S,
        folder=folder,
    )
    package = next(folder.glob("docker-compose_*.deb"), None)
    if package is None:
        raise EnvironmentBroken(f"Could not fetch Debian 13's docker-compose: {last_words(done)}")
    run_checked(
        ["dpkg-deb", "--extract", str(package), str(folder / "tree")],
        timeout_s=120,
        purpose="unpack docker-compose",
    )
    found = next((folder / "tree").rglob("cli-plugins/docker-compose"), None)
    if found is None:
        raise EnvironmentBroken("Debian 13's docker-compose holds no CLI plug-in any more.")
    _PLUGIN_FOLDER.mkdir(parents=True, exist_ok=True)
    shutil.copy2(found, _PLUGIN_FOLDER / "docker-compose")


def provide_debootstrap(*, say: Say) -> None:
    """Install what makes a Debian base where no registry answers.

    Raises:
        EnvironmentBroken: it is there already, or cannot be installed.
    """
    if shutil.which("debootstrap") is not None:
        raise EnvironmentBroken("debootstrap is there, so nothing could be installed to help.")
    apt.update_lists(say=say)
    apt.install(["debootstrap", "debian-archive-keyring"], say=say)


def provide_java(*, say: Say) -> None:
    """Install a Java runtime that Spark takes: 17 where there is one, else the release's own."""
    java17 = "openjdk-17-jre-headless"
    apt.update_lists(say=say)
    apt.install([java17 if apt.candidate_version(java17) else "default-jre-headless"], say=say)
