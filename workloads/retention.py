"""The retention workload: records expire or are deleted, and slow consumers fall off the log."""

from dataclasses import dataclass, replace
from typing import ClassVar

from harness.core.cluster import TopicSpec
from harness.core.contract import Contract
from harness.core.deployment.needs import with_broker_defaults
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.settings.declaration import setting
from harness.core.settings.samples import Sample
from harness.core.version import numbers
from harness.core.workload import ClientSpec, workload
from harness.journals.topic_cleanup import Removal
from harness.parsers.topic_config import parse_topic_config
from workloads.clients.client_config import limits_s
from workloads.send_poll import java_sample
from workloads.support.load import Load
from workloads.support.mixed_producers import MixedProducers, with_limit

_FIRST_TIERED = (3, 6)
_FIRST_WITH_TASK_DELAY = (3, 8)
"""Before, a broker applies retention only 30 s after its start."""
_LOCAL_RETENTION_MS = 1000
_REREAD_S = 3.0
_FETCH_S = 0.25
"""The rereading consumer fetches this much of the load at once, within `_FETCH_BYTES`."""
_FETCH_BYTES = (8192, 1 << 20)
_SLOW_QUEUE_RECORDS = 50


@workload("retention")
@dataclass(frozen=True, slots=True, kw_only=True)
class Retention(MixedProducers):
    """Send to a topic whose records expire by age and size, or are removed by DeleteRecords.

    Besides `consumers`, one consumer rereads the log from its start. Two more pause, and leave the
    offset reset to the client library: one with `earliest`, and one with `latest`.
    """

    removal: ClassVar[Removal] = "retention"
    search_samples: ClassVar[tuple[Sample, ...]] = (
        Sample("rate_per_s", (60.0, 300.0, 1000.0), why="age or size limits the log"),
        Sample("transactors", (0, 1, 2), why="the log starts inside a transaction"),
        Sample("delete_s", (1.0, 5.0, 3600.0), why="requests race with retention"),
        Sample("pause_s", (4.0, 14.0), why="a consumer resumes near the log start"),
        Sample(
            "tiered",
            (None, True),
            why="leaders upload and delete remote segments, and followers start above them",
            since=_FIRST_TIERED,
            built_in_only=True,
        ),
        Sample(
            "topic_config",
            (
                (("retention.ms", "3000"), ("retention.bytes", "-1"), ("segment.ms", "200")),
                (("retention.ms", "15000"), ("retention.bytes", "-1")),
                (("retention.ms", "-1"), ("retention.bytes", "10000"), ("segment.ms", "500")),
                (("retention.ms", "8000"), ("retention.bytes", "200000")),
            ),
            why="a follower or a consumer returns after its position was deleted",
        ),
        java_sample(Sample("transactors", (0, 1), why="each client is a JVM"), one_in=3),
    )

    rate_per_s: float = 300
    record_size_bytes: int = 1000
    delete_s: float = setting(
        4.0, "Average time between DeleteRecords requests.", name="delete_records_every"
    )
    pause_s: float = setting(
        14.0, "How long the slow consumers stop polling.", name="consumer_pause"
    )
    tiered: bool = setting(False, "Use tiered storage (KIP-405). Needs Kafka 3.6.")

    def __post_init__(self) -> None:
        MixedProducers.__post_init__(self)
        if min(self.delete_s, self.pause_s) <= 0:
            raise UsageError("--delete-records-every and --consumer-pause must be above 0.")

    def refuse(self, contract: Contract, *, kafka: str) -> None:
        MixedProducers.refuse(self, contract, kafka=kafka)
        if self.tiered and numbers(kafka) and numbers(kafka) < _FIRST_TIERED:
            raise UsageError(f"Kafka {kafka} has no tiered storage: it needs 3.6 or later.")

    def topic_defaults(self) -> dict[str, str]:
        """Return settings under which the log keeps about eight seconds of the default load."""
        defaults = Load.topic_defaults(self) | {
            "segment.ms": "1000",
            "retention.ms": "8000",
            "retention.bytes": str(2_000_000 // self.partitions),
        }
        if not self.tiered:
            return defaults
        total_ms = int((defaults | parse_topic_config(self.topic_config))["retention.ms"])
        local_ms = _LOCAL_RETENTION_MS if total_ms < 0 else min(_LOCAL_RETENTION_MS, total_ms)
        return defaults | {"remote.storage.enable": "true", "local.retention.ms": str(local_ms)}

    def topics(self, contract: Contract) -> tuple[TopicSpec, ...]:
        (topic,) = Load.topics(self, contract)
        return (replace(topic, delete_records_s=self.delete_s),)

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        if self.tiered and (cluster.image or cluster.kafka_dist or cluster.upgrade_to):
            raise UsageError(
                "--tiered on adds a jar of one Kafka release to its image: leave out --image, "
                "--kafka-dist and upgrades."
            )
        defaults = {"log.retention.check.interval.ms": "500"}
        if numbers(cluster.kafka) >= _FIRST_WITH_TASK_DELAY:
            defaults["log.initial.task.delay.ms"] = "500"
        return with_broker_defaults(replace(cluster, tiered=self.tiered), defaults)

    def clients(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return producers, consumers, subscribers, the rereading consumer and the slow ones."""
        return (
            *self.producer_specs(contract),
            *self.plain().watchers(),
            self._rereading(self.extra_consumer(0)),
            self._slow(self.extra_consumer(1), "earliest"),
            # With read_uncommitted, `latest` is the high watermark, which the run samples.
            self._slow(self.extra_consumer(2, "read_uncommitted"), "latest"),
        )

    def readers(self, contract: Contract) -> tuple[ClientSpec, ...]:
        return self.plain().readers(contract)

    def limits_s(self, contract: Contract) -> tuple[float, ...]:
        """Return the clients' timeouts, and the retention time."""
        kept_s = int(self.topic_settings()["retention.ms"]) / 1000
        return with_limit(limits_s(self.clients(contract)), kept_s)

    def _rereading(self, consumer: ClientSpec) -> ClientSpec:
        config = consumer.settings["config"]
        if self.rate_per_s:
            # A fetch that ends inside a segment must still list its aborted transactions
            # (KAFKA-17801).
            fetch_bytes = int(_FETCH_S * self.rate_per_s * self.record_size_bytes / self.partitions)
            limited = min(max(fetch_bytes, _FETCH_BYTES[0]), _FETCH_BYTES[1])
            config = {"max.partition.fetch.bytes": limited, **config}
        return consumer.with_settings(reread_s=_REREAD_S, resets_to_end=False, config=config)

    def _slow(self, consumer: ClientSpec, reset: str) -> ClientSpec:
        # A large prefetch queue would keep the consumer at the log end while it does not poll.
        config = {"auto.offset.reset": reset, "queued.min.messages": _SLOW_QUEUE_RECORDS}
        return consumer.with_settings(
            pause_s=self.pause_s,
            resets_to_end=reset == "latest",
            config=consumer.settings["config"] | config,
        )
