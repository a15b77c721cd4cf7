"""A tarball in the layout of an Apache release, assembled from the Maven jars of a broker image."""

import subprocess
import tarfile
import tempfile
from pathlib import Path

from harness.provision.images import ensure_broker_image

CACHE = Path(__file__).resolve().parents[2] / ".pytest_cache" / "d" / "kafka-dist"


def release_tarball(kafka):
    """Return the tarball of a version. It is made once, so that its image is built once."""
    CACHE.mkdir(parents=True, exist_ok=True)
    path = CACHE / f"kafka_2.13-{kafka}.tgz"
    if path.exists():
        return path
    image = ensure_broker_image(kafka, say=print)
    with tempfile.TemporaryDirectory() as scratch:
        container = _docker("create", "--label", "kafka-chaos=1", image)
        try:
            _docker("cp", f"{container}:/opt/kafka/libs", scratch)
        finally:
            _docker("rm", "--volumes", container)
        Path(scratch, "bin").mkdir()
        Path(scratch, "bin", "kafka-server-start.sh").write_text("#!/bin/bash\n")
        with tarfile.open(path.with_suffix(".new"), "w:gz", compresslevel=1) as archive:
            archive.add(scratch, arcname=path.stem)
    return path.with_suffix(".new").rename(path)


def _docker(*words):
    return subprocess.check_output(["docker", *words], text=True, timeout=120).strip()
