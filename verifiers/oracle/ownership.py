"""Rule sets for the ownership of partitions in a consumer group."""

from verifiers.oracle.causes import Cause
from verifiers.oracle.internal_topics import group_metadata_lost
from verifiers.oracle.machine import stalled_session
from verifiers.oracle.rules import forbidden, permitted, rule_set

DELAYS = (Cause.GROUP_HIT, Cause.COORDINATOR_FAULT, Cause.MEMBER_FREEZE)
"""After these, a request, response or callback may arrive when its member has been replaced."""

OWNERSHIP = (
    rule_set(
        "double-owner",
        "Two members of a consumer group owned a partition at the same time.",
        permitted(
            "A member whose session has expired learns only later that its partitions were "
            "reassigned.",
            "session-lost",
            source="KIP-429, onPartitionsLost",
            by="an expired session",
        ).only_after(Cause.CLIENT_REPORT),
        permitted(
            "A fault or freeze may have delayed a member's callback, or kept it with a deposed "
            "coordinator, until its session had expired.",
            "delayed",
            source="KIP-429, onPartitionsLost",
            by="an expired session",
        ).only_after(*DELAYS, Cause.CLIENT_REPORT),
        *group_metadata_lost(),
        stalled_session(),
        forbidden(
            "A partition is assigned only after its owner has revoked it or lost its session.",
            source="KIP-429; KIP-848, reconciliation",
        ),
        kinds=("session-lost", "delayed", "in-session"),
    ),
    rule_set(
        "revoked-delivery",
        "A poll returned a record of a partition that was not assigned to the member.",
        forbidden(
            "A client must discard the records that it has fetched when their partition is revoked "
            "or lost.",
            source="ConsumerRebalanceListener",
        ),
        kinds=("revoked", "lost", "unassigned"),
    ),
    rule_set(
        "fenced-commit",
        "The coordinator accepted an offset commit from a member that it had replaced.",
        *group_metadata_lost(),
        forbidden(
            "A commit carries the member's generation or epoch, and the coordinator must reject it "
            "once the partition has been reassigned.",
            source="KIP-848; KIP-1251",
        ),
    ),
    rule_set(
        "static-reassignment",
        "The restart of a static member moved partitions, or its instance id was refused.",
        permitted(
            "A fault may have lost the request that releases the instance id, or delayed an "
            "earlier request that claims it.",
            "delayed",
            source="KIP-345, FENCED_INSTANCE_ID; KIP-848, UNRELEASED_INSTANCE_ID",
            by="a delayed or lost request",
        ).only_after(*DELAYS, Cause.CLIENT_REPORT, within_s=0),
        *group_metadata_lost("fenced"),
        stalled_session("not-returned", "moved"),
        forbidden(
            "A static member that returns within its session gets its partitions back without a "
            "rebalance, and only a second member with the same instance id is fenced.",
            source="KIP-345; KIP-848, static membership",
        ),
        kinds=("not-returned", "moved", "fenced", "delayed"),
    ),
)
