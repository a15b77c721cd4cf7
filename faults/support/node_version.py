"""The Kafka version of a node, which an upgrade changes during a run."""

from pathlib import PurePosixPath

from harness.core.cluster import Broker, Cluster, Nodes

_VERSIONS_FOLDER = "/opt/kafka-versions"


def version_of(cluster: Cluster, node: Broker) -> str:
    """Return the version that a node runs, or will run when it starts. Needs a lease."""
    if cluster.spec.upgrade_to is None:
        return cluster.spec.kafka
    return str(cluster.ask_agent(node, "installed_version")["version"])


def running_version(cluster: Nodes, node: Broker) -> str | None:
    """Return the version whose jars the JVM has open; None unless there is exactly one."""
    jars = map(PurePosixPath, cluster.ask_agent(node, "jvm")["jars"])
    versions = {jar.parts[3] for jar in jars if jar.is_relative_to(_VERSIONS_FOLDER)}
    return versions.pop() if len(versions) == 1 else None
