"""A broker's image as others publish them: without our supervisor, and not run as root."""

import os
import subprocess
import zlib
from pathlib import Path

from harness.provision.images import broker_image, ensure_broker_image

RECIPE = Path(__file__).resolve().with_name("plain_broker")


def foreign_image_name(kafka: str) -> str:
    # Other engines keep their copy of an image for as long as its name is the same.
    sources = b"".join(path.read_bytes() for path in sorted(RECIPE.iterdir()))
    return f"kafka-chaos/plain-broker:suite-{kafka}-{zlib.crc32(sources):08x}"


def build_foreign_image(kafka: str) -> str:
    """Build the image of a version of Kafka, and return its name."""
    ensure_broker_image(kafka, say=print)
    name = foreign_image_name(kafka)
    subprocess.run(
        [
            "docker",
            "build",
            "--tag",
            name,
            "--label",
            "kafka-chaos=1",
            "--build-arg",
            f"BASE={broker_image(kafka)}",
            str(RECIPE),
        ],
        check=True,
        timeout=600,
        env={**os.environ, "DOCKER_BUILDKIT": "0"},
    )
    return name
