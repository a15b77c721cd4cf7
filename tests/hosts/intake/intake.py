"""Accepts records over HTTP, and responds when Kafka has them."""

import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from kafka import KafkaProducer

producer = KafkaProducer(bootstrap_servers=os.environ["KAFKA_BOOTSTRAP_SERVERS"], acks="all")


class Records(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        producer.send("payments", self.rfile.read(int(self.headers["Content-Length"]))).get()
        self.send_response_only(202)
        self.send_header("Content-Length", "0")
        self.end_headers()


ThreadingHTTPServer(("", 8000), Records).serve_forever()
