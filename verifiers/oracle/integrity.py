"""Rule sets for records that must not be readable, and for corrupt records."""

from verifiers.oracle import reasons
from verifiers.oracle.internal_topics import transaction_state_lost
from verifiers.oracle.rules import Reason, forbidden, permitted, rule_set, undecided

_UNCOMMITTED = Reason(
    "A consumer with isolation.level=read_uncommitted also receives the records of open and "
    "aborted transactions.",
    "Kafka documentation, isolation.level; KIP-98",
)

INTEGRITY = (
    rule_set(
        "G1a",
        "A record was read although its send had definitely failed or its transaction was aborted.",
        permitted(_UNCOMMITTED, "read_uncommitted", by="read_uncommitted"),
        reasons.copies_destroyed("destroyed"),
        *transaction_state_lost(
            "read_committed", "partly-destroyed", "destroyed", destroyed=("destroyed",)
        ),
        forbidden(
            "A consumer with isolation.level=read_committed must never receive a record of an "
            "aborted transaction.",
            *("read_committed", "partly-destroyed", "destroyed"),
            source="KIP-98; Adya, G1a",
        ),
        forbidden(
            "A write that definitely failed must never be read.",
            source="Adya, G1a; jepsen.tests.kafka",
        ),
        kinds=("read_committed", "destroyed", "partly-destroyed", "read_uncommitted"),
    ),
    rule_set(
        "precommitted-read",
        "A transaction read a record that it had sent and not yet committed.",
        permitted(_UNCOMMITTED, "read_uncommitted", by="read_uncommitted"),
        forbidden(
            "With read_committed no consumer may receive a record of an open transaction, not even "
            "the client that sent it.",
            source="KIP-98; jepsen.tests.kafka",
        ),
        kinds=("read_committed", "read_uncommitted"),
    ),
    rule_set(
        "G1c",
        "Transactions read each other's records in a cycle.",
        forbidden(
            "A transaction only reads committed records, so every transaction that it reads from "
            "must have committed before it.",
            source="Adya, G1c; KIP-98; jepsen.tests.kafka",
        ),
    ),
    rule_set(
        "G1c-realtime",
        "Transactions form a cycle of read dependencies and real-time order.",
        forbidden(
            "A transaction that reads a record must end after the transaction that sent the record "
            "began, whichever broker stores it.",
            source="Elle, G1c-realtime; KIP-98; jepsen.tests.kafka",
        ),
    ),
    rule_set(
        "torn-transaction",
        "Only some of the records of a committed transaction can be read.",
        reasons.unclean_election(within_s=None),
        reasons.copies_destroyed("destroyed", within_s=None),
        *transaction_state_lost(
            "decided", "partly-destroyed", "destroyed", destroyed=("destroyed",)
        ),
        undecided(
            "The transaction committed without the acknowledgement of a record that no "
            "read_committed consumer read. The record was either never committed, or removed by "
            "retention or compaction.",
            "untraced",
            source="KIP-98; Kafka documentation, cleanup.policy",
        ),
        forbidden(reasons.NOT_ELIGIBLE, "last-known"),
        reasons.DIVERGENT,
        forbidden(
            "A transaction is written with acks=all, and must be visible in all of its partitions "
            "or in none.",
            "decided",
            source="KIP-98",
        ),
        forbidden(reasons.ISR_KEEPS),
        kinds=(
            *("decided", "divergent", "explained"),
            *("last-known", "partly-destroyed", "destroyed", "untraced"),
        ),
    ),
    rule_set(
        "zombie-commit",
        "A client's commit was acknowledged after another client had taken over its transactional "
        "id.",
        *transaction_state_lost(),
        forbidden(
            "The second client's InitProducerId request bumps the epoch and aborts the open "
            "transaction, so the coordinator must reject the first client.",
            source="KIP-98, fencing of zombies",
        ),
    ),
    rule_set(
        "phantom",
        "A record was read that no recorded send wrote.",
        forbidden(
            "A record that no producer wrote must never be read.",
            source="jepsen.tests.kafka, no-writer-of-value",
        ),
    ),
    rule_set(
        "corrupt-record",
        "A record, as read or as stored on disk, differs from what its producer sent.",
        permitted(reasons.OUTSIDE_THE_ISR, "disk-out-of-sync", by="being outside the ISR"),
        forbidden(
            "A record must be read exactly as it was written.",
            source="KIP-98, checksums of batches",
        ),
        kinds=("checksum", "run", "topic", "format", "disk", "disk-out-of-sync"),
    ),
    rule_set(
        "corrupt-batch",
        "A broker rejected a batch because its checksum did not match its records.",
        undecided(
            "A fault may have corrupted the bytes in transit, or on the disk of the leader from "
            "which followers fetched them.",
            "damaged",
            source="cluster/refusals.jsonl of the run",
        ),
        forbidden(
            "The client computes the checksum over the bytes that it sends, and no fault changed "
            "them afterwards.",
            source="KIP-98, checksums of batches",
        ),
        kinds=("damaged",),
    ),
)
