"""Build and cache a Java client of any Kafka version that implements the client protocol.

The jars come from that version's broker image. The adapter is compiled against them in the fault
agent's image, which has a compiler.
"""

import shutil
from pathlib import Path

from harness.core.support.progress import Say
from harness.host.cache import cache_folder
from harness.host.java import find_java
from harness.provision.build_lock import build_lock
from harness.provision.image_jars import copy_files, created_container
from harness.provision.images import compose_folder, ensure_agent_image, ensure_broker_image
from harness.provision.programs import run_logged

_LIMIT_S = 600.0
_CLASS = "KafkaChaosClient"
_FLAGS = (
    # Enough for all in-flight records (workloads.clients.foreign_client) in base64, plus the
    # producer's buffer.
    "-Xmx256m",
    # Otherwise only one thread would die, and the client would stop responding.
    "-XX:+ExitOnOutOfMemoryError",
    # Thread dumps and crash reports belong in the client's log. Stdout carries the protocol.
    "-XX:+DisplayVMOutputToStderr",
    "-XX:+ErrorFileToStderr",
    # Older JVMs lack the previous flag.
    "-XX:+IgnoreUnrecognizedVMOptions",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-Xshare:auto",
)


def java_command(version: str, *, say: Say) -> tuple[str, ...]:
    """Return the command that starts a Java client, building the client if necessary."""
    sources = sorted((compose_folder() / "clients" / "java").glob("*.java"))
    folder = cache_folder() / "clients" / f"java-{version}"
    if not _is_built(folder, sources):
        image = ensure_broker_image(version, say=say)
        agent = ensure_agent_image(say=say)
        with build_lock(folder.name, what=f"the client java:{version}", limit_s=2 * _LIMIT_S):
            if not _is_built(folder, sources):
                _build(folder, sources, image=image, compiler=agent, say=say)
    classpath = f"{folder / 'classes'}:{folder / 'libs'}/*"
    return (str(find_java().program), *_FLAGS, "-cp", classpath, _CLASS)


def _is_built(folder: Path, sources: list[Path]) -> bool:
    copies = ((folder / source.name, source) for source in sources)
    return all(
        copy.is_file() and copy.read_bytes() == source.read_bytes() for copy, source in copies
    )


def _build(folder: Path, sources: list[Path], *, image: str, compiler: str, say: Say) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    (folder / "classes").mkdir(parents=True)
    with created_container(image) as container:
        copy_files(f"{container}:/opt/kafka/libs", folder / "libs")
    for source in sources:
        shutil.copy(source, folder / "classes")
    javac = (
        *("--release", "8", "-Xlint:none", "-cp", "/made/libs/*", "-d", "/made/classes"),
        *(f"/made/classes/{source.name}" for source in sources),
    )
    with created_container("--entrypoint", "javac", compiler, *javac) as container:
        copy_files(folder, f"{container}:/made")
        run_logged(
            ["docker", "start", "--attach", container],
            log=cache_folder() / f"build-{folder.name}.log",
            timeout_s=_LIMIT_S,
            what=f"the client {folder.name}",
            say=say,
        )
        copy_files(f"{container}:/made/classes", folder / "classes")
    # Copying the sources last marks the build as complete.
    for source in sources:
        shutil.copy(source, folder)
