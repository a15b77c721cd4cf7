"""Fetches from remote storage that a broker failed to serve."""

from harness.journals.verdict import ViolationExample
from verifiers.catalogue.evidence import Event, RunEvidence, first, place_of, shortly_before
from verifiers.catalogue.logs import logged_about


def transaction_index_was_closed(
    evidence: RunEvidence, violation: ViolationExample
) -> Event | None:
    """A read of this partition failed on a transaction index whose channel was closed."""
    place = place_of(violation)
    reads = logged_about(evidence, "Failed read position from the transaction index", place)
    closed = logged_about(evidence, "java.nio.channels.Closed", place)
    causes = {(line.node, line.at_ns) for line in shortly_before(closed, violation)}
    return first(line for line in reads if (line.node, line.at_ns) in causes)
