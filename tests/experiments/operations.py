"""Runs in which an administrator's operations and faults overlap."""

import json

from tests.experiments.report_checks import (
    confirms_every_fault,
    heal_details,
    injects_among_others,
    reaches,
)
from tests.experiments.row import Experiment, nothing_new
from tests.suites.verdicts import AFTER_LEADER_CHANGE

BURSTS = {
    "with acks=1": {"contract": {"acks": "1"}},
    "with a consumer group": {"workload_name": "consumer_group"},
    "with a transactional load": {"workload_name": "transactional"},
    "in ZooKeeper mode": {"cluster": {"kafka": "2.8.2"}},
}
MOVES = {
    "in ZooKeeper mode": {
        "cluster": {"kafka": "2.8.2", "brokers": 4},
        "faults": ("reassign(how=cancel)", "reassign", "add_partitions", "config_change"),
    },
    "with acks=1": {
        "cluster": {"brokers": 4},
        "contract": {"acks": "1"},
        "faults": ("reassign(throttle_kib=1)", "leader_election", "add_partitions"),
    },
}
MAINTENANCE = {
    "logs": ("interrupted_restart", "topic_recreate", "log_dir_move"),
    "quorum": ("voter_change(how=replace)", "config_change(min.insync.replicas)", "broker_kill"),
}


def moves_several_leaders_in_each_burst(outcome):
    for fault in outcome.report.faults:
        if fault.name == "burst":
            assert heal_details(fault)["leader_moves"] > 1


def checks_the_operations(outcome):
    ruled_out = outcome.report.adequacy["checkers-ran"]["figures"]["ruled_out"]
    for name in ("operation-stuck", "operation-lost"):
        assert outcome.report.checkers[name] == "ran" or name in ruled_out


def reads_the_new_partition_to_its_end(outcome):
    ends = json.loads((outcome.run_dir.path / "history" / "ends.json").read_text())
    assert any(end["partition"] == 3 and end["complete"] and end["high"] for end in ends)


EXPERIMENTS = {
    **{
        f"a correct cluster withstands bursts {name}": Experiment(
            arguments={**settings, "faults": ("burst",), "duration_s": 45},
            expects=nothing_new(),
            checks=[
                confirms_every_fault,
                injects_among_others("burst", "connection_reset", "partition"),
                moves_several_leaders_in_each_burst,
            ],
        )
        for name, settings in BURSTS.items()
    },
    **{
        f"the verifier follows moved replicas, new partitions and a new broker {name}": Experiment(
            arguments={
                **settings,
                "faults": (*settings["faults"], "broker_replace", "broker_kill"),
                "workload": {"partitions": 3},
                "hold_s": (4, 6),
                "duration_s": 40,
            },
            expects=nothing_new(),
            checks=[
                confirms_every_fault,
                checks_the_operations,
                reaches("fault-during-operation", "new-replica-in-sync"),
                reads_the_new_partition_to_its_end,
            ],
        )
        for name, settings in MOVES.items()
    },
    **{
        f"maintenance of the {name} loses nothing": Experiment(
            arguments={"seed": 1, "faults": faults, "hold_s": (2, 3), "duration_s": 40},
            expects=nothing_new(defects=AFTER_LEADER_CHANGE),
            checks=[
                confirms_every_fault,
                injects_among_others(*(fault.partition("(")[0] for fault in faults)),
            ],
            is_alone=True,
        )
        for name, faults in MAINTENANCE.items()
    },
}
