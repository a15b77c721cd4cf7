"""The values that a lane draws for each setting. One that its library lacks is left out."""

from collections.abc import Mapping, Sequence
from typing import Any

Values = Mapping[str, Sequence[Any]]

_MIB = 1 << 20

SHORT: Values = {
    "retries": (0, 1, 2, 3),
    "request_timeout_ms": (1000, 2000),
    "delivery_timeout_ms": (3000, 6000),
    "timeout_s": (4.0, 6.0),
    "consumer request.timeout.ms": (2000, 7000),
    "consumer default.api.timeout.ms": (2000,),
    "consumer max.poll.interval.ms": (6000, 10_000),
    "producer max.block.ms": (1000,),
    "producer socket.timeout.ms": (1500,),
}
"""Half of the lanes have all of these. They open the code that gives up and begins again."""

CONTRACT: Values = {
    "idempotence": (False,),
    "acks": ("1", "1", "0"),
    "retries": (10, 1000),
    "max_in_flight": (1, 2),
    "request_timeout_ms": (10_000,),
    "delivery_timeout_ms": (20_000, 45_000),
    "linger_ms": (0.0, 50.0, 300.0),
    "batch_size_bytes": (600, 4096),
    "compression": ("gzip", "snappy", "lz4", "zstd"),
}

APPLICATION: Values = {
    "rate_per_s": (2.0, 20.0),
    "partitions": (1, 2, 6),
    "callback_s": (0.1, 0.5),
    "seek_s": (5.0,),
    # A producer's.
    "await_sends": (True,),
    "tick_s": (1.0, 3.0),
    "producer_life_s": (8.0, 15.0),
    "partitioning": ("hash", "sticky"),
    "quiet_s": (4.0,),
    "headers": (2,),
    "flush_every": (10,),
    "split_batches": (True,),
    # A transaction's.
    "timeout_s": (20.0,),
    "think_s": (2.0,),
    "takeover_share": (0.03,),
    # A group's.
    "assignor": ("roundrobin", "cooperative-sticky", "cooperative-sticky", "consumer", "consumer"),
    "commits": ("auto-delivered", "auto-stored", "auto-polled", "auto-polled", "before-processing"),
    "commit_position": (True,),
    "churn_s": (6.0,),
    "process_s": (0.03,),
    "poll_records": (1, 5),
    "partition_eof": (True,),
    "static_members": (True,),
    "mixed_protocols": (True,),
    "freeze_members": (True,),
    "group_reset": ("latest",),
}

_OF_BOTH: Values = {
    "metadata.max.age.ms": (1000, 30_000),
    "metadata.recovery.strategy": ("none", "rebootstrap"),
    "topic.metadata.refresh.fast.interval.ms": (10, 500),
    "retry.backoff.ms": (10, 300),
    "retry.backoff.max.ms": (300, 2000),
    "reconnect.backoff.ms": (5, 300),
    "reconnect.backoff.max.ms": (300, 3000),
    "connections.max.idle.ms": (2500, 2500, 15_000, 31_000),
    "socket.connection.setup.timeout.ms": (1000, 6000),
    "socket.connection.setup.timeout.max.ms": (6000,),
    "socket.timeout.ms": (5000, 20_000),
    "socket.keepalive.enable": ("true",),
    "socket.nagle.disable": ("true", "false"),
    "send.buffer.bytes": (4096,),
    "receive.buffer.bytes": (4096,),
    "client.rack": ("a",),
    "client.dns.lookup": ("resolve_canonical_bootstrap_servers_only",),
    "broker.address.family": ("v4",),
}
_OF_PRODUCERS: Values = {
    "max.request.size": (2 * _MIB,),
    "buffer.memory": (8 * _MIB,),
    "max.block.ms": (10_000,),
    "metadata.max.idle.ms": (5000,),
    "batch.num.messages": (1, 3),
    "sticky.partitioning.linger.ms": (0, 1000),
}
_OF_CONSUMERS: Values = {
    "fetch.max.wait.ms": (100, 1000),
    "fetch.min.bytes": (1000,),
    "fetch.max.bytes": (_MIB,),
    "max.partition.fetch.bytes": (100, 1024),
    "max.poll.records": (1, 5),
    "auto.offset.reset": ("latest",),
    "auto.commit.interval.ms": (1000, 2500),
    "heartbeat.interval.ms": (300, 2000),
    "session.timeout.ms": (9000,),
    "max.poll.interval.ms": (30_000,),
    "request.timeout.ms": (12_000,),
    "default.api.timeout.ms": (10_000,),
    "fetch.error.backoff.ms": (0, 500),
    "fetch.queue.backoff.ms": (10,),
    "queued.min.messages": (1, 10),
    "queued.max.messages.kbytes": (1024,),
}
CLIENT_KEYS: Values = {
    f"{side} {key}": values
    for side, own in (("producer", _OF_PRODUCERS), ("consumer", _OF_CONSUMERS))
    for key, values in {**_OF_BOTH, **own}.items()
}
"""A name with a space is a key of --producer-config or --consumer-config."""

LOADS: Mapping[str, Mapping[str, Any]] = {
    "send_poll": {"duration_s": 32.0, "producers": 1, "consumers": 1, "subscribers": 0},
    "consumer_group": {"duration_s": 42.0, "producers": 1, "subscribers": 2, "churn_s": 12.0},
    "transactional": {
        "duration_s": 32.0, "producers": 1, "subscribers": 0, "uncommitted": 0,
        "takeover_share": 0.0,
    },
}  # fmt: skip
"""The workloads of lanes, each with as few clients as it needs."""
