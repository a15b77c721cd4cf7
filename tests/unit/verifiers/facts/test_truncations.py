"""Cuts that no broker tells of."""

from tests.parsed import parse_faults
from verifiers.facts.replicas.truncations import truncations_by_faults


def test_a_power_loss_is_a_truncation_with_a_cause() -> None:
    log = {"recovery_point": 0, "end_before": 10, "end_after": 5, "bytes": 600}
    evidence = {"phase": "inject", "observed": True, "details": {"cut": {"1": {"a-b-0": log}}}}
    killed = {"phase": "inject", "observed": True, "details": {"listener": {"1": "refused"}}}
    lines: list[dict[str, object]] = [
        {"id": "1", "event": "decided", "time_ns": 5, "fault": "disk_thief"},
        {"id": "1", "event": "injected", "time_ns": 7, "evidence": evidence},
        {"id": "2", "event": "decided", "time_ns": 8, "fault": "broker_kill"},
        {"id": "2", "event": "injected", "time_ns": 9, "evidence": killed},
        {"id": "2", "event": "failed", "error": "no such log"},
    ]

    (cut,) = truncations_by_faults(parse_faults(lines))

    assert (cut.broker, cut.topic, cut.partition, cut.to) == (1, "a-b", 0, 5)
    assert cut.who == "1 (disk_thief)"
    assert (cut.at_ns, cut.at_utc) == (7, "")
