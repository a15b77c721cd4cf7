"""Claim 71: a follower's fetcher threads, and how one of them shares its responses."""

from faults.bandwidth import Bandwidth
from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, sees
from kafka_chaos.lab.lab import Lab

PARTITIONS, FETCHERS = 6, 2
CONNECTIONS = "connections of each of the follower's fetchers for the leader"
BACKLOG = "records of the flooded partition that the follower lacked when it had all others"
_FETCHER_METRICS = "kafka.server:type=replica-fetcher-metrics,broker-id=1,fetcher-id=*"
_FLOOD, _RECORD_BYTES = 4000, 1000
_SMALL_BATCHES = {"batch.num.messages": 10}
_QUIET_RECORDS = 10


def script(lab: Lab) -> None:
    """Flood partition 0 behind a slow link, and then write a little to the other partitions."""
    _, b = lab.brokers
    producer = lab.producer(record_size_bytes=_RECORD_BYTES, config=_SMALL_BATCHES)
    warm_up = producer.send("warm-up", 10)
    lab.wait_until(lambda: lab.log_end(b) == warm_up.end_offset, what="B to replicate")
    connections = lab.cluster.jmx(b, _FETCHER_METRICS, "connection-count")
    lab.observe(CONNECTIONS, [round(number) for number in connections.values()])

    slow_link = lab.inject(Bandwidth(kbit=1000, listener="replication"), b)
    flood = producer.send("flood", _FLOOD)
    others = range(1, PARTITIONS)
    for partition in others:
        producer.begin(f"quiet {partition}", _QUIET_RECORDS, partition=partition).settle()
    lab.wait_until(
        lambda: all(lab.log_end(b, partition) == _QUIET_RECORDS for partition in others),
        what="B to replicate the other partitions",
    )
    lab.observe(BACKLOG, (flood.end_offset or 0) - lab.log_end(b))
    lab.heal(slow_link)


@claim("fetcher-threads-and-fairness")
def fetcher_threads_and_fairness() -> Claim:
    """A follower has `num.replica.fetchers` connections per leader, and starves no partition.

    Consecutive partitions alternate between the two fetchers, so partitions 2 and 4 share theirs
    with the flooded partition 0. The flood takes about 30 s to replicate.
    """
    test = all_of(
        sees(CONNECTIONS, lambda each: each == [1] * FETCHERS, "two fetchers, one connection each"),
        sees(BACKLOG, lambda lag: lag > _FLOOD // 2, "the others overtake most of the flood"),
    )
    return Claim(
        number=71,
        subject="fetch sessions",
        sentence="A follower has at most num.replica.fetchers fetcher threads per leader, each "
        "with one connection. If one partition fills every response, the other partitions of its "
        "fetcher still advance.",
        source="KIP-74; kafka.server.AbstractFetcherManager",
        contract=Contract(acks="1", min_isr=1, replication_factor=2),
        brokers=2,
        assignment=((1, 2),) * PARTITIONS,
        config=lambda _: {
            "num.replica.fetchers": str(FETCHERS),
            "replica.fetch.response.max.bytes": "16384",
        },
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="0.10.1"), words="no partition is starved", test=test
            ),
        ),
    )
