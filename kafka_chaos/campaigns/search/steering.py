"""Recipes for the openings of a search, and for situations that it has not reached."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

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
from faults.fetch_stall import FetchStall
from faults.interrupted_restart import InterruptedRestart
from faults.operations.add_partitions import AddPartitions
from faults.operations.age_coordinators import AgeCoordinators
from faults.operations.config_change import ConfigChange
from faults.operations.leader_election import LeaderElection
from faults.operations.log_dir_move import LogDirMove
from faults.operations.reassign import Reassign
from faults.operations.topic_recreate import TopicRecreate
from faults.operations.voter_change import VoterChange
from faults.partition import Partition
from faults.power_loss import PowerLoss
from faults.response_drop import ResponseDrop
from faults.scheduling.patterns import (
    Alternation,
    BriefLeader,
    Divided,
    EachRole,
    LastInSync,
    OnRequest,
    Returned,
    StaleLeader,
    StaleReplica,
    Successor,
)
from faults.scheduling.targets import (
    Controller,
    CoordinatorOf,
    RandomBroker,
    Receivers,
    ShareCoordinatorOf,
    StandbyController,
    TransactionCoordinatorOf,
)
from faults.thread_delay import Area, ThreadDelay
from harness.core.app.model import APP_WORKLOAD
from harness.core.fault import Fault, Target
from harness.core.mirror import MIRROR_WORKLOAD
from harness.core.pattern import Alone, Pattern
from harness.core.settings.record import RUN_TOPIC, RunSettings, settings
from harness.core.version import SMALLEST_SEGMENT
from kafka_chaos.campaigns.search.app_swarm import AppSwarm
from kafka_chaos.campaigns.search.mirror_swarm import MirrorSwarm
from kafka_chaos.campaigns.search.sampled_settings import FETCH_BYTES, OFFSETS_CODEC, workload_of
from kafka_chaos.campaigns.search.swarm import DESTRUCTIVE, Swarm
from kafka_chaos.campaigns.search.tour import (
    DISKS_AND_OPERATIONS,
    LAST_EPOCH,
    NETWORK_AND_QUORUM,
    STALLED_REPLICATION,
    Tour,
)

_KAFKA_PROPERTIES = ("config", "topic_config", "consumer_config")


@dataclass(frozen=True, slots=True, kw_only=True)
class Recipe:
    """What one run must have. Everything else is sampled as usual.

    Attributes:
        optional_faults: added to `faults` where the cluster supports them.
        delays: its thread delays. By default their areas take turns.
        upgrades: the cluster starts on the previous release, and is upgraded to the search's.
        workloads: those that it applies to; empty for all.
        settings: the recipe does not apply if the user has chosen other values.
        unset: likewise, the settings that must not be chosen.
        preferred: values for samples. Unlike `settings`, the recipe also applies where the user
            has set another value, or the cluster has no such setting.
        load: values that replace sampled ones afterwards, so that they exclude no sample's `then`.
        is_complete: the swarm adds no slow faults and no patterns.
        borrows: the run may also get settings of the openings, unless it is one itself.
        tour: fixed steps in place of the swarm.
        seed: that of an earlier run, whose faults are in `settings`, in place of the swarm.
    """

    faults: tuple[Fault, ...] = ()
    optional_faults: tuple[Fault, ...] = ()
    delays: tuple[Fault, ...] | None = None
    upgrades: bool = False
    dense_faults: tuple[Fault, ...] = ()
    patterns: tuple[Pattern, ...] = ()
    workloads: tuple[str, ...] = ()
    settings: RunSettings = field(default_factory=RunSettings)
    unset: tuple[str, ...] = ()
    preferred: Mapping[str, object] = field(default_factory=dict)
    load: Mapping[str, object] = field(default_factory=dict)
    swarm: type[Swarm] = Swarm
    is_complete: bool = False
    borrows: bool = True
    tour: Tour = field(default_factory=dict)
    seed: int | None = None

    @property
    def is_destructive(self) -> bool:
        return any(fault in DESTRUCTIVE for fault in self.faults)

    def fits(self, fixed: RunSettings) -> bool:
        """Return whether it applies to the workload, and agrees with these settings."""
        is_open = not fixed.has(*self.unset) and all(
            name in _KAFKA_PROPERTIES or fixed.get(name) in (None, value)
            for name, value in self.settings.given().items()
        )
        return is_open and (not self.workloads or workload_of(fixed) in self.workloads)

    def added_to(self, fixed: RunSettings) -> RunSettings:
        """Return `fixed` with its settings. Of two values of a Kafka property, `fixed` wins."""
        merged = {
            name: tuple(dict((*self.settings.get(name), *(fixed.get(name) or ()))).items())
            for name in filter(self.settings.has, _KAFKA_PROPERTIES)
        }
        return (fixed | self.settings).replace(**merged)


def _aimed_at(*targets: Target) -> RunSettings:
    """Request faults keep `receivers`, because these targets may get no request of their API."""
    return settings(targets=(*targets, Receivers()))


def _delays(area: Area) -> tuple[Fault, ...]:
    return (ThreadDelay(area=area),)


FULL_SPEED = Recipe(
    workloads=("send_poll", "transactional"),
    settings=settings(
        rate_per_s=0.0,
        producers=6,
        record_size_bytes=100,
        duration_s=30.0,
        config=(("log.segment.bytes", str(16 * SMALLEST_SEGMENT)),),
    ),
    preferred={FETCH_BYTES.name: FETCH_BYTES.values[0]},
    delays=(),
    borrows=False,
)
"""For bugs that need contention. It takes all the CPU, and is short because all is verified."""

APP = Recipe(
    workloads=(APP_WORKLOAD,),
    preferred={"log.segment.bytes": str(SMALLEST_SEGMENT)},
    swarm=AppSwarm,
    delays=(),
    borrows=False,
)
"""For every run of a user's application, whose batches may not fit into a smaller segment."""
MIRROR = replace(APP, workloads=(MIRROR_WORKLOAD,), swarm=MirrorSwarm)


