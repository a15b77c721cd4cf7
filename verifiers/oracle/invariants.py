"""Rule sets for the invariants of the replication protocol, which no contract weakens."""

from verifiers.oracle.rules import forbidden, rule_set

INVARIANTS = (
    rule_set(
        "unsafe-high-watermark",
        "The high watermark passed the LEO of an ISR member, or rose below min.insync.replicas.",
        forbidden(
            "A record is committed only once the whole ISR has it and, since Kafka 3.7, while the"
            " ISR has its minimum size.",
            source="Kafka's documentation, Replication; KIP-966",
        ),
        kinds=("past-isr", "below-min-isr"),
    ),
    rule_set(
        "incomplete-replica",
        "A running member of the ISR or the ELR lacked committed records.",
        forbidden(
            "Any member of the ISR or the ELR can be elected, so it must have every committed "
            "record.",
            source="Kafka's documentation, Replication; KIP-966",
        ),
        kinds=("joined", "isr", "elr"),
    ),
    rule_set(
        "unsafe-partition-change",
        "The controller elected or admitted a replica that was not eligible.",
        forbidden(
            "A clean election chooses from the ISR or the ELR, the two are disjoint, and a fenced"
            " broker does not join the ISR.",
            source="KIP-841; KIP-966",
        ),
        kinds=("unclean-election", "in-isr-and-elr", "fenced-joined"),
    ),
    rule_set(
        "committed-truncation",
        "A replica truncated committed records.",
        forbidden(
            "Without an unclean election or destroyed data, every leader has all committed "
            "records, so no replica needs to remove one.",
            source="KIP-101; KIP-279",
        ),
        kinds=("truncated",),
    ),
    rule_set(
        "premature-removal",
        "The cleaner passed the high watermark, or DeleteRecords was acknowledged too early.",
        forbidden(
            "An uncommitted record may not replace a committed one, and DeleteRecords waits for "
            "every live replica.",
            source="Kafka's documentation, Log Compaction; KIP-107",
        ),
        kinds=("cleaner", "delete-records"),
    ),
    rule_set(
        "unsafe-quorum",
        "A vote, an election or a commit of the KRaft quorum broke a rule of Raft.",
        forbidden(
            "A voter votes once per epoch, and only for a log as complete as its own. A majority "
            "has each committed record, and so has every later leader.",
            source="KIP-595; KIP-996",
        ),
        kinds=("stale-leader", "second-vote", "stale-vote", "minority-commit"),
    ),
    rule_set(
        "derived-state-divergence",
        "Replicas with the same log derived different states from it.",
        forbidden(
            "Any replica can become the leader, and must then deduplicate, abort and truncate as "
            "the old one would.",
            source="KIP-98; KIP-101",
        ),
        kinds=("producers", "aborted-transactions", "leader-epochs", "last-stable-offset"),
    ),
)
