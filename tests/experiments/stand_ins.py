"""Files that suffice to plan a run. A row's `prepare` replaces them with real ones."""

import io
import tarfile
import zipfile

from harness.core.version import DEFAULT_KAFKA
from tests.class_files import class_file


def patch_stand_in(name: str = "Changed") -> bytes:
    """Return a jar with one class of this name."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as jar:
        jar.writestr(zipfile.ZipInfo(f"kafka/{name}.class"), class_file(f"kafka/{name}"))
    return content.getvalue()


def tarball_stand_in() -> bytes:
    """Return a tarball whose jars have the names of the default release's."""
    content, jar = io.BytesIO(), patch_stand_in()
    names = (
        f"kafka_2.13-{DEFAULT_KAFKA}.jar",
        f"kafka-clients-{DEFAULT_KAFKA}.jar",
        "scala-library-2.13.16.jar",
        "log4j-slf4j-impl-2.jar",
    )
    with tarfile.open(fileobj=content, mode="w:gz") as archive:
        for name in names:
            member = tarfile.TarInfo(f"kafka/libs/{name}")
            member.size = len(jar)
            archive.addfile(member, io.BytesIO(jar))
    return content.getvalue()