def recipe_of_program(fixed: RunSettings) -> Recipe | None:
    """Return the only recipe of a search that tests a program or MirrorMaker."""
    return next((each for each in (APP, MIRROR) if each.fits(fixed)), None)


_KILL = (BrokerKill(),)
_KILL_OR_ISOLATE = (*_KILL, Partition())
_SPARE_BROKER = settings(brokers=4)
_RACKS = settings(racks=3, consumer_config=(("client.rack", "a"),))
_LAG = "replica.lag.time.max.ms"
_BUSY = {
    "replication_factor": 3, "min_isr": 2, "partitions": 6, "producers": 3, "rate_per_s": 300.0,
    "linger_ms": 5.0, "quiet_s": None, "think_s": None, "timeout_s": 10.0,
    "offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
    "features": None,
}  # fmt: skip
# In combined mode a fault on a broker also hits the quorum.
_ONE_DOWN = {
    **_BUSY,
    "controllers": 0,
    "offsets.load.buffer.size": "16384",
    FETCH_BYTES.name: FETCH_BYTES.values[0],
}
# An isolated controller still elects leaders while most brokers are down.
_TWO_DOWN = {**_BUSY, "controllers": 1, _LAG: "10000", FETCH_BYTES.name: FETCH_BYTES.values[-1]}
_TOURED = {
    **_ONE_DOWN,
    _LAG: "3000",
    "replica.fetch.wait.max.ms": "500",
    "compression.type": "producer",
    "log.segment.bytes": str(SMALLEST_SEGMENT),
    "producer_life_s": None,
    "client": None,
}
_UNCLEAN_ELECTIONS = Recipe(
    faults=(*_KILL, BrokerPause()),
    patterns=(StaleLeader(), BriefLeader()),
    is_complete=True,
    settings=settings(unclean_election=True, min_isr=1, hold_s=(6.0, 9.0)),
    preferred={"replication_factor": 2, "controllers": 1, "partitions": 6, "quiet_s": 3.0},
)

