"""Rule sets for early flushes, failed or stuck clients, and unexpected error responses."""

from typing import get_args

from harness.journals.clients import OUTAGES, TaskKind
from verifiers.facts.history.error_responses import FAMILIES, SERVER, SERVER_AT_REST, TIMESTAMP
from verifiers.oracle import reasons
from verifiers.oracle.circumstances import LATE_REQUEST, SHARES_TXN_EPOCHS
from verifiers.oracle.internal_topics import transaction_state_lost
from verifiers.oracle.machine import busy_machine
from verifiers.oracle.rules import forbidden, permitted, rule_set, undecided

_ENDS = (
    "fenced", "own", "timed-out", "destroyed", "partly-destroyed", "sequence", "refused", "state",
    "unbegun", "fatal", "crashed", "killed", "ended", "late", "late-end", "client-side", "deposed",
    "timed-out-commit", "injected",
)  # fmt: skip
_NOT_PROVEN_STUCK = ("unfinished", "starved", "broker-failed", "injected", "damaged", "late")

CLIENTS = (
    rule_set(
        "early-flush",
        "A producer's flush returned before an earlier send had completed.",
        forbidden(
            "When flush returns, every earlier send must have succeeded or failed. Applications "
            "then commit the offsets of their input.",
            source="KafkaProducer.flush, Javadoc",
        ),
    ),
    rule_set(
        "client-gave-up",
        "A client failed with a fatal error or exited unexpectedly.",
        permitted(
            "The request proxy had just returned an error to this client that it need not retry.",
            "injected",
            source="Kafka protocol, error codes",
            by="a returned error",
        ),
        permitted(
            "A transaction that takes longer than transaction.timeout.ms is aborted by its "
            "coordinator, which fences its producer.",
            "timed-out",
            source="KIP-98; KIP-588 lets later producers recover",
            by="transaction.timeout.ms",
        ),
        permitted(
            "A request of the same producer was delayed in the network. A late InitProducerId "
            "request bumps the epoch, and a late request that adds to a transaction starts its "
            "timeout.",
            "late",
            source="KIP-98, fencing of zombies and transaction timeouts",
            given=LATE_REQUEST,
            by="a late request",
        ),
        permitted(
            "The EndTxn request of an earlier transaction was delayed in the network. Consecutive "
            "transactions share a producer epoch, so it ended the current one.",
            "late-end",
            source="KIP-98; KIP-890, part 2",
            given=SHARES_TXN_EPOCHS,
            by="a late request",
        ),
        forbidden(
            "Each transaction has its own producer epoch, so the coordinator must fence the late "
            "EndTxn request of an earlier one.",
            "late-end",
            source="KIP-890, part 2",
        ),
        undecided(
            "The same process had given up on an earlier InitProducerId request. If the broker "
            "handled it late, it fenced the retry.",
            "own",
            source="KIP-98, fencing of zombies",
        ),
        permitted(
            "The client aborted a transaction that its coordinator did not know about yet, and "
            "treated the error response as fatal.",
            "unbegun",
            source="librdkafka issue 4849; KIP-98, EndTxnRequest",
            by="abort_transaction",
        ),
        permitted(
            "The coordinator aborted a transaction that had timed out. With transaction version 2, "
            "it takes the commit for a retry, and responds with INVALID_TXN_STATE.",
            "timed-out-commit",
            source="KIP-890, part 2; KAFKA-20785",
            by="transaction.timeout.ms",
        ),
        forbidden(
            "A coordinator that another had replaced rejected a valid commit, because its state "
            "was outdated. NOT_COORDINATOR would have let the client continue.",
            "deposed",
            source="KIP-890, part 2; Kafka protocol, error codes 16 and 48",
        ),
        undecided(
            "After a coordinator change or a retried request, the coordinator and the client "
            "disagreed about the transaction's state. Its records show the actual outcome.",
            "state",
            source="KIP-98, EndTxnRequest; Kafka protocol, error code 48",
        ),
        undecided(
            "The cluster rejected this client. After UNSUPPORTED_VERSION or _UNSUPPORTED_FEATURE, "
            "the brokers lack a feature that the client needs: compare their versions and feature "
            "levels. After any other error, check the credentials, listeners and ACLs.",
            "refused",
            source="Kafka protocol, error codes 29, 30, 31, 35, 53 and 58",
        ),
        undecided(
            "The client was killed by a signal from outside the run, for example from the kernel's "
            "OOM killer.",
            "killed",
            source="signal(7)",
        ),
        undecided(
            "The client program exited on an unexpected error. Its log in clients/ shows whether "
            "Kafka caused it.",
            "ended",
            source="exit code in clients.jsonl",
        ),
        forbidden(
            "A client library must not crash its process, whatever a broker responds.",
            "crashed",
            source="librdkafka, INTRODUCTION.md, error handling",
        ),
        forbidden(
            "The client library or its adapter became unusable and reported no error code of a "
            "broker. A client must survive timeouts and closed connections.",
            "client-side",
            source="Kafka protocol, error codes; the client's log in clients/",
        ),
        reasons.unclean_election("sequence"),
        reasons.copies_destroyed("sequence"),
        *transaction_state_lost(
            *("sequence", "fenced", "partly-destroyed", "destroyed"),
            destroyed=("sequence", "destroyed"),
        ),
        forbidden(
            "A leader that has every acknowledged batch of an idempotent producer must accept the "
            "next one, and a coordinator must know the producer id that it has granted.",
            "sequence",
            source="KIP-98, KIP-360; librdkafka, INTRODUCTION.md, idempotent producer",
        ),
        forbidden(
            "A producer may only be fenced by a newer client with the same transactional id, or by "
            "a coordinator that aborts its transaction. Neither happened.",
            "fenced",
            "destroyed",
            "partly-destroyed",
            source="KIP-98",
        ),
        forbidden(
            "During faults, brokers and coordinators must return errors that a client can retry.",
            source="librdkafka, INTRODUCTION.md, fatal errors; KIP-98, KIP-848",
        ),
        kinds=_ENDS,
    ),
    rule_set(
        "client-stuck",
        "A client had work and made no progress, although the cluster could serve it.",
        undecided(
            "The run ended before the client's timeouts had expired. Its stacks show whether it "
            "was hung.",
            "unfinished",
            source="stuck-clients.jsonl of the run",
        ),
        undecided(
            "A thread of the client waited for a CPU most of the time, or most of its peers did no "
            "work either. Repeat the run on a quieter machine.",
            "starved",
            source="schedstat in proc(5)",
        ),
        undecided(
            "A broker had logged a dead thread, a failed load or an offline log directory, so it "
            "may not have served the client.",
            "broker-failed",
            source="the brokers' server.log",
        ),
        undecided(
            "A fault had returned an error that is not retriable, after which a client may stop. "
            "Its log shows whether it reported that.",
            "injected",
            source="Kafka protocol, error codes",
        ),
        undecided(
            "A fault had destroyed or corrupted data. A correct client stops at a corrupt batch, "
            "and a coordinator may have lost its state. The client's stacks show whether it hung.",
            "damaged",
            source="KafkaConsumer.poll, Javadoc",
        ),
        undecided(
            "A fault delivered a request late. That can leave a transaction hanging, which blocks "
            "the offsets of its group.",
            "late",
            source="KIP-890; KIP-447",
        ),
        busy_machine(*get_args(TaskKind), *OUTAGES),
        forbidden(
            "Other brokers had taken over every role of the one that was down. A client must find "
            "them, and must not wait for that broker to return.",
            "broker-down",
            source="Kafka documentation, replication; Kafka protocol, bootstrapping",
        ),
        forbidden(
            "One partition had no leader. A consumer must go on reading the others, and its group "
            "must still be able to rebalance.",
            "partition-offline",
            source="Kafka protocol, which has an error code for each partition of a response",
        ),
        forbidden(
            "Once its timeouts and backoffs have expired, a client must work again. Its stacks and "
            "its log show whether it hangs, or a broker keeps rejecting it.",
            source="the client's timeouts; KIP-62, KIP-91, KIP-98",
        ),
        kinds=(*get_args(TaskKind), *OUTAGES, *_NOT_PROVEN_STUCK),
    ),
    rule_set(
        "unexplained-answer",
        "A client received an error that no fault of the run explains.",
        undecided(
            "A broker hit an unexpected error during or shortly after a fault. Its server.log "
            "shows whether the fault caused it.",
            SERVER,
            source="Kafka protocol, error code -1 (UNKNOWN_SERVER_ERROR)",
        ),
        undecided(
            "No fault of this run affected the brokers' disks. A full or failing host disk is not "
            "a Kafka defect, but a log that Kafka closed too early is. The brokers' server.log "
            "shows which it was.",
            "storage",
            source="KIP-112, error code 56 (KAFKA_STORAGE_ERROR)",
        ),
        undecided(
            "The cluster may be configured to reject this request. Compare its limits, policies "
            "and ACLs with what the workload sends.",
            "settings",
            source="Kafka protocol, error codes; message.max.bytes, message.timestamp.*, ACLs",
        ),
        undecided(
            "No fault affected the broker. Either it had not received the topic's metadata yet, or "
            "the topic was deleted from outside the run.",
            "topic",
            source="Kafka protocol, error codes 3 and 100",
        ),
        forbidden(
            "Batches carry checksums, and nothing in this run can have changed their bytes.",
            "bytes",
            source="KIP-98, record batches; Kafka protocol, error code 2 (CORRUPT_MESSAGE)",
        ),
        forbidden(
            "A client builds all of its records and requests in the same way, so a broker that "
            "accepts one must accept the next.",
            "record",
            source="KIP-467, error code 87 (INVALID_RECORD); Kafka protocol, error code 42",
        ),
        forbidden(
            "A broker hit an unexpected error while no fault was active.",
            source="Kafka protocol, error code -1 (UNKNOWN_SERVER_ERROR)",
        ),
        kinds=(*(family.name for family in FAMILIES if family.name != TIMESTAMP), SERVER_AT_REST),
    ),
)
