"""Which exits, errors, outages and truncations a failpoint explains."""

from dataclasses import replace

import pytest

from harness.core.app.model import INPUTS_PAUSED
from harness.core.contract import Contract
from tests.parsed import info_of, parse_faults
from tests.unit.verifiers.oracle.test_disk_oracle import S, unexplained
from verifiers.facts.replicas.truncations import truncations_by_faults
from verifiers.facts.timeline.explanations import explanations
from verifiers.facts.timeline.windows import demands

HIT = {"hits": [{"node": 1, "at_ns": 25 * S, "what": "crash"}]}
CRASH = {"hits_code": True, "stops_process": True}
IO_ERROR = {**CRASH, "fails_disk": True}
INJECTED = "Error while appending records\njava.io.IOException: Input/output error"


@pytest.mark.parametrize(
    ("traits", "details", "statuses", "settings", "kinds"),
    [
        (CRASH, {**HIT, "ended": [1]}, [137], {}, []),
        (CRASH, {**HIT, "ended": [1, 1]}, [137, 137], {}, []),
        (CRASH, {**HIT, "ended": [1]}, [137, 1], {}, ["exited"]),
        (CRASH, {"hits": []}, [1], {}, ["exited"]),
        ({"hits_code": True}, HIT, [1], {}, ["exited"]),
        (IO_ERROR, HIT, [1], {}, []),
        (IO_ERROR, {**HIT, "ended": [1]}, [137, 1], {"error_s": 31}, []),
        (IO_ERROR, {**HIT, "ended": [1]}, [137, 1], {}, ["exited"]),
        (IO_ERROR, HIT, [137], {"log_dirs": 2}, []),
        (IO_ERROR, {"hits": []}, [1], {}, ["exited"]),
        (IO_ERROR, HIT, [1], {"log_dirs": 2}, ["exited"]),
        (IO_ERROR, HIT, [1], {"error": "java.lang.NullPointerException"}, ["exited"]),
        (IO_ERROR, HIT, [139], {}, ["crashed"]),
    ],
    ids=[
        "the crash",
        "a kill and a crash in recovery",
        "an exit after the restart",
        "no hit",
        "a pause",
        "the last directory",
        "a kill and an error in recovery",
        "an error before the kill",
        "the heal's kill",
        "no I/O error",
        "a directory is left",
        "another error",
        "a segmentation fault",
    ],
)
def test_a_failpoint_explains_only_its_own_exits(
    tmp_path, traits, details, statuses, settings, kinds
):
    exits = [(30 + number, status) for number, status in enumerate(statuses)]
    settings = {"error": INJECTED, **settings}

    assert unexplained(tmp_path, *exits, details=details, **settings, **traits) == kinds


def from_20_to_40_s(traits):
    decided = {"id": 1, "event": "decided", "time_ns": 20 * S, "victims": [1], "traits": traits}
    return parse_faults([decided, {"id": 1, "event": "healed", "time_ns": 40 * S}])


def test_an_io_error_explains_storage_errors_only_until_shortly_after_the_heal():
    ends = {row["family"]: row["ends_ns"] for row in explanations(from_20_to_40_s(IO_ERROR), [0])}

    assert ends["storage"] == [70 * S]
    assert ends["bytes"] == ends["record"] == []


@pytest.mark.parametrize(
    ("traits", "required"),
    [(CRASH, [(0, 60 * S)]), ({"hits_code": True}, [(0, 20 * S), (40 * S, 60 * S)])],
    ids=["crash", "pause"],
)
def test_writes_must_continue_after_a_crash_but_not_during_a_pause(traits, required):
    cluster = info_of({"cluster": {"brokers": 3, "metadata": "kraft"}}).cluster

    assert demands(from_20_to_40_s(traits), cluster, Contract(), (0, 60 * S)) == required


@pytest.mark.parametrize(
    ("details", "required"),
    [({INPUTS_PAUSED: 7}, [(0, 20 * S), (40 * S, 60 * S)]), ({"written": 6}, [(0, 60 * S)])],
    ids=["idle input", "bad input"],
)
def test_no_acknowledgement_is_required_while_the_run_sends_nothing(details, required):
    cluster = info_of({"cluster": {"brokers": 3, "metadata": "kraft"}}).cluster
    (fault,) = from_20_to_40_s({"hits_app": True})
    faults = [replace(fault, evidence={"inject": {"details": details}})]

    assert demands(faults, cluster, Contract(), (0, 60 * S)) == required


def test_a_power_loss_at_a_failpoint_is_dated_at_the_hit():
    cut = {"1": {"orders-0": {"end_before": 9, "end_after": 4}}}
    faults = parse_faults(
        [
            {"id": 1, "event": "decided", "time_ns": 20 * S, "fault": "crash_at", "victims": [1]},
            {"id": 1, "event": "injected", "time_ns": 21 * S},
            {
                "id": 1,
                "event": "healed",
                "time_ns": 40 * S,
                "evidence": {"details": {**HIT, "cut": cut}},
            },
        ]
    )

    (truncation,) = truncations_by_faults(faults)

    assert (truncation.to, truncation.at_ns, truncation.cause) == (4, 25 * S, "crash_at")