# A longer jump of the clock would be refused where ids expire within seconds.
_OLD_COORDINATORS = Recipe(
    faults=(*_KILL, AgeCoordinators()),
    optional_faults=(ClockJump(by_s=2), Reassign(internal=True)),
    patterns=(Alone(),),
    preferred={**_ONE_DOWN, OFFSETS_CODEC.name: OFFSETS_CODEC.values[-1]},
    delays=_delays("group_coordinator"),
    is_complete=True,
)
_QUICK_FAILOVERS = settings(hold_s=(1.0, 3.0), gap_s=8.0, max_at_once=1)
_EXPIRING_IDS = (
    ("transactional.id.expiration.ms", "5000"),
    ("transaction.remove.expired.transaction.cleanup.interval.ms", "2000"),
)
"""Only for a workload without transactions: an outage would let its own ids expire."""

OPENINGS: Mapping[str, Recipe] = {
    "unclean elections": replace(_UNCLEAN_ELECTIONS, workloads=("send_poll",)),
    "network and quorum": Recipe(
        tour=NETWORK_AND_QUORUM,
        workloads=("send_poll",),
        settings=_RACKS,
        preferred={
            **_TOURED,
            "controllers": 0,
            "record_size_bytes": 2000,
            "compression": "none",
            FETCH_BYTES.name: FETCH_BYTES.values[-1],
        },
    ),
    "disks and operations": Recipe(
        tour=DISKS_AND_OPERATIONS,
        workloads=("send_poll",),
        settings=_SPARE_BROKER,
        preferred={**_TOURED, "controllers": 1, "log_dirs": 2},
    ),
    # With acks=1, a leader's log keeps growing while its high watermark must stay. Sends expire
    # only here, because an idempotent librdkafka producer can then write duplicates.
    "stalled replication": Recipe(
        tour=STALLED_REPLICATION,
        workloads=("send_poll", "compacted", "retention"),
        settings=settings(acks="1", delivery_timeout_ms=3000, request_timeout_ms=2000),
        preferred={**_TOURED, "controllers": 1, "transactors": 0, "tiered": None, "delete_s": 1.0},
    ),
    "old logs": Recipe(
        faults=(InterruptedRestart(), TopicRecreate()),
        optional_faults=(LogDirMove(), ConfigChange(name="min.insync.replicas")),
        delays=_delays("storage"),
        patterns=(Alone(),),
        workloads=("send_poll", "compacted"),
        is_complete=True,
        preferred=_ONE_DOWN,
        settings=_QUICK_FAILOVERS.replace(topic_config=(("segment.ms", "300"),)),
    ),
    # A fourth broker observes the quorum without a vote. The quorum does not depend on the client,
    # so this run also has the Java producer.
    "changing quorum": Recipe(
        faults=(*_KILL_OR_ISOLATE, BrokerPause(), VoterChange(), VoterChange(how="replace")),
        patterns=(Alone(), Successor()),
        workloads=("send_poll",),
        is_complete=True,
        settings=_SPARE_BROKER | _aimed_at(Controller(), StandbyController(), RandomBroker()),
        delays=_delays("quorum"),
        preferred={**_ONE_DOWN, "client": "java", "split_batches": True},
    ),
    # No broker is killed, because it would miss tombstones that are kept so briefly (finding 16).
    "idle compaction": Recipe(
        faults=(Reassign(), LeaderElection()),
        patterns=(Alone(),),
        workloads=("compacted",),
        settings=settings(transactors=0, quiet_s=10.0),
        is_complete=True,
        preferred={
            **_ONE_DOWN,
            "partitions": 2,
            "hot_keys": 1,
            "tombstone_percent": 60,
            "topic_config": (("delete.retention.ms", "500"), ("segment.ms", "200")),
        },
    ),
    "old group coordinator": replace(
        _OLD_COORDINATORS,
        workloads=("consumer_group",),
        settings=_QUICK_FAILOVERS.replace(config=_EXPIRING_IDS) | _aimed_at(CoordinatorOf()),
    ),
    # With small polls, a member has fetched records left when it loses a partition.
    "Java members": Recipe(
        faults=(LeaderElection(),),
        patterns=(Alone(),),
        workloads=("consumer_group",),
        settings=settings(
            client="java",
            assignor="consumer",
            commits="auto-polled",
            poll_records=2,
        ),
        delays=_delays("group_coordinator"),
        preferred=_ONE_DOWN,
        is_complete=True,
    ),
    "old transaction coordinator": replace(
        _OLD_COORDINATORS,
        workloads=("transactional",),
        settings=_QUICK_FAILOVERS | _aimed_at(TransactionCoordinatorOf(), RandomBroker()),
    ),
    "old share coordinator": replace(
        _OLD_COORDINATORS,
        workloads=("share_group",),
        delays=_delays("share_coordinator"),
        # With a shorter gap, the faults excuse too much of the load for a VALID verdict.
        settings=_QUICK_FAILOVERS.replace(gap_s=15.0)
        | _aimed_at(CoordinatorOf(), ShareCoordinatorOf(RUN_TOPIC)),
    ),
    # From 4.0 on, each transaction of the Java client has its own epoch (KIP-890). At this rate,
    # an id runs out of epochs while the failpoint is armed.
    "last epochs of Java": Recipe(
        tour=LAST_EPOCH,
        workloads=("transactional",),
        settings=settings(client="java", epochs_left=60, rate_per_s=10.0),
        unset=("features",),
        preferred=_ONE_DOWN,
    ),
    "failovers": Recipe(
        faults=_KILL_OR_ISOLATE, patterns=(EachRole(),), preferred=_ONE_DOWN, is_complete=True
    ),
    # With many partitions of their topics, there are coordinators of both versions.
    "upgrade": Recipe(
        faults=_KILL,
        upgrades=True,
        patterns=(Alone(),),
        is_complete=True,
        settings=settings(gap_s=15.0, max_at_once=1),
        preferred={
            **_ONE_DOWN,
            "log.segment.bytes": str(SMALLEST_SEGMENT),
            "offsets.topic.num.partitions": "50",
            "transaction.state.log.num.partitions": "50",
        },
    ),
    "lost ISRs": Recipe(
        faults=(BrokerPause(), PowerLoss()),
        patterns=(StaleReplica(), LastInSync()),
        workloads=("send_poll",),
        preferred=_TWO_DOWN,
        is_complete=True,
    ),
    "lagging followers": Recipe(
        faults=(*_KILL, BrokerPause(), FetchStall()),
        patterns=(Returned(), Divided()),
        workloads=("send_poll",),
        settings=settings(replication_factor=3),
        preferred={**_TWO_DOWN, "record_size_bytes": 2000},
        is_complete=True,
    ),
    "failpoints": Recipe(
        faults=(CrashAt(),),
        patterns=(Alone(),),
        preferred=_ONE_DOWN,
        is_complete=True,
        settings=settings(hold_s=(1.0, 2.0), gap_s=5.0, max_at_once=1),
    ),
    "requests": Recipe(
        faults=(*_KILL_OR_ISOLATE, BrokerStop()),
        patterns=(OnRequest(),),
        preferred=_ONE_DOWN,
        is_complete=True,
    ),
    "added partitions": Recipe(
        faults=(*_KILL, AddPartitions()),
        patterns=(EachRole(),),
        is_complete=True,
        workloads=("consumer_group", "share_group"),
        preferred={**_ONE_DOWN, "partitions": 2},
    ),
    "added partitions with latest": Recipe(
        faults=(*_KILL, AddPartitions()),
        patterns=(Alone(),),
        is_complete=True,
        workloads=("consumer_group",),
        settings=settings(group_reset="latest", commits="after-processing", max_at_once=1),
        preferred={**_ONE_DOWN, "partitions": 2, "client": None},
    ),
    "last epochs": Recipe(
        faults=_KILL,
        patterns=(Alone(),),
        workloads=("transactional",),
        is_complete=True,
        settings=_QUICK_FAILOVERS
        | _aimed_at(TransactionCoordinatorOf())
        | settings(gap_s=10.0, epochs_left=40, takeover_share=0.3, duration_s=45.0),
        preferred={**_ONE_DOWN, "rate_per_s": 300.0, "producers": 1, "client": None},
    ),
}
"""Every second run of each workload, in this order, until the search has had them all.

A swarm would take an hour to try them all. Those that execute code which a young cluster does not
come before the plain failovers, because most of Kafka's recent bugs were in such code.
"""

