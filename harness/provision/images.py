"""Build the Docker images on demand.

Each image is tagged with a hash of its recipe, a folder in `compose/`, so it is rebuilt only when
the recipe changes. If no registry is reachable, the Debian base is built with debootstrap.
"""

import functools
import hashlib
import os
import re
import shutil
import ssl
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path

import docker.errors

from harness.core.errors import EnvironmentBroken, UsageError
from harness.core.support.progress import Say
from harness.core.version import DEFAULT_KAFKA, numbers
from harness.host.cache import cache_folder
from harness.host.owner import owner
from harness.provision.build_lock import build_lock
from harness.provision.engine import CALL_S, ENGINE_ERRORS, connect
from harness.provision.message_definitions import JARS, definitions_file
from harness.provision.programs import last_error_line, run, run_checked, run_logged, try_lookup

_BASE_SOURCE = "docker.io/library/debian:bookworm-slim"
_BASE_RECIPE = "debian bookworm minbase 1"
_PACKAGES = {
    "JAVA": "openjdk-17-jre-headless",
    "TOOLS": "openjdk-17-jdk-headless maven python3 iptables iproute2 libfaketime",
}
"""The images on which the recipes build, by build argument. Each extends the one before."""
_GATEWAY = Path(__file__).resolve().parents[1] / "gateway"
"""The agent's image has a copy of this package."""
_GROUP = "org.apache.kafka"
_OLDEST_KAFKA = (0, 10, 2)
# Every release since 0.10.2 was published for at least one of these Scala versions.
_BROKERS = ("kafka_2.12", "kafka_2.13")
_TOOLS = "kafka-tools-api"
_FIRST_TOOLS_API = (3, 5)

_PULL_S = 900
_DEBOOTSTRAP_S = 1800
_BUILD_S = 1800
_LOCK_S = 2 * _BUILD_S
_LIST_S = 90


def compose_folder() -> Path:
    """Return `compose/` in the checkout, or its copy in the installed wheel."""
    package = Path(__file__).resolve().parents[1]
    for folder in (package.parent / "compose", package / "_compose"):
        if (folder / "broker" / "Dockerfile").is_file():
            return folder
    raise EnvironmentBroken(
        f"The image recipes are missing from {package}: install kafka-chaos again, or run it from "
        "its checkout."
    )


def base_image() -> str:
    return f"kafka-chaos/base:{_short_hash([_BASE_RECIPE.encode()])}"


@functools.cache
def agent_image() -> str:
    hashes = (recipe_hash("agent"), hash_folder(_GATEWAY), *JARS.values())
    parts = [*(text.encode() for text in hashes), _supervisor().read_bytes()]
    return f"kafka-chaos/agent:{_short_hash(parts)}"


def _supervisor() -> Path:
    """The agent's image has a copy for the nodes of a user's Compose file."""
    return compose_folder() / "broker" / "supervisor"


def broker_image(kafka: str) -> str:
    return f"kafka-chaos/broker:{kafka}-{recipe_hash('broker')}"


@functools.cache
def recipe_hash(recipe: str) -> str:
    """Return the hash of a folder in `compose/`, ignoring `*.md` files."""
    return hash_folder(compose_folder() / recipe)


def hash_folder(folder: Path) -> str:
    """Return 12 hex digits of the names and contents of a recipe's files.

    File modes are not hashed: a wheel does not preserve them, and `copy_recipe` sets them.
    """
    parts = [text.encode() for text in (_BASE_RECIPE, *_PACKAGES.values())]
    for path in sorted(folder.rglob("*")):
        if path.is_file() and _is_recipe_file(path):
            parts += [path.relative_to(folder).as_posix().encode(), path.read_bytes()]
    return _short_hash(parts)


def copy_recipe(folder: Path, context: Path) -> None:
    """Copy a recipe into a build context. Only files that begin with `#!` become executable."""
    ignore = shutil.ignore_patterns("__pycache__", "*.md")
    shutil.copytree(folder, context, ignore=ignore, copy_function=shutil.copyfile)
    for path in context.rglob("*"):
        is_program = path.is_dir() or path.read_bytes().startswith(b"#!")
        path.chmod(0o755 if is_program else 0o644)


def image_exists(tag: str) -> bool:
    try:
        with closing(connect()) as engine:
            engine.images.get(tag)
    except docker.errors.NotFound:
        return False
    except ENGINE_ERRORS as error:
        raise EnvironmentBroken(f"The Docker engine cannot look up {tag}: {error}") from error
    return True


def ensure_base_image(*, say: Say) -> str:
    """Return the tag of the Debian base, pulling or bootstrapping the image if necessary."""
    tag = base_image()
    if image_exists(tag):
        return tag
    with build_lock("base", what="the base image", limit_s=_LOCK_S):
        if image_exists(tag):
            return tag
        if _try_pull_base(say):
            run_checked(
                ["docker", "tag", _BASE_SOURCE, tag], timeout_s=CALL_S, purpose=f"tag {tag}"
            )
        else:
            _debootstrap(tag, say)
    return tag


