"""Compare a producer's throughput through the relay with its direct throughput. Needs root.

    kafka-chaos bench relay [--rounds 5] [--records 500000]

One librdkafka producer sends 100-byte records, unthrottled and with acks=all, to three partitions
with three replicas. Each round measures both paths on the same cluster, in alternating order. The
relayed producer has a network namespace of its own, as in a CI job with a mounted socket. The first
round is a warm-up. The result is the median of the rounds' ratios.
"""

import argparse
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from statistics import median

from harness.core.cluster import TopicSpec
from harness.core.deployment.spec import ClusterSpec
from harness.provision.agent_check import scratch_labels
from harness.provision.engine import connect
from harness.provision.images import agent_image
from harness.provision.routes import Routes
from kafka_chaos import launch
from kafka_chaos.cli.console import say
from tests.bench._goals import against_record, exit_code
from tests.bench.proxy import PARTITIONS, TOPIC, produce
from tests.suites.other_engines import OWN_LOOPBACK


def records_per_s(bootstrap, records, *, is_relayed):
    command = [*OWN_LOOPBACK * is_relayed, sys.executable, "-m", __name__, bootstrap, str(records)]
    rate, relayed_ports = subprocess.check_output(command, cwd=Path(__file__).parents[2]).split()
    assert bool(int(relayed_ports)) == is_relayed
    return float(rate)


def main(arguments):
    parser = argparse.ArgumentParser(prog="kafka-chaos bench relay", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5, help="rounds after the warm-up")
    parser.add_argument("--records", type=int, default=500_000, help="records per round and path")
    given, ratios = parser.parse_args(arguments), []
    with launch(ClusterSpec()) as cluster:
        cluster.create_topic(TopicSpec(name=TOPIC, partitions=PARTITIONS, replication_factor=3))
        for number in range(given.rounds + 1):
            order = (False, True) if number % 2 else (True, False)
            rates = {
                r: records_per_s(cluster.bootstrap, given.records, is_relayed=r) for r in order
            }
            ratios.append(rates[True] / rates[False])
            say(
                f"{f'round {number}' if number else 'warm-up'}: direct {rates[False]:,.0f}, "
                f"relayed {rates[True]:,.0f} records/s, ratio {ratios[-1]:.2f}"
            )
    return exit_code([against_record("relay", "relayed / direct", median(ratios[1:]))])


if __name__ == "__main__":
    with closing(Routes(connect(), image=agent_image(), labels=scratch_labels())) as routes:
        routes.publish(int(each.rpartition(":")[2]) for each in sys.argv[1].split(","))
        rate = produce({"bootstrap.servers": sys.argv[1]}, int(sys.argv[2]))
        sys.stdout.write(f"{rate} {len(routes.relayed_ports)}\n")
