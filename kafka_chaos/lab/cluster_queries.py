"""The methods of `Lab` that read or wait for metadata, JMX and files on the brokers' disks."""

import time
from collections.abc import Collection, Sequence

from harness.core.cluster import Broker
from harness.core.errors import KafkaChaosError
from harness.journals.timeline import TIMELINE, PolledState
from kafka_chaos.lab.clients import (
    WAIT_S,
)
from kafka_chaos.lab.script_context import ScriptContext, letter
from verifiers.facts.replicas.checkpoints import epochs_in, offsets_in
from verifiers.facts.replicas.isr_changes import IsrChange, isr_changes_in
from verifiers.facts.replicas.segments import parse

_BROKER_POLL_S = 0.5  # each request to a specific broker opens a connection


class ClusterQueries(ScriptContext):
    """Queries about the topic under test. A wait that returns a float returns its seconds."""

    def leader(self, partition: int = 0) -> Broker | None:
        """Return the leader, or None while there is none."""
        return self.cluster.leader_of(self.topic, partition)

    def isr(self, partition: int = 0) -> frozenset[Broker]:
        return frozenset(self.cluster.isr_of(self.topic, partition))

    def await_leader(self, broker: Broker, *, partition: int = 0) -> float:
        """Wait until this broker is the leader."""
        return self.wait_until(
            lambda: self.leader(partition) == broker,
            what=f"{letter(broker)} to become the leader",
        )

    def await_failover(self, broker: Broker, *, partition: int = 0) -> Broker:
        """Wait until another broker is the leader, and return it."""
        new_leader: Broker | None = None

        def is_elected() -> bool:
            # Keep this response: the next request may reach a broker with stale metadata.
            nonlocal new_leader
            new_leader = self.leader(partition)
            return new_leader not in (None, broker)

        what = f"a leader other than {letter(broker)}"
        self.wait_until(is_elected, what=what)
        assert new_leader is not None  # noqa: S101 (ensured by the wait)
        return new_leader

    def await_end_of_lead(self, broker: Broker, *, known_by: Sequence[Broker]) -> float:
        """Wait until no broker in `known_by` reports `broker` as the leader.

        A metadata request may reach any broker, and brokers learn of a change at different times.
        """
        return self.wait_until(
            lambda: (
                self.leader() != broker
                and all(self.leader_known_by(other) != broker for other in known_by)
            ),
            what=f"the leadership of {letter(broker)} to end",
            interval_s=_BROKER_POLL_S,
        )

    def await_isr(
        self, brokers: Collection[Broker], *, partition: int = 0, timeout_s: float = WAIT_S
    ) -> float:
        """Wait until the ISR consists of exactly these brokers."""
        names = ", ".join(sorted(letter(broker) for broker in brokers))
        return self.wait_until(
            lambda: self.isr(partition) == frozenset(brokers),
            what=f"the ISR to be exactly {{{names}}}",
            timeout_s=timeout_s,
        )

    def await_isr_at_leader(self, brokers: Collection[Broker], *, partition: int = 0) -> float:
        """Wait until the ISR consists of exactly these brokers, in the leader's view too.

        The controller records an ISR shrink before it notifies the leader, which uses the old ISR
        until then.
        """
        begin = time.monotonic()
        self.await_isr(brokers, partition=partition)
        count = "kafka.cluster:type=Partition,name=InSyncReplicasCount"
        name = f"{count},topic={self.topic},partition={partition}"

        def leader_agrees() -> bool:
            leader = self.leader(partition)
            return leader is not None and self.measured(leader, name) == len(brokers)

        self.wait_until(
            leader_agrees,
            what=f"the leader to count {len(brokers)} in-sync replicas",
        )
        return time.monotonic() - begin

    def await_unregistered(self, *brokers: Broker) -> float:
        """Wait until these brokers are no longer registered, or no broker responds."""
        names = ", ".join(letter(broker) for broker in brokers)
        return self.wait_until(
            lambda: not self.cluster.registered() & {broker.node_id for broker in brokers},
            what=f"the registration of {names} to end",
        )

    def await_full_isr(self, *, timeout_s: float = WAIT_S) -> float:
        """Wait until every broker is registered and every ISR is full."""
        return self.wait_until(
            lambda: self.cluster.has_full_isr(
                self._context.topics, without=self._context.left_down
            ),
            what="full ISRs",
            timeout_s=timeout_s,
        )

    def leader_known_by(self, broker: Broker, partition: int = 0) -> Broker | None:
        """Return the leader in this broker's metadata, or None."""
        return self.cluster.leader_known_by(broker, self.topic, partition)

    def await_follower(self, broker: Broker, *, of: Broker) -> float:
        """Wait until `broker` reports `of` as the leader."""
        return self.wait_until(
            lambda: self.leader_known_by(broker) == of,
            what=f"{letter(broker)} to report {letter(of)} as the leader",
            interval_s=_BROKER_POLL_S,
        )

    def high_watermark(self, partition: int = 0) -> int:
        """Return the leader's current high watermark."""
        return self.cluster.admin.end_offset(self.topic, partition)

    def measured(self, broker: Broker, names: str, attribute: str = "Value") -> int:
        """Return the sum of an attribute over a broker's JMX beans that match `names`."""
        return round(sum(self.cluster.jmx(broker, names, attribute).values()))

    def isr_changes(self, leader: Broker) -> list[IsrChange]:
        """Return the changes to the topic's ISRs in a leader's server log."""
        changes = isr_changes_in(self.cluster.server_log(leader))
        return [change for change in changes if change.topic == self.topic]

    def polled_states(self) -> list[PolledState]:
        """Return timeline.jsonl: the leaders and ISRs, sampled about four times a second."""
        return TIMELINE.read(self._context.run_dir.path)

    def checkpoint(self, broker: Broker, name: str, partition: int = 0) -> int | None:
        """Return a partition's offset in a broker's checkpoint file; None if it has no entry.

        `name` is `replication-offset-checkpoint` (the high watermark, written every five seconds),
        `recovery-point-offset-checkpoint` or `log-start-offset-checkpoint`.
        """
        path = f"{self.log_dir(broker, partition)}/{name}"
        text = self.cluster.agent.read(self.cluster.pid(broker), path).decode()
        return offsets_in(text).get((self.topic, partition))

    def log_dir(self, broker: Broker, partition: int = 0) -> str:
        """Return the log directory in which a broker keeps a partition; the first if none does."""
        first, *others = self.cluster.layout_of(broker).log_dirs
        for folder in others:
            response = self.cluster.agent.ask(
                "log_sizes", container_pid=self.cluster.pid(broker), log_dirs=[folder]
            )
            if (self.topic, partition) in {(e["topic"], e["partition"]) for e in response["logs"]}:
                return folder
        return first

    def log_end(self, broker: Broker, partition: int = 0) -> int:
        """Return a broker's log end offset, read from its disk."""
        path = f"{self.topic}-{partition}/{0:020d}.log"
        parts = parse(self.cluster.read_data(broker, path))
        last_offsets = [last for rows in parts for last in rows.column("last_offset").to_pylist()]
        return max((last + 1 for last in last_offsets if last is not None), default=0)

    def epochs(self, broker: Broker, partition: int = 0) -> tuple[tuple[int, int], ...]:
        """Return a broker's leader epochs, each with its first offset; empty before 0.11."""
        path = f"{self.topic}-{partition}/leader-epoch-checkpoint"
        return epochs_in(self.cluster.read_data(broker, path).decode())

    def await_high_watermark(self, offset: int | None, *, on: Sequence[Broker]) -> float:
        """Wait until these brokers have this high watermark in their checkpoints."""
        names = ", ".join(letter(broker) for broker in on)
        return self.wait_until(
            lambda: all(
                self.checkpoint(broker, "replication-offset-checkpoint") == offset for broker in on
            ),
            what=f"high watermark {offset} on the disks of {names}",
        )

    def look(self) -> str:
        """Describe the leader, ISR and high watermark of each partition."""
        return "\n".join(
            f"partition {number}: " + self._describe_partition(number)
            for _, number in sorted(self.cluster.metadata().partitions(self.topic))
        )

    def _describe_partition(self, partition: int) -> str:
        leader = self.leader(partition)
        isr = ", ".join(sorted(map(letter, self.isr(partition))))
        if leader is None:
            return f"no leader · ISR {{{isr}}}"
        try:
            high_watermark = str(self.high_watermark(partition))
        except KafkaChaosError:
            high_watermark = "unknown"
        return f"leader {letter(leader)} · ISR {{{isr}}} · high watermark {high_watermark}"
