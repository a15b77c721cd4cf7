"""The report's charts of the log start offset and of the cleaner, and the history of a key."""

import json

from harness.core.keys import KeySpace
from harness.core.op import value_of
from harness.journals.run_info import RunInfo, TopicInfo
from harness.journals.verdict import ViolationExample
from tests.spark.ops import Rec, ok, poll
from tests.spark.removal_runs import compacted, updates
from tests.spark.story import Story
from verifiers.report.cleanup import cleanup_chart, read_cleanup
from verifiers.report.record_history import record_history
from verifiers.report.record_reading import read_record
from verifiers.report.svg import TimeAxis

S = 1_000_000_000
AXIS = TimeAxis(from_s=0, to_s=10)
PARTITION = ("my-orders", 2)


def test_the_log_start_chart_has_each_change_and_each_confirmed_request(tmp_path):
    events = [
        ("leader", 0),
        ("leader", 0),
        ("delete-requested", 7),
        ("delete-confirmed", 7),
        ("leader", 7),
    ]
    lines = [
        {
            "event": event,
            "topic": "my-orders",
            "partition": 2,
            "offset": offset,
            "asked_ns": n * S,
            "answered_ns": n * S,
        }
        for n, (event, offset) in enumerate(events)
    ]
    (tmp_path / "log-starts.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))

    samples = read_cleanup(tmp_path, RunInfo(), 0, None)[PARTITION]

    assert [(s.kind, s.at_s, s.offset) for s in samples] == [
        ("log start", 0, 0),
        ("request", 3, 7),
        ("log start", 4, 7),
    ]
    assert "watermark request" in cleanup_chart(PARTITION, samples, AXIS).markup(AXIS)


def test_the_cleaners_progress_comes_from_each_brokers_log(tmp_path):
    (tmp_path / "cluster" / "broker-3").mkdir(parents=True)
    (tmp_path / "cluster" / "broker-3" / "server.log").write_text(
        "[1970-01-01 00:01:04,500] INFO [kafka-log-cleaner-thread-0]: \n"
        "\tLog cleaner thread 0 cleaned log my-orders-2 (dirty section = [0, 317])\n"
    )
    keys = KeySpace(hot_keys=1, tombstone_percent=1, stride=1)
    topic = TopicInfo(name="my-orders", partitions=3, replication_factor=3, keys=keys)

    (sample,) = read_cleanup(tmp_path, RunInfo(topics=(topic,)), 0, 60 * S)[PARTITION]

    assert (sample.broker, sample.at_s, sample.offset) == (3, 4.5, 317)
    assert "cleaner of my-orders/2" in cleanup_chart(PARTITION, [sample], AXIS).markup(AXIS)


def test_the_history_of_a_violation_has_the_other_records_of_its_key(tmp_path):
    old, other, tombstone = updates("abA")
    polls = [poll(9, number, Rec(*old, 0)) for number in range(2)]
    ops = [ok(*old, 0), ok(*other, 1), ok(*tombstone, 2), *polls]
    path = Story(title="", why="", ops=ops, topic=compacted()).write(tmp_path / "run")
    example = ViolationExample(
        topic="orders", partition=0, offset=2, value=value_of(*tombstone), detail={"key": "0"}
    )

    history = [row.what for row in record_history(read_record(path), example)]

    assert [what for what in history if not what.startswith("the send")] == [
        f"sends P1:{old[1]}, a value of the key",
        f"sends P1:{tombstone[1]}, a tombstone of the key",
        f"polls P1:{old[1]} at orders/0 @0",
    ]
