"""Lines as Kafka's verifiable tools and kcat print them."""

import json

NOISE = "[2025-01-01 10:00:00,000] WARN [Producer clientId=p] Error {orders=NOT_LEADER} (Sender)"


def event(name, **fields):
    return json.dumps({"timestamp": 1, "name": name, **fields}, separators=(",", ":"))


START, STOP = event("startup_complete"), event("shutdown_complete")
REBALANCE = event("partitions_assigned", partitions=[{"topic": "orders", "partition": 0}])


def acked(value, offset, partition=0, key=None, name="producer_send_success"):
    return event(
        name, key=key, value=str(value), topic="orders", partition=partition, offset=offset
    )


def failed(value):
    return event("producer_send_error", key=None, value=str(value), topic="orders", message="x")


def read(value, offset, partition=0, key=None):
    return acked(value, offset, partition, key, name="record_data")


def kcat(value, offset):
    return json.dumps(
        {"topic": "orders", "partition": 0, "offset": offset, "key": None, "payload": str(value)}
    )


def whole(*lines):
    return [START, NOISE, *lines, STOP]


def same(line_of, *numbers):
    """Return the lines of records whose value is their offset."""
    return [line_of(number, number) for number in numbers]


def reached_end(offset, *, exits=True):
    return f"% Reached end of topic orders [0] at offset {offset}{': exiting' * exits}"
