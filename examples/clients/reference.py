"""A minimal confluent-kafka client for the client protocol of docs/reference/workloads.md.

kafka-chaos run --client-cmd "python examples/clients/reference.py"
"""

import base64
import json
import os
import queue
import sys
import threading

import confluent_kafka as kafka

SUPPORTED = ("acks", "bootstrap.servers", "delivery.timeout.ms", "enable.idempotence", "group.id")
SUPPORTED += ("retries", "max.in.flight.requests.per.connection", "check.crcs")
requests, client = queue.Queue(), None


def respond(number, **response):
    os.write(1, json.dumps({"id": number, **response}).encode() + b"\n")


def listen():
    for line in sys.stdin:
        requests.put(json.loads(line))
    os._exit(0)  # like a crash: no clean disconnect from the cluster


def decode(text):
    return None if text is None else base64.b64decode(text)


def encode(content):
    return None if content is None else base64.b64encode(content).decode()


def record_of(m):
    headers = [[name, encode(content)] for name, content in m.headers() or ()]
    fields = [m.topic(), m.partition(), m.offset(), encode(m.key()), encode(m.value())]
    return [*fields, headers] if headers else fields


def error_of(error):
    return {"code": error.code(), "name": error.name(), "message": error.str()}


def assign(partitions):
    """A null offset continues at the current position, if there is one."""
    current = {(tp.topic, tp.partition): tp.offset for tp in client.position(client.assignment())}
    logical = {"beginning": kafka.OFFSET_BEGINNING, "end": kafka.OFFSET_END}
    starts = [
        (t, p, current.get((t, p), kafka.OFFSET_STORED) if at is None else logical.get(at, at))
        for t, p, at in partitions
    ]
    client.assign([kafka.TopicPartition(*start) for start in starts])


def produce(number, request):
    def on_delivery(error, message):
        if error:
            return respond(number, error=error_of(error))
        return respond(number, partition=message.partition(), offset=message.offset())

    key, value = decode(request.get("key")), decode(request["value"])
    headers = [(name, decode(text)) for name, text in request.get("headers", ())]
    partition = request.get("partition", -1)
    client.produce(request["topic"], value, key, partition, on_delivery, headers=headers)


def on_rebalance(event):
    def callback(_, partitions):
        if op == "close":
            return
        respond(poll_id, event=event, partitions=[[tp.topic, tp.partition] for tp in partitions])
        while requests.get()["op"] != "resume":
            pass

    return callback


def poll(request):
    read = client.consume(request["max"], request["timeout_ms"] / 1000)
    records = [record_of(m) for m in read if not m.error()]
    return {"records": records, "errors": [error_of(m.error()) for m in read if m.error()]}


threading.Thread(target=listen, daemon=True).start()
while True:
    try:
        request = requests.get(timeout=0.01)
    except queue.Empty:
        if isinstance(client, kafka.Producer):
            client.poll(0)
        continue
    number, op = request["id"], request["op"]
    if op == "open":
        config = {name: value for name, value in request["config"].items() if name in SUPPORTED}
        if request["kind"] == "producer":
            client = kafka.Producer(config)
        elif request["kind"] == "consumer":
            client = kafka.Consumer({**config, "auto.offset.reset": "earliest"})
        respond(number, client="reference", version=kafka.libversion()[0])
    elif op == "produce":
        produce(number, request)
        client.poll(0)
    elif op == "assign":
        assign(request["partitions"])
        respond(number)
    elif op == "subscribe":
        client.subscribe(
            request["topics"], on_assign=on_rebalance("assigned"), on_revoke=on_rebalance("revoked")
        )
        respond(number)
    elif op == "poll":
        poll_id = number
        respond(number, **poll(request))
    elif op == "close":
        client.close() if isinstance(client, kafka.Consumer) else client.flush(10)
        respond(number)
    else:
        respond(number, error={"name": "_NOT_IMPLEMENTED", "message": op})
