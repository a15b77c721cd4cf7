"""The types of recorded event that a rule can require before it permits a violation."""

from enum import StrEnum

from harness.core.coordinators import OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC


class Cause(StrEnum):
    """A type of event. The values are stored as `cause_code` in a violation's detail."""

    words: str
    """Describes it in docs/reference/contracts.md."""

    def __new__(cls, code: str, words: str = "") -> "Cause":
        """Create a member from its code and its description."""
        member = str.__new__(cls, code)
        member._value_, member.words = code, words
        return member

    LOSS = "loss", "an event that can lose records of the partition with acks=0 or acks=1"
    UNCLEAN_ELECTION = "unclean-election", "an unclean election in the partition"
    COPIES_DESTROYED = "copies-destroyed", "the destruction of the partition's last copy"
    BELOW_MIN_ISR = (
        "below-min-isr",
        "the destruction of a copy that was served while the partition's ISR was too small",
    )
    NO_COMMIT = "no-commit", "the time before the first commit of a group that resets to latest"
    OFFSETS_UNCLEAN = "offsets-unclean-election", "an unclean election of the group's coordinator"
    OFFSETS_DESTROYED = (
        "offsets-destroyed",
        "the destruction of the last copy of the group coordinator's log",
    )
    TRANSACTIONS_UNCLEAN = (
        "transactions-unclean-election",
        "an unclean election of a transaction coordinator",
    )
    TRANSACTIONS_DESTROYED = (
        "transactions-destroyed",
        "the destruction of the last copy of a transaction coordinator's log",
    )
    SHARE_UNCLEAN = "share-state-unclean-election", "an unclean election of a share coordinator"
    SHARE_DESTROYED = (
        "share-state-destroyed",
        "the destruction of the last copy of a share coordinator's log",
    )

    PARTITION_START = "partition-start", "the partition's first leader"
    ELECTION = "election", "a new leader epoch of the partition"
    DEPOSED_LEADER = "deposed-leader", "an election that the old leader may not have known of"
    ISOLATED_LEADER = "isolated-leader", "an election while a fault cut the old leader off"
    ISR_SHRINK = "isr-shrink", "a replica that left the partition's ISR"
    LONG_ABSENCE = "long-absence", "a replica outside the ISR for longer than delete.retention.ms"
    LEADER_FAULT = "leader-fault", "a fault on the partition's leader"
    REPLICA_FAULT = "replica-fault", "a fault on a replica of the partition"
    REPLICA_CRASH = "replica-crash", "the crash of an in-sync replica of the partition"
    REPLICA_STALL = "replica-stall", "a fault that stops or slows a replica of the partition"
    CLOCK_SHIFT = "clock-shift", "a shifted clock on a replica of the partition"

    PRODUCE_HIT = "produce-hit", "a request fault on the producer's connection or on replication"
    RECONNECT = "reconnect", "a closed connection between the producer and the leader"
    EPOCH_BUMP = "epoch-bump", "a rejected or expired batch of the run's own producer"
    SHARE_HIT = "share-hit", "a request fault that cost a member its connection"
    GROUP_HIT = "group-hit", "a request fault on one of the member's requests to its coordinator"

    COORDINATOR_FAULT = (
        "coordinator-fault",
        "a fault that delays the group's coordinator, or hides an election from it",
    )
    COORDINATOR_LOSS = "coordinator-loss", "the crash or replacement of the group's coordinator"
    GROUP_OUTAGE = "group-outage", "a fault or state change in the group's offsets partition"
    MEMBER_FREEZE = "member-freeze", "a freeze of the member"
    MEMBER_EXIT = "member-exit", "a member that exited or lost the partition"
    CLIENT_REPORT = "client-report", "the member's own report that its session had ended"

    DISK_FAILURE = "disk-failure", "a fault that fails or fills a disk of the node"
    DATA_DAMAGE = "data-damage", "a fault that corrupts a file of the node"
    DISK_SUSPECTED = "disk-suspected", "a disk fault that may have caused this exception"
    COORDINATOR_MOVE = "coordinator-move", "an election that took a coordinator from the node"

    KAFKA_LOSS = (
        "kafka-loss",
        "an unclean election or the destruction of a last copy, in any topic",
    )
    SERVICE_KILL = "service-kill", "the kill of a service that may have held the input"
    STORE_LOSS = "store-loss", "the kill of a service between a dump with the row and one without"
    SERVICE_RESTART = "service-restart", "an earlier kill of a service that the program depends on"

    MACHINE_STALL = "machine-stall", "a stall of the machine"
    CPU_PRESSURE = "cpu-pressure", "CPU pressure"
    CLOCK_STEP = "clock-step", "a step of its clock"
    THREAD_DELAY = "thread-delay", "the delays of `thread_delay`"
    SESSION_STALL = "session-stall", "a stall of the machine that can outlast a member's session"

    UNKNOWN = "leaders-unknown"
    """The run did not record the leaders and ISRs that would show whether the event happened."""


class Effect(StrEnum):
    """What a violation shows of its cause. It is stored as `effect` in the detail."""

    STORAGE_ERROR = "storage-error"
    PROGRAMMING_ERROR = "programming-error"
    OTHER_ERROR = "other-error"
    OFFSET_RESET = "offset-reset"
    NEW_EPOCH = "new-epoch"


MACHINE_DELAYS = (Cause.MACHINE_STALL, Cause.CPU_PRESSURE, Cause.CLOCK_STEP, Cause.THREAD_DELAY)
"""These explain a missed time limit if the time that they cost adds up to enough of it."""
MACHINE_CAUSES = frozenset({*MACHINE_DELAYS, Cause.SESSION_STALL})

INTERNAL_LOSSES = {
    OFFSETS_TOPIC: (Cause.OFFSETS_UNCLEAN, Cause.OFFSETS_DESTROYED),
    TRANSACTIONS_TOPIC: (Cause.TRANSACTIONS_UNCLEAN, Cause.TRANSACTIONS_DESTROYED),
    SHARE_TOPIC: (Cause.SHARE_UNCLEAN, Cause.SHARE_DESTROYED),
}
"""By internal topic, its unclean election and the destruction of its last copy."""
