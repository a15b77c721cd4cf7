"""Build and cache the built-in adapters, each with a release or a checkout of its library."""

import functools
import hashlib
import json
import shutil
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from harness.core.clients.adapters import Adapter
from harness.core.clients.library import ClientLibrary, ClientRuntime
from harness.core.errors import EnvironmentBroken, UsageError
from harness.core.support.progress import Say
from harness.host.cache import cache_folder
from harness.provision import python_packages
from harness.provision.build_lock import build_lock
from harness.provision.programs import run_checked, run_logged, try_lookup

_ROOT = Path(__file__).resolve().parents[2]
_SOURCES = _ROOT / "workloads" / "clients" / "adapters"
_INDEX_S, _BUILD_S = 120, 900
_LISTED_VERSIONS = 12
_MODULES = {"kafka-python": "kafka_python", "aiokafka": "aio_kafka"}
_EXTRAS = {"kafka-python": "[crc32c,lz4,snappy,zstd]", "aiokafka": "[lz4,snappy,zstd]"}
_PROGRAMS = {
    "go": (("go",), "Go 1.26 or later"),
    "node": (("node", "npm"), "Node.js 20 or later with npm"),
}
_NOT_SOURCE = (".git", "node_modules", "__pycache__", ".venv", ".tox", "build")
"""Top-level or nested folders of a checkout that a build does not need."""

Step = Callable[[Sequence[str]], None]


def adapter_folder(library: ClientLibrary, adapter: Adapter) -> Path:
    """Return the cache folder of a build. Its name changes with any file that went into it."""
    release = library.version or f"checkout-{_digest(Path(library.checkout))}"
    # The Python adapters run from the harness's own package.
    build = {
        "python": lambda: sys.implementation.cache_tag,
        "go": lambda: _digest(_SOURCES / "go"),
        "node": lambda: _digest(_SOURCES / "kafkajs"),
    }[adapter.toolchain]()
    return cache_folder() / "clients" / f"{adapter.name}-{release}-{build}"


def _digest(folder: Path) -> str:
    digest = hashlib.sha256()
    for file in _files(folder):
        digest.update(f"{file.relative_to(folder)}\0".encode())
        digest.update(hashlib.sha256(file.read_bytes()).digest())
    return digest.hexdigest()[:12]


def _files(folder: Path) -> Iterator[Path]:
    for entry in sorted(folder.iterdir()):
        if entry.name in _NOT_SOURCE:
            continue
        if entry.is_file():
            yield entry
        elif entry.is_dir() and not entry.is_symlink():
            yield from _files(entry)


def reject_unbuildable(library: ClientLibrary, adapter: Adapter, *, say: Say) -> None:
    """Raise UsageError for an unknown release, and EnvironmentBroken for a missing toolchain."""
    library.check_checkout()
    is_built = adapter_folder(library, adapter).is_dir()
    programs, toolchain = _PROGRAMS.get(adapter.toolchain, ((), ""))
    for program in programs:
        if (program == "node" or not is_built) and shutil.which(program) is None:
            raise EnvironmentBroken(
                f"The client {adapter.name} needs the program {program}: install {toolchain}, "
                "and put it on the PATH."
            )
    if is_built or library.checkout:
        return
    versions = try_lookup(lambda: _published_versions(adapter.toolchain, adapter.package, say), say)
    if versions and library.version not in versions:
        raise UsageError(
            f"There is no release {library.version} of {adapter.package}. The latest are "
            f"{', '.join(versions[:_LISTED_VERSIONS])}."
        )


@functools.cache
def _published_versions(toolchain: str, package: str, say: Say) -> tuple[str, ...]:
    """Return a package's releases, newest first."""
    if toolchain == "python":
        return python_packages.published_versions(package, say)
    say(f"Querying the registry for the versions of {package} (at most {_INDEX_S} s).")
    purpose = f"list the versions of {package}; check the network and its proxy"
    if toolchain == "go":
        # Outside any module, whose go.work or vendor folder could interfere.
        command = ["go", "list", "-C", str(cache_folder()), "-m", "-versions", package]
        listed = run_checked(command, timeout_s=_INDEX_S, purpose=purpose).split()[1:]
    else:
        command = ["npm", "view", package, "versions", "--json"]
        listed = json.loads(run_checked(command, timeout_s=_INDEX_S, purpose=purpose))
    return tuple(each.removeprefix("v") for each in reversed(listed) if "-" not in each)


