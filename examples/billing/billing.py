"""A service that writes an invoice for every order. With --auto-commit, it can lose orders.

kafka-chaos run --app 'python examples/billing/billing.py' --app-input orders --app-output invoices
"""

import json
import os
import sys

from confluent_kafka import Consumer, KafkaException, Message, Producer

AUTO_COMMIT = "--auto-commit" in sys.argv


def invoice_for(order: bytes) -> bytes:
    return json.dumps({"order": json.loads(order), "amount": 42}).encode()


def exit_unless_delivered(error: object, _message: object) -> None:
    if error:
        sys.exit(f"An invoice was not delivered: {error}")


def is_record(message: Message) -> bool:
    # librdkafka recovers from other errors, but after this one it never reads its partitions.
    if "Failed to fetch committed offset" in str(message.error()):
        sys.exit(f"The consumer cannot continue: {message.error()}")
    return not message.error()


def cluster_settings() -> dict[str, str]:
    settings = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    # On a secured cluster, KAFKA_SASL_USERNAME is sasl.username, and so on.
    for name, value in os.environ.items():
        if name.startswith(("KAFKA_SECURITY_", "KAFKA_SASL_", "KAFKA_SSL_")):
            settings[name.removeprefix("KAFKA_").lower().replace("_", ".")] = value
    return settings


def main() -> None:
    cluster = cluster_settings()
    producer = Producer({**cluster, "enable.idempotence": True})
    consumer = Consumer(
        {
            **cluster,
            "group.id": "billing",
            "auto.offset.reset": "earliest",
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000,
            # librdkafka's default is true: it commits what the program has only received.
            "enable.auto.commit": AUTO_COMMIT,
        }
    )
    consumer.subscribe(["orders"])
    while True:
        orders = list(filter(is_record, consumer.consume(100, timeout=0.5)))
        for order in orders:
            invoice = invoice_for(order.value())
            producer.produce("invoices", invoice, order.key(), on_delivery=exit_unless_delivered)
        producer.flush()
        if orders and not AUTO_COMMIT:
            try:
                consumer.commit(asynchronous=False)
            except KafkaException as error:
                # The partitions have moved, and their new owner repeats these orders.
                print(f"Not committed: {error}")


if __name__ == "__main__":
    main()
