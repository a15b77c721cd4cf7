"""Rule sets for compacted topics, and for topics whose log start offset advances."""

from verifiers.oracle import reasons
from verifiers.oracle.causes import Cause
from verifiers.oracle.circumstances import MAY_REPEAT, UNCOUNTED_RETRY_REPEATS
from verifiers.oracle.internal_topics import transaction_state_lost
from verifiers.oracle.rules import ContractRule, Reason, forbidden, permitted, rule_set

_SPREAD = ("read", "every-replica", "after-outage", "some-replicas")
_GUARANTEES = "Kafka documentation, log compaction guarantees"
_RETRYING = "retrying without idempotence"

_DIVERGED = (
    # A replica cannot undo what it compacted on account of committed records that are then lost.
    reasons.unclean_election(within_s=None),
    reasons.copies_destroyed(within_s=None),
    reasons.served_below_min_isr(within_s=None),
)
_ONE_OUTCOME = Reason(
    "A transaction has one outcome, which every in-sync replica must keep as long as its records.",
    "KIP-98",
)


def _lost(what: str, *kinds: str) -> ContractRule:
    why = Reason(f"The contract permits the loss of {what}.", "as lost-write")
    return reasons.the_loss_itself(why, *kinds, within_s=None)


REMOVALS = (
    rule_set(
        "lost-last-value",
        "An in-sync replica or the final read lacks the last value of a key.",
        _lost("acknowledged records, including a key's last one", "read", "every-replica"),
        *transaction_state_lost("read", "every-replica"),
        *_DIVERGED,
        forbidden("Compaction must keep the last value of every key.", source=_GUARANTEES),
        kinds=_SPREAD,
    ),
    rule_set(
        "deleted-key-returned",
        "An in-sync replica or a reader has an old value of a deleted key, and no tombstone.",
        _lost("acknowledged records, including tombstones", "read", "every-replica"),
        *transaction_state_lost("read", "every-replica"),
        *_DIVERGED,
        forbidden(
            "A tombstone may be removed only after every older value of its key.",
            source=_GUARANTEES,
        ),
        kinds=_SPREAD,
    ),
    rule_set(
        "wrong-transaction-marker",
        "An in-sync replica would serve an aborted record, or hide a committed one.",
        _lost("acknowledged writes, including markers", "every-replica"),
        *transaction_state_lost("every-replica"),
        *_DIVERGED,
        forbidden(_ONE_OUTCOME),
        kinds=_SPREAD[1:],
    ),
    rule_set(
        "stuck-last-stable-offset",
        "An in-sync replica has no marker for a transaction that has ended.",
        _lost("acknowledged writes, including markers", "every-replica"),
        *transaction_state_lost("every-replica"),
        *_DIVERGED,
        forbidden(_ONE_OUTCOME),
        kinds=_SPREAD[1:],
    ),
    rule_set(
        "altered-record",
        "A replica of a compacted topic stores a record otherwise than it was written.",
        reasons.unclean_election("moved"),
        reasons.copies_destroyed("moved"),
        *reasons.retrying(
            permitted(reasons.WRITTEN_AGAIN, "moved", given=MAY_REPEAT, by=_RETRYING),
            permitted(reasons.WRITTEN_AGAIN, "moved", given=UNCOUNTED_RETRY_REPEATS, by=_RETRYING),
        ),
        forbidden(
            "Compaction only removes records. It never changes their contents, offsets or order.",
            source=_GUARANTEES,
        ),
        kinds=("moved", "changed", "unsent", "failed", "order"),
    ),
    rule_set(
        "early-compaction",
        "A consumer passed a record before the cleaner was free to remove it.",
        _lost("acknowledged records, whose offsets are then reused"),
        *transaction_state_lost(),
        forbidden(
            "The cleaner may remove a record only after min.compaction.lag.ms, and only if a later "
            "record has its key or it is a tombstone older than delete.retention.ms.",
            source=_GUARANTEES,
        ),
    ),
    rule_set(
        "unjustified-deletion",
        "A log starts above a record that neither retention nor DeleteRecords may have removed.",
        forbidden(
            "A broker may delete a local segment of a tiered topic only after it was uploaded.",
            "not-uploaded",
            source="KIP-405",
        ),
        forbidden(
            "A record may be deleted only if it is older than retention.ms, if retention.bytes "
            "remain after it, or on request.",
            source="Kafka documentation, retention.ms and retention.bytes; KIP-107",
        ),
        kinds=("leader", "replica", "not-uploaded"),
        blind_after=(Cause.CLOCK_SHIFT,),
    ),
    rule_set(
        "undeleted-record",
        "A broker has or serves a record below a confirmed DeleteRecords request.",
        permitted(
            "DeleteRecords waits only for live replicas, and the log start offset is flushed "
            "periodically. A last in-sync replica that crashes, or a replica that was down, may "
            "therefore lead with an older one.",
            "small-isr",
            source="Partition.lowWatermarkIfLeader; UnifiedLog.maybeIncrementLogStartOffset",
            by="an ISR below its minimum",
        ).only_after(Cause.REPLICA_CRASH, Cause.ELECTION),
        reasons.unclean_election(),
        forbidden(
            "DeleteRecords is confirmed once every live replica has advanced its log start offset.",
            source="KIP-107",
        ),
        kinds=("leader", "replica", "read", "small-isr"),
        blind_after=(Cause.DEPOSED_LEADER,),
    ),
    rule_set(
        "wrong-offset-reset",
        "A consumer skipped other records of an expiring topic than auto.offset.reset permits.",
        reasons.unclean_election(),
        reasons.copies_destroyed(),
        reasons.served_below_min_isr(),
        forbidden(
            "A consumer must reset only if its position is out of range, and then continue at the "
            "log start (earliest) or the log end (latest).",
            source="Kafka documentation, auto.offset.reset",
        ),
        kinds=("in-range", "earliest", "latest", "none"),
        blind_after=(Cause.DEPOSED_LEADER, Cause.CLOCK_SHIFT),
    ),
)
