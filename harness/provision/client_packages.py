"""Download and cache other versions of client libraries.

Each folder holds one confluent-kafka wheel for one Python version. Client processes put the folder
first on their path to use its librdkafka; the harness keeps the installed version.
"""

import os
import shutil
import sys
from pathlib import Path

from harness.core.clients.library import ClientLibrary, ClientRuntime
from harness.core.errors import UsageError
from harness.core.support.progress import Say
from harness.host.cache import cache_folder
from harness.provision import python_packages
from harness.provision.adapter_builds import ensure_adapter, reject_unbuildable
from harness.provision.build_lock import build_lock
from harness.provision.images import reject_unknown_kafka
from harness.provision.java_client import java_command
from harness.provision.programs import run_logged, try_lookup

_PACKAGE = "confluent-kafka"
_INSTALL_S = 600


def package_folder(library: ClientLibrary) -> Path:
    name = f"{str(library).replace(':', '-')}-{sys.implementation.cache_tag}"
    return cache_folder() / "clients" / name


def reject_unknown_client(library: ClientLibrary, *, say: Say) -> None:
    """Raise UsageError, listing the available versions, if the library does not exist."""
    if library.adapter:
        reject_unbuildable(library, library.adapter, say=say)
        return
    if library.kind == "java":
        reject_unknown_kafka(library.version, say=say)
        return
    if library.kind == "command":
        if shutil.which(library.words[0]) is None:
            raise UsageError(
                f"The client command {library.command!r} cannot be started: there is no program "
                f"{library.words[0]}."
            )
        return
    if package_folder(library).is_dir():
        return
    versions = try_lookup(lambda: python_packages.published_versions(_PACKAGE, say), say)
    if versions and library.version not in versions:
        python = ".".join(map(str, sys.version_info[:2]))
        raise UsageError(
            f"The package index has no {_PACKAGE} {library.version} for Python {python}, so the "
            f"client {library} is not available. Available versions: {', '.join(versions)}."
        )


def ensure_client(library: ClientLibrary, *, say: Say) -> ClientRuntime:
    """Return what client processes need to run a library, downloading it if necessary."""
    if library.adapter:
        return ensure_adapter(library, library.adapter, say=say)
    match library.kind:
        case "java":
            return ClientRuntime(command=java_command(library.version, say=say))
        case "command":
            return ClientRuntime(command=_with_absolute_files(library.words))
        case _:
            return ClientRuntime(packages=ensure_client_package(library, say=say))


def ensure_client_package(library: ClientLibrary, *, say: Say) -> Path:
    folder = package_folder(library)
    if folder.is_dir():
        return folder
    reject_unknown_client(library, say=say)
    what = f"the client {library}"
    with build_lock(folder.name, what=what, limit_s=2 * _INSTALL_S):
        if folder.is_dir():
            return folder
        folder.parent.mkdir(exist_ok=True)
        draft = folder.with_name(folder.name + ".draft")
        # A killed process may have left a partial download.
        shutil.rmtree(draft, ignore_errors=True)
        run_logged(
            [
                *python_packages.pip("install"),
                "--no-deps",
                python_packages.WHEELS_ONLY,
                "--target",
                str(draft),
                f"{_PACKAGE}=={library.version}",
            ],
            log=cache_folder() / f"build-{folder.name}.log",
            timeout_s=_INSTALL_S,
            what=what,
            say=say,
        )
        draft.rename(folder)
    return folder


def _with_absolute_files(words: list[str]) -> tuple[str, ...]:
    """Resolve the files that a command names, because clients run in another folder."""
    return tuple(
        str(Path(word).absolute()) if (index or "/" in word) and os.path.isfile(word) else word
        for index, word in enumerate(words)
    )
