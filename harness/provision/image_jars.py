"""Copy Kafka's jars out of a broker image."""

import tempfile
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.host.owner import owner
from harness.provision.engine import CALL_S
from harness.provision.programs import run_checked

_COPY_S = 600


@contextmanager
def created_container(*arguments: str) -> Iterator[str]:
    """Yield the id of a container from the arguments of `docker create`, and then remove it."""
    labels = ("--label", f"kafka-chaos.owner={owner()}")
    container = run_checked(
        ["docker", "create", *labels, *arguments], timeout_s=CALL_S, purpose="create a container"
    )
    try:
        yield container
    finally:
        command = ["docker", "rm", "--force", "--volumes", container]
        run_checked(command, timeout_s=CALL_S, purpose="remove a container")


def copy_files(source: str | Path, target: str | Path) -> None:
    """Copy the content of a folder to or from `CONTAINER:PATH`."""
    command = ["docker", "cp", f"{source}/.", str(target)]
    run_checked(command, timeout_s=_COPY_S, purpose=f"copy {source} to {target}")


@contextmanager
def jars_of(image: str) -> Iterator[Path]:
    """Yield a temporary folder with the jars on the class path of an image's brokers."""
    with tempfile.TemporaryDirectory(prefix="kafka-chaos-jars-") as folder:
        with created_container(image) as container:
            copy_files(f"{container}:/opt/kafka/libs", folder)
        yield Path(folder)


def files_in_jars(image: str) -> set[str]:
    """Return the paths of all entries in an image's jars."""
    names: set[str] = set()
    with jars_of(image) as folder:
        for path in folder.glob("*.jar"):
            with zipfile.ZipFile(path) as jar:
                names.update(jar.namelist())
    return names
