"""Finds out why a starting cluster will never be ready, so that the wait ends with the cause."""

import time
from collections import Counter

from harness.cluster.docker.docker_cluster import DockerCluster
from harness.cluster.evidence.logs import EXITS
from harness.core.cluster import Answer, Broker
from harness.core.errors import ClusterBroken
from harness.provision.routes import LOOPBACK

_EVERY_S = 1.0
_USUAL_START_S = 5.0
"""The containers and ports are checked only after this, so a quick start is not delayed."""
_PROBE_S = 2.0
_FAILED_PROBES = 3


class StartChecks:
    """Call `check` while waiting."""

    def __init__(self, cluster: DockerCluster) -> None:
        self._cluster = cluster
        self._begin_s = self._next_s = time.monotonic()
        self._failed_probes = Counter[Broker]()

    def check(self) -> None:
        """Raise ClusterBroken if a node has exited, or if clients cannot reach its open port."""
        if time.monotonic() < self._next_s:
            return
        if time.monotonic() >= self._begin_s + _USUAL_START_S:
            self._cluster.require_routes()
            self._cluster.project.require_running()
            for broker in self._cluster.brokers:
                self._check_port(broker)
        self._check_exits()
        self._next_s = time.monotonic() + _EVERY_S

    def _check_exits(self) -> None:
        # The container stays up when its JVM exits, and does not restart it.
        cluster = self._cluster
        paths = {f"/proc/{cluster.pid(node)}/root{EXITS}": node for node in cluster.nodes}
        # grep exits with 1 if no file has a line and with 2 if a file is missing; both are normal.
        found = b"".join(cluster.agent.stream(["grep", "-ls", "", *paths], may_end_in={0, 1, 2}))
        for node in filter(None, map(paths.get, found.decode().splitlines())):
            raise ClusterBroken(
                f"Node {node.node_id} exited while the cluster was starting; its last lines:\n"
                f"{cluster.container_log(node, lines=15).decode(errors='replace')}"
            )

    def _check_port(self, broker: Broker) -> None:
        inside, outside = self._protocols_inside(broker), Answer.ANSWERED
        if inside:
            outside = self._cluster.probe_from_outside([broker], timeout_s=_PROBE_S)[broker.node_id]
        # A port is open before the broker serves it, and only a plaintext one responds inside.
        has_failed = outside is Answer.REFUSED or (outside is Answer.SILENT and "kafka" in inside)
        self._failed_probes[broker] = self._failed_probes[broker] + 1 if has_failed else 0
        if self._failed_probes[broker] >= _FAILED_PROBES:
            what = "is closed" if outside is Answer.REFUSED else "gets no response"
            raise ClusterBroken(
                f"Broker {broker.node_id} listens in its container, but a connection to "
                f"{LOOPBACK}:{self._cluster.node(broker).port} {what}. Check that its listener is "
                "not bound to localhost, that the clients' security settings fit it, and that "
                "`kafka-chaos doctor` can reach a published port."
            )

    def _protocols_inside(self, broker: Broker) -> set[str]:
        """Return the protocols in which the client port responds inside the container."""
        layout = self._cluster.layout_of(broker)
        probes = [
            {"container_pid": layout.container_pid, "host": host, "port": port, "protocol": kind}
            for kind in ("tcp", "kafka")
            for host in (LOOPBACK, *layout.addresses)
            for port in layout.ports["client"]
        ]
        response = self._cluster.agent.ask("probe", probes=probes, timeout_ms=500)
        return {
            str(probe["protocol"])
            for probe, answer in zip(probes, response["answers"], strict=True)
            if answer == Answer.ANSWERED
        }
