"""Compose files that let the examples run without a container registry."""

import os
import subprocess
import tempfile
from pathlib import Path

import yaml

from harness.provision import images

RECIPE = Path(__file__).with_name("example_images")


def example_image(stage):
    tag = f"kafka-chaos/example-{stage}:{images.hash_folder(RECIPE)}"
    if not images.image_exists(tag):
        with tempfile.TemporaryDirectory() as folder:
            images.copy_recipe(RECIPE, context := Path(folder, "context"))
            images._write_certificates(context / "certificates")
            subprocess.run(
                [
                    "docker",
                    "build",
                    "--network",
                    "host",
                    "--target",
                    stage,
                    "--tag",
                    tag,
                    "--label",
                    "kafka-chaos=1",
                    "--build-arg",
                    f"BASE={images.ensure_base_image(say=print)}",
                    context,
                ],
                check=True,
                timeout=1500,
                env=os.environ | images.builder_environment(),
            )
    return tag


def write_override(example, path):
    program, base, dependency, image = {
        "spring": ("billing", "java", "db", "postgres"),
        "balances": ("balances", "python", "db", "postgres"),
        "intake": ("intake", "python", "registry", "registry"),
    }[example]
    services = {
        program: {"build": {"network": "host", "args": {"BASE": example_image(base)}}},
        dependency: {"image": example_image(image)},
    }
    path.write_text(yaml.safe_dump({"services": services}))
    return path
