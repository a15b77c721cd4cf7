"""Rule sets for duplicates and for the order of sends and polls."""

from verifiers.oracle import reasons
from verifiers.oracle.causes import Cause
from verifiers.oracle.circumstances import (
    ACKS_0,
    HAS_APP,
    LATE_PRODUCE,
    MAY_REORDER,
    MAY_REPEAT,
    UNCLEAN,
    UNCOUNTED_RETRY_REORDERS,
    UNCOUNTED_RETRY_REPEATS,
    UNKNOWN_LEADER_EPOCHS,
    WITHOUT_LEADER_EPOCHS,
)
from verifiers.oracle.rules import ContractRule, Reason, forbidden, permitted, rule_set, undecided

_RETRYING = "retrying without idempotence"
_LATER_PASS = Reason(
    "Without idempotence and with more than one request in flight, later requests can overtake a "
    "retried one.",
    "Kafka documentation, max.in.flight.requests.per.connection",
)
_UNCOUNTED_REPEAT = Reason(
    "librdkafka retries after NOT_LEADER_OR_FOLLOWER even with retries=0, and with acks=all the "
    "old leader may already have appended the record.",
    "librdkafka, rdkafka_request.c; KAFKA-13574",
)
_UNCOUNTED_REORDER = Reason(
    "librdkafka retries after NOT_LEADER_OR_FOLLOWER even with retries=0, and a later request may "
    "be appended first.",
    "librdkafka, rdkafka_request.c",
)
_REBALANCED = Reason(
    "With `subscribe`, a rebalance between two polls can move the position back to the committed "
    "offset, or past the records that another member read.",
    "jepsen.tests.kafka",
)
_RESTARTED = Reason(
    "After an unclean election the log may end below a consumer's position, and the consumer then "
    "returns to where the logs diverge, or applies auto.offset.reset. That explains no other jump "
    "into the intact log, and none once the consumer has read from the new leader's log.",
    "KIP-320",
)
_RESET_BY_OLD_LEADER = Reason(
    "A consumer that knows no leader epoch may fetch from a deposed leader whose log is shorter, "
    "and then applies auto.offset.reset. That explains only a jump to the reset's target.",
    "KIP-320",
)
_IN_ORDER = Reason(
    "A consumer must receive a partition's records in offset order, without gaps.",
    "Kafka documentation, guarantees",
)
_IN_ONE_POLL = Reason(
    "Within one poll, a consumer must always receive a partition's records in offset order, "
    "without gaps.",
    "Kafka documentation, guarantees; jepsen.tests.kafka",
)
_LOST_IN_ONE_POLL = Reason(
    "One of the two records was lost in a log truncation. The consumer returns to the truncation "
    "point, and the new log may have records where the old one had transaction markers.",
    "as lost-write",
)

_MOVED: tuple[ContractRule, ...] = (
    permitted(_REBALANCED, "subscribe", by="subscribing in a group"),
    permitted(_RESTARTED, given=UNCLEAN, by="unclean election").only_after(
        Cause.UNCLEAN_ELECTION, within_s=reasons.CLIENT_S
    ),
    permitted(
        _RESET_BY_OLD_LEADER, "kept", "reset", given=WITHOUT_LEADER_EPOCHS, by="auto.offset.reset"
    ).only_after(Cause.ISOLATED_LEADER),
    reasons.copies_destroyed(),
    reasons.served_below_min_isr(),
    undecided(
        "A deposed leader may reset the offset of a consumer that knows no leader epoch, and the "
        "run cannot tell whether this one does.",
        *("kept", "reset"),
        source="KIP-320",
        given=UNKNOWN_LEADER_EPOCHS,
    ).only_after(Cause.ISOLATED_LEADER),
    forbidden(_IN_ORDER),
)

_IN_A_POLL: tuple[ContractRule, ...] = (
    reasons.the_loss_itself(_LOST_IN_ONE_POLL, "lost"),
    reasons.served_below_min_isr("lost"),
    forbidden(_LOST_IN_ONE_POLL, "lost"),
    forbidden(_IN_ONE_POLL),
)

