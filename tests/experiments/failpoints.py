"""Faults at chosen points of a broker's code."""

from tests.experiments.report_checks import heal_details, injects
from tests.experiments.row import Experiment, is_invalid, nothing_new, valid
from tests.failpoint_page import documented
from tests.suites.verdicts import AFTER_LEADER_CHANGE

KIP_101 = {"kip101.yaml": documented("kip101.yaml")}


def has_lost_writes(outcome):
    assert "lost-write" in outcome.report.anomalies


def has_no_lost_writes(outcome):
    assert "lost-write" not in outcome.report.anomalies


def delays_every_kind_of_point_in_restarted_jvms(outcome):
    details = heal_details(outcome.report.faults[0])
    assert details["jvms"] > 3
    kinds = {point.rpartition(":")[2] for point in details["point_hits"]}
    assert kinds >= {"lock", "unlocked", "handoff", "write", "file"}


EXPERIMENTS = {
    "every point that the seed chooses is confirmed": Experiment(
        arguments={"seed": 1, "faults": ("crash_at", "pause_at"), "duration_s": 120},
        expects=nothing_new(defects=AFTER_LEADER_CHANGE),
        checks=[injects("crash_at", "pause_at")],
    ),
    "IO errors, a power loss and a custom point leave a run valid": Experiment(
        arguments={
            "seed": 1,
            "faults": (
                "io_error_at",
                "crash_at(leader_after_append, power_loss=on)",
                "pause_at(before_isr_shrink, file=points.yaml)",
            ),
            "duration_s": 40,
            "hold_s": (4, 5),
        },
        files={"points.yaml": documented("points.yaml")},
        expects=nothing_new(defects=AFTER_LEADER_CHANGE),
        checks=[injects("io_error_at", "crash_at", "pause_at")],
    ),
    "the documented scenario loses records before KIP-101": Experiment(
        flags="kip101.yaml --kafka 0.10.2.2",
        files=KIP_101,
        expects=is_invalid,
        checks=[has_lost_writes],
        is_alone=True,
    ),
    "the documented scenario loses nothing since KIP-101": Experiment(
        flags="kip101.yaml --kafka 0.11.0.3",
        files=KIP_101,
        expects=valid,
        checks=[has_no_lost_writes],
        is_alone=True,
    ),
    **{
        f"thread delays continue in restarted brokers of Kafka {kafka}": Experiment(
            arguments={
                "seed": 1,
                "cluster": {"kafka": kafka},
                "faults": ("broker_kill", "thread_delay"),
                "duration_s": 40,
            },
            expects=nothing_new(defects=AFTER_LEADER_CHANGE),
            checks=[delays_every_kind_of_point_in_restarted_jvms],
            is_alone=True,
        )
        for kafka in ("3.5.1", "4.4.0")
    },
}
