"""The properties that MirrorMaker gets in a run: the user's, changed where the run needs it."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from harness.core.mirror import MirrorSpec
from harness.parsers.mirror.flow import Flow

_INTERVALS_S = {
    "emit.checkpoints.interval.seconds": 1,
    "sync.group.offsets.interval.seconds": 1,
    "refresh.topics.interval.seconds": 2,
    "refresh.groups.interval.seconds": 2,
}
_TRANSACTION_INTERVAL_MS = {"transaction.boundary.interval.ms": 5000}
_TRANSACTION_TIMEOUT_MS = 60_000
_REBALANCE_DELAY = "scheduled.rebalance.max.delay.ms"
_RESTART = {"session.timeout.ms": "6000", "heartbeat.interval.ms": "1000", _REBALANCE_DELAY: "1000"}
"""A restart would otherwise take minutes."""
_WORKER_DEFAULTS = {
    "offset.flush.interval.ms": "5000",
    "offset.storage.partitions": "1",
    "status.storage.partitions": "1",
}
_FACTOR = "replication.factor"
_SHORTENED = "set to a few seconds, so that the run takes minutes"


@dataclass(frozen=True, slots=True, kw_only=True)
class Replacement:
    """Without a `value`, the key is dropped. One that `hides_loss` is named in the result too."""

    value: str | None
    reason: str
    hides_loss: bool = False


def replacements(spec: MirrorSpec, flow: Flow, source_brokers: int) -> dict[str, Replacement]:
    """Return them by key, for a flow that has only the keys that a run uses."""
    by_key = _shortened(flow)
    for things in ("topics", "groups") if spec.writes_checkpoints else ("topics",):
        for name in flow.connector.keys() & {things, f"{things}.exclude", f"{things}.blacklist"}:
            reason = f"replaced by the run's {things}, which stand for those that you include"
            by_key[flow.connector[name]] = Replacement(value=None, reason=reason)
    most = _replicas(spec, source_brokers)
    fitting = [str(count) for count in range(1, most + 1)]
    for key, text in flow.properties.items():
        if key.endswith(_FACTOR) and text.strip() not in fitting:
            reason = f"set to {most}, to fit the run's brokers"
            by_key[key] = Replacement(value=str(most), reason=reason)
    if flow.value(flow.consumer, "auto.offset.reset", "earliest") != "earliest":
        by_key[flow.consumer["auto.offset.reset"]] = Replacement(
            value="earliest",
            reason="set to earliest. With your value, MirrorMaker skips what a partition has "
            "when it starts without a flushed offset, and the run does not test that",
            hides_loss=True,
        )
    return by_key


def _shortened(flow: Flow) -> dict[str, Replacement]:
    by_key = {}
    for name, limit in (_INTERVALS_S | _TRANSACTION_INTERVAL_MS).items():
        if int(flow.value(flow.connector, name, "0")) > limit:
            by_key[flow.connector[name]] = Replacement(value=str(limit), reason=_SHORTENED)
    for name, text in _RESTART.items():
        given = flow.value(flow.worker, name, text)
        if given != text and (name, given) != (_REBALANCE_DELAY, "0"):
            by_key[flow.worker[name]] = Replacement(value=text, reason=_SHORTENED)
    if int(flow.value(flow.producer, "transaction.timeout.ms", "0")) > _TRANSACTION_TIMEOUT_MS:
        by_key[flow.producer["transaction.timeout.ms"]] = Replacement(
            value=str(_TRANSACTION_TIMEOUT_MS),
            reason="set to Kafka's default, because a start after a kill waits for that long",
        )
    return by_key


def run_properties(
    spec: MirrorSpec,
    flow: Flow,
    bootstrap: Mapping[str, str],
    topics: Sequence[str],
    source_brokers: int,
) -> dict[str, str]:
    """Return the whole file of a run. `bootstrap` is by alias."""
    given = dict(flow.properties)
    for key, replacement in replacements(spec, flow, source_brokers).items():
        if replacement.value is None:
            del given[key]
        else:
            given[key] = replacement.value
    back = f"{spec.target}->{spec.source}"
    own = {
        "clusters": f"{spec.source}, {spec.target}",
        **{f"{alias}.bootstrap.servers": servers for alias, servers in bootstrap.items()},
        **{f"{alias}.listeners": "http://127.0.0.1:0" for alias in bootstrap},
        "listeners": "http://127.0.0.1:0",
        f"{flow}.enabled": "true",
        f"{flow}.topics": ",".join(map(re.escape, topics)),
        f"{back}.enabled": "false",
        f"{back}.emit.heartbeats.enabled": "false",
    }
    return _defaults(spec, flow, str(_replicas(spec, source_brokers))) | given | own


def _defaults(spec: MirrorSpec, flow: Flow, replicas: str) -> dict[str, str]:
    """Each has the weakest prefix that works, so that the user's key wins in any place."""
    stores = (f"{store}.storage.{_FACTOR}" for store in ("offset", "status", "config"))
    of_workers = _RESTART | _WORKER_DEFAULTS | dict.fromkeys(stores, replicas)
    topics = ["", "checkpoints.topic.", "heartbeats.topic."]
    # MirrorMaker refuses the settings of a topic that it does not write.
    if flow.is_true("emit.offset-syncs.enabled", default=True):
        topics.append("offset-syncs.topic.")
    defaults = {name: str(seconds) for name, seconds in _INTERVALS_S.items()}
    if flow.value(flow.connector, "transaction.boundary").lower() == "interval":
        defaults |= {f"{flow}.{name}": str(ms) for name, ms in _TRANSACTION_INTERVAL_MS.items()}
    return {
        **defaults,
        **{f"{topic}{_FACTOR}": replicas for topic in topics},
        # Old releases start a worker for each direction.
        **{f"{a}.{n}": text for a in (spec.source, spec.target) for n, text in of_workers.items()},
    }


def _replicas(spec: MirrorSpec, source_brokers: int) -> int:
    return min(3, spec.brokers, source_brokers)
