"""Collect the exits and the final state of the nodes' processes.

Supervisors record exits in host uptime. Reading the uptime between two readings of the harness's
monotonic clock maps each exit to an interval on that clock.
"""

import time
from collections.abc import Mapping
from dataclasses import replace

from harness.cluster.agent import Agent
from harness.cluster.docker.containers import NodeContainer
from harness.cluster.docker.topology import Topology
from harness.cluster.evidence.logs import ClusterLogs
from harness.core.errors import ClusterBroken
from harness.journals.processes import ContainerState, NodeProcesses, Processes, ProcessExit
from harness.provision.engine import ENGINE_ERRORS

_EXIT_TOLERANCE_S = 0.2
"""Covers the supervisor's polling interval and the rounding of uptimes."""


def processes(
    topology: Topology,
    containers: Mapping[int, NodeContainer],
    agent: Agent,
    logs: ClusterLogs,
) -> Processes:
    """Return the content of processes.json; per-node errors go in `why`.

    See docs/reference/run-folder.md.
    """
    asked_ns = time.monotonic_ns()
    up_ns = agent.ask("clock")["up_ns"]
    answered_ns = time.monotonic_ns()

    def exit_record(entry: Mapping[str, float]) -> ProcessExit:
        ago_ns = up_ns - round(float(entry["uptime_s"]) * 1e9)
        return ProcessExit(
            pid=int(entry["pid"]),
            status=int(entry["status"]),
            from_ns=asked_ns - ago_ns - round(_EXIT_TOLERANCE_S * 1e9),
            to_ns=answered_ns - ago_ns + round(_EXIT_TOLERANCE_S * 1e9),
        )

    nodes = []
    for node in topology.nodes:
        container = containers[node.node_id]
        record = NodeProcesses(node=node.node_id, service=node.service, kind=node.kind)
        try:
            record = replace(record, container=_state_of(container))
            record = replace(record, exits=tuple(map(exit_record, logs.exits(node))))
            state = agent.ask("state", container_pid=container.pid)
            record = replace(record, running=state["process"] is not None)
        except (ClusterBroken, *ENGINE_ERRORS) as error:
            record = replace(record, why=str(error))
        nodes.append(record)
    return Processes(asked_ns=asked_ns, answered_ns=answered_ns, nodes=tuple(nodes))


def _state_of(container: NodeContainer) -> ContainerState:
    container.container.reload()
    state = container.container.attrs["State"]
    return ContainerState(
        running=bool(state["Running"]),
        exit_code=int(state["ExitCode"]),
        oom_killed=bool(state.get("OOMKilled")),
        started_at=str(state["StartedAt"]),
        finished_at=str(state["FinishedAt"]),
        error=str(state.get("Error") or ""),
    )
