"""The commits of `age_coordinators`, against the mock cluster."""

import pytest
from confluent_kafka import Consumer, KafkaError, TopicPartition

from harness.cluster.protocol.commit_probe import CommitProbe
from tests.clients.mock_kafka import TOPIC, mock_run
from verifiers.facts.timeline.probed_commits import probes_behind

OFFSET_COMMIT = 8


@pytest.fixture
def kafka(tmp_path):
    with mock_run(tmp_path) as run:
        yield run.kafka


def test_a_probe_records_each_response_and_notices_an_offset_that_went_back(kafka):
    lines = []
    probe = CommitProbe(group="g", topic=TOPIC, partitions=(0, 1), security={}, record=lines.append)
    host, port = kafka.bootstrap.split(",")[0].split(":")
    addresses = [(host, int(port))]
    assert all(probe.commit_and_read(addresses) for _ in range(3))
    kafka.fail_next(OFFSET_COMMIT, KafkaError.NOT_COORDINATOR)
    assert not probe.commit_and_read(addresses)
    assert [line.error_code for line in lines] == [0, 0, 0, KafkaError.NOT_COORDINATOR]
    assert lines[2].fetched == {"0": 3, "1": 2}
    assert list(probes_behind(lines)) == []

    other = Consumer({"bootstrap.servers": kafka.bootstrap, "group.id": "g"})
    other.commit(offsets=[TopicPartition(TOPIC, 0, 1)], asynchronous=False)
    other.close()
    assert probe.commit_and_read(addresses)
    probe.close()

    (lost,) = probes_behind(lines)
    assert (lost["partition"], lost["offset"], lost["fetched"]) == (0, 3, 1)
