"""Choose a cluster's broker image; build those for users' jars, upgrades, tiering and coverage."""

import hashlib
from pathlib import Path

from harness.core.builds.distribution import Distribution, read_distribution
from harness.core.builds.patch import KafkaPatch, read_patch
from harness.core.builds.upgrade_paths import is_release, version_of_target
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.support.progress import Say
from harness.core.version import numbers
from harness.provision.image_jars import files_in_jars
from harness.provision.images import (
    compose_folder,
    copy_recipe,
    ensure_broker_image,
    ensure_image,
    image_exists,
    recipe_hash,
)

_FIRST_TEST_FIXTURES = (4, 4)
"""`LocalTieredStorage` moved from the tests of kafka-storage to its test fixtures."""


def ensure_cluster_image(spec: ClusterSpec, *, say: Say) -> str:
    """Return the image of a built-in cluster's nodes, building it if necessary."""
    if spec.image:
        return spec.image
    image, *upgraded = (images := ensure_version_images(spec, say=say)).values()
    if spec.tiered:
        return _ensure_tiered_image(spec.unpatched_kafka, image, say)
    if spec.upgrade_to is None:
        return image
    new, new_image = list(images)[-1], upgraded[0] if upgraded else image
    arguments = {
        "OLD_IMAGE": image,
        "OLD_VERSION": spec.kafka,
        "NEW_IMAGE": new_image,
        "NEW_VERSION": new,
    }
    tag = _tag("upgrade", f"{spec.kafka}-to-{new}", image, new_image)
    what = f"the image for the upgrade from Kafka {spec.kafka} to {new}"
    return ensure_image(tag, "upgrade", arguments, what, say)


def ensure_version_images(spec: ClusterSpec, *, say: Say) -> dict[str, str]:
    """Return the images of the cluster's version and of the one that it upgrades to, by label."""
    build, kafka = spec.distribution(), spec.unpatched_kafka
    image = _ensure_build_image(build, say) if build else ensure_broker_image(kafka, say=say)
    if patch := spec.patch():
        image = _ensure_patched_image(kafka, image, patch, say)
    images = {spec.kafka: image}
    if spec.upgrade_to is not None:
        if is_release(spec.upgrade_to):
            image = ensure_broker_image(spec.upgrade_to, say=say)
        else:
            image = _ensure_build_image(read_distribution(spec.upgrade_to), say)
        if spec.upgrade_patch is not None:
            unpatched = version_of_target(spec.upgrade_to)
            image = _ensure_patched_image(unpatched, image, read_patch(spec.upgrade_patch), say)
        images[version_of_target(spec.upgrade_to, spec.upgrade_patch)] = image
    if spec.coverage:
        return {label: _ensure_coverage_image(label, each, say) for label, each in images.items()}
    return images


def _ensure_coverage_image(kafka: str, broker_image: str, say: Say) -> str:
    tag, what = _tag("coverage", kafka, broker_image), f"the image of Kafka {kafka} for coverage"
    return ensure_image(tag, "coverage", {"BROKER": broker_image}, what, say)


def _ensure_patched_image(kafka: str, broker_image: str, patch: KafkaPatch, say: Say) -> str:
    tag = _tag("patch", kafka + patch.suffix, broker_image, patch.sha512)
    if image_exists(tag):
        return tag
    # Otherwise the run would test the unpatched version under the patch's name.
    if patch.classes.isdisjoint(files_in_jars(broker_image)):
        raise UsageError(
            f"{patch.path} replaces no class of Kafka {kafka}, which has no {min(patch.classes)}: "
            "choose the version that the patch was built for."
        )
    what = f"the broker image of Kafka {kafka} with the patch {patch.path}"
    return ensure_image(
        tag,
        "patch",
        {"BROKER": broker_image},
        what,
        say,
        lambda context: patch.copy_to(context / "patch.jar"),
    )


def _ensure_tiered_image(kafka: str, broker_image: str, say: Say) -> str:
    classifier = "test-fixtures" if numbers(kafka) >= _FIRST_TEST_FIXTURES else "test"
    arguments = {
        "BROKER": broker_image,
        "ARTIFACT": f"org.apache.kafka:kafka-storage:{kafka}:jar:{classifier}",
    }
    what = f"the broker image of Kafka {kafka} with LocalTieredStorage"
    return ensure_image(_tag("tiered", kafka, broker_image), "tiered", arguments, what, say)


def _ensure_build_image(build: Distribution, say: Say) -> str:
    def add_files(context: Path) -> None:
        copy_recipe(compose_folder() / "broker", context / "broker")
        (context / "jars").mkdir()
        build.copy_jars(context / "jars")

    tag = _tag("distribution", build.label, build.sha512, recipe_hash("broker"))
    what = f"the broker image of Kafka {build.label} from {build.path}"
    return ensure_image(tag, "distribution", {"KAFKA_VERSION": build.version}, what, say, add_files)


def _tag(recipe: str, name: str, *inputs: str) -> str:
    digest = hashlib.sha256(" ".join((recipe_hash(recipe), *inputs)).encode()).hexdigest()
    # A tag has at most 128 characters, and no plus sign.
    return f"kafka-chaos/{recipe}:{name.replace('+', '_')[:100]}-{digest[:12]}"