_REVERSED: tuple[ContractRule, ...] = (
    reasons.the_loss_itself(
        Reason(
            "One of the two records was lost, which the contract permits. Its acknowledged offset "
            "refers to a log that was later truncated.",
            "as lost-write",
        ),
        "lost",
    ),
    permitted(
        "The producer waits for no response, so requests on its new connection can overtake the "
        "unread ones of the old connection.",
        "order",
        source="Kafka documentation, acks",
        given=ACKS_0,
        by="acks=0",
    ).only_after(Cause.RECONNECT),
    *reasons.retrying(
        permitted(
            f"{reasons.WRITTEN_AGAIN.sentence.removesuffix('.')}, and the last copy counts as its "
            "position.",
            "duplicate",
            source="KIP-98",
            given=MAY_REPEAT,
            by=_RETRYING,
        ),
        permitted(_UNCOUNTED_REPEAT, "duplicate", given=UNCOUNTED_RETRY_REPEATS, by=_RETRYING),
        permitted(_LATER_PASS, given=MAY_REORDER, by=_RETRYING),
        permitted(_UNCOUNTED_REORDER, given=UNCOUNTED_RETRY_REORDERS, by=_RETRYING),
    ),
    forbidden(
        "The log has the records in reverse order, or it lost one of them. The contract permits "
        "neither.",
        "lost",
        source="as lost-write",
    ),
    forbidden(
        "A producer that is idempotent, never retries or has one request in flight must write "
        "records in the order of its sends.",
        source="KIP-98; Kafka documentation, max.in.flight.requests.per.connection",
    ),
)

ORDER = (
    rule_set(
        "duplicate",
        "A record is stored at more than one offset.",
        reasons.unclean_election("moved"),
        reasons.copies_destroyed("moved"),
        reasons.served_below_min_isr("moved"),
        permitted(
            "The run's own producer bumped its epoch, and wrote these inputs again. The program is "
            "not to blame.",
            "log",
            source="KIP-360; librdkafka issue 4953",
            given=HAS_APP,
            by="--app",
        ).only_after(Cause.EPOCH_BUMP),
        *reasons.retrying(
            permitted(reasons.WRITTEN_AGAIN, given=MAY_REPEAT, by=_RETRYING),
            permitted(_UNCOUNTED_REPEAT, given=UNCOUNTED_RETRY_REPEATS, by=_RETRYING),
        ),
        forbidden(
            "A producer that is idempotent, or never retries, writes a record once.",
            source="KIP-98",
        ),
        kinds=("log", "moved"),
    ),
    rule_set(
        "nonmonotonic-send",
        "Two sends of one producer are stored in a partition in reverse order.",
        permitted(
            "The producer gave up on a request that was delayed in the network. Without "
            "idempotence, the leader appends it whenever it arrives.",
            "late",
            source="KIP-98, idempotent producer",
            given=LATE_PRODUCE,
            by="a late request",
        ),
        *_REVERSED,
        kinds=("order", "duplicate", "lost", "late"),
    ),
    rule_set(
        "int-nonmonotonic-send",
        "Two sends of one transaction are stored in a partition in reverse order.",
        *_REVERSED,
        kinds=("order", "duplicate", "lost"),
    ),
    rule_set(
        "int-send-skip",
        "In an op history, another op's send is stored between two sends of one op to a key.",
        permitted(
            "Kafka does not isolate the writes of concurrent transactions from each other.",
            source="KIP-98; jepsen.tests.kafka",
            by="transactions",
        ),
    ),
    rule_set(
        "nonmonotonic-poll",
        "A poll started at or below an offset that the consumer had already read.",
        *_MOVED,
        kinds=("assign", "subscribe", "kept", "reset"),
    ),
    rule_set(
        "poll-skip",
        "A poll started beyond a record that the consumer never received.",
        *_MOVED,
        kinds=("assign", "subscribe", "kept", "reset"),
    ),
    rule_set(
        "int-nonmonotonic-poll",
        "The offsets of consecutive records in one poll do not increase.",
        *_IN_A_POLL,
        kinds=("lost",),
    ),
    rule_set(
        "int-poll-skip",
        "A record is missing between consecutive records of one poll.",
        *_IN_A_POLL,
        kinds=("lost",),
    ),
)
