"""Helpers for the tests of operations: a steady load, independent checks, and a harness to kill."""

import pickle
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource, ResourceType

from harness.cluster.docker.compose_files.mount_copies import MountCopies
from harness.cluster.docker.containers import ComposeProject
from harness.cluster.docker.docker_cluster import DockerCluster
from harness.core.cluster import Broker, Lease
from harness.core.fault import Fault
from harness.core.wait import wait_until
from tests.suites.witnesses import shell


@contextmanager
def load(cluster: DockerCluster, topic: str) -> Iterator[None]:
    """Produce 100 KB/s with acks=all, and assert that every record is acknowledged."""
    producer = Producer({**cluster.access.config(), "enable.idempotence": True})
    errors, stop = [], threading.Event()

    def send() -> None:
        while not stop.wait(0.01):
            producer.produce(topic, b"x" * 1000, on_delivery=lambda error, _: errors.append(error))
            producer.poll(0)

    thread = threading.Thread(target=send)
    thread.start()
    try:
        wait_until(lambda: len(errors) > 20, timeout_s=60, what="acknowledgements")
        yield
    finally:
        stop.set()
        thread.join()
    assert producer.flush(60) == 0
    assert set(errors) == {None}


def holders(cluster: DockerCluster, topic: str, partition: int = 0) -> set[int]:
    """Return the brokers that have a partition's directory on their disks."""
    return {
        node.node_id
        for node in cluster.topology.nodes
        if shell(node.container, f"test -d {node.data}/{topic}-{partition}").returncode == 0
    }


def await_holders(cluster: DockerCluster, topic: str, brokers: set[int]) -> None:
    wait_until(
        lambda: holders(cluster, topic) == brokers,
        timeout_s=60,
        what=f"{topic}-0 to be on the disks of {brokers} only",
    )


def overrides(cluster: DockerCluster, topic: str) -> dict[str, str | None]:
    """Return every dynamic setting of a topic and of the brokers, such as "2 num.io.threads"."""
    admin = AdminClient(cluster.access.config())
    resources = [ConfigResource(ResourceType.TOPIC, topic)]
    resources += [ConfigResource(ResourceType.BROKER, str(b.node_id)) for b in cluster.brokers]
    dynamic = (ConfigSource.DYNAMIC_TOPIC_CONFIG, ConfigSource.DYNAMIC_BROKER_CONFIG)
    return {
        f"{resource.name} {name}": entry.value
        for resource in resources
        for name, entry in admin.describe_configs([resource])[resource].result(30).items()
        if ConfigSource(entry.source) in dynamic
    }


@contextmanager
def harness_to_kill(
    cluster: DockerCluster, fault: Fault, victim: Broker, topic: str, folder: Path
) -> Iterator[None]:
    """Start an operation in another process, and SIGKILL that process when the block ends."""
    job = folder / "job.pickle"
    state = (cluster.spec, cluster.topology, cluster._spares, cluster._retired)
    job.write_bytes(pickle.dumps((state, fault, victim, topic)))
    child = subprocess.Popen([sys.executable, "-m", __name__, str(job)])
    try:
        yield
        assert child.poll() is None
    finally:
        child.kill()
        child.wait()


def _operate(job: Path) -> None:
    state, fault, victim, topic = pickle.loads(job.read_bytes())  # noqa: S301 (our own file)
    spec, topology, spares, retired = state
    copies = MountCopies(image="unused", labels={})
    project = ComposeProject(topology, job, labels={}, copies=copies, limit_s=60)
    cluster = DockerCluster(spec, topology, project, job.parent)
    cluster._spares, cluster._retired = spares, retired
    cluster.operations.topics = lambda: (topic,)
    fault.inject(cluster.leased(Lease(fault_id="killed", hold_s=600, limit_s=600)), [victim])
    (job.parent / "begun").touch()
    threading.Event().wait(600)


if __name__ == "__main__":
    _operate(Path(sys.argv[1]))
