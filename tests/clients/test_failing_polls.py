"""A consumer whose library fails every poll at once does not spin."""

import json
import sys
from contextlib import suppress

import pytest
from confluent_kafka import KafkaException

from harness.core.clients.library import CLIENT_COMMAND
from workloads.clients import foreign_client

CLIENT = """
import json, sys
for request in map(json.loads, sys.stdin):
    answer = json.loads(sys.argv[1]) if request["op"] == "poll" else {}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
"""
PROBLEM = {"name": "_FAIL", "message": "the coordinator's task has ended"}


@pytest.mark.parametrize(
    ("response", "timeout_s", "pauses"),
    [
        ({"error": PROBLEM}, 1, [0.1]),
        ({"records": [], "errors": [PROBLEM]}, 1, [0.1]),
        ({"records": [], "errors": [PROBLEM]}, 0.02, [0.02]),
        ({"records": [["t", 0, 0, None, None]], "errors": [PROBLEM]}, 1, []),
        ({"records": []}, 1, []),
    ],
)
def test_a_poll_with_only_errors_is_followed_by_a_pause(monkeypatch, response, timeout_s, pauses):
    command = [sys.executable, "-c", CLIENT, json.dumps(response)]
    monkeypatch.setenv(CLIENT_COMMAND, json.dumps(command))
    slept = []
    monkeypatch.setattr(foreign_client, "pause", slept.append)
    consumer = foreign_client.Consumer({})

    for _ in range(2):
        with suppress(KafkaException):
            consumer.consume(1, timeout_s)
    consumer.close()

    assert slept == pauses
