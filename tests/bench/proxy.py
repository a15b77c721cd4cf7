"""Compare a producer's throughput through the idle gateway with its direct throughput.

    kafka-chaos bench proxy [--rounds 5] [--records 500000] [--security ssl]

One librdkafka producer sends 100-byte records, unthrottled and with acks=all, to three partitions
with three replicas. Each round measures both paths on the same cluster, in alternating order. The
first round is a warm-up. The result is the median of the rounds' ratios.
"""

import argparse
import os
import time
from statistics import median

from confluent_kafka import Producer

from harness.core.cluster import TopicSpec
from harness.core.deployment.spec import ClusterSpec
from kafka_chaos import launch
from kafka_chaos.cli.console import say
from tests.bench._goals import against_record, exit_code

TOPIC = "proxy-bench"
PARTITIONS = 3
_RECORD = bytes(100)
_LIMIT_S = 300.0


def produce(access: dict[str, str], records: int) -> float:
    """Return the records per second."""
    config = {"acks": "all", "queue.buffering.max.messages": records, "log_level": 2}
    producer = Producer({**access, **config})
    # Connect to every leader before the clock starts.
    for partition in range(PARTITIONS):
        producer.produce(TOPIC, _RECORD, partition=partition)
    producer.flush(_LIMIT_S)
    begin = time.monotonic()
    for number in range(records):
        producer.produce(TOPIC, _RECORD, partition=number % PARTITIONS)
    unsent = producer.flush(_LIMIT_S)
    return (records - unsent) / (time.monotonic() - begin)


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="kafka-chaos bench proxy", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5, help="rounds after the warm-up")
    parser.add_argument("--records", type=int, default=500_000, help="records per round and path")
    parser.add_argument("--security", choices=("plaintext", "ssl"), default="plaintext")
    given = parser.parse_args(arguments)
    ratios = []
    with launch(ClusterSpec(security=given.security)) as cluster:
        cluster.create_topic(TopicSpec(name=TOPIC, partitions=PARTITIONS, replication_factor=3))
        paths = {False: cluster.access.config(), True: cluster.open_entrance().access.config()}
        for number in range(given.rounds + 1):
            order = (False, True) if number % 2 else (True, False)
            rates = {p: produce(paths[p], given.records) for p in order}
            ratios.append(rates[True] / rates[False])
            say(
                f"{f'round {number}' if number else 'warm-up'}: direct {rates[False]:,.0f}, "
                f"proxied {rates[True]:,.0f} records/s, ratio {ratios[-1]:.2f}"
            )
    name = "proxied / direct" + " with TLS" * (given.security == "ssl")
    goal = against_record("proxy", name, median(ratios[1:]))
    say(f"load average {os.getloadavg()[0]:.1f} on {os.cpu_count()} cores")
    return exit_code([goal])
