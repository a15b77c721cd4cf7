"""Rule sets for the processing and offset commits of consumer groups."""

from verifiers.facts.history.consumption import AT_MOST_ONCE, EXACTLY_ONCE, MAY_SKIP
from verifiers.oracle import reasons
from verifiers.oracle.causes import Cause
from verifiers.oracle.circumstances import LATE_REQUEST, RESETS_TO_LATEST
from verifiers.oracle.internal_topics import commits_lost, transaction_state_lost
from verifiers.oracle.machine import busy_machine, stalled_session
from verifiers.oracle.ownership import DELAYS
from verifiers.oracle.rules import Reason, forbidden, permitted, rule_set, undecided
from verifiers.run_folder.group import WHY_BEHIND

_SEMANTICS = "Kafka documentation, message delivery semantics"
_COMMIT_STAYS = Reason(
    "An offset commit is acknowledged once every ISR member of the offsets topic has it, so the "
    "next coordinator must have it too.",
    "Kafka documentation, offsets.commit.required.acks",
)
_READ_TRUNCATED_LOG = Reason(
    "The group had read up to this offset before the log was truncated. It resumed from there, and "
    "skipped the records that replaced the truncated ones.",
    "as lost-write",
)
_LATE_COMMIT = permitted(
    "A member's OffsetCommit request was delayed in the network. The coordinator stores a current "
    "member's commits in the order of arrival, so it replaced a later commit.",
    "late",
    source="Kafka protocol, OffsetCommit, which has no sequence number",
    given=LATE_REQUEST,
    by="a late request",
)
_UNANSWERED_COMMIT = undecided(
    "The group went back to the offset of an OffsetCommit request that the member had abandoned. "
    "If the coordinator handled that request late, it replaced a later commit.",
    "unanswered",
    source="Kafka protocol, OffsetCommit, which has no sequence number",
)

GROUPS = (
    rule_set(
        "consume-skip",
        "A group committed past a record that no member processed.",
        permitted(
            "Committing before processing gives at-most-once delivery: records that a member had "
            "fetched but not processed are skipped when it dies.",
            AT_MOST_ONCE,
            source=_SEMANTICS,
            by="committing before processing",
        ).only_after(Cause.MEMBER_EXIT),
        permitted(
            "By default librdkafka's auto-commit counts a record as consumed once it is delivered "
            "to the application. If a commit follows and the member dies, its unprocessed records "
            "are skipped.",
            "auto-delivered",
            source="librdkafka, enable.auto.offset.store and auto.commit.interval.ms in "
            "CONFIGURATION.md; " + _SEMANTICS,
            by="automatic commits of what was handed over",
        ).only_after(Cause.MEMBER_EXIT),
        permitted(
            "With auto.offset.reset=latest, a member starts at the end of a partition in which the "
            "group has no commit, even if the partition was just added.",
            "after-processing",
            source="auto.offset.reset in Kafka's consumer configuration",
            given=RESETS_TO_LATEST,
            by="auto.offset.reset=latest",
        ).only_after(Cause.NO_COMMIT),
        reasons.unclean_election(),
        reasons.copies_destroyed(*MAY_SKIP),
        reasons.the_loss_itself(_READ_TRUNCATED_LOG, "lost"),
        reasons.served_below_min_isr("lost", *MAY_SKIP),
        forbidden(_READ_TRUNCATED_LOG, "lost"),
        forbidden(
            "A member that keeps a partition must process every record that it has committed.",
            *MAY_SKIP,
            source=_SEMANTICS,
        ),
        forbidden(
            "Committing after processing guarantees that every record is processed at least once.",
            source=_SEMANTICS,
        ),
        kinds=(*MAY_SKIP, "after-processing", "auto-stored", "auto-polled", EXACTLY_ONCE, "lost"),
    ),
    rule_set(
        "consume-repeat",
        "A group processed a record more than once.",
        permitted(
            "Records that were processed but not yet committed are processed again when their "
            "partition is reassigned.",
            "uncommitted",
            source=_SEMANTICS,
            by="at-least-once processing",
        ),
        permitted(
            "A member that its group has removed keeps fetching until it learns of that. Such "
            "events must last from the reassignment until the repeat.",
            "former-owner",
            source=_SEMANTICS,
            by="an expired session",
        ).only_throughout(*DELAYS, Cause.COORDINATOR_LOSS),
        stalled_session("former-owner"),
        _LATE_COMMIT,
        # A consumer whose position is beyond the end of a truncated log restarts earlier.
        reasons.unclean_election(),
        reasons.copies_destroyed(),
        *commits_lost(),
        *transaction_state_lost(EXACTLY_ONCE, "partly-destroyed"),
        forbidden(
            "A member that commits first only processes records that an acknowledged commit "
            "covers, and the coordinator must reject commits from members that are no longer in "
            "the group.",
            AT_MOST_ONCE,
            source=_SEMANTICS + "; ILLEGAL_GENERATION and UNKNOWN_MEMBER_ID among the protocol's "
            "errors",
        ),
        _UNANSWERED_COMMIT,
        forbidden(_COMMIT_STAYS),
        kinds=(
            *("uncommitted", "committed", "late", "unanswered", "partly-destroyed"),
            *("former-owner", AT_MOST_ONCE, EXACTLY_ONCE),
        ),
    ),
    rule_set(
        "lost-commit",
        "The coordinator returned an earlier offset than the group's last acknowledged commit.",
        _LATE_COMMIT,
        *commits_lost(),
        # Offsets that were sent to a transaction are lost if its coordinator forgets the commit.
        *transaction_state_lost(),
        _UNANSWERED_COMMIT,
        forbidden(_COMMIT_STAYS),
        kinds=("in-sync", "partly-destroyed", "late", "unanswered"),
    ),
    rule_set(
        "group-stuck",
        "After the last fault healed, a consumer group did not commit up to the end of a "
        "partition.",
        _LATE_COMMIT,
        _UNANSWERED_COMMIT,
        undecided(
            "No member was left to report its position, so it is unknown whether the group could "
            "have continued.",
            "nobody",
            source="KIP-62: only members that poll keep their partitions",
        ),
        undecided(
            "The group also had members from outside this run, which may have been assigned the "
            "partitions.",
            "strangers",
            source="Kafka documentation, group.id",
        ),
        undecided(
            "The group could not make progress: an ISR was not full, or its coordinator did not "
            "respond.",
            "unwell",
            source="Kafka documentation, replication design",
        ),
        undecided(
            "The group was still committing when the wait timed out. Lower the produce rate or add "
            "members.",
            "slow",
            source="the limit in harness/run/scenario_run.py",
        ),
        undecided("The group's progress is unknown.", "unasked", source="members.jsonl of the run"),
        busy_machine("stalled"),
        forbidden(
            "A dead member is removed after its session timeout, and a rebalance waits at most "
            "max.poll.interval.ms. After that, live members must own all partitions and resume "
            "consuming.",
            source="KIP-62, KIP-848",
        ),
        kinds=(*WHY_BEHIND, "late", "unanswered"),
    ),
)
