"""The tours with which a search begins: fixed steps that reach many situations, each once.

A broken invariant shows at once, so a situation does not have to recur until a record is lost. The
holds outlast the timeouts of the scenario `search`.
"""

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from typing import Any

from harness.campaigns.search.swarm import Swarm
from harness.core.errors import UsageError

_EVENT_S = 20.0
"""How long a step waits for its event."""


@dataclass(frozen=True, slots=True)
class TourStep:
    """A fault that begins `delay_s` after the event `after`, or after the start of its stop."""

    fault: str
    target: str
    hold_s: float
    _: KW_ONLY
    after: str = ""
    delay_s: float = 0.0


Tour = Mapping[str, tuple[TourStep, ...]]
"""The stops by name, in order. Each begins when every ISR is full."""

STALLED_REPLICATION: Tour = {
    "cut_off_follower": (TourStep("partition(listener=replication)", "follower_of", 7),),
    "cut_off_leader": (TourStep("partition(listener=replication)", "leader_of", 12),),
    "deposed_leader": (TourStep("partition", "leader_of", 10),),
    "frozen_leader": (TourStep("broker_pause", "leader_of", 5),),
}

NETWORK_AND_QUORUM: Tour = {
    "election": (TourStep("leader_election", "leader_of", 2),),
    "lost_responses": (TourStep("response_drop(api=Produce)", "receivers", 3),),
    "late_retry": (TourStep("client_link(direction=to_client)", "leader_of", 6),),
    "slow_follower": (TourStep("bandwidth(kbit=200,listener=replication)", "follower_of", 8),),
    "cut_off_leader": (TourStep("partition(listener=replication)", "leader_of", 8),),
    "deposed_leader": (TourStep("partition", "leader_of", 10),),
    "deposed_controller": (TourStep("partition", "controller", 10),),
    # No election can end until the voter that has missed records has also stood for it.
    "stale_voter": (
        TourStep("response_drop(api=Vote,every=1)", "receivers", 11),
        TourStep("broker_pause", "standby_controller", 4, delay_s=0.5),
        TourStep("broker_pause", "controller", 9, delay_s=3),
    ),
    "restarts": (
        TourStep("broker_kill", "leader_of", 1),
        TourStep("broker_stop", "leader_of", 1, after="isr_grew"),
    ),
}

DISKS_AND_OPERATIONS: Tour = {
    "interrupted_reassignment": (
        TourStep("reassign(how=add,throttle_kib=16,partitions=6)", "leader_of", 8),
        TourStep("broker_pause", "leader_of", 6, delay_s=2),
    ),
    "cancelled_reassignment": (TourStep("reassign(how=cancel)", "leader_of", 3),),
    "clock": (TourStep("clock_jump(by_s=2)", "leader_of", 1),),
    "slow_disk": (TourStep("disk_slow", "leader_of", 3),),
    "stale_replica": (
        TourStep("broker_pause", "follower_of", 7),
        TourStep("broker_pause", "whole_isr", 8, delay_s=6),
    ),
    "new_address": (TourStep("address_change", "leader_of", 1),),
    # The stops that can excuse a loss come last.
    "last_in_sync": (
        TourStep("broker_pause", "isr_down_to(1)", 14),
        TourStep("power_loss", "leader_of", 1, after="isr_shrank(replicas=1)"),
    ),
    "failed_disk": (TourStep("disk_error", "leader_of", 4),),
    "empty_disk": (TourStep("disk_wipe", "follower_of", 1),),
    "corrupt_log": (TourStep("corrupt_batch", "follower_of", 1),),
}

LAST_EPOCH: Tour = {
    "last_epoch": (TourStep("crash_at(last_epoch_prepared)", "transaction_coordinator_of", 35),),
}


def tour_flags(tour: Tour, swarm: Swarm) -> dict[str, Any]:
    """Return the flags `steps` and `duration` for the stops whose steps are all possible.

    Raises:
        UsageError: there is no such stop.
    """
    steps: list[dict[str, Any]] = []
    at_s = 0.0
    for name, stop in tour.items():
        if all(_is_possible(step, swarm) for step in stop):
            steps += [_planned(step, name, at_s) for step in stop]
            at_s += max(step.delay_s + step.hold_s for step in stop)
    if not steps:
        raise UsageError("This cluster or machine lacks the faults of the tour.")
    return {"steps": steps, "duration": f"{at_s:g}s"}


def _is_possible(step: TourStep, swarm: Swarm) -> bool:
    has_target = step.target != "standby_controller" or len(swarm.scenario.cluster.voter_ids) > 1
    return has_target and swarm.can_inject(step.fault)


def _planned(step: TourStep, stop: str, at_s: float) -> dict[str, Any]:
    after = {"event": step.after, "delay_s": step.delay_s, "within_s": _EVENT_S}
    when = {"at_s": at_s, "after": after} if step.after else {"at_s": at_s + step.delay_s}
    return {
        "fault": step.fault, "target": step.target, "hold_s": step.hold_s, "pattern": stop, **when,
    }  # fmt: skip
