"""Rules for the anomalies that follow when an internal topic loses acknowledged writes."""

from collections.abc import Callable

from harness.core.coordinators import OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC
from verifiers.oracle.causes import INTERNAL_LOSSES
from verifiers.oracle.circumstances import Circumstances, Condition, InternalTopic
from verifiers.oracle.reasons import CLIENT_S
from verifiers.oracle.rules import ContractRule, permitted, undecided

TRANSACTION_S = 60.0
"""Kafka's default `transaction.timeout.ms`, after which a coordinator ends a transaction."""


def commits_lost(*kinds: str) -> tuple[ContractRule, ...]:
    """Return the rules for kinds (default: all) that a loss in `__consumer_offsets` causes."""
    return _rules(OFFSETS_TOPIC, "offset commits", lambda at: at.offsets_topic, kinds, kinds)


def transaction_state_lost(
    *kinds: str, destroyed: tuple[str, ...] = ()
) -> tuple[ContractRule, ...]:
    """Return the rules for kinds (default: all) that a loss in `__transaction_state` causes.

    `destroyed` lists the kinds that the checker reports once faults have destroyed every copy, if
    it distinguishes them.
    """
    return _rules(
        TRANSACTIONS_TOPIC,
        "transaction state",
        lambda at: at.transactions_topic,
        kinds,
        destroyed or kinds,
    )


def group_metadata_lost(*kinds: str) -> tuple[ContractRule, ...]:
    """Return the rules for kinds (default: all) that a loss of a group's metadata causes."""
    return _rules(OFFSETS_TOPIC, "group metadata", lambda at: at.offsets_topic, kinds, kinds)


def share_state_lost(*kinds: str) -> tuple[ContractRule, ...]:
    """Return the rules for kinds (default: all) that a loss of a share group's state causes.

    `__consumer_offsets` records which share partitions exist. Without that record, the group
    coordinator initialises them again.
    """
    return (
        *_rules(SHARE_TOPIC, "share group state", lambda at: at.share_topic, kinds, kinds),
        *group_metadata_lost(*kinds),
    )


def _rules(
    topic: str,
    contents: str,
    state: Callable[[Circumstances], InternalTopic],
    kinds: tuple[str, ...],
    destroyed_kinds: tuple[str, ...],
) -> tuple[ContractRule, ...]:
    unclean, destroyed = INTERNAL_LOSSES[topic]
    within_s = CLIENT_S + TRANSACTION_S * (topic == TRANSACTIONS_TOPIC)
    return (
        permitted(
            f"{topic} allows unclean leader election, so a replica outside its ISR may become the "
            f"coordinator without the latest {contents}.",
            *kinds,
            source="Kafka documentation, unclean.leader.election.enable; KIP-106",
            by=f"unclean election of {topic}",
            given=Condition(
                f"unclean election on for `{topic}`, and more than one replica",
                lambda at: bool(state(at).unclean_election),
            ),
        ).only_after(unclean, within_s=within_s),
        permitted(
            f"Kafka acknowledges writes before flushing them, and faults destroyed {contents} on "
            f"every replica in the ISR of {topic}, which has a separate min.insync.replicas.",
            *destroyed_kinds,
            source="KIP-966",
            by=f"copies of {topic} destroyed",
            given=Condition(
                f"faults destroyed data on every replica in an ISR of `{topic}`, its "
                "min.insync.replicas or more",
                lambda at: bool(state(at).copies_destroyed),
            ),
        ).only_after(destroyed, within_s=within_s),
        undecided(
            f"The run folder lacks the settings or the ISRs of {topic}, so it does not show "
            f"whether the cluster was allowed to lose {contents}.",
            *kinds,
            source="internal_topics in run.json; docs/reference/run-folder.md",
            given=Condition(
                f"the settings of `{topic}` are unknown, or faults truncated it and its ISRs are "
                "unknown",
                lambda at: state(at).is_unknown,
            ),
        ),
    )
