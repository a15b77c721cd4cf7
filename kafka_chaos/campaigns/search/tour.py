"""The tours with which a search begins: fixed steps that reach many situations, each once.

A broken invariant shows at once, so a situation does not have to recur until a record is lost. The
holds outlast the timeouts of the scenario `search`.
"""

from collections.abc import Mapping
from dataclasses import replace

from faults.address_change import AddressChange
from faults.bandwidth import Bandwidth
from faults.broker_kill import BrokerKill
from faults.broker_pause import BrokerPause
from faults.broker_stop import BrokerStop
from faults.client_link import ClientLink
from faults.clock_jump import ClockJump
from faults.corrupt_batch import CorruptBatch
from faults.crash_at import CrashAt
from faults.disk_error import DiskError
from faults.disk_slow import DiskSlow
from faults.disk_wipe import DiskWipe
from faults.operations.leader_election import LeaderElection
from faults.operations.reassign import Reassign
from faults.partition import Partition
from faults.power_loss import PowerLoss
from faults.response_drop import ResponseDrop
from faults.scheduling.events import IsrGrew, IsrShrank
from faults.scheduling.targets import (
    Controller,
    FollowerOf,
    IsrDownTo,
    LeaderOf,
    Receivers,
    StandbyController,
    TransactionCoordinatorOf,
    WholeIsr,
)
from harness.core.errors import UsageError
from harness.core.event import Event
from harness.core.fault import Fault, Target
from harness.core.scenario import After, Step
from harness.core.settings.record import RUN_TOPIC, RunSettings, settings
from kafka_chaos.campaigns.search.swarm import Swarm

_EVENT_S = 20.0
"""How long a step waits for its event."""


def _step(
    fault: Fault, target: Target, hold_s: float, *, at_s: float = 0.0, after: Event | None = None
) -> Step:
    """Return a step whose `at_s` counts from the start of its stop."""
    waits = None if after is None else After(event=after, within_s=_EVENT_S)
    return Step(at_s=at_s, fault=fault, target=target, hold_s=hold_s, after=waits)


Tour = Mapping[str, tuple[Step, ...]]
"""The stops by name, in order. Each begins when every ISR is full."""

_LEADER, _FOLLOWER = LeaderOf(RUN_TOPIC), FollowerOf(RUN_TOPIC)

STALLED_REPLICATION: Tour = {
    "cut_off_follower": (_step(Partition(listener="replication"), _FOLLOWER, 7),),
    "cut_off_leader": (_step(Partition(listener="replication"), _LEADER, 12),),
    "deposed_leader": (_step(Partition(), _LEADER, 10),),
    "frozen_leader": (_step(BrokerPause(), _LEADER, 5),),
}

NETWORK_AND_QUORUM: Tour = {
    "election": (_step(LeaderElection(), _LEADER, 2),),
    "lost_responses": (_step(ResponseDrop(api="Produce"), Receivers(), 3),),
    "late_retry": (_step(ClientLink(direction="to_client"), _LEADER, 6),),
    "slow_follower": (_step(Bandwidth(kbit=200, listener="replication"), _FOLLOWER, 8),),
    "cut_off_leader": (_step(Partition(listener="replication"), _LEADER, 8),),
    "deposed_leader": (_step(Partition(), _LEADER, 10),),
    "deposed_controller": (_step(Partition(), Controller(), 10),),
    # No election can end until the voter that has missed records has also stood for it.
    "stale_voter": (
        _step(ResponseDrop(api="Vote", every=1), Receivers(), 11),
        _step(BrokerPause(), StandbyController(), 4, at_s=0.5),
        _step(BrokerPause(), Controller(), 9, at_s=3),
    ),
    "restarts": (
        _step(BrokerKill(), _LEADER, 1),
        _step(BrokerStop(), _LEADER, 1, after=IsrGrew(RUN_TOPIC)),
    ),
}

DISKS_AND_OPERATIONS: Tour = {
    "interrupted_reassignment": (
        _step(Reassign(how="add", throttle_kib=16, partitions=6), _LEADER, 8),
        _step(BrokerPause(), _LEADER, 6, at_s=2),
    ),
    "cancelled_reassignment": (_step(Reassign(how="cancel"), _LEADER, 3),),
    "clock": (_step(ClockJump(by_s=2), _LEADER, 1),),
    "slow_disk": (_step(DiskSlow(), _LEADER, 3),),
    "stale_replica": (
        _step(BrokerPause(), _FOLLOWER, 7),
        _step(BrokerPause(), WholeIsr(RUN_TOPIC), 8, at_s=6),
    ),
    "new_address": (_step(AddressChange(), _LEADER, 1),),
    # The stops that can excuse a loss come last.
    "last_in_sync": (
        _step(BrokerPause(), IsrDownTo(replicas=1, topic=RUN_TOPIC), 14),
        _step(PowerLoss(), _LEADER, 1, after=IsrShrank(RUN_TOPIC, replicas=1)),
    ),
    "failed_disk": (_step(DiskError(), _LEADER, 4),),
    "empty_disk": (_step(DiskWipe(), _FOLLOWER, 1),),
    "corrupt_log": (_step(CorruptBatch(), _FOLLOWER, 1),),
}

LAST_EPOCH: Tour = {
    "last_epoch": (_step(CrashAt(point="last_epoch_prepared"), TransactionCoordinatorOf(), 35),),
}


def tour_settings(tour: Tour, swarm: Swarm) -> RunSettings:
    """Return the steps and duration of the possible stops. Raises UsageError if there is none."""
    steps: list[Step] = []
    at_s = 0.0
    for name, stop in tour.items():
        if all(_is_possible(step, swarm) for step in stop):
            steps += [replace(step, at_s=at_s + step.at_s, pattern=name) for step in stop]
            at_s += max(step.at_s + step.hold_s for step in stop)
    if not steps:
        raise UsageError("This cluster or machine lacks the faults of the tour.")
    return settings(steps=tuple(steps), duration_s=at_s)


def _is_possible(step: Step, swarm: Swarm) -> bool:
    has_target = step.target != StandbyController() or len(swarm.scenario.cluster.voter_ids) > 1
    return has_target and swarm.can_inject(step.fault)
