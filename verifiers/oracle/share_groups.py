"""Rule sets for the deliveries of share groups (KIP-932)."""

from verifiers.oracle import reasons
from verifiers.oracle.causes import Cause
from verifiers.oracle.internal_topics import share_state_lost
from verifiers.oracle.machine import busy_machine
from verifiers.oracle.rules import Reason, forbidden, permitted, rule_set, undecided

_DURABLE_STATE = "KIP-932, managing durable share-partition state"
_READ_TRUNCATED_LOG = Reason(
    "The group had finished this offset before the log was truncated, so it skipped the record "
    "that replaced the truncated one.",
    "as lost-write",
)

LEADER_CHANGES = (Cause.ELECTION, Cause.DEPOSED_LEADER)
"""These discard a share partition's locks, which only its leader's memory has."""
LOST_SESSIONS = (Cause.SHARE_HIT, Cause.LEADER_FAULT)
"""These can end a member's connection or share session, which releases its records."""
LOST_ATTEMPTS = (*LOST_SESSIONS, Cause.COORDINATOR_FAULT, Cause.MEMBER_EXIT)
"""These can keep a member from seeing a record that was acquired for it."""

SHARE_GROUPS = (
    rule_set(
        "share-undelivered",
        "A share group neither accepted nor rejected a record, and did not reach its delivery "
        "limit.",
        reasons.the_loss_itself(_READ_TRUNCATED_LOG, "lost"),
        reasons.served_below_min_isr("lost"),
        forbidden(_READ_TRUNCATED_LOG, "lost"),
        permitted(
            "The record was delivered at least once. An attempt counts even if its response is "
            "lost, and faults or exiting members may have used up the remaining ones.",
            "attempts-lost",
            source="KIP-932, group.share.delivery.count.limit",
            by="the delivery limit",
        ).only_after(*LOST_ATTEMPTS),
        undecided(
            "No member received the record, but faults or exiting members may have used up all of "
            "its delivery attempts. Raise --delivery-limit.",
            "maybe-archived",
            source="KIP-932, group.share.delivery.count.limit",
        ),
        undecided(
            "The run did not wait for the record with live members on a healthy cluster.",
            "unfinished",
            source="members.jsonl of the run",
        ),
        *share_state_lost("stuck", "abandoned"),
        busy_machine("stuck", "abandoned"),
        forbidden(
            "A share group delivers every record until it is accepted, is rejected or reaches the "
            "delivery limit. Live members polled a healthy cluster for longer than the session "
            "timeout and the lock duration together.",
            source="KIP-932: at-least-once delivery",
        ),
        kinds=(
            "lost",
            "attempts-lost",
            "maybe-archived",
            "unfinished",
            "stuck",
            "abandoned",
            "skipped",
        ),
    ),
    rule_set(
        "share-redelivery",
        "A share group received a record again after a confirmed accept or reject.",
        permitted(
            "A deposed leader acquires records from its own memory until it learns of the "
            "election, and does not know what its successor has confirmed.",
            "stale-leader",
            source=_DURABLE_STATE,
            by="at-least-once delivery",
        ).only_after(Cause.DEPOSED_LEADER),
        *share_state_lost(),
        forbidden(
            "An accept or reject is confirmed once the share coordinator has replicated it, so no "
            "leader may deliver the record again.",
            source=_DURABLE_STATE,
        ),
        kinds=("stale-leader", "accept", "reject"),
    ),
    rule_set(
        "share-double-lock",
        "Two members of a share group held the same record at the same time.",
        permitted(
            "Acquisition locks exist only in the leader's memory, so a new leader does not know "
            "them.",
            "leader-change",
            source=_DURABLE_STATE,
            by="a change of leader",
        ).only_after(*LEADER_CHANGES),
        permitted(
            "A broker releases a member's records when its connection or share session ends.",
            "session-lost",
            source="KIP-932, share sessions",
            by="a lost share session",
        ).only_after(*LOST_SESSIONS, Cause.CLIENT_REPORT),
        forbidden(
            "An acquired record is not available to other members until it is released or its "
            "lock expires.",
            source="KIP-932, group.share.record.lock.duration.ms",
        ),
        kinds=("leader-change", "session-lost", "locked"),
    ),
    rule_set(
        "share-delivery-count",
        "A record's delivery count exceeded the limit, or did not increase.",
        permitted(
            "An acquisition is not stored, so its count is lost with the leader's memory.",
            "inexact",
            source="KIP-932: the delivery count is not updated exactly once",
            by="an inexact delivery count",
        ).only_after(*LEADER_CHANGES, *LOST_SESSIONS, Cause.CLIENT_REPORT),
        *share_state_lost("forgotten", "repeated"),
        forbidden(
            "Each acquisition increments the count, a confirmed release stores it, and a record "
            "that reaches the limit is archived.",
            source="KIP-932, group.share.delivery.count.limit",
        ),
        kinds=("out-of-range", "forgotten", "inexact", "repeated"),
    ),
)
