"""The base of `Lab`: the cluster under test, the journal, and bounded waits."""

import time
from collections.abc import Callable
from typing import Any, cast

from harness.cluster.docker.docker_cluster import DockerCluster
from harness.core.cluster import Broker
from harness.core.deployment.spec import FIRST_CONTROLLER, FIRST_ZOOKEEPER
from harness.core.errors import PreconditionUnmet
from harness.core.version import Versions
from harness.core.wait import pause, waiting_for
from harness.journals.lab import LAB_NOTES, FactNote, LabNote, UnmetNote, WaitNote
from harness.run.context import RunContext
from kafka_chaos.lab.clients import (
    POLL_S,
    WAIT_S,
    await_precondition,
)


class ScriptContext:
    """Gives a script its cluster, and records its observations and waits in lab.jsonl."""

    def __init__(self, context: RunContext) -> None:
        self._context = context
        self._notes = LAB_NOTES.open(context.run_dir.path)

    @property
    def cluster(self) -> DockerCluster:
        """The cluster, for anything that the lab's methods do not cover."""
        # Claims always run on built-in clusters.
        return cast(DockerCluster, self._context.cluster)

    @property
    def topic(self) -> str:
        """The topic under test."""
        return self._context.topics[0]

    @property
    def kafka(self) -> str:
        return self.cluster.spec.unpatched_kafka

    def since(self, version: str) -> bool:
        """Return whether the brokers run this Kafka version or a later one."""
        return self.kafka in Versions(since=version)

    @property
    def has_zookeeper(self) -> bool:
        return self.cluster.spec.mode == "zookeeper"

    @property
    def brokers(self) -> tuple[Broker, ...]:
        """The brokers A, B, C, … by node id: `a, b, c = lab.brokers`."""
        return self.cluster.brokers

    @property
    def controllers(self) -> tuple[Broker, ...]:
        """The isolated controllers (KRaft), or the extra brokers that act as controller."""
        return tuple(
            node
            for node in self.cluster.nodes
            if FIRST_CONTROLLER <= node.node_id < FIRST_ZOOKEEPER
        )

    def observe(self, name: str, value: Any) -> None:  # noqa: ANN401 (a JSON value)
        """Record a JSON value for the claim's test. Repeating a name adds another sample."""
        self._note(FactNote(name=name, value=value))
        self._context.progress.say(f"observed {name}: {value}")

    def note_unmet(self, what: str) -> None:
        """Record a precondition that was not met."""
        self._note(UnmetNote(what=what))

    def _note(self, note: LabNote) -> None:
        self._notes.append(note)

    def wait_until(
        self,
        condition: Callable[[], object],
        *,
        what: str,
        timeout_s: float = WAIT_S,
        interval_s: float = POLL_S,
    ) -> float:
        """Wait for a precondition; return the seconds it took, or raise PreconditionUnmet."""
        begun_ns, is_met = time.monotonic_ns(), False
        try:
            took_s = await_precondition(
                condition,
                what=what,
                timeout_s=timeout_s,
                interval_s=interval_s,
                stop=self._context.stop,
            )
            is_met = True
        finally:
            self._note(WaitNote(what=what, begun_ns=begun_ns, met=is_met))
        return took_s

    def sees(self, condition: Callable[[], object], *, within_s: float) -> float | None:
        """Return the seconds until a condition became true, or None if it did not.

        Use this for the behaviour under test, and `wait_until` for preconditions.
        """
        try:
            return self.wait_until(condition, what="the condition", timeout_s=within_s)
        except PreconditionUnmet:
            return None

    def wait(self, seconds: float) -> None:
        """Sleep; raise PreconditionUnmet if the run is interrupted."""
        with waiting_for("a pause in the script to end", timeout_s=seconds):
            is_interrupted = pause(seconds, self._context.stop)
        if is_interrupted:
            raise PreconditionUnmet("the run was interrupted")

    def require(self, condition: object, what: str) -> None:
        """Raise PreconditionUnmet with the message `what` unless the condition is true."""
        if not condition:
            raise PreconditionUnmet(what)


def letter(broker: Broker) -> str:
    """Return a broker's name in claims: A for broker 1, B for broker 2, and so on."""
    return chr(ord("A") + broker.node_id - 1) if broker.node_id <= 26 else str(broker.node_id)
