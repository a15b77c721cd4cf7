"""Reasons and rules that several rule sets share."""

from verifiers.oracle.causes import Cause
from verifiers.oracle.circumstances import COPIES_DESTROYED, MAY_LOSE, SERVES_BELOW_MIN_ISR, UNCLEAN
from verifiers.oracle.rules import ContractRule, Reason, forbidden, permitted, undecided

CLIENT_S = 30.0
"""How long a client may need to notice a change, or to use up what it had fetched before it.

This is Kafka's default `request.timeout.ms`.
"""

ACKS_0_NO_GUARANTEE = Reason(
    "With acks=0 the producer does not wait for a response, so a record may never reach a broker.",
    "Kafka documentation, acks",
)
ACKS_1_IS_THE_LEADER_ALONE = Reason(
    "With acks=1 a record is acknowledged when only the leader has it. It is truncated if another "
    "replica becomes leader before fetching it.",
    "Kafka documentation, acks",
)
UNCLEAN_LEADER = Reason(
    "Unclean leader election lets a replica outside the ISR become leader, which loses the records "
    "that it had not replicated.",
    "Kafka documentation, unclean.leader.election.enable; KAFKA-1028",
)
NO_COPY_LEFT = Reason(
    "Kafka acknowledges records before flushing them, and faults destroyed data on every replica "
    "in the ISR (at least min.insync.replicas of them).",
    "KIP-966",
)
ON_EVERY_REPLICA = Reason(
    "Every replica still has the record, but the final read did not return it. No contract permits "
    "that.",
    "Kafka documentation, replication design",
)
COMMITTED_AND_ABORTED = Reason(
    "The commit was acknowledged, but every replica has the record followed by an abort marker.",
    "KIP-98",
)
NOTHING_EXPLAINS_IT = Reason(
    "Nothing explains the loss: after the send, no log was truncated at that offset, no new leader "
    "continued at or below it, and (with acks=0) no fault affected the partition and the "
    "producer's connection was not closed. A contract only permits losses that have a cause.",
    "Kafka documentation, acks and replication design",
)
DIVERGENT_LEADER = Reason(
    "A leader had a different record at this offset. With unclean election off only ISR members "
    "become leader, so either this replica joined the ISR with a divergent log, or the producer "
    "reused a sequence number and the record was taken for a retry.",
    "KIP-101; KIP-279; KIP-98",
)
ISR_KEEPS = Reason(
    "With acks=all a record is acknowledged once every ISR member has it, and with unclean "
    "election off only ISR members become leader.",
    "Kafka documentation, acks and replication design",
)
NOT_ELIGIBLE = Reason(
    "With unclean election off, only a replica that has every acknowledged record may become "
    "leader. This one was neither in the ISR nor an eligible leader replica.",
    "KIP-966; Kafka documentation, eligible leader replicas",
)
SERVED_BELOW_MIN_ISR = Reason(
    "Before 3.7 the high watermark advances even when the ISR is smaller than min.insync.replicas. "
    "Consumers may therefore have read records that only one broker had, and a fault destroyed "
    "data on disk.",
    "KIP-966, KAFKA-15583",
)
COMMITTED_STAYS = Reason(
    "Consumers only read below the high watermark, so these records were committed regardless of "
    "acks. With unclean election off, committed records must not be lost.",
    "Kafka documentation, replication design; KIP-207",
)
WRITTEN_AGAIN = Reason(
    "Without idempotence, a producer that retries after a lost response writes the record again.",
    "KIP-98",
)
_RETRIED_WITHOUT_EVENT = Reason(
    "The producer may have retried after a timeout on a busy machine, which its log in clients/ "
    "shows.",
    "Kafka documentation, retries",
)
OUTSIDE_THE_ISR = Reason(
    "A replica outside the ISR may hold uncommitted records. It truncates them before it rejoins "
    "the ISR.",
    "Kafka documentation, replication design; KIP-101",
)

DIVERGENT = forbidden(DIVERGENT_LEADER, "divergent")
"""The rule for records that were lost because a leader had other records at their offsets."""


def unclean_election(*kinds: str, within_s: float | None = CLIENT_S) -> ContractRule:
    """Return the rule for kinds (default: all). `within_s` is None for a lost record itself."""
    rule = permitted(UNCLEAN_LEADER, *kinds, given=UNCLEAN, by="unclean election")
    return rule.only_after(Cause.UNCLEAN_ELECTION, within_s=within_s)


def copies_destroyed(*kinds: str, within_s: float | None = CLIENT_S) -> ContractRule:
    rule = permitted(NO_COPY_LEFT, *kinds, given=COPIES_DESTROYED, by="copies destroyed")
    return rule.only_after(Cause.COPIES_DESTROYED, within_s=within_s)


def served_below_min_isr(*kinds: str, within_s: float | None = CLIENT_S) -> ContractRule:
    """Return the rule for old brokers, which serve records that only one replica has."""
    rule = permitted(
        SERVED_BELOW_MIN_ISR, *kinds, given=SERVES_BELOW_MIN_ISR, by="Kafka before 3.7"
    )
    return rule.only_after(Cause.BELOW_MIN_ISR, within_s=within_s)


def the_loss_itself(why: Reason, *kinds: str, within_s: float | None = CLIENT_S) -> ContractRule:
    """Return the rule for what follows from a loss that the contract permits."""
    rule = permitted(why, *kinds, given=MAY_LOSE, by="the loss itself")
    causes = Cause.UNCLEAN_ELECTION, Cause.COPIES_DESTROYED, Cause.LOSS
    return rule.only_after(*causes, within_s=within_s)


def retrying(*rules: ContractRule) -> tuple[ContractRule, ...]:
    """Return each rule for the retries that an event explains. Any other retry is undecided."""
    causes = (
        *(Cause.PRODUCE_HIT, Cause.ELECTION, Cause.DEPOSED_LEADER),
        *(Cause.REPLICA_FAULT, Cause.ISR_SHRINK, Cause.PARTITION_START),
    )
    return (
        *(rule.only_after(*causes) for rule in rules),
        *(undecided(_RETRIED_WITHOUT_EVENT, *rule.kinds, given=rule.given) for rule in rules),
    )
