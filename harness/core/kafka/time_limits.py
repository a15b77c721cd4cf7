"""The timeouts after which a cluster detects a failed broker, and its background intervals."""

from collections.abc import Mapping

from harness.core.deployment.spec import ClusterSpec
from harness.core.version import numbers

_SESSION = {"kraft": "broker.session.timeout.ms", "zookeeper": "zookeeper.session.timeout.ms"}
AUTO_REBALANCE = "auto.leader.rebalance.enable"
_LAG = "replica.lag.time.max.ms"
_KRAFT_SESSION_MS = 9_000
_ZOOKEEPER_SESSIONS_MS = (((2, 5), 18_000), ((0,), 6_000))
_LAGS_MS = (((2, 5), 30_000), ((0,), 10_000))


def detection_timeouts_s(spec: ClusterSpec) -> tuple[float, float]:
    """Return the broker session timeout, and the maximum time until a lagging follower is removed.

    The latter is 1.5 times replica.lag.time.max.ms. Unset properties take the version's defaults.
    For a user's Compose file, nothing is known before it starts, so KRaft's defaults are assumed.

    Source: the documentation of the three properties; KIP-537 (2.5) raised two defaults.
    """
    config, version = dict(spec.config), numbers(spec.kafka) or (99,)
    if spec.mode == "kraft":
        session_ms = _KRAFT_SESSION_MS
    else:
        session_ms = _default(_ZOOKEEPER_SESSIONS_MS, version)
    lag_s = int(config.get(_LAG, _default(_LAGS_MS, version))) / 1000
    return int(config.get(_SESSION[spec.mode], session_ms)) / 1000, 1.5 * lag_s


def session_timeout(spec: ClusterSpec, seconds: float) -> dict[str, str]:
    """Return the property that sets the session timeout of brokers, ZooKeeper's or KRaft's."""
    return {_SESSION[spec.mode]: str(int(seconds * 1000))}


def lag_and_session(kafka: str, *, lag_s: float, session_s: float) -> dict[str, str]:
    """Return the properties that set the replica lag limit and the broker session timeout."""
    lag_ms = {"replica.lag.time.max.ms": str(int(lag_s * 1000))}
    return lag_ms | session_timeout(ClusterSpec(kafka=kafka), session_s)


def short_limits(spec: ClusterSpec) -> Mapping[str, str]:
    """Return broker properties with timeouts short enough for a one-minute run to exceed them all.

    ZooKeeper's minimum session timeout is two ticks.
    """
    if spec.mode == "zookeeper":
        session = session_timeout(spec, 4)
    else:
        session = {
            **session_timeout(spec, 3),
            "broker.heartbeat.interval.ms": "1000",
            # The heartbeat interval is also the timeout of a registration request. On a busy
            # machine each one can take longer, and by default the broker then exits after 60 s.
            "initial.broker.registration.timeout.ms": "3600000",
        }
    return {
        **session,
        _LAG: "3000",
        AUTO_REBALANCE: "true",
        "leader.imbalance.check.interval.seconds": "10",
    }


def frequent_upkeep(spec: ClusterSpec) -> Mapping[str, str]:
    """Return broker properties under which hourly or daily background work happens in seconds."""
    properties = {"log.cleaner.backoff.ms": "500", "offsets.retention.check.interval.ms": "2000"}
    if spec.mode == "kraft":
        # More than a cluster writes while it starts, so every node has the log from offset 0.
        properties["metadata.log.max.record.bytes.between.snapshots"] = "8192"
    return properties


def _default(values: tuple[tuple[tuple[int, ...], int], ...], version: tuple[int, ...]) -> int:
    return next(value for since, value in values if version >= since)
