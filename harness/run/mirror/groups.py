"""The consumer groups of the source. They only commit, and never go back."""

import logging
import threading
import time
from bisect import bisect
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing, suppress

from confluent_kafka import Consumer, KafkaException, TopicPartition

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.core.errors import ClusterBroken
from harness.core.wait import wait_until

log = logging.getLogger(__name__)

Place = tuple[str, int]

AHEAD, CURRENT, LAGGING, IDLE = GROUPS = "ahead", "current", "lagging", "idle"
_CURRENT_S, _JOIN_S = 2.0, 120.0


class Groups:
    """All but IDLE follow the ends of the `busy` topics, and LAGGING does so `lag_s` later."""

    def __init__(self, source: KafkaCluster, busy: Sequence[str], lag_s: float) -> None:
        self._source, self._busy = source, busy
        self._delays_s = {AHEAD: 0.0, CURRENT: _CURRENT_S, LAGGING: lag_s}
        config = {**CLIENT_CONFIG, **source.access.config(), "session.timeout.ms": 6000}
        self._config = config | {"enable.auto.commit": False}
        self._consumers = {group: self._consumer(group) for group in GROUPS}
        self._ends: list[tuple[float, dict[Place, int]]] = []
        self._offsets: dict[str, dict[Place, int]] = {group: {} for group in GROUPS}
        self._lock = threading.Lock()

    def join_once(self) -> None:
        """Old releases of MirrorMaker ignore a group that never had a member."""
        with ExitStack() as scope:
            members = [scope.enter_context(closing(self._consumer(group))) for group in GROUPS]
            for member in members:
                member.subscribe(list(self._busy))
            wait_until(
                lambda: all([each.poll(0) or each.assignment() for each in members]),
                timeout_s=_JOIN_S,
                what="the groups of the source to form",
            )

    def follow(self) -> None:
        """Call this about twice a second."""
        now_s = time.monotonic()
        ends = {(t, n): end for t in self._busy for n, end in self._source.stable_ends(t).items()}
        self._ends.append((now_s, ends))
        for group, delay_s in self._delays_s.items():
            latest = bisect(self._ends, now_s - delay_s, key=lambda each: each[0]) - 1
            with suppress(ClusterBroken):
                self.commit(group, self._ends[max(0, latest)][1])
        del self._ends[: max(0, latest)]

    def commit(self, group: str, offsets: Mapping[Place, int]) -> None:
        """Raise ClusterBroken if the outcome is unknown. The offsets count as committed anyway."""
        own = self._offsets[group]
        with self._lock:
            own.update({place: max(offset, own.get(place, 0)) for place, offset in offsets.items()})
            places = [TopicPartition(*place, own[place]) for place in offsets]
            try:
                if places:
                    self._consumers[group].commit(offsets=places, asynchronous=False)
            except KafkaException as error:
                raise ClusterBroken(f"The group {group} could not commit: {error}") from error

    def latest(self, group: str) -> dict[Place, int]:
        return dict(self._offsets.get(group, {}))

    def close(self) -> None:
        for consumer in self._consumers.values():
            consumer.close()

    def _consumer(self, group: str) -> Consumer:
        return Consumer({**self._config, "group.id": group}, logger=log)
