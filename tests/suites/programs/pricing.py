"""Copies orders to invoices, once it has written to a topic that the run does not know.

With --rates, it first reads reference data, and tries to write it.
"""

import logging
import os
import sys

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

log = logging.getLogger()
cluster = {
    name.removeprefix("KAFKA_").lower().replace("_", "."): value
    for name, value in os.environ.items()
    if name.startswith(("KAFKA_BOOTSTRAP_", "KAFKA_SECURITY_", "KAFKA_SASL_", "KAFKA_SSL_"))
}
producer = Producer({**cluster, "acks": 1 if "--acks-1" in sys.argv else "all"})
consumer = Consumer(
    {
        **cluster,
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 1000,
    }
)

if "--rates" in sys.argv:
    consumer.list_topics("rates", timeout=30)
    topics = consumer.list_topics(timeout=30).topics
    log.warning("Topics: %s", ", ".join(sorted(t for t in topics if not t.startswith("__"))))
    consumer.assign([TopicPartition("rates", number, 0) for number in topics["rates"].partitions])
    while (rate := consumer.poll(1)) is None or rate.error():
        pass
    consumer.unassign()
    producer.produce(
        "rates",
        b"0",
        on_delivery=lambda e, _: log.warning("Writing to rates: %s", e.name()),
    )
    producer.flush()

producer.produce("starts", b"", on_delivery=lambda e, _: e and sys.exit(str(e)))
producer.flush()
consumer.subscribe(["orders"])
while True:
    orders = [order for order in consumer.consume(100, timeout=0.5) if not order.error()]
    for order in orders:
        producer.produce(
            "invoices", order.value(), order.key(), on_delivery=lambda e, _: e and sys.exit(str(e))
        )
    producer.flush()
    try:
        if orders:
            consumer.commit(asynchronous=False)
    except KafkaException as error:
        log.warning("Not committed: %s", error)
