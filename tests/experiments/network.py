"""Faults of the network and of the brokers' hosts."""

from tests.experiments.report_checks import confirms_every_fault, injects, reaches
from tests.experiments.row import Experiment, nothing_new
from tests.suites.verdicts import AFTER_LEADER_CHANGE

NETWORKS = [
    "latency(ms=200,jitter=50)",
    "packet_loss(percent=5)",
    "bandwidth(kbit=500)",
    "address_change",
]
HOSTS = ["clock_jump", "host_vanish", "cpu_limit", "partition(shape=ring)"]


def confirmed(faults, flags, check):
    return Experiment(
        flags=f"--faults {','.join(faults)} {flags} --seed 1",
        expects=nothing_new(defects=AFTER_LEADER_CHANGE),
        checks=[
            injects(*(fault.partition("(")[0] for fault in faults)),
            confirms_every_fault,
            check,
        ],
    )


def reads_only_from_leaders(outcome):
    assert not outcome.report.situations["read-from-follower"]["count"]


EXPERIMENTS = {
    "every fault of a link is confirmed": confirmed(
        NETWORKS, "--duration 90s", reads_only_from_leaders
    ),
    "every fault of a link or a host is confirmed with racks": confirmed(
        NETWORKS + HOSTS,
        "--racks 3 --consumer-config client.rack=b --duration 75s",
        reaches("read-from-follower"),
    ),
}
