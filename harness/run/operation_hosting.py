"""Runs operations beside the planned faults, and lets them inject faults of their own."""

import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import count
from random import Random
from typing import Any

from harness.core.cluster import Broker
from harness.core.errors import WaitTimeout
from harness.core.fault import Fault, fault_traits
from harness.core.scenario import Step
from harness.core.wait import pause, wait_until
from harness.operations.operation import Interrupted, Observe, OperationHost
from harness.run.context import RunContext
from harness.run.injector import Active, Header, Injector, who
from harness.run.nemesis import Nemesis

_TURN_S = 600.0
"""Allows for the longest holds of other faults, and for the recovery from them."""
_INTERVAL_S = 0.1

Admits = Callable[[Fault, Sequence[Broker], bool], bool]
"""Returns whether a fault may start on its victims now; the flag means that it must be alone."""


@dataclass(slots=True, kw_only=True)
class OperationHosting:
    """Creates the `OperationHost` of each operation of a run.

    Attributes:
        turns: the ids of the faults that wait to start, first come first served.
    """

    injector: Injector
    seed: int
    partitions_added: Callable[[str, int, int], None] = lambda *_: None
    admits: Admits = lambda *_: True
    turns: deque[str] = field(default_factory=deque)

    def __call__(self, parent: Header) -> OperationHost:
        began_s, numbers = time.monotonic(), count(1)

        def child(fault: Fault, victims: Sequence[Broker], hold_s: float = 0.0) -> Header:
            return Header(
                fault_id=f"{parent.fault_id}-{next(numbers)}",
                fault=fault,
                target=who(victims),
                at_s=round(parent.at_s + time.monotonic() - began_s, 3),
                hold_s=hold_s,
                parent=parent.fault_id,
            )

        def inject(fault: Fault, victims: Sequence[Broker], hold_s: float, alone: bool) -> bool:  # noqa: FBT001 (a callback)
            header = child(fault, victims, hold_s)
            with self._turn(header, victims, alone=alone):
                entry = self.injector.inject(header, victims)
            return self._hold_and_heal(entry)

        def observe(
            fault: Fault, victims: Sequence[Broker], since_ns: int, state: Mapping[str, Any]
        ) -> bool:
            header = replace(child(fault, victims), since_ns=since_ns, state=state)
            return self._hold_and_heal(self.injector.inject(header, victims))

        @contextmanager
        def alone() -> Iterator[Observe]:
            with self._turn(parent, (), alone=True):
                yield observe

        return OperationHost(
            random=Random(f"{self.seed}/{parent.fault_id}/operation"),  # noqa: S311 (seeded, not a secret)
            stop=self.injector.stop,
            report=self.injector.report,
            inject=inject,
            alone=alone,
            is_quiet=lambda: not self.injector.faults,
            partitions_added=self.partitions_added,
            wait_limit_s=self.injector.wait_limit_s,
        )

    @contextmanager
    def _turn(self, header: Header, victims: Sequence[Broker], *, alone: bool) -> Iterator[None]:
        """Wait until a fault may start. No other fault starts until the block ends."""
        stop = self.injector.stop
        self.turns.append(header.fault_id)
        what = f"other faults to be healed before {header.name} on {header.target}"
        has_turn = self.injector.patience().limited(
            lambda: self.turns[0] == header.fault_id and self.admits(header.fault, victims, alone),
            what=what,
        )
        try:
            wait_until(has_turn, timeout_s=_TURN_S, interval_s=_INTERVAL_S, stop=stop, what=what)
            yield
        except WaitTimeout as error:
            raise (Interrupted(str(error)) if stop.is_set() else error) from None
        finally:
            self.turns.remove(header.fault_id)

    def _hold_and_heal(self, entry: Active | None) -> bool:
        if entry is None:
            return False
        pause(entry.header.hold_s, self.injector.stop)
        return self.injector.heal(entry).observed and entry.evidence.observed


def host_operations(nemesis: Nemesis, steps: Sequence[Step], context: RunContext) -> None:
    """Connect the operations of a plan, if it has any, to the nemesis of the faults."""
    if not any(fault_traits(step.fault).is_operation for step in steps):
        return
    # A full ISR would include the replicas that a reassignment adds, so no fault could overlap it.
    # A new topic counts, because an election would repair a replica that was never created.
    nemesis.has_full_isr = partial(context.cluster.operations.is_replicated, with_added_topics=True)
    nemesis.injector.host_of = OperationHosting(
        injector=nemesis.injector,
        seed=nemesis.seed,
        partitions_added=context.partitions_added,
        admits=nemesis.admits,
        turns=nemesis.turns,
    )
