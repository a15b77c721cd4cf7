"""How long a client may make no progress on a healthy cluster, given its own settings."""

from harness.core.clients.adapters import ADAPTERS
from workloads.clients.client_config import Config
from workloads.clients.control import library_name
from workloads.clients.group_config import SESSION_MS

_RECOVERY_SETTINGS = (
    "socket.connection.setup.timeout.ms",
    "reconnect.backoff.max.ms",
    "retry.backoff.ms",
    "retry.backoff.max.ms",
    "topic.metadata.refresh.interval.ms",
    "fetch.wait.max.ms",
    "fetch.error.backoff.ms",
    "auto.commit.interval.ms",
    "linger.ms",
)
_FOREIGN_REQUEST_S = 40.0
"""Other libraries ignore socket.timeout.ms. This is their longest default, that of aiokafka."""
_DELIVERY = "delivery.timeout.ms"
_MIN_OWN_S = 20.0
_SENDS = 20
"""A slow producer gets the time for this many sends, or transactions that should commit."""
_PAUSES = 4
"""After a pause, a consumer may first have to reset its position."""
_BROKER_SESSION_MS = 45_000
"""The brokers' default session timeout for share groups and for group.protocol=consumer."""


def producer_limit_s(config: Config, *, rate_per_s: float, idle_s: float = 0.0) -> float:
    """A send may be retried until it expires, and only the next one then succeeds."""
    sends_s = _SENDS / rate_per_s if rate_per_s else 0.0
    adapter = ADAPTERS.get(library_name())
    expires = adapter is None or _DELIVERY in adapter.keys
    return _limit_s(config, _seconds(config, _DELIVERY) * expires + sends_s + idle_s)


def transactor_limit_s(config: Config, *, commits_per_s: float, open_s: float) -> float:
    """A commit and then an abort may each take `open_s`, the longest life of a transaction."""
    return _limit_s(config, 2 * open_s + (_SENDS / commits_per_s if commits_per_s else 0.0))


def consumer_limit_s(config: Config, *, is_member: bool, pause_s: float = 0.0) -> float:
    """A member also waits for a dead member's session, and for a rebalance (KIP-62, KIP-848)."""
    session_ms = _BROKER_SESSION_MS if config.get("group.protocol") == "consumer" else SESSION_MS
    timeouts = {"session.timeout.ms": session_ms, **config}
    group_s = _seconds(timeouts, "session.timeout.ms", "max.poll.interval.ms") if is_member else 0
    return _limit_s(config, group_s + _PAUSES * pause_s)


def share_limit_s(config: Config, *, lock_s: float) -> float:
    """A dead member keeps its partitions for a session, and its records for a lock (KIP-932)."""
    return _limit_s(config, _BROKER_SESSION_MS / 1000 + 2 * lock_s)


def _limit_s(config: Config, own_s: float) -> float:
    """Add the time in which a request times out, and the client finds and reaches the leader."""
    request_s = _seconds(config, "socket.timeout.ms")
    if library_name() != "librdkafka":
        request_s = max(request_s, _seconds(config, "request.timeout.ms"), _FOREIGN_REQUEST_S)
    return round(request_s + _seconds(config, *_RECOVERY_SETTINGS) + max(own_s, _MIN_OWN_S), 1)


def _seconds(config: Config, *names: str) -> float:
    return sum(float(config.get(name, 0)) for name in names) / 1000