def ensure_package_images(*, say: Say) -> dict[str, str]:
    """Return the tags of the images with Debian's packages, by build argument."""
    tags, below = {}, ensure_base_image(say=say)
    for name, packages in _PACKAGES.items():
        tag = f"kafka-chaos/{name.lower()}:{recipe_hash('packages')}"
        arguments = {"BASE": below, "PACKAGES": packages}
        tags[name] = below = ensure_image(
            tag, "packages", arguments, f"the {name.lower()} image", say
        )
    return tags


def ensure_agent_image(*, say: Say) -> str:
    def add_files(context: Path) -> None:
        copy_recipe(_GATEWAY, context / "gateway")
        Path(shutil.copyfile(definitions_file(), context / "kafka-messages.json")).chmod(0o644)
        Path(shutil.copyfile(_supervisor(), context / "supervisor")).chmod(0o755)

    return ensure_image(agent_image(), "agent", {}, "the fault-agent image", say, add_files)


def ensure_broker_image(kafka: str, *, say: Say) -> str:
    """Return the tag of a Kafka version's broker image, building the image if necessary."""
    reject_unknown_kafka(kafka, say=say)
    arguments = {"KAFKA_VERSION": kafka}
    what = f"the broker image of Kafka {kafka}"
    return ensure_image(broker_image(kafka), "broker", arguments, what, say)


def reject_unknown_kafka(kafka: str, *, say: Say) -> None:
    """Raise UsageError, listing the available versions, if the image cannot be built."""
    if not re.fullmatch(r"\d+(\.\d+){1,3}", kafka):
        raise UsageError(
            f"{kafka!r} is not a Kafka version: write it in full, as in {DEFAULT_KAFKA}."
        )
    if kafka == DEFAULT_KAFKA or image_exists(broker_image(kafka)):
        return
    versions = try_lookup(lambda: kafka_versions(say), say)
    if versions and kafka not in versions:
        raise UsageError(
            f"Maven has no supported Kafka {kafka}. Available versions: {', '.join(versions)}."
        )


@functools.cache
def kafka_versions(say: Say) -> list[str]:
    """Return the supported Kafka versions on Maven Central, oldest first."""
    tag = f"kafka-chaos/maven:{recipe_hash('maven')}"
    ensure_image(tag, "maven", {}, "the Maven image, which lists Kafka's versions", say)
    artifacts = (*_BROKERS, _TOOLS)
    say(f"Querying Maven for the versions of Kafka (at most {_LIST_S} s).")
    lines = run_checked(
        [
            "docker",
            "run",
            "--rm",
            "--network",
            "host",
            "--label",
            "kafka-chaos=1",
            "--label",
            f"kafka-chaos.owner={owner()}",
            tag,
            *(f"{_GROUP}:{artifact}" for artifact in artifacts),
        ],
        timeout_s=_LIST_S,
        purpose="query Maven for the versions of Kafka; check the network and its proxy",
    ).splitlines()
    published: dict[str, list[str]] = {artifact: [] for artifact in artifacts}
    for line in lines:
        artifact, _, version = line.partition(" ")
        if re.fullmatch(r"[\d.]+", version):
            published[artifact].append(version)
    brokers = {version for artifact in _BROKERS for version in published[artifact]}
    return usable_versions(sorted(brokers), published[_TOOLS])


def usable_versions(published: Sequence[str], with_tools: Sequence[str]) -> list[str]:
    """Return the versions since 0.10.2, oldest first; since 3.5, only those with complete tools."""
    return [
        version
        for version in sorted(published, key=numbers)
        if numbers(version) >= _OLDEST_KAFKA
        and (numbers(version) < _FIRST_TOOLS_API or version in with_tools)
    ]


@functools.cache
def _try_pull_base(say: Say) -> bool:
    # Cached, because a pull that failed once would fail again.
    say(f"Pulling {_BASE_SOURCE} (at most {_PULL_S} s) …")
    started = time.monotonic()
    try:
        result = _docker(["pull", "--quiet", _BASE_SOURCE], timeout_s=_PULL_S)
    except EnvironmentBroken as error:
        reason = str(error)
    else:
        if result.returncode == 0:
            return True
        reason = last_error_line(result)
    say(f"The pull failed after {time.monotonic() - started:.0f} s: {reason}")
    return False


