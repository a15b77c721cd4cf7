"""The admin client against brokers that create topics automatically, which is Kafka's default."""

from harness.cluster.protocol.admin import Admin
from harness.security.access import Access
from tests.clients.mock_kafka import PARTITIONS, TOPIC, MockKafka


def test_looking_for_a_topic_does_not_create_it():
    kafka = MockKafka()
    admin = Admin(Access(kafka.bootstrap))

    assert not admin.partitions("missing", timeout_s=120)

    assert set(admin.partitions(timeout_s=120)) == {(TOPIC, number) for number in range(PARTITIONS)}
