"""Build a jar for --kafka-patch from files of Javassist edits.

    python -m tests.patches.build EDITS.toml [EDITS.toml …] --output fix.jar

The same edits always give the same bytes. Every changed class has passed JVM verification.
"""

import argparse
import hashlib
import io
import shutil
import sys
import tempfile
import zipfile
from collections.abc import Sequence
from dataclasses import astuple
from pathlib import Path

from harness.core.errors import EnvironmentBroken, KafkaChaosError, UsageError
from harness.provision.image_jars import jars_of
from harness.provision.images import ensure_agent_image, ensure_broker_image
from harness.provision.programs import run
from kafka_chaos.cli.console import say
from tests.patches.edits import Edit, read_edits

_PROGRAM = Path(__file__).with_name("ApplyEdits.java")
_REJECTED = 2
_LIMIT_S = 300


def digest(kafka: str, edits: Sequence[Edit]) -> str:
    """Return 8 hex digits that change with the release or an edit."""
    return hashlib.sha256(f"{kafka}\0{_encoded(edits)}".encode()).hexdigest()[:8]


def _encoded(edits: Sequence[Edit]) -> str:
    return "".join(f"{value}\0" for edit in edits for value in astuple(edit))


def build_patch(kafka: str, edits: Sequence[Edit], target: Path) -> None:
    """Write the jar. Raises UsageError if an edit does not match, compile or verify.

    Javassist is among the release's jars, and the fault agent's image has a Java compiler.
    """
    broker, compiler = ensure_broker_image(kafka, say=say), ensure_agent_image(say=say)
    with jars_of(broker) as jars, tempfile.TemporaryDirectory(prefix="kafka-chaos-") as folder:
        javassist = next(jars.glob("javassist-*.jar"), None)
        if javassist is None:
            raise UsageError(f"Kafka {kafka} has no Javassist among its jars: compile the patch.")
        work = Path(folder)
        (work / "edits").write_text(_encoded(edits), encoding="utf-8")
        shutil.copy(_PROGRAM, work)
        owner = work.stat()
        result = run(
            [
                "docker",
                "run",
                "--rm",
                "--network",
                "none",
                "--label",
                "kafka-chaos=1",
                "--user",
                f"{owner.st_uid}:{owner.st_gid}",
                "--volume",
                f"{jars}:/libs:ro",
                "--volume",
                f"{work}:/work",
                "--entrypoint",
                "nice",
                compiler,
                "java",
                "-XX:TieredStopAtLevel=1",
                "-XX:+UseSerialGC",
                "-Xverify:all",
                "-cp",
                f"/libs/{javassist.name}",
                f"/work/{_PROGRAM.name}",
                "/libs",
                "/work",
            ],
            timeout_s=_LIMIT_S,
        )
        if result.returncode == _REJECTED:
            raise UsageError(f"Cannot patch Kafka {kafka}. {result.stderr.strip()}")
        if result.returncode != 0:
            raise EnvironmentBroken(f"Could not apply the edits: {result.stderr.strip()}")
        content = _jar(work / "classes")
    try:
        target.write_bytes(content)
    except OSError as error:
        raise UsageError(f"Cannot write {target}: {error.strerror}.") from error


def _jar(classes: Path) -> bytes:
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as jar:
        for path in sorted(classes.rglob("*.class")):
            # A bare ZipInfo has a fixed date, which keeps the checksum the same.
            jar.writestr(zipfile.ZipInfo(path.relative_to(classes).as_posix()), path.read_bytes())
    return content.getvalue()


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.patches.build", description=__doc__)
    parser.add_argument("files", nargs="+", type=Path, metavar="EDITS.toml")
    parser.add_argument("--output", required=True, type=Path, metavar="JAR")
    given = parser.parse_args(arguments)
    try:
        files = [read_edits(path) for path in given.files]
        if len(releases := sorted({file.kafka for file in files})) > 1:
            raise UsageError(f"The files are for different releases: {', '.join(releases)}.")
        build_patch(releases[0], [edit for file in files for edit in file.edits], given.output)
    except KafkaChaosError as error:
        say(str(error))
        return error.exit_code
    say(f"Use it with --kafka {releases[0]} --kafka-patch {given.output}")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
