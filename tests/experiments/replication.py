"""The workload send_poll with acks=all, which must lose nothing."""

from tests.experiments.report_checks import acknowledges_more_than, confirms, loses_no_record
from tests.experiments.row import Experiment, nothing_new

EXPERIMENTS = {
    "acks=all survives every default fault": Experiment(
        arguments={"duration_s": 48},  # a slot for each fault
        expects=nothing_new(),
        checks=[
            confirms("broker_kill", "broker_pause", "gc_pause", "partition"),
            acknowledges_more_than(10_000),
            loses_no_record,
        ],
    ),
    "acks=all survives the faults that lose records with acks=1": Experiment(
        arguments={"scenario": "leader_cut_and_kill", "contract": {"acks": "all"}},
        expects=nothing_new(),
        checks=[loses_no_record],
        is_core=True,
    ),
}
