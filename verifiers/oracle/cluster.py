"""Rule sets for node exits, ISR recovery, controllers and hanging transactions."""

from verifiers.oracle import reasons
from verifiers.oracle.internal_topics import transaction_state_lost
from verifiers.oracle.machine import busy_machine
from verifiers.oracle.rules import forbidden, rule_set, undecided

CLUSTER = (
    rule_set(
        "hanging-transaction",
        "A partition has transactional records without a commit or abort marker, and the marker is "
        "overdue or will never be written.",
        reasons.unclean_election(),
        reasons.copies_destroyed(),
        *transaction_state_lost(),
        busy_machine("overdue", "unmarked"),
        forbidden(
            "When a transaction ends or times out, its coordinator must write a marker to each of "
            "its partitions. Until then read_committed consumers cannot read past it.",
            source="KIP-98; KIP-664; transaction.timeout.ms",
        ),
        kinds=("ended", "not-added", "forgotten", "overdue", "unmarked"),
    ),
    rule_set(
        "broker-ended",
        "A node's process exited, and no injected fault explains it.",
        undecided(
            "The process received a SIGKILL that no fault sent, so the run did not follow its "
            "plan. The kernel's OOM killer sends one, and so does a search if a shutdown hangs.",
            "killed",
            source="signal(7); the kernel log lists OOM kills",
        ),
        undecided(
            "The process received a termination signal that the run did not send, so the run did "
            "not follow its plan.",
            "terminated",
            source="signal(7)",
        ),
        undecided(
            "Its pod was deleted or evicted by something other than the run, so the run did not "
            "follow its plan.",
            "deleted",
            source="the pod's deletionTimestamp, or its condition DisruptionTarget",
        ),
        undecided(
            "A broker exits when its last log directory fails. The disk was full, which is neither "
            "a Kafka defect nor a planned fault.",
            "no-space",
            source="KIP-112",
        ),
        undecided(
            "The whole container was stopped, by the container engine or by something else outside "
            "the run.",
            "container",
            source="the container's State in the container engine",
        ),
        undecided(
            "The state and exit status of the node's process could not be queried.",
            "unasked",
            source="cluster/processes.json of the run",
        ),
        undecided(
            "A starting broker exits if it cannot register with the controller quorum or ZooKeeper "
            "within its timeout. A fault or a busy machine can delay it for that long.",
            "registration-timeout",
            source="initial.broker.registration.timeout.ms; zookeeper.connection.timeout.ms",
        ),
        forbidden(
            "A node may only exit when it is stopped or can no longer write. It must survive "
            "network faults, pauses and the failure of other nodes.",
            source="KIP-112, log directory failure; Kafka documentation, replication design",
        ),
        kinds=(
            *("exited", "crashed", "killed", "terminated", "no-space", "container", "unasked"),
            *("registration-timeout", "deleted"),
        ),
    ),
    rule_set(
        "isr-not-whole",
        "When the recovery timeout after the last fault expired, a replica was outside the ISR, a "
        "partition had no leader, or a broker was not registered.",
        undecided(
            "Kafka does not bound the time for replica catch-up or log recovery, which depends on "
            "the machine. Either the timeout was too short or the cluster is stuck.",
            "behind",
            "leaderless",
            "unregistered",
            "unanswered",
            source="full_isr_within_s of the scenario; Kafka documentation, replication design",
        ),
        forbidden(
            "A follower must finish truncating and then fetch. This one truncated to the same "
            "offset again and again, with no fault active.",
            "truncating",
            source="KIP-279",
        ),
        busy_machine("caught-up"),
        forbidden(
            "A leader must add a follower that has caught up back to the ISR.",
            source="Kafka documentation, replication design and replica.lag.time.max.ms; KIP-497",
        ),
        kinds=("caught-up", "behind", "leaderless", "unregistered", "unanswered", "truncating"),
    ),
    rule_set(
        "metadata-divergence",
        "The metadata logs of the KRaft voters differ below their high watermarks.",
        undecided(
            "The voter was running, and its high watermark or its log could not be read.",
            "unread",
            source="cluster/quorum.json of the run",
        ),
        forbidden(
            "A metadata record is committed once a majority of the voters has flushed it, and "
            "every later leader has it. No fault destroys flushed metadata.",
            source="KIP-595",
        ),
        kinds=("committed", "truncation", "unread"),
    ),
    rule_set(
        "two-controllers",
        "Two nodes were the active controller in one epoch.",
        forbidden(
            "An epoch has at most one active controller: a KRaft voter votes once per epoch, and "
            "with ZooKeeper the epoch znode is incremented by a conditional update.",
            source="KIP-595; KIP-500",
        ),
    ),
)
