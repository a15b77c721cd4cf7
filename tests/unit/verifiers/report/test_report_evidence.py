"""What witnesses saw, as a sentence has it."""

from typing import Any

import pytest

from verifiers.verdict.fault_evidence import evidence_sources, evidence_summary

OWNERS = {
    "broker_1": "gc_pause",
    "cut": "power_loss",
    "files_shorter": "power_loss",
    "still_running": "broker_stop",
    "clean_shutdown": "broker_stop",
}


@pytest.mark.parametrize(
    ("details", "words"),
    [
        ({}, "nothing was recorded"),
        ({"dropped_packets": 0}, "0 packets were dropped"),
        ({"dropped_packets": 1}, "1 packet was dropped"),
        (
            {"probes": {"1→3": "refused", "2→3": "refused", "3→1": "answered"}},
            "probes: 1→3 2→3 refused; 3→1 answered",
        ),
        ({"listener": {"2": "unreachable"}}, "the listener of broker 2 could not be reached"),
        (
            {
                "process_after": None,
                "process_before": {"2": {"pid": 4711, "start_ticks": 9, "state": "S"}},
            },
            "broker 2 had process 4711, then had no process",
        ),
        ({"process": {"2": None}}, "broker 2 has no process"),
        ({"process_state": {"1": "T"}}, "the process of broker 1 is stopped"),
        (
            {"broker_1": {"pauses": 71, "total_s": 1.2, "longest_s": 0.1}, "wanted_s": 4},
            "broker 1 logged 71 pauses totalling 1.2 s, 4 s were required",
        ),
        (
            {
                "cut": {"2": {"orders-0": {"end_before": 9, "end_after": 4, "bytes": 700}}},
                "files_shorter": {"2": True},
            },
            "broker 2 lost orders-0 from offset 4 to 9 (700 bytes), "
            "the files of broker 2 shrank by that amount",
        ),
        ({"cut": {"2": {}}}, "nothing was truncated"),
        (
            {"limit_s": 25, "still_running": [2]},
            "still running: 2, the limit was 25 s",
        ),
        (
            {"exit_status": {"1": 143}, "clean_shutdown": {"1": True, "2": False}},
            "exit status 1: 143, broker 1 left a clean-shutdown marker, "
            "broker 2 left no clean-shutdown marker",
        ),
        (
            {"from_outside": {"1": "silent"}, "listener": {"1": "answered"}},
            "the listener of broker 1 answered, from outside broker 1 accepted and stayed silent",
        ),
        (
            {"listener": {}, "from_outside": {}, "clean_shutdown": {}},
            "no listener was probed, no probe from outside, no marker checked",
        ),
        ({"files_shorter": {}}, "no files checked"),
        (
            {"listener": None, "from_outside": "silent", "process_state": "S"},
            "process state S, listener none, from outside silent",
        ),
        ({"files_shorter": {"1": False}}, "the files of broker 1 did not shrink by that amount"),
        ({"pid": "changed", "seen": {"a": [1, 2]}}, "pid changed, seen a: 1 2"),
    ],
)
def test_evidence_reads_without_braces(details: dict[str, Any], words: str) -> None:
    name = next((OWNERS[key] for key in details if key in OWNERS), "not_installed")

    assert evidence_summary(name, {"details": details}) == words


def test_an_older_run_gets_the_sources_of_the_installed_fault():
    details = {"broker_1": {"pauses": 1}, "broker_2": {"pauses": 2}, "wanted_s": 4}
    custom = {"dropped_packets": 3, "free_bytes": 0, "limit_s": 1}

    assert evidence_sources("gc_pause", {"details": details}) == ["GC log"]
    assert evidence_sources("custom", {"details": custom}) == ["packet counters", "free bytes"]
