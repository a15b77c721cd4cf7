"""Recipes that make a rare situation likely, for a search that has not reached it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from harness.campaigns.search.sampled_settings import Flags
from harness.campaigns.search.swarm import DESTRUCTIVE
from harness.core.app import APP_WORKLOAD
from harness.core.version import SMALLEST_SEGMENT


@dataclass(frozen=True, slots=True, kw_only=True)
class Recipe:
    """What one run must have. Everything else is sampled as usual.

    Attributes:
        workloads: those that it applies to; empty for all.
        settings: by flag name. The user's flags take precedence.
        preferred: values for sampled settings. Unlike `settings`, the recipe also applies where
            the user has set another value, or the cluster has no such setting.
        early_for: see `CASCADES`.
    """

    faults: tuple[str, ...] = ()
    dense_faults: tuple[str, ...] = ()
    patterns: tuple[str, ...] = ()
    settings: Mapping[str, Any] = field(default_factory=dict)
    preferred: Mapping[str, Any] = field(default_factory=dict)
    workloads: tuple[str, ...] = ()
    early_for: str = ""

    @property
    def is_destructive(self) -> bool:
        return any(fault in DESTRUCTIVE for fault in self.faults)

    def fits(self, flags: Flags) -> bool:
        """Return whether it applies to the workload, and agrees with the user's flags."""
        is_open = all(
            flags.get(name) in (None, value) or isinstance(value, list)
            for name, value in self.settings.items()
        )
        workload = flags.get("workload") or "send_poll"
        return is_open and (not self.workloads or workload in self.workloads)

    def added_to(self, flags: Flags) -> dict[str, Any]:
        """Return the flags with its settings. Of two `KEY=VALUE` pairs, the user's is kept."""
        merged = dict(flags)
        for name, value in self.settings.items():
            if isinstance(value, list):
                pairs = dict(text.partition("=")[::2] for text in (*value, *flags.get(name, ())))
                merged[name] = [f"{key}={each}" for key, each in pairs.items()]
            else:
                merged[name] = value
        return merged


FULL_SPEED = Recipe(
    workloads=("send_poll", "transactional"),
    settings={
        "rate": "0",
        "producers": 6,
        "record_size": 100,
        "duration": "30s",
        "broker_config": [f"log.segment.bytes={16 * SMALLEST_SEGMENT}"],
    },
)
"""For bugs that need contention. The run is short, because every record has to be verified."""

APP = Recipe(workloads=(APP_WORKLOAD,), preferred={"log.segment.bytes": str(SMALLEST_SEGMENT)})
"""For every run of a user's application, whose batches may not fit into a smaller segment."""

_KILL = ("broker_kill",)
_KILL_OR_ISOLATE = (*_KILL, "partition")
_SPARE_BROKER = {"brokers": 4}
_LAG = "replica.lag.time.max.ms"
_BUSY_REPLICAS = {
    "replication_factor": 3, "min_isr": 2, "unclean_election": None, "controllers": 1,
    "topic_partitions": 6, "rate": "300", "quiet": None,
}  # fmt: skip

CASCADES: Mapping[str, Recipe] = {
    "group-coordinator-lost": Recipe(
        faults=_KILL_OR_ISOLATE, patterns=("successor",), workloads=("consumer_group",),
        early_for="consumer_group",
        settings={"targets": "coordinator_of,receivers"},
        preferred={
            "rate": "300", "offsets.topic.num.partitions": "1", "offsets.load.buffer.size": "16384",
        },
    ),
    "transaction-coordinator-lost": Recipe(
        faults=_KILL_OR_ISOLATE, patterns=("successor",), workloads=("transactional",),
        early_for="transactional",
        settings={"targets": "transaction_coordinator_of,receivers"},
        preferred={"rate": "300", "transaction.state.log.num.partitions": "1"},
    ),
    "unclean-election": Recipe(
        faults=(*_KILL, "broker_pause"), patterns=("stale_leader", "brief_leader"),
        early_for="send_poll",
        settings={"unclean_election": "on", "min_isr": 1, "hold": "6s-9s"},
        preferred={"replication_factor": 2, "controllers": 1, "topic_partitions": 6, "quiet": "3s"},
    ),
    "controller-lost": Recipe(
        faults=_KILL_OR_ISOLATE, patterns=("successor",), early_for="send_poll",
        # In combined mode the active controller of three also leads partitions.
        settings={"metadata": "kraft", "controllers": 0, "targets": "controller,receivers"},
        preferred=_BUSY_REPLICAS,
    ),
    "two-leader-changes-before-catch-up": Recipe(
        faults=(*_KILL, "broker_pause", "fetch_stall"), patterns=("divided",),
        early_for="send_poll",
        settings={"replication_factor": 3}, preferred={**_BUSY_REPLICAS, _LAG: "10000"},
    ),
    "last-isr-member-lost": Recipe(
        faults=("broker_pause", "power_loss"), patterns=("last_in_sync",),
        early_for="send_poll", preferred={**_BUSY_REPLICAS, _LAG: "3000"},
    ),
}  # fmt: skip
"""By situation, the failovers that need particular faults, patterns and settings at once.

A swarm rarely combines those. So a search of the workload `early_for` gives each an early run, in
this order, and adds only dense faults to it.
"""

RECIPES: Mapping[str, Recipe] = {
    **CASCADES,
    "corrupt-log-recovered": Recipe(faults=("corrupt_batch",)),
    "deposed-leader-writes": Recipe(faults=("partition",), settings={"rate": "300"}),
    "emptied-replica-back-in-isr": Recipe(faults=("disk_wipe",)),
    "follower-back-when-leader-goes": Recipe(faults=_KILL, patterns=("returned", "successor")),
    "idle-leader-lost": Recipe(
        faults=_KILL, patterns=("alternation", "successor"), workloads=("send_poll",),
        settings={"quiet": "15s"},
    ),
    "leader-at-new-address": Recipe(faults=("address_change",)),
    "leader-clock-jumped": Recipe(faults=("clock_jump",)),
    "leader-kept-on-slow-disk": Recipe(faults=("disk_slow",)),
    "leader-lost-by-disk-failure": Recipe(faults=("disk_error",), settings={"log_dirs": 2}),
    "leader-lost-by-shutdown": Recipe(faults=("broker_stop",), patterns=("successor",)),
    "leader-lost-during-reassignment": Recipe(
        faults=(*_KILL, "reassign(how=add)"), settings=_SPARE_BROKER
    ),
    "leader-moved-by-operation": Recipe(faults=("leader_election",)),
    "member-session-expired": Recipe(
        faults=("client_link",), workloads=("consumer_group",), settings={"freeze_members": "on"}
    ),
    "read-from-follower": Recipe(settings={"racks": 3, "consumer_config": ["client.rack=a"]}),
    "reassignment-cancelled": Recipe(faults=("reassign(how=cancel)",), settings=_SPARE_BROKER),
    "retry-answered-as-duplicate": Recipe(dense_faults=("response_drop(api=Produce)",)),
    "send-expired": Recipe(
        faults=("broker_pause",), workloads=("send_poll",),
        settings={"delivery_timeout": "3s", "request_timeout": "2s"},
    ),
    "slow-follower-left-isr": Recipe(
        faults=("bandwidth",), workloads=("send_poll",),
        settings={"rate": "300", "record_size": 2000}, preferred={_LAG: "3000"},
    ),
    "transaction-timed-out": Recipe(
        workloads=("transactional",), settings={"transaction_timeout": "5s", "think_time": "30s"}
    ),
}  # fmt: skip
"""By situation. The others are reached often enough by chance."""
