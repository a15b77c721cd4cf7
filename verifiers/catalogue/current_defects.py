"""The numbered findings of docs/findings.md, except those of tiered storage."""

import re
from dataclasses import replace

from harness.core.version import Versions, numbers
from verifiers.catalogue.defect import JIRA, KIPS, LIBRDKAFKA, TRACES_OF_LOSS, Defect, Sign
from verifiers.catalogue.evidence import RunEvidence, sender
from verifiers.run_folder.causes import LossCode
from verifiers.run_folder.result import ViolationExample

# The second kind means only that some fault also destroyed a copy of the transaction's outcome.
_ABORTED_READS = ("G1a(read_committed)", "G1a(partly-destroyed)")
_DUPLICATES = ("duplicate(log)", "duplicate(moved)")
_BROKEN_TRANSACTION = (*_ABORTED_READS, "lost-write(aborted)", "torn-transaction(decided)")
_MISSED_BY_REPLICA = (
    "deleted-key-returned", "lost-last-value", "stuck-last-stable-offset",
    "wrong-transaction-marker",
)  # fmt: skip
_SEQUENCES = re.compile(r"(\d+) \(incoming seq\. number\), (\d+) \(current end sequence number\)")
_REJECTED_BATCH = re.compile(r"ProduceRequest for (\S+) \[(\d+)\] .*?PID\{Id:(\d+),")
_TIMED_OUT_CLIENT = re.compile(r"\|SESSTMOUT\|([^#|]+)#")
_HEARTBEAT_WITHOUT_MEMBER_ID = (
    "given member.id  is identified as a known static member {},",
    "Request memberId= for static member with groupInstanceId={} is fenced",
)
"""The coordinator's message in 2.8, and in later versions."""
_FIRST_TRANSACTION_VERSION_2 = (4, 0)
_NEW_PRODUCER = "Be ready to create a new producer"


def _last_known_leader_lost(evidence: RunEvidence, example: ViolationExample) -> bool:
    codes = {cause.code for cause in evidence.losses_in(example)}
    return LossCode.LAST_KNOWN_LEADER in codes


def _marker_was_skipped(evidence: RunEvidence, example: ViolationExample) -> bool:
    lines = evidence.logged_about("Couldn't find leader endpoint for partitions", example)
    return any(_names_transactor(line, example) for line in lines)


def _end_txn_was_late(evidence: RunEvidence, example: ViolationExample) -> bool:
    run = evidence.run
    if run.clients_renew_epochs and numbers(run.kafka) >= _FIRST_TRANSACTION_VERSION_2:
        return False
    # Without a held request, only the rejection of the producer's own EndTxn shows the late one.
    rejections = evidence.logged("but received transaction marker result to send")
    return evidence.delivered_late("EndTxn", sender(example)) or any(
        _names_transactor(line, example) for line in rejections
    )


def _replica_missed_abort(evidence: RunEvidence, example: ViolationExample) -> bool:
    markers = evidence.report.anomalies.get("wrong-transaction-marker")
    missed = markers.examples_of("after-outage") if markers else ()
    return any((each.topic, each.value) == (example.topic, example.value) for each in missed)


def _broken_transaction(sign: Sign, *more: str) -> dict[str, Sign]:
    """Return the signs of a transaction that ended wrongly, including reads before its abort."""

    def was_aborted(evidence: RunEvidence, example: ViolationExample) -> object:
        anomalies = evidence.report.anomalies
        lost = anomalies.get("lost-write")
        only_aborted = lost is not None and set(lost.kinds) == {"aborted"}
        are_few = lost is not None and anomalies["dirty-read"].count <= lost.count
        return only_aborted and are_few and sign(evidence, example)

    return {**dict.fromkeys((*_BROKEN_TRANSACTION, *more), sign), "dirty-read": was_aborted}


def _names_transactor(line: str, example: ViolationExample) -> bool:
    return re.search(rf"-transactor-{sender(example)}(?!\d)", line) is not None


def _verification_kept_old_sequence(evidence: RunEvidence, _: ViolationExample) -> bool:
    return bool(evidence.logged("(earliest seen sequence)"))


