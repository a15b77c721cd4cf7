"""Compare a producer's throughput with and without the sampler of the replicas.

    kafka-chaos bench sampler [--rounds 8] [--records 1000000]

The load is that of `bench proxy`. The sampler starts with its JVM, so four clusters run in turn:
without it, twice with it, and without it. The first half of a cluster's rounds is a warm-up. The
result is the ratio of the medians.
"""

import argparse
from statistics import median

from harness.core.cluster import TopicSpec
from harness.core.deployment.spec import ClusterSpec
from kafka_chaos import launch
from kafka_chaos.cli.console import say
from tests.bench._goals import against_record, exit_code
from tests.bench.proxy import PARTITIONS, TOPIC, produce


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="kafka-chaos bench sampler", description=__doc__)
    parser.add_argument("--rounds", type=int, default=8, help="rounds per cluster")
    parser.add_argument("--records", type=int, default=1_000_000, help="records per round")
    given = parser.parse_args(arguments)
    rates: dict[bool, list[float]] = {False: [], True: []}
    for is_sampled in (False, True, True, False):
        with launch(ClusterSpec(samples_replicas=is_sampled)) as cluster:
            cluster.create_topic(TopicSpec(name=TOPIC, partitions=PARTITIONS, replication_factor=3))
            rounds = range(given.rounds)
            own = [produce(cluster.access.config(), given.records) for _ in rounds]
        warm = own[given.rounds // 2 :]
        rates[is_sampled] += warm
        say(f"{'with' if is_sampled else 'without'} the sampler: {median(warm):,.0f} records/s")
    ratio = round(median(rates[True]) / median(rates[False]), 2)
    return exit_code([against_record("sampler", "with / without the sampler", ratio)])
