"""Bugs that Kafka shipped from 3.5 to 4.3, and how a run folder shows each of them."""

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class RealBug:
    """A bug on one of the releases that have it. Several bugs share a release and a workload.

    Attributes:
        methods: the brokers' faulty code, as `Class.method`. Empty for a bug of a client.
        needs: a pattern that the faults, settings or logs of one run must match for that code to
            have had its input. A method can be entered without it.
        anomalies: one of these must be forbidden in a run that finds it.
        is_sign_ordinary: without such an anomaly, the sign does not show that the bug happened.
        sign: a pattern for what only this bug leaves in that run's logs or verdict.
        is_race: it needs two threads to meet within milliseconds.
    """

    id: str
    area: str
    meaning: str
    affected: str
    fixed: str
    workload: str = "send_poll"
    methods: tuple[str, ...] = ()
    needs: str = ""
    anomalies: tuple[str, ...]
    sign: str
    is_sign_ordinary: bool = True
    is_race: bool = False


_ALL = (
    RealBug(
        id="KAFKA-18991",
        area="replication",
        affected="4.0.0",
        fixed="4.0.1",
        meaning="a follower applies a fetch response from an earlier leader epoch",
        is_race=True,
        methods=("AbstractFetcherThread.truncateOnFetchResponse",),
        anomalies=("committed-truncation",),
        sign=r"Truncating \S+ to offset \d+ below high watermark",
    ),
    RealBug(
        id="KAFKA-19407",
        area="replication",
        affected="4.0.0",
        fixed="4.0.1",
        meaning="two threads initialise a segment's newest timestamp, and an append fails halfway",
        is_race=True,
        methods=("LogSegment.readMaxTimestampAndOffsetSoFar",),
        anomalies=("replica-gap", "isr-not-whole"),
        is_sign_ordinary=False,
        sign=r"Attempt to append (a timestamp|an offset) .* (smaller|no larger) than the last",
    ),
    RealBug(
        id="KAFKA-15375",
        area="storage",
        affected="3.5.1",
        fixed="3.5.2",
        meaning="a start-up that is aborted before the logs are loaded marks them as clean",
        methods=("LogManager.shutdown",),
        needs=r"Fatal error during broker startup",
        anomalies=("corrupt-batch", "replica-divergence"),
        is_sign_ordinary=False,
        sign=r"(?s)Fatal error during broker startup.{0,20000}?Skipping recovery",
    ),
    RealBug(
        id="KAFKA-14616",
        area="storage",
        affected="3.5.1",
        fixed="3.7.0",
        meaning="a broker that was down while a topic was created again never gets its replica",
        methods=("ReplicaManager.deleteStrayReplicas",),
        anomalies=("operation-stuck",),
        sign=r"size of topic recreated-",
    ),
    RealBug(
        id="KAFKA-17076",
        area="compaction",
        affected="3.7.0",
        fixed="3.9.2",
        workload="compacted",
        meaning="the cleaner removes a log's tail, and a new replica leads with a lower end",
        methods=("Cleaner.cleanInto",),
        needs=r'"quiet_s": 10',
        anomalies=("inconsistent-offsets", "hw-regression"),
        sign=r"replica_removal|disk_wipe",
    ),
    RealBug(
        id="KAFKA-16234",
        area="JBOD",
        affected="3.7.0",
        fixed="3.7.1",
        meaning="the partitions of a failed directory are created again, empty, in another",
        methods=("LogManager.handleLogDirFailure",),
        needs=r'"log_dirs": 2',
        anomalies=("broker-ended",),
        is_sign_ordinary=False,
        sign=r"Duplicate log directories for",
    ),
    RealBug(
        id="KAFKA-19571",
        area="JBOD",
        affected="4.0.0",
        fixed="4.0.2",
        meaning="a move between directories ends during a flush, and the directory goes offline",
        is_race=True,
        methods=("LogManager.replaceCurrentWithFutureLog",),
        anomalies=("log-dir-offline",),
        is_sign_ordinary=False,
        sign=r"Error while flushing log for .*\n.*ClosedChannelException",
    ),
    RealBug(
        id="KAFKA-16890",
        area="tiered storage",
        affected="3.7.0",
        fixed="3.8.0",
        workload="retention",
        meaning="overlapping remote segments leave the log start offset below what exists",
        methods=("RemoteLogRetentionHandler.isSegmentBreachedByRetentionTime",),
        anomalies=("lost-write", "wrong-offset-reset"),
        is_sign_ordinary=False,
        sign=r"OffsetOutOfRangeException: Received request for offset \d+ for leader epoch",
    ),
    RealBug(
        id="KAFKA-18345",
        area="quorum",
        affected="3.7.0",
        fixed="4.0.1",
        meaning="after many failed elections the voters retry in step and elect nobody",
        methods=("KafkaRaftClient.binaryExponentialElectionBackoffMs",),
        anomalies=("quorum-leaderless",),
        sign=r"retries=[1-9]\d",
    ),
    RealBug(
        id="KAFKA-19354",
        area="quorum",
        affected="4.0.0",
        fixed="4.2.0",
        meaning="after a fetch timeout an observer keeps asking its bootstrap servers",
        methods=("KafkaRaftClient.maybeSendFetchToAnyBootstrap",),
        needs=r"voter_change",
        anomalies=("isr-not-whole",),
        sign=r"controller\.quorum\.bootstrap\.servers = \[\w",
    ),
    RealBug(
        id="KAFKA-17507",
        area="transactions",
        affected="3.7.0",
        fixed="3.9.1",
        workload="transactional",
        meaning="markers are acknowledged before the group coordinator has applied them",
        is_race=True,
        methods=("GroupMetadataManager.scheduleHandleTxnCompletion",),
        anomalies=("consume-skip", "consume-repeat"),
        is_sign_ordinary=False,
        sign=r"IllegalStateException: Trying to complete a transactional offset commit",
    ),
    RealBug(
        id="KAFKA-20322",
        area="transactions",
        affected="4.2.0",
        fixed="4.2.1",
        workload="transactional",
        meaning="during an upgrade, markers are sent in a version that the old brokers lack",
        methods=("TransactionMarkerChannelManager.addTxnMarkersToSend",),
        needs=r"node_upgrade",
        anomalies=("hanging-transaction", "client-gave-up"),
        is_sign_ordinary=False,
        sign=r"key 27 \(WriteTxnMarkers\) and unsupported version 2",
    ),
    RealBug(
        id="KAFKA-20310",
        area="transactions",
        affected="4.2.0",
        fixed="4.3.0",
        workload="transactional",
        meaning="the next producer id is forgotten when a producer's last epoch is fenced",
        methods=("TransactionMetadata.isProducerEpochExhausted",),
        needs=r'"epochs_left": [1-9]',
        anomalies=("hanging-transaction", "client-gave-up"),
        is_sign_ordinary=False,
        sign=r"Sending txn markers for .*nextProducerId=-1, producerEpoch=32767",
    ),
    RealBug(
        id="KAFKA-19888",
        area="groups",
        affected="4.1.1",
        fixed="4.1.2",
        workload="consumer_group",
        meaning="a coordinator fails requests or its loading when the clock steps back",
        is_race=True,
        methods=("HdrHistogram.record",),
        needs=r"clock_jump",
        anomalies=("coordinator-load-failed", "group-stuck"),
        is_sign_ordinary=False,
        sign=r"Histogram recorded value cannot be negative",
    ),
    RealBug(
        id="KAFKA-19862",
        area="groups",
        affected="4.1.1",
        fixed="4.1.2",
        workload="consumer_group",
        meaning="a KIP-848 group cannot be loaded from a log that is being compacted",
        methods=("ConsumerGroup.removePartitionEpochs",),
        needs=r"Beginning cleaning of log __consumer_offsets",
        anomalies=("coordinator-load-failed", "group-stuck"),
        is_sign_ordinary=False,
        sign=r"IllegalStateException: Cannot (remove|set) the epoch",
    ),
    RealBug(
        id="KAFKA-20845",
        area="groups",
        affected="4.1.1",
        fixed="4.4.0",
        workload="consumer_group",
        meaning="a write that exceeds a batch is rolled back in memory, but not in the log",
        methods=("CoordinatorContext.failCurrentBatch",),
        needs=r"offsets\.topic\.compression\.codec = [1-4]",
        anomalies=("coordinator-load-failed", "group-stuck"),
        is_sign_ordinary=False,
        sign=r"Failed to load metadata from .*(is not a (consumer|classic) group|tombstone)",
    ),
    RealBug(
        id="KAFKA-20505",
        area="share groups",
        affected="4.2.0",
        fixed="4.2.1",
        workload="share_group",
        meaning="an acknowledgement completes under a lock that a waiting fetch needs",
        is_race=True,
        methods=("SharePartition.rollbackOrProcessStateUpdates",),
        anomalies=("deadlock",),
        sign=r"DelayedShareFetch",
    ),
    RealBug(
        id="KAFKA-20332",
        area="Java consumer",
        affected="4.2.0",
        fixed="4.2.1",
        workload="consumer_group",
        meaning="poll returns records of a partition that was revoked in the background",
        is_race=True,
        needs=r"auto-polled",
        anomalies=("revoked-delivery", "double-owner"),
        sign=r"auto-polled",
    ),
    RealBug(
        id="KAFKA-19479",
        area="Java producer",
        affected="4.0.0",
        fixed="4.0.2",
        meaning="flush returns before the parts of a split batch are written",
        needs=r'"splits": [1-9]',
        anomalies=("early-flush",),
        sign=r'"splits": [1-9]',
    ),
)

REAL_BUGS: Mapping[str, RealBug] = {bug.id: bug for bug in _ALL}
