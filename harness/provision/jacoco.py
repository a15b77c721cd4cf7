"""Turn JaCoCo's data into methods, in the image that has the classes."""

import shutil
import tempfile
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

from harness.core.errors import EnvironmentBroken
from harness.provision.image_jars import copy_files, created_container
from harness.provision.images import image_exists
from harness.provision.programs import run_checked

_REPORT_S = 900
_REPORT = (
    "cd /opt/kafka/coverage && mkdir /out && cp patched /out && java -XX:TieredStopAtLevel=1 "
    "-jar cli.jar report /in/all.exec --quiet --classfiles classes.jar --xml /out/report.xml"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Method:
    """`owner` is its class, with dots. `size` and `executed` count bytecode instructions."""

    owner: str
    name: str
    line: int | None
    size: int
    executed: int
    is_patched: bool = False


def covered_methods(image: str, execution_data: Sequence[Path]) -> list[Method]:
    """Return all methods of an image's Kafka classes, with what these files show of them."""
    if not image_exists(image):
        raise EnvironmentBroken(
            f"The coverage needs the classes in the image {image}, which this engine lacks. "
            "Any run with --coverage and the same Kafka version builds it."
        )
    with (
        tempfile.TemporaryDirectory(prefix="kafka-chaos-coverage-") as folder,
        created_container("--network=none", "--entrypoint=sh", image, "-c", _REPORT) as container,
    ):
        with Path(folder, "all.exec").open("wb") as merged:
            for file in execution_data:
                with file.open("rb") as data:
                    shutil.copyfileobj(data, merged)
        copy_files(folder, f"{container}:/in")
        command = ["docker", "start", "--attach", container]
        run_checked(command, timeout_s=_REPORT_S, purpose="read the coverage data")
        copy_files(f"{container}:/out", folder)
        patched = Path(folder, "patched").read_text(encoding="utf-8").split()
        return list(methods_in(Path(folder, "report.xml"), frozenset(patched)))


def methods_in(report: Path, patched: Collection[str]) -> Iterator[Method]:
    """Read JaCoCo's XML report. `patched` has class names with slashes."""
    for _, element in ElementTree.iterparse(report):  # noqa: S314 (JaCoCo has just written it)
        owner = element.get("name", "")
        for method in element.findall("method"):
            # The first counter is that of instructions.
            missed, covered = (int(method[0].attrib[key]) for key in ("missed", "covered"))
            yield Method(
                owner=owner.replace("/", "."),
                name=method.attrib["name"],
                line=int(method.get("line", 0)) or None,
                size=missed + covered,
                executed=covered,
                is_patched=owner in patched,
            )
        if element.tag in ("class", "sourcefile"):
            element.clear()
