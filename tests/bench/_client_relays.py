"""Build the programs of programs/relays with a release of their library, and cache them."""

import functools
import hashlib
import shutil
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from harness.core.errors import UsageError
from harness.host.cache import cache_folder
from harness.provision.adapter_builds import Step
from harness.provision.build_lock import build_lock
from harness.provision.java_client import java_command
from harness.provision.programs import run_logged
from kafka_chaos.cli.console import say
from tests.bench._client_bugs import ClientBug

_SOURCES = Path(__file__).with_name("programs") / "relays"
_BUILD_S = 900


def _build_python(bug: ClientBug, release: str, folder: Path, step: Step) -> None:
    python = sys.executable
    if bug.python:
        prefix = cache_folder() / "relays" / f"python-{bug.python}"
        python = str(prefix / "bin" / "python")
        if not (prefix / "bin" / "pip").is_file():
            packages = (f"python={bug.python}", "pip")
            step(["micromamba", "create", "-y", "-p", str(prefix), "-c", "conda-forge", *packages])
    step([python, "-m", "venv", str(folder / "venv")])
    pip = (str(folder / "venv" / "bin" / "python"), "-m", "pip")
    # Before 0.9, aiokafka imports kafka-python, whose later releases lack what it needs.
    others = ["kafka-python==2.0.2"] if bug.library == "aiokafka" else []
    step([*pip, "install", "--only-binary", ":all:", f"{bug.package}=={release}", *others])


def _build_go(bug: ClientBug, release: str, folder: Path, step: Step) -> None:
    # sarama's module had another path before 1.40.
    source = folder / "main.go"
    source.write_text(source.read_text().replace("github.com/IBM/sarama", bug.package))
    go = ("go", "-C", str(folder))
    step([*go, "mod", "init", "relay"])
    step([*go, "get", f"{bug.package}@v{release}"])
    step([*go, "build", "-mod=mod", "-buildvcs=false", "-o", "relay", "."])


def _build_node(bug: ClientBug, release: str, folder: Path, step: Step) -> None:
    flags = ("--ignore-scripts", "--no-audit", "--no-fund")
    step(["npm", "install", "--prefix", str(folder), *flags, f"{bug.package}@{release}"])


def _build_java(_: ClientBug, release: str, folder: Path, step: Step) -> None:
    # The jars are those of the Java adapter.
    adapter = java_command(release, say=say)
    jars = adapter[adapter.index("-cp") + 1].split(":")[-1]
    (folder / "libs").symlink_to(Path(jars).parent)
    step(["javac", "-proc:none", "-cp", jars, str(folder / "Relay.java")])


@dataclass(frozen=True, slots=True)
class _Relay:
    """`{}` in `command` is the folder of a build."""

    source: str
    build: Callable[[ClientBug, str, Path, Step], None]
    command: tuple[str, ...] = ("{}/relay",)


def _python_relay(source: str) -> _Relay:
    return _Relay(source, _build_python, ("{}/venv/bin/python", "{}/" + source))


_RELAYS: Mapping[str, _Relay] = {
    "librdkafka": _python_relay("with_librdkafka.py"),
    "kafka-python": _python_relay("with_kafka_python.py"),
    "aiokafka": _python_relay("with_aiokafka.py"),
    "kafkajs": _Relay("with_kafkajs.js", _build_node, ("node", "{}/with_kafkajs.js")),
    "java": _Relay(
        "Relay.java",
        _build_java,
        ("java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", "{}:{}/libs/*", "Relay"),
    ),
    **{name: _Relay(f"{name}/main.go", _build_go) for name in ("sarama", "franz-go", "kafka-go")},
}


def ensure_relay(bug: ClientBug, release: str) -> list[str]:
    """Return the command that starts a relay with that release, building it if necessary."""
    if bug.library not in _RELAYS:
        raise UsageError(f"{bug.id} needs a relay for {bug.library}: add one to {_SOURCES}.")
    relay = _RELAYS[bug.library]
    source = _SOURCES / relay.source
    name = f"{bug.library}-{release}-{hashlib.sha256(source.read_bytes()).hexdigest()[:12]}"
    folder, what = cache_folder() / "relays" / name, f"the relay with {bug.library} {release}"
    with build_lock(f"relay-{name}", what=what, limit_s=2 * _BUILD_S):
        if not (folder / "complete").is_file():
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir(parents=True)
            shutil.copy(source, folder)
            step = functools.partial(
                run_logged,
                log=cache_folder() / f"build-relay-{name}.log",
                timeout_s=_BUILD_S,
                what=what,
                say=say,
                environment={"GOWORK": "off"},
            )
            relay.build(bug, release, folder, step)
            (folder / "complete").touch()
    return [word.replace("{}", str(folder)) for word in relay.command]
