"""The methods of `Lab` that inject and heal faults."""

import time
from collections.abc import Callable, Sequence
from random import Random

from faults.broker_kill import BrokerKill
from faults.broker_pause import BrokerPause
from faults.broker_stop import BrokerStop
from faults.partition import Partition
from faults.power_loss import PowerLoss
from harness.core.cluster import Broker, Listener
from harness.core.errors import PreconditionUnmet
from harness.core.fault import Evidence, Fault, describe, fault_traits
from harness.core.schedule import Mix
from harness.journals.fault_table import FaultJournal
from harness.journals.lab import LeftDownNote
from harness.run.context import RunContext
from harness.run.injector import Active, Header, Injector
from harness.run.operation_hosting import OperationHosting
from kafka_chaos.lab.clients import (
    WAIT_S,
)
from kafka_chaos.lab.cluster_queries import ClusterQueries
from kafka_chaos.lab.script_context import letter

_HOLD_S = 240.0
"""The default lease: the agent heals a fault by itself after this long."""


class FaultActions(ClusterQueries):
    """Injects faults. `before` is called with a description of each step before it runs."""

    def __init__(self, context: RunContext, before: Callable[[str], None]) -> None:
        super().__init__(context)
        self._before = before
        self._faults = FaultJournal(context.run_dir.path)
        self._injector = Injector(
            cluster=context.cluster, journal=self._faults, report=context.progress.say
        )
        self._injector.stop = context.stop
        self._injector.host_of = OperationHosting(
            injector=self._injector, seed=context.seed, partitions_added=context.partitions_added
        )
        self._fault_count = 0
        self._started_at = time.monotonic()

    def inject(self, fault: Fault, *victims: Broker, hold_s: float = _HOLD_S) -> Active:
        """Inject a fault and return it for `heal`. Raises PreconditionUnmet if unconfirmed."""
        fault_name = describe(fault)["name"].replace("_", " ")
        self._before(f"{fault_name}: {' and '.join(letter(broker) for broker in victims)}")
        self._fault_count += 1
        header = Header(
            fault_id=str(self._fault_count),
            fault=fault,
            target=" and ".join(letter(broker) for broker in victims),
            at_s=round(time.monotonic() - self._started_at, 3),
            hold_s=hold_s,
        )
        active = self._injector.inject(header, victims)
        if active is None or not active.evidence.observed:
            raise PreconditionUnmet(f"fault {header.fault_id} ({header.name}) was not confirmed")
        return active

    def heal(self, *faults: Active) -> list[Evidence]:
        """Heal faults and return the evidence."""
        for fault in faults:
            fault_name = fault.header.name.replace("_", " ")
            self._before(f"end of {fault_name}: {fault.header.target}")
        return [self._injector.heal(fault) for fault in faults]

    def kill(self, *brokers: Broker) -> Active:
        """SIGKILL brokers."""
        return self.inject(BrokerKill(), *brokers)

    def stop(self, *brokers: Broker) -> Active:
        """Stop brokers by SIGTERM: a controlled shutdown."""
        return self.inject(BrokerStop(), *brokers)

    def power_loss(
        self, broker: Broker, *, offset: int | None = None, partition: int = 0
    ) -> Active:
        """Kill a broker and truncate the unflushed tail of its log.

        `offset` is the first offset to lose. The default and minimum is the recovery point.
        """
        fault = PowerLoss(topic=self.topic, partition=partition, offset=offset)
        return self.inject(fault, broker)

    def pause(self, *brokers: Broker) -> Active:
        """SIGSTOP brokers."""
        return self.inject(BrokerPause(), *brokers)

    def cut(
        self,
        broker: Broker,
        others: Sequence[Broker],
        *,
        listener: Listener = "all",
        quiet: bool = False,
    ) -> Active:
        """Partition `broker` from `others`. All other links, including the clients', stay up.

        Set `quiet` if the links are idle, so that dropped packets cannot confirm the partition.
        """
        groups = ((broker.node_id,), tuple(other.node_id for other in others))
        fault = Partition(listener=listener, groups=groups, quiet=quiet)
        return self.inject(fault, broker, *others)

    def nemesis(self, mix: Mix, *, for_s: float) -> None:
        """Inject faults sampled from the seed, one at a time, waiting for full ISRs before each.

        This takes longer than `for_s` if the cluster recovers slowly.
        """
        random = Random(self._context.seed)  # noqa: S311 (reproducible sampling, not a secret)
        begin = time.monotonic()
        for step in mix.steps(self._context.seed, for_s):
            self.wait(begin + step.at_s - time.monotonic())
            self.await_full_isr(timeout_s=2 * WAIT_S)
            victims = step.target.choose(self.cluster, random)
            self.require(victims, f"there was no target for {describe(step.fault)['name']}")
            active = self.inject(step.fault, *victims, hold_s=step.hold_s)
            self.wait(step.hold_s)
            self.heal(active)

    def start(self, *brokers: Broker) -> None:
        """Start brokers that are down, and wait until they respond."""
        for active in self._faults_stopping(brokers):
            self.heal(active)

    def _faults_stopping(self, brokers: Sequence[Broker]) -> list[Active]:
        return [
            active
            for active in self._injector.active
            if fault_traits(active.header.fault).stops_process
            and set(active.victims) & set(brokers)
        ]

    def leave_down(self, *brokers: Broker) -> None:
        """Leave brokers down until the end of the run; they are not restarted or waited for."""
        for active in self._faults_stopping(brokers):
            self._injector.active.remove(active)
        self._context.left_down |= {broker.node_id for broker in brokers}
        self._note(LeftDownNote(brokers=tuple(broker.node_id for broker in brokers)))

    def finish(self) -> None:
        """Heal every active fault, and close the journals."""
        try:
            self._injector.heal_all()
        finally:
            self._faults.close()
            self._notes.close()
