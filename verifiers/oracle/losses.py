"""Rule sets for lost records and for unavailable partitions."""

from verifiers.oracle import reasons
from verifiers.oracle.causes import Cause
from verifiers.oracle.circumstances import ACKS_0, ACKS_0_UNRECORDED, ACKS_1, COPIES_DESTROYED
from verifiers.oracle.internal_topics import transaction_state_lost
from verifiers.oracle.machine import busy_machine
from verifiers.oracle.rules import forbidden, permitted, rule_set, undecided

LOSSES = (
    rule_set(
        "lost-write",
        "An acknowledged record is not in the final log.",
        forbidden(reasons.ON_EVERY_REPLICA, "unread"),
        undecided(
            "A producer that closes a connection loses the requests that the broker has not read, "
            "and the run does not record when this client closed one.",
            "unexplained",
            source="Kafka documentation, acks",
            given=ACKS_0_UNRECORDED,
        ),
        forbidden(reasons.NOTHING_EXPLAINS_IT, "unexplained"),
        reasons.unclean_election("divergent", within_s=None),
        reasons.DIVERGENT,
        # The checker has attributed the remaining kinds to an event, by the record's offset.
        permitted(reasons.ACKS_0_NO_GUARANTEE, given=ACKS_0, by="acks=0"),
        permitted(reasons.ACKS_1_IS_THE_LEADER_ALONE, given=ACKS_1, by="acks=1"),
        permitted(reasons.NO_COPY_LEFT, "destroyed", given=COPIES_DESTROYED, by="copies destroyed"),
        reasons.unclean_election(within_s=None),
        *transaction_state_lost("aborted", destroyed=("destroyed",)),
        forbidden(reasons.NOT_ELIGIBLE, "last-known"),
        forbidden(reasons.COMMITTED_AND_ABORTED, "aborted"),
        forbidden(reasons.ISR_KEEPS),
        kinds=(
            *("explained", "destroyed", "last-known", "divergent", "partly-destroyed"),
            *("aborted", "unread", "unexplained"),
        ),
    ),
    rule_set(
        "unseen",
        "An acknowledged record was never read, and the final read did not reach its offset.",
        permitted(
            "No reader reached these offsets, so the records may or may not be in the log. The "
            "verdict is UNKNOWN.",
            source="jepsen.tests.kafka, unseen",
        ),
    ),
    rule_set(
        "inconsistent-offsets",
        "Two different records were observed at one offset.",
        *(
            permitted(
                f"The offset of a lost record is reused for another record, and {by} permits the "
                "loss.",
                "acks",
                source="Kafka documentation, acks",
                given=given,
                by=by,
            ).only_after(Cause.LOSS)
            for by, given in (("acks=0", ACKS_0), ("acks=1", ACKS_1))
        ),
        reasons.unclean_election(within_s=None),
        reasons.copies_destroyed(within_s=None),
        reasons.served_below_min_isr("reads", within_s=None),
        forbidden(reasons.COMMITTED_STAYS, "reads"),
        forbidden(reasons.ISR_KEEPS),
        kinds=("acks", "reads"),
    ),
    rule_set(
        "dirty-read",
        "A consumer read a record that is not in the final log.",
        reasons.unclean_election(within_s=None),
        reasons.copies_destroyed(within_s=None),
        reasons.served_below_min_isr(within_s=None),
        forbidden(reasons.COMMITTED_STAYS),
    ),
    rule_set(
        "unavailable",
        "A partition acknowledged no send for longer than the scenario allows.",
        busy_machine(),
        forbidden(
            "The scenario requires availability: while min.insync.replicas brokers and a majority "
            "of the controllers are up, a partition must elect a leader and accept writes.",
            source="Kafka documentation, replication design; available_within_s of the scenario",
        ),
    ),
    rule_set(
        "acked-below-min-isr",
        "A send with acks=all was acknowledged while fewer than min.insync.replicas were in the "
        "ISR.",
        forbidden(
            "With acks=all a leader must reject a write that it cannot replicate to "
            "min.insync.replicas replicas.",
            source="Kafka documentation, min.insync.replicas; KIP-966",
        ),
    ),
)
