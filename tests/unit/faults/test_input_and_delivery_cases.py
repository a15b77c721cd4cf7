"""The cases `transactional-input` and `delivery-timeout`."""

import threading
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from faults.app_input_transactions import AppInputTransactions
from harness.core.app.case import CASES
from harness.core.app.model import APP
from harness.core.app.traffic import AppProfile, Traffic
from harness.core.errors import ClusterBroken
from harness.core.hit import has_missed
from harness.run.app.input_gaps import permits_transactions


def program(send_transactions):
    states = {0: "running", 1: "running"}

    def signal(number, name):
        states[number] = {"SIGSTOP": "paused", "SIGCONT": "running"}[name]

    instances = SimpleNamespace(running=lambda: [0, 1], signal=signal, state=states.get)
    app = SimpleNamespace(
        instances=instances,
        stop=threading.Event(),
        send_transactions=lambda: send_transactions(states),
    )
    return SimpleNamespace(fault_state={APP: app}), states


@pytest.mark.parametrize("has_gaps", [(True, True), (True, False), (False, False)])
def test_transactions_count_only_with_gaps_in_every_partition(has_gaps):
    meanwhile = []

    def send(states):
        meanwhile.extend(states.values())
        return dict(zip(("orders-0", "orders-1"), has_gaps, strict=True))

    cluster, states = program(send)

    evidence = AppInputTransactions().inject(cluster, ())

    # A later attempt makes up only for a miss.
    assert (evidence.observed, has_missed(evidence.details)) == (all(has_gaps), not all(has_gaps))
    assert meanwhile == ["paused", "paused"]
    assert set(states.values()) == {"running"}


def test_the_program_resumes_if_the_transactions_fail():
    cluster, states = program(Mock(side_effect=ClusterBroken("no leader")))

    with pytest.raises(ClusterBroken):
        AppInputTransactions().inject(cluster, ())

    assert set(states.values()) == {"running"}


@pytest.mark.parametrize(
    ("kafka", "replicas", "is_permitted"),
    [("4.4.0", 1, True), ("4.4.0", 3, False), ("0.10.2.2", 1, False), ("unknown", None, True)],
)
def test_a_single_broker_has_transactions_only_if_it_needs_no_replica(
    kafka, replicas, is_permitted
):
    config = {"transaction.state.log.replication.factor": str(replicas)}
    described = Mock(side_effect=[config if replicas else ClusterBroken("not authorized")])
    admin = SimpleNamespace(addresses=lambda: {1: ("localhost", 1)}, broker_config=described)
    case, spec = CASES["transactional-input"], SimpleNamespace(kafka=kafka, bootstrap=None)

    app = SimpleNamespace(can_transact=permits_transactions(admin, None, spec))

    assert bool(case.by_service(case.fault, app)) is is_permitted


@pytest.mark.parametrize(
    ("libraries", "given_s", "outage_s"),
    [
        (("apache-kafka-java 4.4.0",), None, 135),
        (("confluent-kafka-python 2.12.0-rdkafka-2.12.0",), None, 315),
        (("sarama 1.47", "apache-kafka-java 4.4.0"), None, 135),
        (("sarama 1.47", "unheard-of 1"), None, 315),
        ((), None, 315),
        (("apache-kafka-java 4.4.0",), 20, 20),
    ],
)
def test_writes_fail_for_longer_than_any_of_its_libraries_retries(libraries, given_s, outage_s):
    traffic = Traffic(profile=AppProfile(libraries=libraries))
    app = SimpleNamespace(spec=SimpleNamespace(outage_s=given_s), traffic=lambda: traffic)

    assert CASES["delivery-timeout"].outage_s(app) == outage_s
