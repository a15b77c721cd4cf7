"""Rule sets for replica logs and high watermarks."""

from verifiers.oracle import reasons
from verifiers.oracle.causes import Cause
from verifiers.oracle.rules import Reason, forbidden, permitted, rule_set

_ONE_LOG = Reason(
    "ISR members must have identical batches below the high watermark: a follower must "
    "truncate what its leader lacks before it fetches.",
    "Kafka documentation, replication design",
)

DISKS = (
    rule_set(
        "replica-divergence",
        "Two replicas hold different batches at one offset below the high watermark.",
        permitted(reasons.OUTSIDE_THE_ISR, "out-of-sync", by="being outside the ISR"),
        forbidden(_ONE_LOG),
        kinds=("in-sync", "partly-destroyed", "out-of-sync"),
    ),
    rule_set(
        "replica-gap",
        "A replica's log lacks offsets that another replica has, or its offsets go backwards.",
        forbidden(_ONE_LOG),
        kinds=("gap", "overlap", "backwards"),
    ),
    rule_set(
        "epoch-disorder",
        "A batch on disk has an inconsistent leader epoch.",
        permitted(reasons.OUTSIDE_THE_ISR, "out-of-sync", by="being outside the ISR"),
        forbidden(
            "Leader epochs never decrease along a log and each epoch has one leader, so an epoch "
            "and an offset identify one batch.",
            source="KIP-101",
        ),
        kinds=("decreases", "checkpoint", "ambiguous", "renamed", "out-of-sync"),
    ),
    rule_set(
        "hw-regression",
        "A partition's high watermark decreased within one leader epoch.",
        reasons.copies_destroyed(),
        reasons.served_below_min_isr(),
        forbidden(
            "A leader must never lower its high watermark within an epoch.",
            source="Kafka documentation, replication design; KIP-207",
        ),
    ),
    rule_set(
        "read-beyond-hw",
        "A consumer read an offset at or above the high watermark.",
        forbidden(
            "Consumers must only receive records below the high watermark.",
            source="Kafka documentation, replication design",
        ),
        # A deposed leader may serve records that its successor lacks.
        blind_after=(Cause.UNCLEAN_ELECTION,),
    ),
)
