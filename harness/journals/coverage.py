"""What a run with --coverage stores: each node's JaCoCo data, and the images that explain it."""

from collections.abc import Mapping
from dataclasses import dataclass

from harness.journals.files import JsonFile

EXECUTION_DATA = "coverage.exec"
"""In a node's folder: the data of all of its JVMs since the cluster started."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CoveredBuilds:
    """The image with the classes of each Kafka version that the nodes can have run."""

    images: Mapping[str, str]


COVERED_BUILDS = JsonFile("cluster/coverage.json", "does not name the images", CoveredBuilds)
