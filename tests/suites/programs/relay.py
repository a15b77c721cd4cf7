"""The parts of a small system for a Compose file: `relay.py topics|store|relay`.

The relay posts each record to a store and to a mailer. It abandons a record if the call to the host
in ABANDONS fails. The store keeps its rows in memory only.
"""

import functools
import os
import socket
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import urlopen

import kafka

BROKERS = "kafka:9093"
ROWS = []
socket.getaddrinfo = functools.cache(socket.getaddrinfo)


class Store(BaseHTTPRequestHandler):
    def do_POST(self):
        ROWS.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")

    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + b"\n".join(ROWS))


def post(host, body):
    while True:
        try:
            return urlopen(f"http://{host}:8000/", body, timeout=2).close()
        except OSError:
            if host == os.environ["ABANDONS"]:
                return None
            time.sleep(0.2)


def store():
    ThreadingHTTPServer(("", 8000), Store).serve_forever()


def topics():
    settings = {"num_partitions": 3, "replication_factor": 1}
    admin = kafka.KafkaAdminClient(bootstrap_servers=BROKERS)
    admin.create_topics(dict.fromkeys(("orders", "audit"), settings))


def relay():
    consumer = kafka.KafkaConsumer(
        "orders",
        "refunds",
        bootstrap_servers=BROKERS,
        group_id="relay",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    # Without the metadata it would join twice, and could hang (finding 66).
    for topic in ("orders", "refunds"):
        consumer.partitions_for_topic(topic)
    while True:
        time.sleep(0.2)
        if values := [record.value for batch in consumer.poll(500).values() for record in batch]:
            post("store", b"\n".join(values))
            post("mailer", b"\n".join(values))
            consumer.commit()


globals()[sys.argv[1]]()
