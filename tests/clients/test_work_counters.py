"""With every library, working clients report the counters that the progress watch follows."""

import pytest

from harness.core.clients.adapters import ADAPTERS
from harness.core.clients.library import ClientLibrary, ClientRuntime
from harness.core.contract import Contract
from harness.core.wait import wait_until
from harness.history.work import ClientWork
from harness.journals.run_dir import RunDir
from harness.provision.client_packages import ensure_client
from harness.run.client_process import ClientProcess
from tests.clients.mock_kafka import PARTITIONS, RUN_ID, MockKafka
from workloads.clients.conformance.mock_cluster import proxy
from workloads.send_poll import SendPoll

OTHERS = ("java:3.9.2", *(f"{name}:{each.version}" for name, each in ADAPTERS.items()))
WORKLOAD = SendPoll(partitions=PARTITIONS, producers=1, consumers=1, subscribers=1, rate_per_s=50)


@pytest.fixture
def kafka():
    cluster = MockKafka(brokers=1)
    cluster.suit_any_library()
    with proxy(cluster):
        yield cluster


@pytest.mark.parametrize(
    "library", ["", *(pytest.param(each, marks=pytest.mark.nightly) for each in OTHERS)]
)
def test_a_producer_a_consumer_and_a_subscriber_report_their_work(tmp_path, kafka, library):
    runtime = ensure_client(ClientLibrary.parse(library), say=print) if library else ClientRuntime()
    run_dir = RunDir.create(tmp_path, scenario="short", seed=1)
    shared = {"run_id": RUN_ID, "seed": 1, "bootstrap": kafka.bootstrap, "interval_s": 0.1}
    clients = [
        ClientProcess(
            spec,
            {**spec.settings, **shared, "process": spec.process, "role": spec.role}
            | {"history": str(tmp_path / f"{spec.process}.arrows")},
            run_dir,
            runtime=runtime,
        )
        for spec in WORKLOAD.clients(Contract(idempotence=False, max_in_flight=1))
    ]

    def work():
        own = [ClientWork(**client.counts.get("work", {})) for client in clients]
        return own if len(own[0].acked) == PARTITIONS and own[1].owned and own[2].commits else None

    try:
        producer, consumer, subscriber = wait_until(work, timeout_s=60, what="the clients' work")
    finally:
        for client in clients:
            client.kill()

    assert consumer.owned == subscriber.owned == list(range(PARTITIONS))
    assert (consumer.group, subscriber.group) == ("", "orders-subscribers")
    assert 30 < consumer.limit_s < subscriber.limit_s < producer.limit_s
