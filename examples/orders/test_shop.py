"""The shop loses no accepted order when a partitioned leader is killed.

cd examples/orders && pytest                  # acks=all: passes
cd examples/orders && SHOP_ACKS=1 pytest      # acks=1: fails and lists the lost orders
"""

import pytest
from confluent_kafka import Consumer, Producer
from shop import TOPIC, Shop, settings

from kafka_chaos import Contract, LeaderOf, Partition, Recorder, TopicSpec, Verdict

BEFORE, PARTITIONED, HEALED = range(10), range(10, 60), range(60, 120)


@pytest.mark.chaos(brokers=3, config={"replica.lag.time.max.ms": "60000"})
def test_accepted_orders_survive_the_death_of_a_partitioned_leader(kafka_cluster, chaos, tmp_path):
    kafka_cluster.admin.create_topic(
        TopicSpec(
            name=TOPIC,
            partitions=1,
            replication_factor=3,
            config=(("min.insync.replicas", "2"),),
        )
    )
    kafka_cluster.await_full_isr([TOPIC], timeout_s=60)
    config = settings(kafka_cluster.bootstrap)
    with Recorder(
        tmp_path / "orders.jsonl", identify=lambda _, __, value: value.decode()
    ) as recorder:
        shop = Shop(recorder.producer(Producer(config)))
        for number in BEFORE:
            shop.order(f"order {number}")
        assert shop.wait(60) == 0
        # A consumer sees only records that every in-sync replica has.
        kitchen = recorder.consumer(
            Consumer(
                {
                    "bootstrap.servers": kafka_cluster.bootstrap,
                    "group.id": "kitchen",
                    "auto.offset.reset": "earliest",
                }
            )
        )
        kitchen.subscribe([TOPIC])
        assert len(kitchen.consume(len(BEFORE), 60)) == len(BEFORE)
        kitchen.close()

        # The followers stop replicating, but stay in the ISR for now.
        target = LeaderOf(TOPIC, 0)
        with chaos(Partition(listener="replication"), target, hold_s=90) as (leader,):
            for number in PARTITIONED:
                shop.order(f"order {number}")
            shop.wait(3)
            with chaos("broker_kill", leader, hold_s=60):
                assert shop.wait(60) == 0, "some orders got no delivery report"

        # New orders reuse the offsets of any lost ones, which proves the loss.
        for number in HEALED:
            shop.order(f"order {number}")
        assert shop.wait(60) == 0
        recorder.read_all({"bootstrap.servers": kafka_cluster.bootstrap}, TOPIC)
        verdict = recorder.verify(contract=Contract(acks=config["acks"], min_isr=2))

    lost = verdict.anomalies.get("lost-write")
    gone = [example.detail["record"] for example in lost.examples] if lost else []
    assert not gone, f"{lost.count} accepted orders are gone, among them {', '.join(gone)}"
    assert verdict.verdict is Verdict.VALID, verdict.reasons
    assert len(shop.accepted) == len(BEFORE) + len(PARTITIONED) + len(HEALED)