def _debootstrap(tag: str, say: Say) -> None:
    if shutil.which("debootstrap") is None:
        raise EnvironmentBroken(
            f"{_BASE_SOURCE} could not be pulled, and debootstrap is not installed: "
            "apt-get install debootstrap, or give the engine a registry."
        )
    if os.geteuid() != 0:
        raise EnvironmentBroken(
            f"{_BASE_SOURCE} could not be pulled, and building it with debootstrap needs root: run "
            "`kafka-chaos doctor --fix` as root once, or give the engine a registry."
        )
    log = cache_folder() / "build-base.log"
    # /tmp may be mounted with nodev or noexec.
    with tempfile.TemporaryDirectory(prefix="kafka-chaos-base-", dir="/var/tmp") as root:
        run_logged(
            ["debootstrap", "--variant=minbase", "bookworm", root],
            log=log,
            timeout_s=_DEBOOTSTRAP_S,
            what="the Debian base (debootstrap)",
            say=say,
        )
        archive = Path(root).with_suffix(".tar")
        try:
            run_checked(
                [
                    "tar",
                    "--create",
                    "--file",
                    str(archive),
                    "--directory",
                    root,
                    "--exclude=./dev/*",
                    "--exclude=./proc/*",
                    "--exclude=./sys/*",
                    "--exclude=./var/cache/apt/*",
                    "--exclude=./var/lib/apt/lists/*",
                    "--exclude=./usr/share/doc/*",
                    "--exclude=./usr/share/man/*",
                    "--exclude=./usr/share/locale/*",
                    ".",
                ],
                timeout_s=_DEBOOTSTRAP_S,
                purpose="pack the Debian base",
            )
            run_checked(
                [
                    "docker",
                    "import",
                    "--change",
                    "LABEL kafka-chaos=1",
                    "--change",
                    'CMD ["bash"]',
                    str(archive),
                    tag,
                ],
                timeout_s=_DEBOOTSTRAP_S,
                purpose="import the Debian base",
            )
        finally:
            archive.unlink(missing_ok=True)


def ensure_image(
    tag: str,
    recipe: str,
    arguments: dict[str, str],
    what: str,
    say: Say,
    add_files: Callable[[Path], None] = lambda _: None,
) -> str:
    """Build a recipe unless `tag` exists. `add_files` completes the build context."""
    if image_exists(tag):
        return tag
    bases = {} if recipe == "packages" else ensure_package_images(say=say)
    log = cache_folder() / f"build-{tag.rpartition('/')[2].replace(':', '-')}.log"
    with (
        build_lock(recipe, what=f"the {recipe} image", limit_s=_LOCK_S),
        tempfile.TemporaryDirectory(prefix="kafka-chaos-build-") as folder,
    ):
        if image_exists(tag):
            return tag
        context = Path(folder) / "context"
        copy_recipe(compose_folder() / recipe, context)
        add_files(context)
        _write_certificates(context / "certificates")
        command = ["docker", "build", "--network", "host", "--tag", tag, "--label", "kafka-chaos=1"]
        # The classic builder would keep the container of a failed step.
        command.append("--force-rm")
        for name, value in (bases | arguments).items():
            command += ["--build-arg", f"{name}={value}"]
        for name in ("http_proxy", "https_proxy", "no_proxy"):
            if value := os.environ.get(name) or os.environ.get(name.upper(), ""):
                command += ["--build-arg", f"{name}={value}"]
        run_logged(
            [*command, str(context)],
            log=log,
            timeout_s=_BUILD_S,
            what=what,
            say=say,
            environment=builder_environment(),
        )
    return tag


def _write_certificates(folder: Path) -> None:
    """Write the host's trusted CA certificates as files for `update-ca-certificates`."""
    folder.mkdir()
    # Some builders cannot copy an empty folder.
    (folder / "README").write_text("The authorities that the building machine trusts.\n")
    bundle = ssl.get_default_verify_paths().cafile or "/etc/ssl/certs/ca-certificates.crt"
    try:
        text = Path(bundle).read_text(encoding="utf-8")
    except OSError:
        return
    blocks = re.findall(r"-+BEGIN CERTIFICATE-+.*?-+END CERTIFICATE-+\n?", text, re.DOTALL)
    for block in set(blocks):
        name = hashlib.sha256(block.encode()).hexdigest()[:16]
        (folder / f"{name}.crt").write_text(block)


def builder_environment() -> dict[str, str]:
    """Choose the classic builder where the CLI lacks the plug-in that BuildKit needs."""
    if _docker(["buildx", "version"]).returncode == 0:
        return {}
    return {"DOCKER_BUILDKIT": "0"}


def _is_recipe_file(path: Path) -> bool:
    return path.suffix != ".md" and "__pycache__" not in path.parts


def _short_hash(parts: Sequence[bytes]) -> str:
    digest = hashlib.sha256()
    for part in parts:
        digest.update(len(part).to_bytes(8, "big") + part)
    return digest.hexdigest()[:12]


def _docker(
    arguments: Sequence[str], *, timeout_s: float = CALL_S
) -> subprocess.CompletedProcess[str]:
    return run(["docker", *arguments], timeout_s=timeout_s)