RECIPES: Mapping[str, Recipe] = {
    "unclean-election": _UNCLEAN_ELECTIONS,
    "two-leader-changes-before-catch-up": Recipe(
        faults=(*_KILL, BrokerPause(), FetchStall()),
        patterns=(Divided(),),
        settings=settings(replication_factor=3),
        preferred=_TWO_DOWN,
    ),
    "last-isr-member-lost": Recipe(
        faults=(BrokerPause(), PowerLoss()), patterns=(LastInSync(),), preferred=_TWO_DOWN
    ),
    "corrupt-log-recovered": Recipe(faults=(CorruptBatch(),)),
    "deposed-leader-writes": Recipe(faults=(Partition(),), settings=settings(rate_per_s=300.0)),
    "emptied-replica-back-in-isr": Recipe(faults=(DiskWipe(),)),
    "follower-back-when-leader-goes": Recipe(faults=_KILL, patterns=(Returned(), Successor())),
    "idle-leader-lost": Recipe(
        faults=_KILL,
        patterns=(Alternation(), Successor()),
        workloads=("send_poll",),
        settings=settings(quiet_s=15.0),
    ),
    "leader-at-new-address": Recipe(faults=(AddressChange(),)),
    "leader-clock-jumped": Recipe(faults=(ClockJump(),)),
    "leader-kept-on-slow-disk": Recipe(faults=(DiskSlow(),)),
    "leader-lost-by-disk-failure": Recipe(faults=(DiskError(),), settings=settings(log_dirs=2)),
    "leader-lost-by-shutdown": Recipe(faults=(BrokerStop(),), patterns=(Successor(),)),
    "leader-lost-during-reassignment": Recipe(
        faults=(*_KILL, Reassign(how="add")), settings=_SPARE_BROKER
    ),
    "leader-moved-by-operation": Recipe(faults=(LeaderElection(),)),
    "member-session-expired": Recipe(
        faults=(ClientLink(),),
        workloads=("consumer_group",),
        settings=settings(freeze_members=True),
    ),
    "read-from-follower": Recipe(settings=_RACKS),
    "reassignment-cancelled": Recipe(faults=(Reassign(how="cancel"),), settings=_SPARE_BROKER),
    "retry-answered-as-duplicate": Recipe(dense_faults=(ResponseDrop(api="Produce"),)),
    "send-expired": Recipe(
        faults=(BrokerPause(),),
        workloads=("send_poll",),
        settings=settings(delivery_timeout_ms=3000, request_timeout_ms=2000),
    ),
    "slow-follower-left-isr": Recipe(
        faults=(Bandwidth(),),
        workloads=("send_poll",),
        settings=settings(rate_per_s=300.0, record_size_bytes=2000),
        preferred={_LAG: "3000"},
    ),
    "transaction-timed-out": Recipe(
        workloads=("transactional",), settings=settings(timeout_s=5.0, think_s=30.0)
    ),
}
"""By situation. The others are reached often enough by chance."""
