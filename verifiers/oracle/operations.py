"""Rule sets for the results of operations."""

from verifiers.oracle.machine import busy_machine
from verifiers.oracle.rules import forbidden, rule_set, undecided

_UNCHECKED = undecided(
    "The value could not be read back from a healthy cluster for long enough to decide.",
    "unchecked",
    source="operations.jsonl of the run",
)

OPERATIONS = (
    rule_set(
        "operation-stuck",
        "Kafka acknowledged a reassignment, election, partition, setting or feature level, and the "
        "result never became visible.",
        undecided(
            "A replica was still outside the ISR. Kafka does not bound the time for catch-up, so "
            "either the wait was too short or the replica is stuck.",
            "catching-up",
            source="Kafka documentation, replication design",
        ),
        _UNCHECKED,
        busy_machine(),
        forbidden(
            "The controller must complete a reassignment once its new replicas are in the ISR.",
            "in-progress",
            source="KIP-455",
        ),
        forbidden(
            "The controller acknowledges a change after committing it, so healthy brokers must "
            "show it.",
            source="KIP-631; KIP-339; KIP-460",
        ),
        kinds=("not-applied", "in-progress", "catching-up", "unchecked"),
    ),
    rule_set(
        "operation-lost",
        "The result of a completed operation was different later, although no request had changed "
        "it.",
        _UNCHECKED,
        forbidden(
            "Committed metadata must survive the failure of brokers and controllers.",
            source="KIP-595; KIP-631; ZooKeeper's consistency guarantees",
        ),
        kinds=("reverted", "unchecked"),
    ),
)
