"""Recipes that make a rare situation likely, for a search that has not reached it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from harness.campaigns.search.sampled_settings import Flags
from harness.campaigns.search.swarm import DESTRUCTIVE
from harness.core.version import SMALLEST_SEGMENT


@dataclass(frozen=True, slots=True, kw_only=True)
class Recipe:
    """What one run must have. Everything else is sampled as usual.

    Attributes:
        workloads: those that it applies to; empty for all.
        settings: by flag name. The user's flags take precedence.
    """

    faults: tuple[str, ...] = ()
    dense_faults: tuple[str, ...] = ()
    patterns: tuple[str, ...] = ()
    settings: Mapping[str, Any] = field(default_factory=dict)
    workloads: tuple[str, ...] = ()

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

_KILL = ("broker_kill",)
_SPARE_BROKER = {"brokers": 4}
_SHORT_LAG = {"broker_config": ["replica.lag.time.max.ms=3000"]}

RECIPES: Mapping[str, Recipe] = {
    "corrupt-log-recovered": Recipe(faults=("corrupt_batch",)),
    "deposed-leader-writes": Recipe(faults=("partition",), settings={"rate": "300"}),
    "emptied-replica-back-in-isr": Recipe(faults=("disk_wipe",)),
    "follower-back-when-leader-goes": Recipe(faults=_KILL, patterns=("returned", "successor")),
    "group-coordinator-lost": Recipe(
        faults=_KILL, patterns=("successor",), workloads=("consumer_group",),
        settings={"broker_config": ["offsets.topic.num.partitions=1"]},
    ),
    "idle-leader-lost": Recipe(
        faults=_KILL, patterns=("alternation", "successor"), workloads=("send_poll",),
        settings={"quiet": "15s"},
    ),
    "last-isr-member-lost": Recipe(
        faults=("partition(listener=replication)", "power_loss"), patterns=("last_in_sync",),
        settings=_SHORT_LAG,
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
        settings={"rate": "300", "record_size": 2000, **_SHORT_LAG},
    ),
    "transaction-coordinator-lost": Recipe(
        faults=_KILL, patterns=("successor",), workloads=("transactional",),
        settings={"broker_config": ["transaction.state.log.num.partitions=1"]},
    ),
    "transaction-timed-out": Recipe(
        workloads=("transactional",), settings={"transaction_timeout": "5s", "think_time": "30s"}
    ),
    "two-leader-changes-before-catch-up": Recipe(
        faults=(*_KILL, "fetch_stall"), patterns=("divided", "successor"),
        settings={"broker_config": ["replica.lag.time.max.ms=10000"]},
    ),
    "unclean-election": Recipe(
        faults=_KILL, patterns=("stale_leader", "alternation"),
        settings={"unclean_election": "on", "min_isr": 1},
    ),
}  # fmt: skip
"""By situation. The others are reached often enough by chance."""
