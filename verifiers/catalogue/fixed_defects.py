"""The defects of old versions that the evidence of a run can identify.

See docs/results/findings.md.
"""

from harness.core.version import Versions
from verifiers.catalogue.defect import JIRA, KIPS, OWN_EVIDENCE, Defect
from verifiers.catalogue.signs import (
    destroyed_data,
    groups,
    producers,
    remote_reads,
    replication,
    transactions,
)

_LOST_BY_TRUNCATION = (
    "lost-write(explained)",
    "lost-write(divergent)",
    "lost-write(partly-destroyed)",
    "dirty-read",
    "inconsistent-offsets",
    "hw-regression",
    "nonmonotonic-send(lost)",
)
_STAYS_DIVERGED = "Replicas stay diverged, and the logs do not show from which offset."

FIXED_DEFECTS = (
    Defect(
        id="KIP-101",
        title="A follower truncates to its own stale high watermark",
        versions=Versions(before="0.11"),
        of_protocol=True,
        link=KIPS,
        advice="Upgrade to 0.11 or later, including the message format.",
        signs={
            "replica-divergence": replication.diverged_by_truncation,
            **dict.fromkeys(_LOST_BY_TRUNCATION, replication.lost_by_truncation),
        },
        without_end={"replica-divergence": _STAYS_DIVERGED},
    ),
    Defect(
        id="KAFKA-5600",
        title="A new coordinator keeps the first of the generations that it loads",
        versions=Versions(since="0.11", before="0.11.0.1"),
        link=f"{JIRA}KAFKA-5600",
        advice="Upgrade to 0.11.0.1 or later.",
        signs=dict.fromkeys(
            ("lost-commit(in-sync)", "consume-repeat(committed)"), groups.offsets_were_reloaded
        ),
    ),
    Defect(
        id="KAFKA-5494",
        title="Brokers remember only one batch per producer",
        versions=Versions(since="0.11", before="1.0"),
        link=f"{JIRA}KAFKA-5494",
        advice="Upgrade to 1.0 or later, or allow one request in flight.",
        signs={
            "client-gave-up": producers.earlier_batch_was_fatal,
            **dict.fromkeys(
                ("duplicate", "nonmonotonic-send", "int-nonmonotonic-send"),
                producers.earlier_batch_was_resent,
            ),
        },
    ),
    Defect(
        id="KAFKA-2729",
        title="A deposed leader fails every ISR update on its cached znode version",
        versions=Versions(before="1.1"),
        link=f"{JIRA}KAFKA-2729",
        advice="Restart the broker, and upgrade to 1.1 or later.",
        signs={"isr-not-whole(caught-up)": replication.has_stale_znode_version},
    ),
    Defect(
        id="KIP-279",
        title="The leader returns a wrong end offset for an epoch that it does not have",
        versions=Versions(since="0.11", before="2.0"),
        link=f"{JIRA}KAFKA-6361",
        advice="Upgrade to 2.0 or later.",
        signs=dict.fromkeys(
            (
                *("replica-divergence(in-sync)", "epoch-disorder(renamed)"),
                *("lost-write(divergent)", "torn-transaction(divergent)"),
            ),
            replication.epochs_were_skipped,
        ),
        without_end=dict.fromkeys(
            ("replica-divergence", "epoch-disorder", "lost-write", "torn-transaction"),
            _STAYS_DIVERGED,
        ),
    ),
    Defect(
        id="KAFKA-7414",
        title="A follower exits instead of truncating when its leader has lost records",
        versions=Versions(before="2.1"),
        link=f"{JIRA}KAFKA-7414",
        advice="Upgrade to 2.1 or later. The follower has records that its leader lacks.",
        signs={"broker-ended(exited)": replication.refused_to_truncate},
        without_end={"broker-ended": OWN_EVIDENCE},
        without_place={"broker-ended": OWN_EVIDENCE},
    ),
    Defect(
        id="KIP-360",
        title="A broker forgets a producer once its records are deleted",
        versions=Versions(since="1.0", before="2.5"),
        link=KIPS,
        advice="Upgrade to 2.5 or later, or create a new producer after UNKNOWN_PRODUCER_ID.",
        signs={"client-gave-up": producers.producer_was_forgotten},
    ),
    Defect(
        id="KAFKA-10706",
        title="A follower keeps a leader epoch without records, and never finishes truncating",
        versions=Versions(since="2.0", before="2.6.1"),
        link=f"{JIRA}KAFKA-10706",
        advice="Restart the follower, and upgrade to 2.6.1 or later.",
        signs={"isr-not-whole(truncating)": replication.has_unknown_epoch},
    ),
    Defect(
        id="KAFKA-12686",
        title="An ISR update stays in flight after the controller fails",
        versions=Versions(since="2.7", before="3.0"),
        link=f"{JIRA}KAFKA-12686",
        advice="Restart the leader, and upgrade to 3.0 or later.",
        signs={"isr-not-whole(caught-up)": replication.isr_update_never_completed},
        without_end={"isr-not-whole": "The leader is stuck until it logs its next ISR update."},
    ),
    Defect(
        id="KAFKA-12671",
        title="A delayed Produce request adds records to a transaction that has ended",
        versions=Versions(since="0.11", before="4.0"),
        of_protocol=True,
        link=f"{JIRA}KAFKA-12671",
        advice="Abort the transaction with kafka-transactions.sh, and upgrade to 4.0 or later.",
        signs={
            f"hanging-transaction({kind})": transactions.produce_was_late
            for kind in ("ended", "not-added", "forgotten")
        },
    ),
    Defect(
        id="KAFKA-15931",
        title="A cancelled remote fetch closes a cached transaction index",
        versions=Versions(since="3.6", before="4.1"),
        link=f"{JIRA}KAFKA-15931",
        advice="Restart the broker, and upgrade to 4.1 or later.",
        signs={"unexplained-answer(server-at-rest)": remote_reads.transaction_index_was_closed},
    ),
    Defect(
        id="KIP-966",
        title="The last in-sync replica stays leader after losing unflushed records",
        versions=Versions(before="4.1"),
        of_protocol=True,
        link=KIPS,
        advice="Upgrade to 4.1 or later, which has eligible leader replicas, or flush every write.",
        signs=destroyed_data.spread_loss(destroyed_data.of_last_isr_member, "partly-destroyed"),
    ),
    Defect(
        id="KAFKA-20310",
        title="A new transaction coordinator forgets the successor of an exhausted producer id",
        versions=Versions(since="4.0", before="4.3"),
        link=f"{JIRA}KAFKA-20310",
        advice="Upgrade to 4.3 or later. Until then, give the producer a new transactional id.",
        signs={
            "client-gave-up(fatal)": transactions.failed_at_last_epoch,
            "hanging-transaction(overdue)": transactions.hangs_at_last_epoch,
        },
    ),
    Defect(
        id="KAFKA-20634",
        title="A deposed group coordinator acknowledges commits that it has truncated",
        versions=Versions(since="4.0", before="4.3.1"),
        backports=("4.0.3", "4.1.3", "4.2.2"),
        link=f"{JIRA}KAFKA-20634",
        advice="Upgrade to 4.3.1 or later, or process records idempotently.",
        signs={
            "lost-commit(in-sync)": groups.truncated_commit_was_acknowledged,
            "consume-repeat(committed)": groups.repeated_after_truncated_commit,
        },
        stacks=(("IllegalStateException", ".updateLastCommittedOffset"),),
    ),
    Defect(
        id="KAFKA-19888",
        title="A coordinator fails a request or a load when the clock steps back",
        versions=Versions(since="4.0", before="4.2"),
        backports=("4.0.2", "4.1.2"),
        link=f"{JIRA}KAFKA-19888",
        advice="Upgrade to 4.2.0 or later, or let the brokers' clocks slew instead of stepping.",
        signs={"coordinator-load-failed": groups.recorded_negative_time},
        stacks=(("ArrayIndexOutOfBoundsException", groups.NEGATIVE_TIME),),
        without_end={"coordinator-load-failed": OWN_EVIDENCE},
        without_place={"coordinator-load-failed": OWN_EVIDENCE},
    ),
    Defect(
        id="KAFKA-20322",
        title="An upgraded coordinator sends transaction markers that older brokers reject",
        versions=Versions(since="4.2", before="4.2.1"),
        link=f"{JIRA}KAFKA-20322",
        advice="Upgrade to 4.2.1 or later instead of 4.2.0.",
        stacks=(("UnsupportedVersionException", "(WriteTxnMarkers) and unsupported version 2"),),
    ),
)
