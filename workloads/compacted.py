"""The compacted workload: keyed updates and tombstones, with and without transactions."""

import math
from dataclasses import asdict, dataclass, replace
from typing import Any, ClassVar

from harness.core.cluster import TopicSpec
from harness.core.contract import Contract
from harness.core.deployment.needs import with_broker_defaults
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.keys import KeySpace
from harness.core.settings.declaration import setting
from harness.core.settings.samples import Sample
from harness.core.workload import ClientSpec, workload
from harness.journals.topic_cleanup import Removal
from workloads.clients.client_config import limits_s
from workloads.send_poll import idle_partitions, java_sample
from workloads.support.load import Load
from workloads.support.mixed_producers import MixedProducers, with_limit

_MAX_HOT_KEYS = 100_000
_STRIDE_PER_PARTITION = 5
"""Gives a cold key about three records."""
_CATCH_UP_S = 20.0
"""The time that a broker gets to restart and to rejoin the ISR after a fault."""


@workload("compacted")
@dataclass(frozen=True, slots=True, kw_only=True)
class Compacted(MixedProducers):
    """Update and delete hot and cold keys of a compacted topic, and rebuild its table.

    Attributes:
        hot_keys: per partition. `harness.core.keys` describes the keys.
        tombstones_s: `delete.retention.ms` in seconds, unless `topic_config` has it. By default it
            outlasts the plan's longest outage, so that no replica misses a tombstone or marker.
        quiet_s: the plain producers send nothing to each partition in turn for this long; 0
            disables it.
    """

    removal: ClassVar[Removal] = "compaction"
    search_samples: ClassVar[tuple[Sample, ...]] = (
        Sample("rate_per_s", (60.0, 300.0, 1000.0), why="segments hold a few records or many"),
        Sample("transactors", (0, 1, 2), why="the cleaner handles markers, or only tombstones"),
        Sample("hot_keys", (1, 10, 1000), why="batches are emptied, or lose single records"),
        Sample("quiet_s", (None, None, 10.0), why="the cleaner reaches the end of an idle log"),
        Sample("tombstone_percent", (5, 20, 60), why="few or most keys end deleted"),
        Sample(
            "topic_config",
            (
                (("delete.retention.ms", "500"), ("segment.ms", "200")),
                (("delete.retention.ms", "5000"), ("min.compaction.lag.ms", "3000")),
                (("delete.retention.ms", "600000"), ("segment.ms", "200")),
                (("delete.retention.ms", "600000"), ("segment.ms", "3000")),
            ),
            why="faults outlast tombstones and markers, or no replica can miss one",
        ),
        java_sample(Sample("transactors", (0, 1), why="each client is a JVM"), one_in=3),
    )

    rate_per_s: float = 400
    hot_keys: int = setting(10, "Number of keys per partition that are updated throughout the run.")
    tombstone_percent: int = setting(20, "Percentage of records that delete their key.")
    rebuild_s: float = setting(
        3.0, "Time between a consumer's reads of the whole topic.", name="rebuild_every"
    )
    tombstones_s: float | None = None
    quiet_s: float = idle_partitions(0.0)

    def __post_init__(self) -> None:
        MixedProducers.__post_init__(self)
        self.reject_beyond(hot_keys=(1, _MAX_HOT_KEYS), tombstone_percent=(0, 90))
        if self.rebuild_s <= 0:
            raise UsageError(f"--rebuild-every cannot be {self.rebuild_s:g} s: choose more than 0.")

    @property
    def keys(self) -> KeySpace:
        return KeySpace(
            hot_keys=self.hot_keys,
            tombstone_percent=self.tombstone_percent,
            stride=_STRIDE_PER_PARTITION * self.partitions,
        )

    def topic_defaults(self) -> dict[str, str]:
        """Return settings under which a record is compacted within seconds."""
        return Load.topic_defaults(self) | {
            "cleanup.policy": "compact",
            "segment.ms": "1000",
            "min.cleanable.dirty.ratio": "0.01",
            "min.compaction.lag.ms": "0",
            "delete.retention.ms": str(round(1000 * (self.tombstones_s or _CATCH_UP_S))),
        }

    def outlasting(self, outage_s: float) -> "Compacted":
        """Return the workload whose tombstones outlast an outage, unless their time is set."""
        return replace(self, tombstones_s=self.tombstones_s or math.ceil(outage_s + _CATCH_UP_S))

    def topics(self, contract: Contract) -> tuple[TopicSpec, ...]:
        return tuple(replace(topic, keys=self.keys) for topic in Load.topics(self, contract))

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        return with_broker_defaults(cluster, {"log.cleaner.backoff.ms": "500"})

    def clients(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return producers, consumers, subscribers, and the consumer that rebuilds the table."""
        rebuilder = self.extra_consumer(0).with_settings(reread_s=self.rebuild_s)
        clients = [*self.producer_specs(contract), *self.plain().watchers(), rebuilder]
        return tuple(client.with_settings(**self._keyed(client)) for client in clients)

    def readers(self, contract: Contract) -> tuple[ClientSpec, ...]:
        readers = self.plain().readers(contract)
        return tuple(reader.with_settings(**self._keyed(reader)) for reader in readers)

    def limits_s(self, contract: Contract) -> tuple[float, ...]:
        """Return the clients' timeouts, and how long tombstones are kept if that is fixed."""
        is_fixed = self.tombstones_s or "delete.retention.ms" in dict(self.topic_config)
        kept_s = int(self.topic_settings()["delete.retention.ms"]) / 1000 if is_fixed else 0
        return with_limit(limits_s(self.clients(contract)), kept_s)

    def _keyed(self, client: ClientSpec) -> dict[str, Any]:
        # A replica that misses the last marker of a producer id never sees another one.
        retiring = {"retires_ids": True} if "transactional_id" in client.settings else {}
        return {"keys": asdict(self.keys), **retiring}
