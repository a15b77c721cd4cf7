"""A harness that injects faults into a running cluster, reports that, and waits to be killed."""

import json
import pickle
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.cluster.docker.compose_files.mount_copies import MountCopies
from harness.cluster.docker.containers import ComposeProject
from harness.cluster.docker.docker_cluster import DockerCluster
from harness.core.cluster import Lease

LEASE_S = 20


def main(file):
    spec, topology, labels, faults_by_broker = pickle.loads(file.read_bytes())  # noqa: S301
    copies = MountCopies(image="", labels=labels)
    project = ComposeProject(topology, file, labels=labels, copies=copies, limit_s=60)
    cluster = DockerCluster(spec, topology, project, file.parent)

    def inject(broker, faults):
        confirmed = []
        for number, fault in enumerate(faults):
            lease = Lease(fault_id=f"killed-{broker.node_id}-{number}", hold_s=1, limit_s=LEASE_S)
            confirmed.append(fault.inject(cluster.leased(lease), [broker]).observed)
        return all(confirmed)

    with ThreadPoolExecutor() as threads:
        confirmed = all(threads.map(inject, cluster.brokers, faults_by_broker))
    sys.stdout.write(json.dumps(confirmed) + "\n")
    sys.stdout.flush()
    signal.pause()


if __name__ == "__main__":
    main(Path(sys.argv[1]))
