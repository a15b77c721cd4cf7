"""Whether a run of another machine or container, on the same engine, has ended.

Its process cannot be seen from here. But it keeps a connection to its agent from soon after the
cluster's start until its end, and the engine shows that connection.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any

import docker
import docker.errors
from docker.models.containers import Container

START_TIME = timedelta(minutes=30)
"""A run may need this long after creating an object until it connects to its agent."""


def has_ended(
    engine: docker.DockerClient, objects: Sequence[Any], agents: Sequence[Container]
) -> bool:
    """`objects` are all containers, networks and volumes of one owner, including its `agents`."""
    if any(is_connected(engine, agent) for agent in agents):
        return False
    if agents and all(agent.status == "exited" for agent in agents):
        # The run is removing the cluster, or the engine was restarted.
        return True
    created = (each.attrs.get("Created") or each.attrs["CreatedAt"] for each in objects)
    now = datetime.fromisoformat(engine.info()["SystemTime"])
    return now - max(map(datetime.fromisoformat, created)) > START_TIME


def is_connected(engine: docker.DockerClient, agent: Container) -> bool:
    for execution in agent.attrs.get("ExecIDs") or ():
        try:
            state: Any = engine.api.exec_inspect(execution)
        except docker.errors.NotFound:
            continue
        if state["Running"]:
            return True
    return False
