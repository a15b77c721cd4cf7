"""What the harness derives from the assignment of a consumer without a rebalance listener."""

import json
import sys

import pytest

from harness.core.clients.library import CLIENT_COMMAND
from workloads.clients.foreign_client import Consumer
from workloads.clients.foreign_pipe import AUTOMATIC

CLIENT = """
import json, sys
polls = iter(json.loads(sys.argv[1]))
for request in map(json.loads, sys.stdin):
    assert request["op"] != "commit" and request.get("automatic", request["op"] != "open")
    owned, read = next(polls) if request["op"] == "poll" else ([], [])
    records = [["t", p, 0, None, None] for p in read]
    answer = {"id": request["id"], "assignment": [["t", p] for p in owned], "records": records}
    print(json.dumps(answer), flush=True)
"""


@pytest.mark.parametrize(
    ("assignment", "revoked"),
    [([0, 1], []), ([0], [1]), ([], [0])],
    ids=["kept", "revoked", "lost"],
)
def test_only_a_partial_revocation_precedes_the_records_of_its_partition(
    monkeypatch, assignment, revoked
):
    polls = json.dumps([([0, 1], [0]), (assignment, [1])])
    monkeypatch.setenv(CLIENT_COMMAND, json.dumps([sys.executable, "-c", CLIENT, polls]))
    consumer = Consumer({AUTOMATIC: True, "enable.auto.commit": True, "auto.commit.interval.ms": 0})
    seen = []
    consumer.subscribe(["t"], on_revoke=lambda _, tps: seen.extend(tp.partition for tp in tps))

    read = [record.partition() for _ in range(2) for record in consumer.consume()]
    consumer.close()

    assert (read, seen) == ([0, 1], revoked)


SLOW_COMMITS = """
import json, sys
commits = 0
for request in map(json.loads, sys.stdin):
    commits += request["op"] == "commit"
    if request["op"] != "commit" or not request["async"]:
        answer = {"id": request["id"], "records": [["t", 0, commits, None, None]], "committed": []}
        print(json.dumps(answer), flush=True)
"""


def test_the_harness_sends_no_automatic_commit_while_one_is_in_flight(monkeypatch):
    monkeypatch.setenv(CLIENT_COMMAND, json.dumps([sys.executable, "-c", SLOW_COMMITS]))
    consumer = Consumer({"enable.auto.commit": True, "auto.commit.interval.ms": 0})

    commits = [consumer.poll(0).offset() for _ in range(5)]
    consumer.close()

    assert commits == [0, 1, 1, 1, 1]