def ensure_adapter(library: ClientLibrary, adapter: Adapter, *, say: Say) -> ClientRuntime:
    """Return how to start an adapter, building it if necessary."""
    reject_unbuildable(library, adapter, say=say)
    folder = adapter_folder(library, adapter)
    if not folder.is_dir():
        with build_lock(folder.name, what=f"the client {library}", limit_s=2 * _BUILD_S):
            if not folder.is_dir():
                _build(library, adapter, folder, say)
    checkout = _digest(Path(library.checkout)) if library.checkout else ""
    return ClientRuntime(command=adapter_command(adapter, folder), checkout=checkout)


def adapter_command(adapter: Adapter, folder: Path) -> tuple[str, ...]:
    """Return the command that starts the adapter that was built in a folder."""
    match adapter.toolchain:
        case "python":
            module = f"workloads.clients.adapters.{_MODULES[adapter.name]}"
            path = f"PYTHONPATH={folder / 'packages'}:{_ROOT}"
            return ("env", path, sys.executable, "-P", "-m", module)
        case "go":
            return (str(folder / "adapter"),)
        case "node":
            return ("node", str(folder / "main.js"))


def _build(library: ClientLibrary, adapter: Adapter, folder: Path, say: Say) -> None:
    draft = folder.with_name(f"{folder.name}.draft")
    # A killed process may have left a partial build.
    shutil.rmtree(draft, ignore_errors=True)
    draft.mkdir(parents=True)
    checkout = None
    if library.checkout:
        # Builders write into the source folder, so they get a copy.
        checkout = draft / "checkout"
        for file in _files(Path(library.checkout)):
            copy = checkout / file.relative_to(library.checkout)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(file, copy)
    step = functools.partial(
        run_logged,
        log=cache_folder() / f"build-{folder.name}.log",
        timeout_s=_BUILD_S,
        what=f"the client {library}",
        say=say,
        environment={"GOWORK": "off"},
    )
    build = {"python": _build_python, "go": _build_go, "node": _build_node}[adapter.toolchain]
    build(adapter, checkout or library.version, draft, step)
    draft.rename(folder)


def _build_python(adapter: Adapter, source: Path | str, draft: Path, step: Step) -> None:
    extras = _EXTRAS[adapter.name]
    wanted = f"{source}{extras}"
    if isinstance(source, str):
        wanted = f"{adapter.package}{extras}=={source}"
    step([*python_packages.pip("install"), "--target", str(draft / "packages"), wanted])


def _build_go(adapter: Adapter, source: Path | str, draft: Path, step: Step) -> None:
    module = draft / "module"
    shutil.copytree(_SOURCES / "go", module, copy_function=shutil.copyfile)
    go = ["go", "-C", str(module)]
    if isinstance(source, Path):
        step([*go, "mod", "edit", f"-replace={adapter.package}=../{source.name}"])
    elif source != adapter.version:
        step([*go, "get", f"{adapter.package}@v{source}"])
    build = [*go, "build", "-mod=mod", "-buildvcs=false", "-o", str(draft / "adapter")]
    with suppress(EnvironmentBroken):
        step([*build, f"./cmd/{adapter.name}"])
        return
    # An older library lacks the calls for its newest assignor.
    step([*build, "-tags=fewer_assignors", f"./cmd/{adapter.name}"])


def _build_node(adapter: Adapter, source: Path | str, draft: Path, step: Step) -> None:
    for file in _files(_SOURCES / "kafkajs"):
        shutil.copyfile(file, draft / file.name)
    wanted = str(source) if isinstance(source, Path) else f"{adapter.package}@{source}"
    flags = ("--ignore-scripts", "--install-links", "--no-audit", "--no-fund")
    step(["npm", "install", "--prefix", str(draft), *flags, wanted])
