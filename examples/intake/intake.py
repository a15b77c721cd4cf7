"""Accepts payments as JSON over HTTP, and publishes them as Avro.

With VARIANT=before-delivery it responds before Kafka has the record, and so can lose payments.
"""

import json
import os
import queue
import threading
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

TOPIC = "payments"
AWAITS_DELIVERY = os.environ["VARIANT"] != "before-delivery"

producer = Producer({"bootstrap.servers": os.environ["BROKERS"], "enable.idempotence": True})
registry = SchemaRegistryClient({"url": os.environ["SCHEMA_REGISTRY_URL"]})
serialize = AvroSerializer(registry, Path("payment.avsc").read_text())
serializing = threading.Lock()


class Payments(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        payment = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with serializing:
            value = serialize(payment, SerializationContext(TOPIC, MessageField.VALUE))
        errors = queue.SimpleQueue()
        producer.produce(TOPIC, value, payment["account"], on_delivery=lambda e, _: errors.put(e))
        has_failed = AWAITS_DELIVERY and errors.get() is not None
        self.send_response_only(HTTPStatus.BAD_GATEWAY if has_failed else HTTPStatus.ACCEPTED)
        self.send_header("Content-Length", "0")
        self.end_headers()


if __name__ == "__main__":
    server = ThreadingHTTPServer(("", 8000), Payments)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    while True:
        # A fatal error of the producer is raised here, and ends the service.
        producer.poll(1)
