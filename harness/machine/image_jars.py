"""Copy Kafka's jars out of a broker image."""

import tempfile
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.machine.programs import run_checked

_CLI_S = 60
_COPY_S = 600


@contextmanager
def jars_of(image: str) -> Iterator[Path]:
    """Yield a temporary folder with the jars on the class path of an image's brokers."""
    with tempfile.TemporaryDirectory(prefix="kafka-chaos-jars-") as folder:
        container = run_checked(
            ["docker", "create", image], timeout_s=_CLI_S, purpose=f"open the image {image}"
        )
        try:
            run_checked(
                ["docker", "cp", f"{container}:/opt/kafka/libs/.", folder],
                timeout_s=_COPY_S,
                purpose=f"copy the jars from the image {image}",
            )
        finally:
            run_checked(
                ["docker", "rm", "-v", container], timeout_s=_CLI_S, purpose="remove a container"
            )
        yield Path(folder)


def files_in_jars(image: str) -> set[str]:
    """Return the paths of all entries in an image's jars."""
    names: set[str] = set()
    with jars_of(image) as folder:
        for path in folder.glob("*.jar"):
            with zipfile.ZipFile(path) as jar:
                names.update(jar.namelist())
    return names
