"""Heal faults and remove Docker objects that runs left behind, found by label."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import Any

import docker.errors
from docker.models.containers import Container

from harness.cluster.container_agent import ContainerAgent
from harness.cluster.docker import other_jobs, private_folder
from harness.cluster.docker.compose_files.app_service import DEPENDENCY_LABEL
from harness.cluster.docker.containers import PROJECT_LABEL
from harness.cluster.docker.loop_disks import DISKS_LABEL, release_disks
from harness.core.errors import HealFailed, KafkaChaosError
from harness.core.support.grouping import by_key
from harness.core.support.progress import Say
from harness.host.owner import is_foreign, is_running
from harness.provision.engine import ENGINE_ERRORS, connect

LABEL = "kafka-chaos"
RUN_LABEL = "kafka-chaos.run"
OWNER_LABEL = "kafka-chaos.owner"
AGENT_LABEL = "kafka-chaos.agent"

_KILLED = 137
_LABELLED: dict[str, str | list[str] | bool] = {"label": LABEL}

_Object = tuple[str, Any, dict[str, bool]]
"""A Docker object's kind, the object, and the options to remove it with."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Removed:
    """The number of Docker objects removed."""

    containers: int = 0
    networks: int = 0
    volumes: int = 0


def heal(*, say: Say) -> list[str]:
    """Heal the faults of every run, and return a description of each action.

    Active runs are healed too, without being notified, except those of other jobs. A stopped fault
    agent is restarted, because its leases outlive it. Raises HealFailed if an agent fails or cannot
    be reached.
    """
    clusters: dict[str, list[Container]] = defaultdict(list)
    engine = connect(timeout_s=30)
    labelled = _containers(engine)
    elsewhere = _running_elsewhere(engine, labelled, say)
    connected = _connected(engine, labelled)
    for container in labelled:
        is_ours = container.labels.get(OWNER_LABEL) not in elsewhere
        if is_ours and (project := container.labels.get(PROJECT_LABEL)):
            clusters[project].append(container)
    healed: list[str] = []
    failures: list[str] = []
    for project, containers in sorted(clusters.items()):
        labels = containers[0].labels
        owner = labels.get(OWNER_LABEL, "")
        state = "is still running" if owner in connected or is_running(owner) else "has ended"
        run_name = f"run {labels.get(RUN_LABEL)}, which {state} ({project})"
        try:
            actions = _heal_cluster(containers)
        except (KafkaChaosError, *ENGINE_ERRORS) as error:
            failures.append(f"{run_name}: {error}")
            continue
        for action in actions:
            healed.append(f"{run_name}: {action}")
            say(healed[-1])
    if failures:
        raise HealFailed(f"Not everything could be healed: {' '.join(failures)}")
    return healed


def _heal_cluster(containers: list[Container]) -> list[str]:
    agents = [container for container in containers if AGENT_LABEL in container.labels]
    nodes = [container for container in containers if AGENT_LABEL not in container.labels]
    if not any(node.status in ("running", "paused") for node in nodes):
        # The faults ended with the containers.
        return []
    if not agents:
        if is_running(containers[0].labels.get(OWNER_LABEL, "")):
            # The run is starting or removing the cluster.
            return []
        raise HealFailed("its fault agent is gone; `kafka-chaos clean` removes what is left.")
    (agent,) = agents
    if agent.status != "running":
        agent.start()
    with closing(ContainerAgent(agent)) as client:
        return [*client.heal_all(), *_resume_dependencies(nodes)]


def _resume_dependencies(containers: list[Container]) -> Iterator[str]:
    """The agent cannot reach the engine, so `service_pause` and `service_kill` have no lease."""
    for container in (each for each in containers if DEPENDENCY_LABEL in each.labels):
        if container.status == "paused":
            container.unpause()
            yield f"unpaused {container.name}"
        elif container.status == "exited" and container.attrs["State"]["ExitCode"] == _KILLED:
            container.start()
            yield f"started {container.name}"


