"""Recipes for the openings of a search, and for situations that it has not reached."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from harness.campaigns.search.sampled_settings import FETCH_BYTES, OFFSETS_CODEC, Flags
from harness.campaigns.search.swarm import DESTRUCTIVE, ON_REQUEST
from harness.campaigns.search.tour import (
    DISKS_AND_OPERATIONS,
    LAST_EPOCH,
    NETWORK_AND_QUORUM,
    STALLED_REPLICATION,
    Tour,
)
from harness.core.app.model import APP_WORKLOAD
from harness.core.version import SMALLEST_SEGMENT


@dataclass(frozen=True, slots=True, kw_only=True)
class Recipe:
    """What one run must have. Everything else is sampled as usual.

    Attributes:
        optional_faults: added to `faults` where the cluster supports them.
        delayed: the area of its thread delays. By default the areas take turns.
        upgrades: the cluster starts on the previous release, and is upgraded to the search's.
        workloads: those that it applies to; empty for all.
        settings: by flag name. The user's flags take precedence.
        preferred: values for sampled settings. Unlike `settings`, the recipe also applies where
            the user has set another value, or the cluster has no such setting.
        is_complete: the swarm adds no slow faults and no patterns.
        tour: fixed steps in place of the swarm.
    """

    faults: tuple[str, ...] = ()
    optional_faults: tuple[str, ...] = ()
    delayed: str = ""
    upgrades: bool = False
    dense_faults: tuple[str, ...] = ()
    patterns: tuple[str, ...] = ()
    settings: Mapping[str, Any] = field(default_factory=dict)
    preferred: Mapping[str, Any] = field(default_factory=dict)
    workloads: tuple[str, ...] = ()
    is_complete: bool = False
    tour: Tour = field(default_factory=dict)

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

    def produced(self, flags: Flags) -> bool:
        """Return whether a stored run with these flags followed this opening."""
        if self.tour:
            stops = {step.get("pattern") for step in flags.get("steps") or ()}
            return self.fits(flags) and bool(stops) and stops <= self.tour.keys()
        faults = str(flags.get("faults", "")).split(",")
        has_faults = set(self.faults) <= set(faults)
        has_faults &= self.upgrades == any(text.startswith("upgrade(") for text in faults)
        return self.fits(flags) and has_faults and flags.get("patterns") == ",".join(self.patterns)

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


def _aimed_at(targets: str) -> dict[str, str]:
    """Request faults keep `receivers`, because these targets may get no request of their API."""
    return {"targets": f"{targets},receivers"}


FULL_SPEED = Recipe(
    workloads=("send_poll", "transactional"),
    settings={
        "rate": "0",
        "producers": 6,
        "record_size": 100,
        "duration": "30s",
        "broker_config": [f"log.segment.bytes={16 * SMALLEST_SEGMENT}"],
    },
    preferred={FETCH_BYTES.name: FETCH_BYTES.values[0]},
)
"""For bugs that need contention. The run is short, because every record has to be verified."""

APP = Recipe(workloads=(APP_WORKLOAD,), preferred={"log.segment.bytes": str(SMALLEST_SEGMENT)})
"""For every run of a user's application, whose batches may not fit into a smaller segment."""

_KILL = ("broker_kill",)
_KILL_OR_ISOLATE = (*_KILL, "partition")
_SPARE_BROKER = {"brokers": 4}
_LAG = "replica.lag.time.max.ms"
_BUSY = {
    "replication_factor": 3, "min_isr": 2, "topic_partitions": 6, "producers": 3, "rate": "300",
    "linger_ms": 5.0, "quiet": None, "think_time": None, "transaction_timeout": "10s",
    "offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
    "feature": None,
}  # fmt: skip
# In combined mode a fault on a broker also hits the quorum.
_ONE_DOWN = {
    **_BUSY, "controllers": 0, "offsets.load.buffer.size": "16384",
    FETCH_BYTES.name: FETCH_BYTES.values[0],
}  # fmt: skip
# An isolated controller still elects leaders while most brokers are down.
_TWO_DOWN = {**_BUSY, "controllers": 1, _LAG: "10000", FETCH_BYTES.name: FETCH_BYTES.values[-1]}
_TOURED = {
    **_ONE_DOWN, _LAG: "3000", "replica.fetch.wait.max.ms": "500", "compression.type": "producer",
    "log.segment.bytes": str(SMALLEST_SEGMENT), "producer_life": None, "client": None,
}  # fmt: skip
_UNCLEAN_ELECTIONS = Recipe(
    faults=(*_KILL, "broker_pause"), patterns=("stale_leader", "brief_leader"), is_complete=True,
    settings={"unclean_election": "on", "min_isr": 1, "hold": "6s-9s"},
    preferred={"replication_factor": 2, "controllers": 1, "topic_partitions": 6, "quiet": "3s"},
)  # fmt: skip

