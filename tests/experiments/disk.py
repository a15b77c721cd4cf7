"""Faults of the brokers' disks."""

import json

from tests.experiments.row import Experiment, nothing_new

DISK_ERROR = {"at": "3s", "fault": "disk_error", "target": "leader_of", "hold": "8s"}


def attributes_the_offline_directory_to_the_fault(outcome):
    (directory,) = outcome.report.anomalies["log-dir-offline"].examples
    assert directory.cause_code == "disk-failure"


EXPERIMENTS = {
    "a failed disk explains its offline directory": Experiment(
        flags="scenario.yaml --brokers 3 --log-dirs 2 --rate 200 --seed 1",
        files={"scenario.yaml": json.dumps({"duration": "20s", "steps": [DISK_ERROR]})},
        expects=nothing_new(),
        checks=[attributes_the_offline_directory_to_the_fault],
        is_core=True,
    ),
}
