"""The broker settings with which a client can never work.

Sources: KIP-115 and AutoTopicCreationManager for the internal topics, `Partition.effectiveMinIsr`,
and the coordinators' checks of InitProducerId and JoinGroup.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from harness.core.coordinators import OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC
from harness.core.version import numbers
from harness.core.workload import ClientSpec

_SETTINGS_OF_TOPIC = {
    OFFSETS_TOPIC: ("offsets.topic.replication.factor", "min.insync.replicas"),
    TRANSACTIONS_TOPIC: (
        "transaction.state.log.replication.factor",
        "transaction.state.log.min.isr",
    ),
    SHARE_TOPIC: (
        "share.coordinator.state.topic.replication.factor",
        "share.coordinator.state.topic.min.isr",
    ),
}
_FIRST_ENFORCED_REPLICATION = (0, 11)
_FIRST_CAPPED_MIN_ISR = (3, 7)


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerLimits:
    """A cluster's number of brokers, its version, and those of its properties that are known."""

    brokers: int
    kafka: str
    config: Mapping[str, str]

    def of_topics(self, topics: Iterable[str]) -> Iterator[str]:
        """Yield a sentence for each internal topic that cannot be created, or takes no writes."""
        version = numbers(self.kafka)
        for topic in topics:
            replication, min_isr = _SETTINGS_OF_TOPIC[topic]
            replicas = self._number(replication)
            if replicas > self.brokers and not () < version < _FIRST_ENFORCED_REPLICATION:
                yield (
                    f"{replication}={replicas} needs as many brokers, and the cluster has "
                    f"{self.brokers}, so Kafka cannot create {topic}: lower it, or add brokers."
                )
            most = replicas or self.brokers
            if self._number(min_isr) > most and not caps_min_isr(self.kafka):
                yield (
                    f"{min_isr}={self._number(min_isr)} is above the replication factor of "
                    f"{topic}, so Kafka {self.kafka} cannot write to it: lower it to {most}."
                )

    def of_clients(self, clients: Sequence[ClientSpec]) -> Iterator[str]:
        """Yield a sentence for each limit that a coordinator would reject a client for."""
        sizes = dict.fromkeys(("group.max.size", "group.consumer.max.size"), 0)
        sizes["group.share.max.size"] = sum(c.settings.get("mode") == "share" for c in clients)
        for client in clients:
            settings, config = client.settings, client.settings.get("config", {})
            if "transactional_id" in settings:
                timeout_ms = round(settings.get("timeout_s", 0) * 1000)
                yield from self._at_least(
                    "transaction.max.timeout.ms", timeout_ms, "--transaction-timeout"
                )
            if settings.get("mode") != "subscribe":
                continue
            is_classic = config.get("group.protocol") != "consumer"
            sizes["group.max.size" if is_classic else "group.consumer.max.size"] += 1
            if is_classic and "session.timeout.ms" in config:
                yield from self._of_session(int(config["session.timeout.ms"]))
        for key, members in sizes.items():
            yield from self._at_least(key, members, "the number of members, --subscribers")

    def _of_session(self, session_ms: int) -> Iterator[str]:
        own = "--consumer-config session.timeout.ms"
        yield from self._at_least("group.max.session.timeout.ms", session_ms, own)
        if (least_ms := self._number("group.min.session.timeout.ms")) > session_ms:
            yield (
                f"group.min.session.timeout.ms={least_ms} is above the members' {session_ms}: "
                f"lower it, or raise {own}."
            )

    def _at_least(self, key: str, needed: int, own: str) -> Iterator[str]:
        if 0 < self._number(key) < needed:
            yield (
                f"{key}={self._number(key)} is below the clients' {needed}: raise it, or lower "
                f"{own}."
            )

    def _number(self, key: str) -> int:
        """Return 0 if the property is unknown."""
        text = (self.config.get(key) or "").strip()
        return int(text) if text.isdecimal() else 0


def caps_min_isr(kafka: str) -> bool:
    """Return whether a version requires at most a partition's replicas to be in sync."""
    return not () < numbers(kafka) < _FIRST_CAPPED_MIN_ISR


def internal_topics_of(clients: Iterable[ClientSpec]) -> list[str]:
    """Return the internal topics without which these clients cannot work."""
    needed = set()
    for settings in (client.settings for client in clients):
        if settings.get("mode") in ("subscribe", "share") or settings.get("consume"):
            needed.add(OFFSETS_TOPIC)
        if settings.get("mode") == "share":
            needed.add(SHARE_TOPIC)
        if "transactional_id" in settings:
            needed.add(TRANSACTIONS_TOPIC)
    return sorted(needed)
