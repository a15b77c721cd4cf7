"""The guest, and clusters of stand-in containers in it. `make guest-test` runs these tests."""

import shutil
from contextlib import contextmanager
from dataclasses import replace

import pytest
import yaml

from harness.cluster.docker.compose_files.mount_copies import MountCopies
from harness.cluster.docker.containers import ComposeProject
from harness.cluster.docker.docker_cluster import DockerCluster
from harness.cluster.docker.loop_disks import create_disks, disk_labels
from harness.cluster.docker.topology import labels, render
from harness.core.deployment.spec import ClusterSpec
from harness.core.wait import wait_until
from harness.host.owner import owner
from harness.provision import images
from harness.provision.programs import run_checked
from harness.provision.templates import agent_service
from tests.guest.machine import STEP_S, running_guest

# A broker needs minutes to start in the guest. The stand-in has the real supervisor, and a shell
# named java that is busy while /tmp/busy exists. It adds no large layer to the agent's image.
STAND_IN = "kafka-chaos/stand-in:guest"
DOCKERFILE = """FROM {agent}
RUN cp /bin/bash /opt/java && mkfifo /opt/idle
COPY supervisor broker /opt/kafka-chaos/
ENTRYPOINT ["/opt/kafka-chaos/supervisor"]
CMD []
"""
BROKER = """#!/bin/bash
exec /opt/java -c 'exec 4<>/opt/idle; while :; do [[ -e /tmp/busy ]] || read -r -t 1 -u 4; done'
"""


@pytest.fixture(scope="session")
def guest(tmp_path_factory):
    """Point Docker's clients at the guest's engine."""
    agent, context = images.ensure_agent_image(say=print), tmp_path_factory.mktemp("stand-in")
    (context / "Dockerfile").write_text(DOCKERFILE.format(agent=agent))
    (context / "broker").write_text(BROKER)
    (context / "broker").chmod(0o755)
    shutil.copy(images.compose_folder() / "broker" / "supervisor", context)
    run_checked(
        ["docker", "build", "--tag", STAND_IN, str(context)], timeout_s=600, purpose="build"
    )
    with (
        running_guest([agent, STAND_IN], tmp_path_factory.mktemp("guest")) as host,
        pytest.MonkeyPatch.context() as patch,
    ):
        patch.setenv("DOCKER_HOST", host)
        # On a busy machine the guest needs minutes to create a file system or to start a JVM.
        patch.setattr("harness.cluster.agent._RESPONSE_TIMEOUT_S", STEP_S)
        patch.setattr("harness.provision.agent_check._CHECKS_S", STEP_S)
        for name in ("DOCKER_CONTEXT", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH"):
            patch.delenv(name, raising=False)
        yield host


@pytest.fixture(scope="class")
def plain(guest, tmp_path_factory):
    """Two nodes with the agent that `--compose` adds. Node 2 has no AppArmor profile."""

    def adapt(services):
        agent = services["agent"]
        services["agent"] = agent_service(
            agent["container_name"], image=agent["image"], labels=agent["labels"]
        )
        services["broker-2"]["security_opt"] = ["apparmor=unconfined"]

    with stand_ins(ClusterSpec(brokers=2), tmp_path_factory.mktemp("plain"), adapt) as cluster:
        yield cluster


@pytest.fixture(scope="class")
def with_disks(guest, tmp_path_factory):
    spec = ClusterSpec(brokers=1, disk_mib=512)
    with stand_ins(spec, tmp_path_factory.mktemp("disks"), lambda _: None) as cluster:
        yield cluster


@contextmanager
def stand_ins(spec, folder, adapt):
    """Start the Compose file of a built-in cluster with stand-ins for its brokers."""
    agent = images.agent_image()
    topology = render(spec, run="guest", owner=owner(), image=STAND_IN, agent_image=agent)
    document = yaml.safe_load(topology.compose)
    for service in document["services"].values():
        service.pop("healthcheck", None)
    adapt(document["services"])
    topology = replace(topology, compose=yaml.safe_dump(document))
    (folder / "compose.yaml").write_text(topology.compose)
    run_labels = labels("guest", owner()) | disk_labels(spec, agent)
    copies = MountCopies(image=agent, labels=run_labels)
    project = ComposeProject(
        topology, folder / "compose.yaml", labels=run_labels, copies=copies, limit_s=900
    )
    project.start()
    cluster = DockerCluster(spec, topology, project, folder)
    try:
        create_disks(cluster.agent, {cluster.pid(node): node.disks for node in topology.nodes})
        wait_until(
            lambda: all(map(cluster.process_of, cluster.nodes)),
            timeout_s=300,
            interval_s=1,
            what="the stand-ins",
        )
        yield cluster
    finally:
        cluster.shut_down()
