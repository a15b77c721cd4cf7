"""Check that the requested Kafka and client versions exist."""

from harness.core.builds.upgrade_paths import is_release
from harness.core.clients.library import ClientLibrary
from harness.core.deployment.spec import ClusterSpec
from harness.core.support.progress import Say
from harness.provision.client_packages import reject_unknown_client
from harness.provision.derived_images import ensure_cluster_image
from harness.provision.images import reject_unknown_kafka


def reject_unknown_versions(spec: ClusterSpec, client: ClientLibrary | None, *, say: Say) -> None:
    """Raise UsageError if a Kafka or client version is unknown, or a Kafka build has changed.

    Also if a patch has changed or does not fit its version, which takes building its image.
    """
    if client is not None:
        reject_unknown_client(client, say=say)
    if spec.has_built_in_image and spec.distribution() is None:
        reject_unknown_kafka(spec.unpatched_kafka, say=say)
    if spec.upgrade_to is not None and is_release(spec.upgrade_to):
        reject_unknown_kafka(spec.upgrade_to, say=say)
    if spec.kafka_patch is not None or spec.upgrade_patch is not None:
        ensure_cluster_image(spec, say=say)
