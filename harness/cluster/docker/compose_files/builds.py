"""Build the services that have `build:`, under tags that are not the user's."""

import json
import re
import zlib
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.cluster.docker.compose_files.read import ComposeFile, compose_command
from harness.core.support.progress import Say
from harness.host.cache import cache_folder
from harness.provision.images import builder_environment
from harness.provision.programs import run_logged

_BUILD_S = 1800.0
_PUBLISHING = ("tags", "cache_to")


def build_services(file: ComposeFile, *, say: Say) -> None:
    """Build for every run, so that it tests the current source, and use the images in place."""
    services, builds, tags = file.other_services, {}, {}
    for name, service in services.items():
        if build := service.pop("build", None):
            recipe = zlib.crc32(json.dumps(build, sort_keys=True).encode())
            tag = f"kafka-chaos/service:{re.sub(r'[^A-Za-z0-9_]', '-', name)[:100]}-{recipe:08x}"
            tags[service.setdefault("image", f"{file.document['name']}-{name}")] = tag
            builds[name] = {
                "image": tag,
                "build": {key: value for key, value in build.items() if key not in _PUBLISHING},
                **({"platform": service["platform"]} if "platform" in service else {}),
            }
    for name, service in services.items():
        if service.get("image") in tags:
            service["image"] = builds[name]["image"] if name in builds else tags[service["image"]]
            service["pull_policy"] = "never"
    if not builds:
        return
    with TemporaryDirectory(prefix="kafka-chaos-build-") as folder:
        path, secrets = Path(folder, "compose.json"), file.document.get("secrets") or {}
        path.write_text(json.dumps({"name": "kafka-chaos", "services": builds, "secrets": secrets}))
        run_logged(
            [*compose_command([path]), "build"],
            log=cache_folder() / "compose-build.log",
            timeout_s=_BUILD_S,
            what=f"the image of {', '.join(builds)}",
            say=say,
            environment=builder_environment(),
        )
