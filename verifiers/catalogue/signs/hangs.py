"""Clients that were stuck."""

import re
from collections import Counter

from harness.journals.verdict import ViolationExample
from verifiers.catalogue.evidence import RESPONSE_NS, Event, RunEvidence, first, number, once
from verifiers.facts.causes.window import RECONNECT_NS
from verifiers.run_folder.client_logs import native_threads

_LOCK_ORDERS = (
    ("wrlock", "rd_kafka_metadata_refresh_topics", "rd_kafka_toppar_handle_OffsetForLeaderEpoch"),
    ("mutex_lock", "rd_kafka_toppar_(undelegate|forget_leader)", "rd_kafka_broker_fail"),
)
_THREAD = re.compile(r'"rdk:(main|broker\d+)"')
"""The threads of bootstrap addresses and coordinators are named broker-1, and do not count."""


def deadlocked_on_bootstrap(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Two threads of librdkafka waited for each other's lock when the consumer was killed.

    The stacks are those of a process, in which producers may run beside that consumer.
    """
    roles = {client.process: client.role for client in evidence.run.info.clients}
    is_producer = roles.get(violation.process or 0) == "producer"
    if evidence.client != "librdkafka" or violation.time_ns is None or is_producer:
        return None
    threads = native_threads(evidence.run.path, violation.detail.get("stacks", ""))
    has_both = all(
        any(all(re.search(function, stack) for function in functions) for stack in threads)
        for functions in _LOCK_ORDERS
    )
    return Event(at_ns=violation.time_ns) if has_both else None


def has_no_broker(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """Its progress ended when all brokers shut down, and a client had no thread for a broker."""
    if evidence.client != "librdkafka" or violation.time_ns is None:
        return None
    threads = native_threads(evidence.run.path, violation.detail.get("stacks", ""))
    names = Counter(name for stack in threads for name in _THREAD.findall(stack))
    clients = names.pop("main", 0)
    if clients <= max(names.values(), default=0):
        return None
    since_ns = number(violation, "since_ns") or violation.time_ns
    return first(
        Event(at_ns=from_ns)
        for from_ns, to_ns in _full_shutdowns(evidence)
        if from_ns - RECONNECT_NS <= since_ns <= to_ns + RESPONSE_NS
    )


@once
def _full_shutdowns(evidence: RunEvidence) -> list[tuple[int, int]]:
    """Return the intervals in which no broker ran, and one had had a controlled shutdown."""
    brokers, intervals = set(evidence.run.info.cluster.broker_ids), []
    for fault in evidence.events.faults:
        active = evidence.events.fault_spans.at(fault.decided_ns)
        stops = [each for each in active if each.traits.stops_process and each.victims & brokers]
        is_controlled = any(each.traits.ends_lead_by == "shutdown" for each in stops)
        if is_controlled and brokers <= {victim for each in stops for victim in each.victims}:
            intervals.append((fault.decided_ns, min(each.end_ns for each in stops)))
    return intervals
