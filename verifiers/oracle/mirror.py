"""Rule sets for MirrorMaker 2."""

from verifiers.oracle.machine import busy_machine
from verifiers.oracle.rules import forbidden, permitted, rule_set, undecided

_GEO = "Kafka's documentation, Geo-Replication"
_STORE = "the Javadoc of OffsetSyncStore"

MIRROR = (
    rule_set(
        "mirror-lost",
        "The mirror's target lacks a record that MirrorMaker has gone past.",
        forbidden(
            "The target must keep what the source keeps, so its topic needs the source's settings.",
            "deleted",
            source=_GEO,
        ),
        forbidden("A lost source may cost the end of a partition, but no hole.", source=_GEO),
        kinds=("deleted", "skipped"),
    ),
    rule_set(
        "mirror-altered",
        "A record of the mirror's target is not that of the source, or is out of order.",
        forbidden(
            "With isolation.level=read_committed for the source's consumer, which exactly-once "
            "mode needs too, no aborted record is copied.",
            "aborted",
            source=_GEO,
        ),
        forbidden("A copy has the partition, order and content of its record.", source="KIP-382"),
        kinds=("phantom", "changed", "aborted", "reordered"),
    ),
    rule_set(
        "mirror-duplicate",
        "The mirror's target has a record more than once.",
        permitted(
            "MirrorMaker repeats a failed send, and after a restart what it had not flushed.",
            "at-least-once",
            source="KIP-382",
            by="MirrorMaker's default mode",
        ),
        forbidden("With exactly.once.source.support, each record is copied once.", source=_GEO),
        kinds=("at-least-once", "exactly-once"),
    ),
    rule_set(
        "mirror-offset",
        "A translated offset does not fit the logs of the two clusters.",
        forbidden("Both offsets of a sync name the same record.", "sync", source="KIP-382"),
        forbidden(
            "After a failover, a group may read records again, but skip none.", source=_STORE
        ),
        kinds=("sync", "checkpoint", "group", "failover"),
    ),
    rule_set(
        "mirror-checkpoint",
        "A group's offset got no checkpoint, or its checkpoint went back.",
        undecided(
            "Only 3.7.1 and later translate an offset that was copied before a restart, so here "
            "the group may skip records.",
            "forgotten",
            source="KAFKA-15905",
        ),
        undecided(
            "When MirrorMaker copies records again, it drops the earlier offset syncs. After a "
            "failover, the group's auto.offset.reset decides whether it skips records.",
            "rewound",
            source=_STORE,
        ),
        undecided(
            "The group sync has no time limit. Without it, the group's auto.offset.reset decides "
            "whether it skips records after a failover.",
            "unsynced",
            source="KIP-545",
        ),
        forbidden(
            "A group gets a checkpoint from the syncs that are kept.", "stale", source=_STORE
        ),
        forbidden(
            "Without a checkpoint, the group resumes by auto.offset.reset after a failover.",
            "missing",
            "lagging",
            source="KIP-382",
        ),
        forbidden("Checkpoints go back only if their group does.", source=_STORE),
        kinds=("missing", "lagging", "stale", "forgotten", "rewound", "unsynced", "backward"),
    ),
    rule_set(
        "mirror-stuck",
        "MirrorMaker stopped writing records or checkpoints, or one of its tasks failed.",
        busy_machine(),
        forbidden(
            "Kafka Connect does not restart a failed task, so the mirror stops until an operator "
            "does.",
            "task",
            source="Kafka's documentation, Kafka Connect",
        ),
        forbidden("Both clusters were healthy, and the source had new records.", source=_GEO),
        kinds=("records", "checkpoints", "task"),
    ),
)