def _retry_was_forgotten(evidence: RunEvidence, _: ViolationExample) -> bool:
    """The rejected batch is one that the log already has, and a broker has reloaded its state."""
    matches = map(_SEQUENCES.search, evidence.logged("(current end sequence number)"))
    is_retry = any(match and int(match[1]) <= int(match[2]) for match in matches)
    has_restarted = any(fault.traits.stops_process for fault in evidence.run.decided_faults)
    return is_retry and has_restarted and not evidence.destroyed_data


def _epoch_entry_was_erased(evidence: RunEvidence, example: ViolationExample) -> bool:
    return bool(evidence.logged_about("caused truncation of conflicting entries", example))


def _epoch_was_reused(evidence: RunEvidence, example: ViolationExample) -> bool:
    """Two batches share an epoch and offset in a partition, after data was destroyed."""
    disorder = evidence.report.anomalies.get("epoch-disorder")
    return evidence.destroyed_data and any(
        (each.kind, each.topic, each.partition) == ("ambiguous", example.topic, example.partition)
        for each in (disorder.examples if disorder else ())
    )


def _epoch_was_bumped(evidence: RunEvidence, example: ViolationExample) -> bool:
    """The second copy of a record is from a later epoch of the same producer id."""
    last_offset = example.detail.get("last_offset", "")
    first = evidence.producer_at(example, example.offset)
    last = evidence.producer_at(example, int(last_offset)) if last_offset.isdigit() else None
    if last is None or example.offset is None:
        return False
    if first is None:
        # The cleaner has removed the first copy, which is superseded by the second.
        return last[1] > 0 and not evidence.wrote_below(example, last, example.offset)
    return first[0] == last[0] and first[1] < last[1]


def _bumped_after_rejection(evidence: RunEvidence, example: ViolationExample) -> bool:
    return (
        evidence.client == "librdkafka"
        and not evidence.reached("send-expired", by_ns=example.time_ns)
        and bool(evidence.logged("OutOfOrderSequenceException"))
        and (_epoch_was_bumped(evidence, example) or _rejected_between_copies(evidence, example))
    )


def _rejected_between_copies(evidence: RunEvidence, example: ViolationExample) -> bool:
    """The epochs are unknown, because the second copy is gone. A batch was rejected before it."""
    first, last = example.offset, example.detail.get("last_offset", "")
    if first is None or not last.isdigit() or not evidence.has_log_of(example):
        return False
    if evidence.producer_at(example, int(last)):
        return False
    lines = "\n".join(evidence.logged_about("OutOfOrderSequenceException", example))
    return any(first < int(end) <= int(last) for end in re.findall(r"at offset (\d+) in", lines))


def _only_marker_was_left(evidence: RunEvidence, example: ViolationExample) -> bool:
    """A leader knew no sequence of this producer, in a partition that had deleted records."""
    batch = _REJECTED_BATCH.search(example.detail.get("words", ""))
    if batch is None:
        return False
    place = replace(example, topic=batch[1], partition=int(batch[2]))
    rejections = evidence.logged_about("-1 (current end sequence number)", place)
    has_deleted = bool(evidence.logged_about("Incremented log start offset", place))
    return has_deleted and any(f"for producer {batch[3]} " in line for line in rejections)


def _bumped_after_timeout(evidence: RunEvidence, example: ViolationExample) -> bool:
    has_expired = evidence.reached("send-expired", by_ns=example.time_ns)
    return has_expired and _epoch_was_bumped(evidence, example)


def _batch_was_not_rebuilt(_: RunEvidence, example: ViolationExample) -> bool:
    return "Unable to reconstruct MessageSet" in example.detail.get("words", "")


def _reset_without_epoch(evidence: RunEvidence, example: ViolationExample) -> bool:
    """A commit beyond the log's end causes the same reset, but needs no deposed leader."""
    partition = f"{example.topic} [{example.partition}]"
    texts = partition, "(leader epoch -1)", "Offset out of range"
    return any(
        all(text in line for text in texts) and evidence.may_have_deposed_leader(line)
        for line in evidence.clients_logged("offset reset (at offset")
    )


