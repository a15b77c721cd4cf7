"""Download and cache the jars of a release of MirrorMaker 2."""

import shutil
from pathlib import Path

from harness.core.support.progress import Say
from harness.host.cache import cache_folder
from harness.host.java import find_java
from harness.provision.build_lock import build_lock
from harness.provision.image_jars import copy_files, created_container
from harness.provision.images import (
    compose_folder,
    copy_recipe,
    ensure_image,
    recipe_hash,
    reject_unknown_kafka,
)

_LIMIT_S = 1800.0
_FLAGS = (
    "-Xmx384m",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-XX:+ExitOnOutOfMemoryError",
    "-Duser.timezone=UTC",
)


def mirror_command(release: str, *, say: Say) -> list[str]:
    """Return the command that takes a properties file, or raise UsageError for a wrong release."""
    name = f"{release}-{recipe_hash('mirror')}"
    folder = cache_folder() / "mirror" / name
    if not folder.is_dir():
        reject_unknown_kafka(release, say=say)
        what = f"MirrorMaker {release}"
        image = ensure_image(
            f"kafka-chaos/mirror:{name}",
            "mirror",
            {"KAFKA_VERSION": release},
            what,
            say,
            lambda context: copy_recipe(compose_folder() / "broker", context / "broker"),
        )
        with build_lock("mirror-jars", what=what, limit_s=_LIMIT_S):
            _copy_jars(image, folder)
    return [
        str(find_java().program),
        *_FLAGS,
        "-cp",
        f"{folder}:{folder}/*",
        "org.apache.kafka.connect.mirror.MirrorMaker",
    ]


def _copy_jars(image: str, folder: Path) -> None:
    if folder.is_dir():
        return
    # A killed process may have left a partial copy.
    shutil.rmtree(draft := folder.with_name(f"{folder.name}.draft"), ignore_errors=True)
    draft.mkdir(parents=True)
    with created_container(image, "true") as container:
        copy_files(f"{container}:/jars", draft)
    draft.rename(folder)
