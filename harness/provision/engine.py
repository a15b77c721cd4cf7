"""Connecting to the Docker engine, and finding out which engine the user selected."""

import os
import pwd
import re
from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import docker
import docker.errors
import requests

from harness.core.errors import EnvironmentBroken
from harness.core.support.input_limits import decode_json

ENGINE_ERRORS = (docker.errors.DockerException, requests.exceptions.RequestException)
"""What the Docker SDK raises when a request fails or the engine is unreachable."""
CALL_S = 180
"""The limit of a request or command that takes a second, unless the machine is overloaded."""

_ANY_VERSION = "1.41"
# "Permission denied" alone would also match a rejected ssh login.
_DENIED = re.compile(r"connect: permission denied|permission denied while trying|PermissionError")


class AccessDenied(EnvironmentBroken):
    """The engine's socket exists, but this user may not open it."""

    remedy = "`sudo usermod --append --groups docker $USER`, then log in again"


def reject_denied_access(message: str) -> None:
    """Raise AccessDenied if an error of the Docker CLI or SDK reports a forbidden socket."""
    if _DENIED.search(message):
        raise AccessDenied(
            f"This user may not open the Docker engine's socket: run {AccessDenied.remedy}."
        )


def other_engine() -> str | None:
    """Return the setting that selects an engine other than the default one, or None."""
    if host := os.environ.get("DOCKER_HOST"):
        return f"DOCKER_HOST={host}"
    if context := os.environ.get("DOCKER_CONTEXT"):
        return None if context == "default" else f"DOCKER_CONTEXT={context}"
    folders = [Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker")]
    # sudo changes HOME, which hides the calling user's context from the Docker CLI.
    if user := os.environ.get("SUDO_USER"):
        with suppress(KeyError):
            folders.append(Path(pwd.getpwnam(user).pw_dir) / ".docker")
    for config in (folder / "config.json" for folder in folders):
        with suppress(OSError, ValueError, AttributeError):
            context = decode_json(config.read_bytes()).get("currentContext")
            if context and context != "default":
                return f"The context {context} in {config}"
    return None


def exec_command(container: str, *, stdin: bool = False) -> list[str]:
    """Return the start of a command that runs a program in a container."""
    return ["docker", "exec", *["--interactive"] * stdin, container]


def connect(*, timeout_s: int = CALL_S) -> docker.DockerClient:
    """Connect to the engine that `DOCKER_HOST` or the Docker context selects."""
    try:
        # With a version, the client sends nothing before it is configured.
        with closing(_client(_ANY_VERSION, timeout_s)) as first:
            return _client(first.version(api_version=False)["ApiVersion"], timeout_s)
    except ENGINE_ERRORS as error:
        reject_denied_access(str(error))
        raise EnvironmentBroken(
            f"The Docker engine is not responding ({error}): `kafka-chaos doctor --fix` "
            "installs or starts it."
        ) from error


def _client(version: str, timeout_s: int) -> docker.DockerClient:
    client = docker.from_env(version=version, timeout=timeout_s)
    # Otherwise REQUESTS_CA_BUNDLE would replace the authority in DOCKER_CERT_PATH.
    client.api.trust_env = False
    return client


@dataclass(frozen=True, slots=True, kw_only=True)
class EngineInfo:
    """`product` is the engine's name, and `system` that of the machine on which it runs."""

    id: str
    product: str
    version: str
    api: str
    system: str
    is_rootless: bool

    def __str__(self) -> str:
        rootless = ", rootless" * self.is_rootless
        return f"{self.product} {self.version}, API {self.api}{rootless}, on {self.system}"


def is_podman(version: Mapping[str, Any]) -> bool:
    """`version` is the engine's response to the request of that name."""
    return any("Podman" in part["Name"] for part in version.get("Components") or ())


def engine_info() -> EngineInfo:
    """Ask the engine what it is, or raise EnvironmentBroken."""
    try:
        with closing(connect()) as client:
            version, info = client.version(), client.info()
    except ENGINE_ERRORS as error:
        raise EnvironmentBroken(f"Could not get the engine's version: {error}") from error
    return EngineInfo(
        # Podman's id is new in every response.
        id=info["Name"] if is_podman(version) else info["ID"],
        product="Podman" if is_podman(version) else "Docker",
        version=version["Version"],
        api=version["ApiVersion"],
        system=f"{info['OperatingSystem']} ({info['Architecture']})",
        is_rootless="name=rootless" in (info.get("SecurityOptions") or ()),
    )
