"""The share group member against librdkafka's mock cluster."""

from collections import Counter
from itertools import count, islice

from harness.core.wait import wait_until
from harness.history.seal import seal
from tests.clients.mock_kafka import RUN_ID, TOPIC, mock_run
from workloads.clients.record import encoder
from workloads.share_group import ShareGroup

RECORDS = 100


def test_each_delivery_is_recorded_with_its_count_acknowledgement_and_result(tmp_path):
    encode = encoder(run_id=RUN_ID, topic=TOPIC, size_bytes=100)
    with mock_run(tmp_path, brokers=1) as run:
        run.kafka.append(encode(0), 0)
        client = run.start(ShareGroup(topic=TOPIC, stall_s=0).member(0))
        values = count(1)

        def has_processed_enough():
            # The mock's share groups start at the end of the log.
            for value in islice(values, 10):
                run.kafka.append(encode(value), 0)
            return any(line.get("processed", 0) >= RECORDS for line in client.progress())

        wait_until(has_processed_enough, timeout_s=60, what="deliveries", interval_s=0.05)
        assert client.stop() == 0

    seal(run.folder)
    events = run.rows("event")

    def places(rows):
        return Counter((row["op"], row["offset"]) for row in rows)

    acquired, acknowledged = (
        [row for row in events if row["f"] == f] for f in ("acquired", "acknowledge")
    )
    assert places(acquired) == places(acknowledged) == places(run.rows("poll"))
    assert {"1", "2"} <= {row["detail"] for row in acquired}
    assert {row["detail"] for row in acknowledged} == {"accept", "release", "reject"}
    results = {row["op"]: row["detail"] for row in events if row["f"] == "acknowledged"}
    assert results == dict.fromkeys((row["op"] for row in acquired), "ok")
