"""Clients that were stuck."""

import re
from collections import Counter

from harness.journals.verdict import ViolationExample
from verifiers.catalogue.evidence import Event, RunEvidence
from verifiers.run_folder.client_logs import native_threads

_LOCK_ORDERS = (
    ("wrlock", "rd_kafka_metadata_refresh_topics", "rd_kafka_toppar_handle_OffsetForLeaderEpoch"),
    ("mutex_lock", "rd_kafka_toppar_(undelegate|forget_leader)", "rd_kafka_broker_fail"),
)
_THREAD = re.compile(r'"rdk:(main|broker\d+)"')
"""The threads of bootstrap addresses and coordinators are named broker-1, and do not count."""


def deadlocked_on_bootstrap(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Two threads of librdkafka waited for each other's lock when the client was killed."""
    if evidence.client != "librdkafka" or violation.time_ns is None:
        return None
    threads = native_threads(evidence.run.path, violation.detail.get("stacks", ""))
    has_both = all(
        any(all(re.search(function, stack) for function in functions) for stack in threads)
        for functions in _LOCK_ORDERS
    )
    return Event(at_ns=violation.time_ns) if has_both else None


def has_no_broker(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """In a run with a controlled shutdown, a client of the process had no thread for a broker."""
    if evidence.client != "librdkafka" or violation.time_ns is None:
        return None
    threads = native_threads(evidence.run.path, violation.detail.get("stacks", ""))
    names = Counter(name for stack in threads for name in _THREAD.findall(stack))
    clients = names.pop("main", 0)
    was_shut_down = any(f.traits.ends_lead_by == "shutdown" for f in evidence.run.decided_faults)
    is_without = clients > max(names.values(), default=0)
    return Event(at_ns=violation.time_ns) if was_shut_down and is_without else None
