"""`interrupted_restart` against a fake cluster."""

from dataclasses import dataclass, field

import pytest

from faults.interrupted_restart import InterruptedRestart
from tests.unit.fake_cluster import FakeCluster


@dataclass
class Logging(FakeCluster):
    line: str | None = "the line"
    interruptions: list[tuple] = field(default_factory=list)

    def ask_agent(self, broker, verb, **arguments):
        if verb != "interrupt":
            return super().ask_agent(broker, verb, **arguments)
        is_running = self.processes[broker.node_id] is not None
        self.interruptions.append(
            (broker.node_id, is_running, arguments["first"], arguments["second"])
        )
        self.processes[broker.node_id] = None
        return {"line": self.line}


@pytest.mark.parametrize(
    ("fault", "expected", "restarted"),
    [
        (InterruptedRestart("closing_logs"), (1, True, "SIGTERM", "SIGKILL"), []),
        (InterruptedRestart("loading_logs"), (1, False, "start", "SIGKILL"), [1]),
        (InterruptedRestart("starting", "stop"), (1, False, "start", "SIGTERM"), [1]),
    ],
)
def test_the_first_victim_is_interrupted_and_the_others_are_killed(fault, expected, restarted):
    cluster = Logging()

    evidence = fault.inject(cluster, cluster.brokers[:2])

    assert (evidence.observed, evidence.details["restarted"]) == (True, restarted)
    assert fault.traits.stops_twice is bool(restarted)
    assert (cluster.interruptions, cluster.running()) == ([expected], cluster.brokers[2:])


def test_a_broker_that_never_reached_the_stage_confirms_nothing():
    cluster = Logging(line=None)

    evidence = InterruptedRestart("joining").inject(cluster, cluster.brokers[:1])

    assert (evidence.observed, evidence.question) == (False, "did the node never reach joining?")