def _conversion_failed(evidence: RunEvidence, example: ViolationExample) -> bool:
    is_unknown_error = "UNKNOWN" in "".join(example.detail.values())
    return is_unknown_error and bool(evidence.logged("ConsumerGroup.lambda$fromClassicGroup"))


def _fenced_after_own_timeout(evidence: RunEvidence, example: ViolationExample) -> bool:
    """A static member's client id is its instance id."""
    timeouts = "\n".join(evidence.clients_logged("SESSTMOUT", process=example.process))
    return any(
        evidence.logged(message.format(instance))
        for instance in set(_TIMED_OUT_CLIENT.findall(timeouts))
        for message in _HEARTBEAT_WITHOUT_MEMBER_ID
    )


CURRENT_DEFECTS = (
    Defect(
        id="finding-1",
        finding=1,
        title="The last known leader is elected with an empty log",
        versions=Versions(since="4.0"),
        link=KIPS,
        advice="Do not rely on eligible leader replicas (KIP-966) if all replicas stop uncleanly.",
        signs=dict.fromkeys(
            ("lost-write(last-known)", "torn-transaction(last-known)", *TRACES_OF_LOSS),
            _last_known_leader_lost,
        ),
    ),
    Defect(
        id="KAFKA-20734",
        finding=2,
        title="A leaderless partition gets no transaction marker",
        versions=Versions(since="4.3"),
        link=f"{JIRA}KAFKA-20734",
        advice="A transaction may not be atomic if one of its partitions is offline when it ends.",
        signs=_broken_transaction(_marker_was_skipped, "hanging-transaction"),
    ),
    Defect(
        id="finding-3",
        finding=3,
        title="A stale request makes the leader reject a valid sequence",
        versions=Versions(since="3.6"),
        advice=f"{_NEW_PRODUCER} after a network partition.",
        signs={"client-gave-up(sequence)": _verification_kept_old_sequence},
        provoked_by=("request_hold(api=Produce)",),
    ),
    Defect(
        id="KAFKA-17754",
        finding=4,
        title="A delayed EndTxn commits part of a later transaction",
        versions=Versions(since="0.11"),
        link=f"{JIRA}KAFKA-17754",
        advice="Use a client and brokers with transaction version 2 (KIP-890), or create a new "
        "producer after an EndTxn timeout.",
        signs=_broken_transaction(_end_txn_was_late, "client-gave-up(state)"),
        provoked_by=("request_hold(api=EndTxn)",),
    ),
    Defect(
        id="finding-5",
        finding=5,
        title="A restarted broker remembers only one batch per producer",
        versions=Versions(since="1.0"),
        advice=f"{_NEW_PRODUCER} after a leader restarts.",
        signs={"client-gave-up(sequence)": _retry_was_forgotten},
    ),
    Defect(
        id="finding-6",
        finding=6,
        title="An empty epoch erases the start of the previous epoch",
        versions=Versions(since="2.0.1"),
        advice="No workaround is known. The broker's warning identifies the affected replica.",
        signs={"epoch-disorder(checkpoint)": _epoch_entry_was_erased},
    ),
    Defect(
        id="finding-7",
        finding=7,
        title="A leader reuses its epoch after losing records",
        versions=Versions(since="0.11", before="3.0"),
        advice="After a leader loses power, a full ISR does not prove that the replicas are equal.",
        signs=dict.fromkeys(
            ("replica-divergence", "epoch-disorder(ambiguous)", "replica-gap"), _epoch_was_reused
        ),
    ),
    Defect(
        id="finding-8",
        finding=8,
        title="An epoch bump duplicates records on other partitions",
        versions=Versions(since="0.11"),
        advice="Idempotence holds only until the producer bumps its epoch, for any partition.",
        signs=dict.fromkeys(_DUPLICATES, _bumped_after_rejection),
    ),
    Defect(
        id="librdkafka-4953",
        finding=9,
        title="A delivery timeout duplicates other records",
        versions=Versions(since="0.11"),
        link=f"{LIBRDKAFKA}4953",
        advice="Set delivery.timeout.ms above the longest outage, or use transactions.",
        signs=dict.fromkeys(_DUPLICATES, _bumped_after_timeout),
    ),
    Defect(
        id="finding-10",
        finding=10,
        title="A purged record's sequence number is reused",
        versions=Versions(since="0.11"),
        advice="_PURGE_QUEUE does not prove that a record is absent from the log.",
    ),
    Defect(
        id="finding-11",
        finding=11,
        title="A producer fails after sends time out",
        versions=Versions(since="0.11"),
        advice=f"{_NEW_PRODUCER} after an outage that outlasts the delivery timeout.",
        signs={"client-gave-up": _batch_was_not_rebuilt},
    ),
    Defect(
        id="librdkafka-5456",
        finding=12,
        title="A transactional client hangs after a broker dies",
        versions=Versions(since="0.11"),
        link=f"{LIBRDKAFKA}5456",
        advice="Replace the client when a call outlasts the transaction timeout.",
    ),
    Defect(
        id="finding-13",
        finding=13,
        title="A fetch from a deposed leader resets a consumer's offset",
        link=KIPS,
        advice="Include the leader epoch when you commit explicit offsets (KIP-320).",
        signs={"consume-repeat(committed)": _reset_without_epoch},
    ),
    Defect(
        id="librdkafka-3663",
        finding=14,
        title="An admin request timeout aborts the process",
        link=f"{LIBRDKAFKA}3663",
        advice="Read a group's offsets with Consumer.committed.",
    ),
    Defect(
        id="finding-15",
        finding=15,
        title="A producer busy-polls while it waits for responses",
        advice="If clients and brokers share a machine, lower the producers' CPU priority.",
    ),
    Defect(
        id="finding-16",
        finding=16,
        title="A replica that was away misses tombstones and markers",
        link="https://www.redpanda.com/blog/kafka-log-compaction-bug-fix-streaming",
        advice="Set delete.retention.ms above the longest outage of a broker, and give a broker "
        "that was away for longer an empty disk.",
        # The checkers give this kind only to replicas that were outside the ISR for that long.
        signs={
            **{f"{name}(after-outage)": lambda *_: True for name in _MISSED_BY_REPLICA},
            **dict.fromkeys(_ABORTED_READS, _replica_missed_abort),
        },
    ),
    Defect(
        id="finding-17",
        finding=17,
        title="A reassignment that is reversed in progress never completes",
        versions=Versions(since="4.4"),
        advice="Cancel a reassignment before you request another one for the partition.",
    ),
    Defect(
        id="finding-18",
        finding=18,
        title="An I/O error during log recovery is treated as a corrupt segment",
        versions=Versions(since="4.0"),
        advice="After a disk error, compare the restarted broker's logs with another replica's.",
    ),
    Defect(
        id="finding-19",
        finding=19,
        title="A KIP-848 member cannot join a classic group during its first rebalance",
        versions=Versions(since="4.0"),
        advice="Let a new group complete its first rebalance before members of the other protocol "
        "join it.",
        signs=dict.fromkeys(("client-gave-up", "unexplained-answer"), _conversion_failed),
    ),
    Defect(
        id="finding-21",
        finding=21,
        title="A full disk fails sends with an error that is not retried",
        advice="Treat UNKNOWN_SERVER_ERROR as an unknown outcome, and check the leader's disk.",
    ),
    Defect(
        id="finding-22",
        finding=22,
        title="A marker without its records makes the leader reject a valid sequence",
        versions=Versions(since="2.5"),
        advice=f"{_NEW_PRODUCER} if all of its records in a partition can be deleted.",
        signs={"client-gave-up(sequence)": _only_marker_was_left},
    ),
    Defect(
        id="librdkafka-3437",
        finding=24,
        title="A static member is fenced after its own session timeout",
        link=f"{LIBRDKAFKA}3437",
        advice="Create a new consumer after FENCED_INSTANCE_ID if its session has just timed out.",
        signs={"static-reassignment(fenced)": _fenced_after_own_timeout},
    ),
)
