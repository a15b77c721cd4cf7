"""Client processes that crashed."""

from harness.journals.verdict import ViolationExample
from verifiers.catalogue.evidence import (
    SECOND_NS,
    Event,
    RunEvidence,
    as_events,
    first,
    shortly_before,
)
from verifiers.run_folder.client_logs import crashed_in_library_thread

_HINT_NS = 10 * SECOND_NS
"""A client has had a response about a partition this long after its leader changed."""


def crashed_on_new_leader(evidence: RunEvidence, violation: ViolationExample) -> Event | None:
    """One of librdkafka's threads had a segmentation fault just after a leader change."""
    if evidence.client != "librdkafka" or violation.process is None:
        return None
    if not crashed_in_library_thread(evidence.run.path, violation.process):
        return None
    changes = as_events(evidence.events.tested_leader_changes)
    return first(shortly_before(changes, violation, _HINT_NS))
