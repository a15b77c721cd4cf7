"""The replication settings of Kafka's internal topics, which are independent of the data topic's.

Source: the coordinators create the topics. `__consumer_offsets` inherits min.insync.replicas and
unclean.leader.election.enable from the broker (GroupCoordinator.offsetsTopicConfigs).
`__transaction_state` sets both itself (TransactionStateManager.transactionTopicConfigs).
`__share_group_state` sets only min.insync.replicas (ShareCoordinatorService).
"""

from collections.abc import Mapping
from dataclasses import dataclass

from harness.core.coordinators import OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC
from harness.core.version import numbers

INTERNAL_TOPICS = (OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_TOPIC)


_MIN_ISR = "min.insync.replicas"
_UNCLEAN = "unclean.leader.election.enable"
_FIRST_CLEAN_BY_DEFAULT = (0, 11)
"""KIP-106 turned unclean leader election off by default."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicationSettings:
    """The settings of one topic that decide whether it may lose an acknowledged write."""

    replication_factor: int
    min_isr: int
    unclean_election: bool

    @classmethod
    def of(cls, config: Mapping[str, str], *, replication_factor: int) -> "ReplicationSettings":
        """Read a topic's effective configuration; raise KeyError if a setting is missing."""
        return cls(
            replication_factor=replication_factor,
            min_isr=int(config[_MIN_ISR]),
            unclean_election=config[_UNCLEAN].lower() == "true",
        )


def settings_at_creation(
    topic: str, broker_config: Mapping[str, str], kafka: str
) -> ReplicationSettings:
    """Return the settings that a broker gives an internal topic when it creates the topic.

    Properties that `broker_config` lacks have the defaults of Kafka version `kafka`.
    """
    if topic == TRANSACTIONS_TOPIC:
        replicas = broker_config.get("transaction.state.log.replication.factor", 3)
        min_isr = int(broker_config.get("transaction.state.log.min.isr", 2))
        return ReplicationSettings(
            replication_factor=int(replicas), min_isr=min_isr, unclean_election=False
        )
    version = numbers(kafka)
    defaults = {_MIN_ISR: "1", _UNCLEAN: str(bool(version) and version < _FIRST_CLEAN_BY_DEFAULT)}
    config = {**defaults, **broker_config}
    replicas = config.get("offsets.topic.replication.factor", 3)
    if topic == SHARE_TOPIC:
        replicas = config.get("share.coordinator.state.topic.replication.factor", 3)
        config[_MIN_ISR] = config.get("share.coordinator.state.topic.min.isr", "2")
    return ReplicationSettings.of(config, replication_factor=int(replicas))
