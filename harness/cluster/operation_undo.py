"""The program that undoes an operation after the harness has died; a `HealGuard` runs it.

It exits with 0 when the changes are visible or the cluster is gone, and with 1 to be run again.
"""

import json
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass

from docker.errors import NotFound

from harness.cluster.container_agent import ContainerAgent
from harness.cluster.protocol.change_admin import ChangeAdmin
from harness.core.changes import Change
from harness.core.errors import KafkaChaosError
from harness.core.wait import wait_until
from harness.journals.parsing import parse
from harness.provision.engine import connect
from harness.security.access import Access

_VARIABLE = "KC_UNDO"
_STEP_S = 60.0


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerProcess:
    """Where a broker's JVM runs: the name of its cluster's agent, and its container's pid."""

    agent: str
    container_pid: int


@dataclass(frozen=True, slots=True, kw_only=True)
class UndoRequest:
    """The changes to apply. `processes` are those of the brokers that must leave the cluster."""

    access: Access
    cluster_id: str
    is_kraft: bool
    changes: tuple[Change, ...]
    processes: tuple[BrokerProcess, ...] = ()

    def command(self) -> tuple[Sequence[str], Mapping[str, str]]:
        """Return the command line and the environment of this program."""
        module = "harness.cluster.operation_undo"
        return [sys.executable, "-m", module], {_VARIABLE: json.dumps(asdict(self))}

    @classmethod
    def read(cls, text: str) -> "UndoRequest":
        return parse(cls, json.loads(text))


def undo(request: UndoRequest, admin: ChangeAdmin) -> None:
    """Apply the changes; raises KafkaChaosError if the cluster does not complete them now."""
    # Once the cluster has been removed, another one may listen on its ports.
    if wait_until(admin.cluster_id, timeout_s=0, what="a broker") != request.cluster_id:
        return
    leaving = [change for change in request.changes if change.kind == "broker"]
    _complete(admin, [change for change in request.changes if change.kind != "broker"])
    # A broker leaves only after its replicas have moved.
    for process in request.processes:
        _stop(process)
    _complete(admin, leaving)


def _complete(admin: ChangeAdmin, changes: Sequence[Change]) -> None:
    def is_visible() -> bool:
        readings = zip(changes, admin.read(changes), strict=True)
        return all(reading and reading.completes(change) for change, reading in readings)

    admin.apply(changes)
    wait_until(is_visible, timeout_s=_STEP_S, interval_s=0.5, what="the changes")


def _stop(process: BrokerProcess) -> None:
    try:
        agent = ContainerAgent(connect().containers.get(process.agent))
    except NotFound:
        return

    def has_exited() -> bool:
        return agent.ask("state", container_pid=process.container_pid)["process"] is None

    if not has_exited():
        agent.ask("signal", container_pid=process.container_pid, signal="SIGTERM")
    wait_until(has_exited, timeout_s=_STEP_S, what="the broker to shut down")


def main() -> int:
    try:
        request = UndoRequest.read(os.environ[_VARIABLE])
        undo(request, ChangeAdmin(request.access, is_kraft=request.is_kraft))
    except KafkaChaosError as error:
        sys.stderr.write(f"{error}\n")
        return 1
    return 0


if __name__ == "__main__":
    # librdkafka's cleanup can wait for a paused broker.
    os._exit(main())