def clean(*, everything: bool = False, owner: str | None = None, say: Say) -> Removed:
    """Remove the containers, networks, volumes and loop devices of runs whose process has exited.

    Their temporary Compose files are removed too. A run is active while its process is seen here
    or is connected to its agent.
    `everything` includes active runs, but never those of another job on the same engine. `owner`
    limits the removal to the runs of one process, which is known to have ended if it is foreign.
    Faults end with their containers, except a frozen file system. Raises HealFailed if an object
    remains.
    """
    engine = connect(timeout_s=30)
    labelled: list[_Object] = [
        *(("container", entry, {"force": True, "v": True}) for entry in _containers(engine)),
        *(("network", entry, {}) for entry in engine.networks.list(filters=_LABELLED)),
        *(("volume", entry, {}) for entry in engine.volumes.list(filters=_LABELLED)),
    ]
    selected: list[_Object] = []
    with_disks: dict[str, Mapping[str, str]] = {}
    active_runs = set()
    elsewhere = _running_elsewhere(engine, [] if owner else [each for _, each, _ in labelled], say)
    connected = set() if everything else _connected(engine, [each for _, each, _ in labelled])
    for kind, entry, options in labelled:
        labels = _labels_of(entry)
        made_by = labels.get(OWNER_LABEL, "")
        if owner not in (None, made_by) or made_by in elsewhere:
            continue
        if made_by in connected or (is_running(made_by) and not everything):
            active_runs.add(labels.get(RUN_LABEL, ""))
            continue
        selected.append((kind, entry, options))
        if DISKS_LABEL in labels:
            with_disks[labels.get(PROJECT_LABEL, "")] = labels
    failures = _release(engine, with_disks, await_detached=False)
    counts = Counter[str]()
    for kind, entry, options in selected:
        try:
            entry.remove(**options)
        except docker.errors.NotFound:
            continue
        except docker.errors.APIError as error:
            failures.append(f"{kind} {entry.name}: {error.explanation}")
            continue
        counts[f"{kind}s"] += 1
        say(f"removed {kind} {entry.name}")
    failures += _release(engine, with_disks, await_detached=True)
    _remove_private_folders(selected, connected, everything=everything, owner=owner, say=say)
    for run in sorted(active_runs):
        say(f"skipped: run {run} is still running (--all removes it too)")
    if failures:
        raise HealFailed(f"Not everything could be removed: {'; '.join(dict.fromkeys(failures))}")
    return Removed(**counts)


def _running_elsewhere(engine: docker.DockerClient, objects: Sequence[Any], say: Say) -> set[str]:
    """Return the foreign owners of these objects that may still run, and report their runs."""
    owners = set()
    for owner, own in by_key(objects, lambda each: _labels_of(each).get(OWNER_LABEL, "")).items():
        agents = [each for each in own if AGENT_LABEL in _labels_of(each)]
        if is_foreign(owner) and not other_jobs.has_ended(engine, own, agents):
            owners.add(owner)
            run = _labels_of(own[0]).get(RUN_LABEL, owner)
            say(f"skipped: run {run} belongs to another machine or job, and may still be running")
    return owners


def _connected(engine: docker.DockerClient, objects: Sequence[Any]) -> set[str]:
    """Return the owners whose agent has a connection.

    A live owner can look like a local one that has exited: earlier releases wrote no place, two
    Macs can have one host name, and `hidepid` hides the processes of other users.
    """
    agents = (each for each in objects if AGENT_LABEL in _labels_of(each))
    connected = (agent for agent in agents if other_jobs.is_connected(engine, agent))
    return {_labels_of(agent).get(OWNER_LABEL, "") for agent in connected}


def _remove_private_folders(
    removed: list[_Object], connected: set[str], *, everything: bool, owner: str | None, say: Say
) -> None:
    started_from = [private_folder.folder_of(_labels_of(entry)) for _, entry, _ in removed]
    abandoned = [
        folder
        for folder, made_by in private_folder.folders_with_owners()
        if owner in (None, made_by)
        and made_by not in connected
        and (made_by == owner or not is_foreign(made_by))
        and (everything or not is_running(made_by))
    ]
    for folder in dict.fromkeys(filter(None, (*started_from, *abandoned))):
        if private_folder.remove_folder(folder):
            say(f"removed folder {folder}")


def _release(
    engine: docker.DockerClient,
    labels_by_project: Mapping[str, Mapping[str, str]],
    *,
    await_detached: bool,
) -> list[str]:
    """Release the loop devices of clusters, and return the errors."""
    failures = []
    for project, labels in labels_by_project.items():
        try:
            release_disks(engine, project, labels, await_detached=await_detached)
        except KafkaChaosError as error:
            failures.append(str(error))
    return failures


def _containers(engine: docker.DockerClient) -> list[Container]:
    # A run that ends between the listing and the inspection removes its containers.
    return engine.containers.list(all=True, filters=_LABELLED, ignore_removed=True)


def _labels_of(entry: object) -> Mapping[str, str]:
    attributes = getattr(entry, "attrs", {})
    return attributes.get("Labels") or attributes.get("Config", {}).get("Labels") or {}
