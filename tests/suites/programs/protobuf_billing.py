"""Joins Protobuf orders with their payments by id, and with customers by key.

It reads everything again at each start. The setup command must have generated `shop_pb2`.
"""

import importlib
import json
import os
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext

sys.path.append(os.environ["APP_STATE_ROOT"])
shop = importlib.import_module("shop_pb2")
registry = SchemaRegistryClient({"url": os.environ["SCHEMA_REGISTRY_URL"]})
read_order = ProtobufDeserializer(shop.Order, schema_registry_client=registry)
write_invoice = ProtobufSerializer(shop.Invoice, registry)
cluster = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer(cluster)
consumer = Consumer({**cluster, "group.id": "billing", "enable.auto.commit": False})
topics = ("orders", "payments", "customers")
consumer.assign([TopicPartition(t, n, OFFSET_BEGINNING) for t in topics for n in range(6)])
orders, paid, names = {}, set(), {}

while True:
    for record in consumer.consume(500, 0.2):
        if record.topic() == "orders":
            order = read_order(record.value(), SerializationContext("orders", "value"))
            assert int.from_bytes(record.key()) == order.id
            orders[order.id] = order
        elif record.topic() == "payments":
            paid.add(json.loads(record.value())["order"])
        else:
            names[int(record.key())] = record.value().decode()
    for order in [each for each in orders.values() if each.id in paid and each.customer in names]:
        invoice = shop.Invoice(order=orders.pop(order.id), customer_name=names[order.customer])
        producer.produce(
            "invoices", write_invoice(invoice, SerializationContext("invoices", "value"))
        )
    producer.flush()