# A longer jump of the clock would be refused where ids expire within seconds.
_OLD_COORDINATORS = Recipe(
    faults=(*_KILL, "age_coordinators"),
    optional_faults=("clock_jump(by_s=2)", "reassign(internal=on)"), delayed="group_coordinator",
    patterns=("alone",), preferred={**_ONE_DOWN, OFFSETS_CODEC.name: OFFSETS_CODEC.values[-1]},
    is_complete=True,
)  # fmt: skip
_QUICK_FAILOVERS = {"hold": "1s-3s", "gap": "8s", "max_at_once": 1}
_EXPIRING_IDS = [
    "transactional.id.expiration.ms=5000",
    "transaction.remove.expired.transaction.cleanup.interval.ms=2000",
]
"""Only for a workload without transactions: an outage would let its own ids expire."""

OPENINGS: Mapping[str, Recipe] = {
    "unclean elections": replace(_UNCLEAN_ELECTIONS, workloads=("send_poll",)),
    "network and quorum": Recipe(
        tour=NETWORK_AND_QUORUM, workloads=("send_poll",),
        settings={"racks": 3, "consumer_config": ["client.rack=a"]},
        preferred={
            **_TOURED, "controllers": 0, "record_size": 2000, "compression": "none",
            FETCH_BYTES.name: FETCH_BYTES.values[-1],
        },
    ),
    "disks and operations": Recipe(
        tour=DISKS_AND_OPERATIONS, workloads=("send_poll",),
        settings=_SPARE_BROKER,
        preferred={**_TOURED, "controllers": 1, "log_dirs": 2},
    ),
    # With acks=1, a leader's log keeps growing while its high watermark must stay. Sends expire
    # only here, because an idempotent librdkafka producer can then write duplicates.
    "stalled replication": Recipe(
        tour=STALLED_REPLICATION, workloads=("send_poll", "compacted", "retention"),
        settings={"acks": "1", "delivery_timeout": "3s", "request_timeout": "2s"},
        preferred={
            **_TOURED, "controllers": 1, "transactors": 0, "tiered": None,
            "delete_records_every": "1s",
        },
    ),
    "old logs": Recipe(
        faults=("interrupted_restart", "topic_recreate"),
        optional_faults=("log_dir_move", "config_change(min.insync.replicas)"),
        delayed="storage", patterns=("alone",), workloads=("send_poll", "compacted"),
        is_complete=True,
        settings={**_QUICK_FAILOVERS, "topic_config": ["segment.ms=300"]}, preferred=_ONE_DOWN,
    ),
    # A fourth broker observes the quorum without a vote. The quorum does not depend on the client,
    # so this run also has the Java producer.
    "changing quorum": Recipe(
        faults=(*_KILL_OR_ISOLATE, "broker_pause", "voter_change", "voter_change(how=replace)"),
        patterns=("alone", "successor"), workloads=("send_poll",), is_complete=True,
        settings={**_SPARE_BROKER, **_aimed_at("controller,standby_controller,random")},
        delayed="quorum", preferred={**_ONE_DOWN, "client": "java", "split_batches": "on"},
    ),
    # No broker is killed, because it would miss tombstones that are kept so briefly (finding 16).
    "idle compaction": Recipe(
        faults=("reassign", "leader_election"), patterns=("alone",), workloads=("compacted",),
        settings={"transactors": 0, "quiet": "10s"}, is_complete=True,
        preferred={
            **_ONE_DOWN, "topic_partitions": 2, "hot_keys": 1, "tombstone_percent": 60,
            "topic_config": ["delete.retention.ms=500", "segment.ms=200"],
        },
    ),
    "old group coordinator": replace(
        _OLD_COORDINATORS, workloads=("consumer_group",),
        settings={
            **_QUICK_FAILOVERS, **_aimed_at("coordinator_of"), "broker_config": _EXPIRING_IDS,
        },
    ),
    # With small polls, a member has fetched records left when it loses a partition.
    "Java members": Recipe(
        faults=("leader_election",), patterns=("alone",), workloads=("consumer_group",),
        settings={
            "client": "java", "assignor": "consumer", "commits": "auto-polled", "poll_records": 2,
        },
        delayed="group_coordinator", preferred=_ONE_DOWN, is_complete=True,
    ),
    "old transaction coordinator": replace(
        _OLD_COORDINATORS, workloads=("transactional",),
        settings={**_QUICK_FAILOVERS, **_aimed_at("transaction_coordinator_of,random")},
    ),
    "old share coordinator": replace(
        _OLD_COORDINATORS, workloads=("share_group",), delayed="share_coordinator",
        # With a shorter gap, the faults excuse too much of the load for a VALID verdict.
        settings={
            **_QUICK_FAILOVERS, **_aimed_at("coordinator_of,share_coordinator_of"), "gap": "15s",
        },
    ),
    # From 4.0 on, each transaction of the Java client has its own epoch (KIP-890). At this rate,
    # an id runs out of epochs while the failpoint is armed.
    "last epochs of Java": Recipe(
        tour=LAST_EPOCH, workloads=("transactional",),
        settings={"client": "java", "epochs_left": 60, "rate": "10", "feature": None},
        preferred=_ONE_DOWN,
    ),
    "failovers": Recipe(
        faults=_KILL_OR_ISOLATE, patterns=("each_role",), preferred=_ONE_DOWN, is_complete=True
    ),
    # With many partitions of their topics, there are coordinators of both versions.
    "upgrade": Recipe(
        faults=_KILL, upgrades=True, patterns=("alone",), is_complete=True,
        settings={"gap": "15s", "max_at_once": 1},
        preferred={
            **_ONE_DOWN, "log.segment.bytes": str(SMALLEST_SEGMENT),
            "offsets.topic.num.partitions": "50", "transaction.state.log.num.partitions": "50",
        },
    ),
    "lost ISRs": Recipe(
        faults=("broker_pause", "power_loss"), patterns=("stale_replica", "last_in_sync"),
        workloads=("send_poll",), preferred=_TWO_DOWN, is_complete=True,
    ),
    "lagging followers": Recipe(
        faults=(*_KILL, "broker_pause", "fetch_stall"), patterns=("returned", "divided"),
        workloads=("send_poll",),
        settings={"replication_factor": 3}, preferred={**_TWO_DOWN, "record_size": 2000},
        is_complete=True,
    ),
    "failpoints": Recipe(
        faults=("crash_at",), patterns=("alone",), preferred=_ONE_DOWN, is_complete=True,
        settings={"hold": "1s-2s", "gap": "5s", "max_at_once": 1},
    ),
    "requests": Recipe(
        faults=(*_KILL_OR_ISOLATE, "broker_stop"), patterns=(ON_REQUEST,), preferred=_ONE_DOWN,
        is_complete=True,
    ),
    "added partitions": Recipe(
        faults=(*_KILL, "add_partitions"), patterns=("each_role",), is_complete=True,
        workloads=("consumer_group", "share_group"), preferred={**_ONE_DOWN, "topic_partitions": 2},
    ),
    "added partitions with latest": Recipe(
        faults=(*_KILL, "add_partitions"), patterns=("alone",), is_complete=True,
        workloads=("consumer_group",),
        settings={"group_reset": "latest", "commits": "after-processing", "max_at_once": 1},
        preferred={**_ONE_DOWN, "topic_partitions": 2, "client": None},
    ),
    "last epochs": Recipe(
        faults=_KILL, patterns=("alone",), workloads=("transactional",), is_complete=True,
        settings={
            **_QUICK_FAILOVERS, **_aimed_at("transaction_coordinator_of"), "gap": "10s",
            "epochs_left": 40, "takeover_share": 0.3, "duration": "45s",
        },
        preferred={**_ONE_DOWN, "rate": "300", "producers": 1, "client": None},
    ),
}  # fmt: skip
"""Every second run of each workload, in this order, until the search has had them all.

A swarm would take an hour to try them all. Those that execute code which a young cluster does not
come before the plain failovers, because most of Kafka's recent bugs were in such code.
"""

RECIPES: Mapping[str, Recipe] = {
    "unclean-election": _UNCLEAN_ELECTIONS,
    "two-leader-changes-before-catch-up": Recipe(
        faults=(*_KILL, "broker_pause", "fetch_stall"), patterns=("divided",),
        settings={"replication_factor": 3}, preferred=_TWO_DOWN,
    ),
    "last-isr-member-lost": Recipe(
        faults=("broker_pause", "power_loss"), patterns=("last_in_sync",), preferred=_TWO_DOWN
    ),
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
