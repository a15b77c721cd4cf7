"""Settings of consumer group members: commit mode, assignor and session timeout."""

from typing import Literal

from harness.core.version import FIRST_CONSUMER_PROTOCOL, numbers
from workloads.clients.client_config import Config, Isolation, subscriber_config

Commits = Literal[
    "auto-delivered", "auto-stored", "auto-polled", "before-processing", "after-processing"
]
"""See `workloads.consumer_group.ConsumerGroup`."""

GroupReset = Literal["earliest", "latest"]

Assignor = Literal["range", "roundrobin", "cooperative-sticky", "consumer"]
"""range and roundrobin are eager, cooperative-sticky is KIP-429, and consumer is KIP-848.

librdkafka has no equivalent of Java's eager StickyAssignor.
"""

FIRST_CLIENTS_WITH_CONSUMER_PROTOCOL = {"java": (4, 0), "librdkafka": (2, 10)}
"""Earlier releases have at most an early access version of it."""

HEARTBEAT_MS = 1000

SESSION_MS = 6000
"""The members' session timeout: the minimum that brokers allow by default."""


def short_sessions(kafka: str) -> dict[str, str]:
    """Return the broker properties that give members of either protocol `SESSION_MS`.

    A longer session would only lengthen the wait after a member is killed.
    """
    if numbers(kafka) < FIRST_CONSUMER_PROTOCOL:
        return {}
    # Under KIP-848 the broker sets the timeout, and its default minimum is 45 s.
    return {
        "group.consumer.min.session.timeout.ms": str(SESSION_MS),
        "group.consumer.session.timeout.ms": str(SESSION_MS),
        "group.consumer.min.heartbeat.interval.ms": str(HEARTBEAT_MS),
        "group.consumer.heartbeat.interval.ms": str(HEARTBEAT_MS),
    }


def stuck_after_s(config: Config) -> float:
    """Return the time without a commit after which a group with live members must be stuck.

    This is the sum of three timeouts in a member's `config`. A dead member is detected after the
    session timeout. A rebalance waits up to `max.poll.interval.ms` (KIP-62), and so does a
    revocation (KIP-848). librdkafka retries a request that has no response after
    `socket.timeout.ms` (CONFIGURATION.md). By then the live members own every partition.
    """
    names = ("session.timeout.ms", "max.poll.interval.ms", "socket.timeout.ms")
    limits = {"session.timeout.ms": SESSION_MS, **config}
    return sum(float(limits[name]) for name in names) / 1000


def member_config(group: str, config: Config, *, isolation: Isolation) -> Config:
    """Return a member's librdkafka settings. `config` overrides the subscriber defaults."""
    settings = subscriber_config(isolation, group=group) | {
        "session.timeout.ms": SESSION_MS,
        "heartbeat.interval.ms": HEARTBEAT_MS,
        "auto.commit.interval.ms": 200,
    }
    if config.get("group.protocol") == "consumer":
        # Under KIP-848 the broker sets these.
        del settings["session.timeout.ms"], settings["heartbeat.interval.ms"]
    return settings | config


def assignor_config(assignor: Assignor) -> Config:
    """Return the librdkafka settings that select an assignor."""
    if assignor == "consumer":
        return {"group.protocol": "consumer"}
    return {"partition.assignment.strategy": assignor}
