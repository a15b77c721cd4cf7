"""Create and release the loop devices of a cluster with `disk_mib`."""

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict

import docker

from harness.cluster.agent import Agent
from harness.cluster.node_storage import LoopDisk
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, EnvironmentBroken
from harness.provision.engine import ENGINE_ERRORS
from harness.provision.execution import run_to_end
from harness.provision.templates import agent_rights

DISKS_LABEL = "kafka-chaos.disks"
"""On every Docker object of such a cluster. Its value is the image of the cluster's agent."""

_RELEASE_S = 60


def disk_labels(spec: ClusterSpec, agent_image: str) -> dict[str, str]:
    return {DISKS_LABEL: agent_image} if spec.disk_mib else {}


def create_disks(agent: Agent, disks_by_pid: Mapping[int, Sequence[LoopDisk]]) -> None:
    """Mount the disks in the nodes' containers, which start their JVMs only then."""
    disks = [
        {"container_pid": pid, **asdict(disk)} for pid, own in disks_by_pid.items() for disk in own
    ]
    if not disks:
        return
    try:
        agent.ask("disks_create", disks=disks)
    except ClusterBroken as error:
        reason = str(error).partition("disks_create: ")[2] or str(error)
        raise EnvironmentBroken(f"Cannot create the nodes' file systems: {reason}") from error


def release_disks(
    engine: docker.DockerClient,
    project: str,
    labels: Mapping[str, str],
    *,
    await_detached: bool = False,
) -> None:
    """Thaw a cluster's file systems, without which its containers cannot be removed.

    It runs in a container of its own, because the cluster's agent may be gone. The kernel unmounts
    and detaches the rest when the nodes' containers exit, which `await_detached` waits for.

    Raises:
        ClusterBroken: a file system may still be frozen, or a device attached.
    """
    if DISKS_LABEL not in labels:
        return
    argument = json.dumps({"project": project, "await_detached": await_detached})
    own_labels = {
        name: value
        for name, value in labels.items()
        if name.startswith("kafka-chaos") and name not in (DISKS_LABEL, "kafka-chaos.agent")
    }
    try:
        container = engine.containers.create(
            labels[DISKS_LABEL],
            ["disks_release", argument],
            network_mode="none",
            labels=own_labels,
            **agent_rights(has_disks=True),
        )
        try:
            exit_code, output = run_to_end(container, timeout_s=_RELEASE_S)
            if exit_code != 0:
                raise ClusterBroken(f"Cannot release the loop devices of {project}: {output}")
        finally:
            with suppress(*ENGINE_ERRORS):
                container.remove(force=True)
    except ENGINE_ERRORS as error:
        raise ClusterBroken(f"Cannot release the loop devices of {project}: {error}") from error
