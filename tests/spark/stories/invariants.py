"""The invariants, from the files of a run. Their unit tests have the near misses."""

from harness.journals.replica_states import ReplicaState
from tests.spark.story import Story, row
from verifiers.run_folder.broker_logs import in_utc

S = 1_000_000_000
SOURCE = "Kafka's documentation, Replication"


def reading(broker, at_s, end, until_s=None):
    isr = (1, 2) if broker == 1 else ()
    state = ReplicaState(broker, at_s * S, (until_s or at_s) * S, 0, end, end, 0, isr=isr)
    return broker, state.line("orders-0")


def files(*lines, then=(1, (1, 2), 0), logged=(), ahead_s=0):
    """Broker 1 leads with the ISR [1, 2] until 20 s. Broker 2 writes its log at 15 s."""
    states = [(1, 0, 1, (1, 2), 0), (20, 1, *then), (40, 1, *then)]
    clock = f"C {(10 + ahead_s) * S} 10000 .\n"
    return {
        "timeline.jsonl": [
            {
                "topic": "orders",
                "partition": 0,
                "leader": leader,
                "isr": isr,
                "replicas": [1, 2, 3],
                "version": version,
                "leader_epoch": epoch,
                **dict.fromkeys(("time_ns", "asked_ns", "held_ns"), at_s * S),
            }
            for at_s, version, leader, isr, epoch in states
        ],
        "samples.jsonl": [
            {"sample": "clock", **dict.fromkeys(("asked_ns", "answered_ns", "host_ns"), at_s * S)}
            for at_s in (1, 40)
        ],
        **{
            f"cluster/broker-{node}/{name}": "".join(texts).encode()
            for node in (1, 2, 3)
            for name, texts in {
                "replica-states.log": [clock, *(line for each, line in lines if each == node)],
                "server.log": [f"[{in_utc(15_000)}] INFO {text}\n" for text in logged if node == 2],
            }.items()
        },
    }


def broken(anomaly, kind, at_s, broker="2", epoch="0", **more):
    return [row(anomaly, kind, at_s=at_s, broker=broker, epoch=epoch, **more)]


LOGGED_S = 15.015
"""The latest time of a line with the timestamp 15 s, allowing for the drift of its clock."""
VOTE = "Vote request (replicaEpoch=4, replicaId={}, lastOffsetEpoch=1, lastOffset=9) is granted"

STORIES = (
    Story(
        title="the high watermark may not pass an in-sync follower",
        why=SOURCE,
        files=files(reading(1, 10, 5), reading(2, 11, 4)),
        finds=broken("unsafe-high-watermark", "past-isr", 11, offset=4),
        reasons=["unsafe-high-watermark was found 1 time"],
    ),
    Story(
        title="readings on another monotonic clock are not used",
        why="a virtual machine has its own",
        files=files(reading(1, 10, 5), reading(2, 11, 4), ahead_s=5),
    ),
    Story(
        title="a replica may not join the ISR without a committed record",
        why=SOURCE,
        files=files(reading(1, 10, 5), reading(3, 21, 4), then=(1, (1, 2, 3), 0)),
        finds=broken("incomplete-replica", "joined", 21, "3", offset=4),
    ),
    Story(
        title="a leader from outside the ISR needs unclean election",
        why=SOURCE,
        files=files(then=(3, (3,), 1)),
        finds=broken("unsafe-partition-change", "unclean-election", 20, "3", "1"),
    ),
    Story(
        title="a follower may not truncate a committed record",
        why="KIP-101",
        files=files(
            reading(1, 10, 5),
            reading(2, 11, 5),
            logged=["[UnifiedLog partition=orders-0, dir=/data] Truncating to offset 4"],
        ),
        finds=broken("committed-truncation", "truncated", LOGGED_S, offset=4),
    ),
    Story(
        title="the cleaner may not pass the high watermark",
        why="Kafka's documentation, Log Compaction",
        files=files(
            reading(2, 11, 5, until_s=16),
            logged=["Building offset map for log orders-0 for 1 segments in offset range [0, 6)."],
        ),
        finds=broken("premature-removal", "cleaner", LOGGED_S, offset=5),
    ),
    Story(
        title="a voter may not vote twice in an epoch",
        why="KIP-595",
        files=files(logged=[VOTE.format(1), VOTE.format(3)]),
        finds=broken(
            "unsafe-quorum",
            "second-vote",
            LOGGED_S,
            epoch="4",
            topic="__cluster_metadata",
            offset=9,
        ),
    ),
    Story(
        title="replicas with the same log must know the same producers",
        why="KIP-98",
        files=files(
            (1, f"D orders-0 {10 * S} 5 0 7:0:4:-1 none 0:0 5 .\n"),
            (2, f"D orders-0 {11 * S} 5 0 none none 0:0 5 .\n"),
        ),
        finds=broken("derived-state-divergence", "producers", 11, offset=5),
    ),
)
