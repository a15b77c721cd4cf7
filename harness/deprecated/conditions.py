"""Conditions that no built-in rule uses. Only an alias imports this module."""

import importlib

_Condition = importlib.import_module("verifiers.oracle.circumstances").Condition

LAST_REPLICA_DESTROYED = _Condition(
    "Kafka before 4.1, and a fault destroyed data on disk",
    lambda at: at.protocol_is_before(4, 1) and at.destroyed,
)
LAST_KNOWN_DESTROYED = _Condition(
    "the last known leader was elected from outside the ISR and ELR, and a fault destroyed data on "
    "disk",
    lambda at: at.last_known_led and at.destroyed,
)
EARLY_IDEMPOTENCE = _Condition(
    "idempotence on, Kafka 0.11, and more than one request in flight",
    lambda at: at.idempotent and at.is_before(1, 0) and at.contract.max_in_flight > 1,
)
TRUNCATES_TO_HIGH_WATERMARK = _Condition(
    "Kafka before 0.11", lambda at: at.protocol_is_before(0, 11)
)
EXITS_WHEN_AHEAD_OF_LEADER = _Condition(
    "Kafka before 2.1, and a fault destroyed data on disk",
    lambda at: at.is_before(2, 1) and at.destroyed,
)
NO_OFFSET_FOR_UNKNOWN_EPOCH = _Condition("Kafka before 2.0", lambda at: at.is_before(2))
READS_RACE_APPENDS = _Condition("Kafka before 2.5.1", lambda at: at.is_before(2, 5, 1))
FORGETS_PRODUCERS = _Condition("Kafka before 2.5", lambda at: at.is_before(2, 5))
ACCEPTS_LATE_TXN_WRITES = _Condition("Kafka before 4.0", lambda at: at.protocol_is_before(4, 0))
