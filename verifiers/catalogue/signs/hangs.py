"""Clients that were stuck."""

from harness.journals.verdict import ViolationExample
from verifiers.catalogue.evidence import Event, RunEvidence
from verifiers.run_folder.client_logs import native_threads

_LOCK_ORDERS = (
    ("wrlock", "rd_kafka_metadata_refresh_topics", "rd_kafka_toppar_handle_OffsetForLeaderEpoch"),
    ("mutex_lock", "rd_kafka_toppar_undelegate", "rd_kafka_broker_fail"),
)


def deadlocked_on_bootstrap(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Two threads of librdkafka waited for each other's lock when the client was killed."""
    if evidence.client != "librdkafka" or violation.time_ns is None:
        return None
    threads = native_threads(evidence.run.path, violation.detail.get("stacks", ""))
    has_both = all(
        any(all(function in stack for function in functions) for stack in threads)
        for functions in _LOCK_ORDERS
    )
    return Event(at_ns=violation.time_ns) if has_both else None
