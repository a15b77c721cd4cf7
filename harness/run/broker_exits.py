"""Detects and restarts brokers that exited, or hang in shutdown, without an active fault."""

import time
from collections import Counter
from collections.abc import Callable, Collection
from contextlib import suppress

from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.cluster import Cluster, Lease
from harness.core.errors import KafkaChaosError
from harness.core.support.progress import Say
from harness.run.parts import RunPart

_POLL_S = 2.0
_GONE_S = 10.0
"""A broker that is absent for this long after healing will not return."""
_MAX_RESTARTS = 3
_RESTART_LEASE = Lease(fault_id="restart", hold_s=0, limit_s=30)


class Restarter(RunPart):
    """Restarts a broker as a service manager would, at most three times in a run.

    The supervisor keeps every exit status, so the verifier still reports the exit.
    """

    def __init__(self, cluster: Cluster, say: Say) -> None:
        self._cluster = cluster
        self._say = say
        self._restarts = Counter[int]()

    def restart_broker(self, node_id: int) -> bool:
        """Restart a broker; return False if it has used up its restarts."""
        if self._restarts[node_id] >= _MAX_RESTARTS:
            return False
        self._restarts[node_id] += 1
        self._say(f"Broker {node_id} exited unexpectedly, and is restarted.")
        cluster = self._cluster.leased(_RESTART_LEASE)
        brokers = [broker for broker in cluster.brokers if broker.node_id == node_id]
        # If the container has stopped too, the broker stays absent.
        with suppress(KafkaChaosError):
            for broker in brokers:
                # The supervisor ignores a start while the old JVM is dying; a later poll retries.
                if cluster.process_of(broker) is not None:
                    cluster.signal(broker, "SIGKILL")
                cluster.start(broker)
        return True


class BrokerExits:
    """Tracks brokers that exited unexpectedly. Use between faults only.

    `nodes` holds the ids absent at the last poll, except those deliberately `left_down`. `restart`
    is called for a broker that is absent at two polls, and returns whether it restarted it.
    """

    def __init__(
        self,
        cluster: KafkaCluster,
        left_down: Collection[int] = (),
        *,
        restart: Callable[[int], bool] = lambda _: False,
    ) -> None:
        self._restart = restart
        self.nodes: tuple[int, ...] = ()
        self._cluster = cluster
        self._left_down = frozenset(left_down)
        self._since_s = self._polled_s = 0.0

    def is_permanent(self) -> bool:
        """Return whether the same brokers have been absent for 10 s. Polls at most every 2 s."""
        now_s = time.monotonic()
        since_poll_s = now_s - self._polled_s
        # A lane's brokers are killed and watched by its search.
        if since_poll_s < _POLL_S or self._cluster.spec.is_shared:
            return False
        self._polled_s = now_s
        running = self._cluster.running()
        ending = self._cluster.shutting_down(running)
        accounted_for = {
            broker.node_id for broker in running if broker not in ending
        } | self._left_down
        before = self.nodes
        self.nodes = tuple(
            b.node_id for b in self._cluster.brokers if b.node_id not in accounted_for
        )
        # An old observation may have been caused by a fault.
        if self.nodes != before or since_poll_s > _GONE_S:
            self._since_s = now_s
        elif restarted := [node for node in self.nodes if self._restart(node)]:
            self.nodes = tuple(node for node in self.nodes if node not in restarted)
            self._since_s = now_s
        return bool(self.nodes) and now_s - self._since_s > _GONE_S
