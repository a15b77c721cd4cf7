"""Crash a broker and discard its unflushed records."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar, Literal

from faults.support.checks import answers, killed, restarted, why_unseen
from faults.support.loop_disks import WRITES, repaired, require_disks, why_no_disks, with_disks
from faults.support.truncations import TRUNCATIONS, destroy_each
from harness.core.cluster import Answer, Broker, Cluster, CutLog, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, fault


@fault("power_loss")
@dataclass(frozen=True, slots=True)
class PowerLoss:
    """Kill the brokers and truncate the unflushed ends of their logs; heal by restarting them.

    Models a power failure: acknowledged records that were only in the page cache are lost, unless
    another replica has them. Each log is truncated at the first batch boundary at or above its
    recovery point. With `how=device`, the file systems are instead shut down without a flush and
    mounted again, so that whatever had not reached the device is gone, in any file.

    Evidence: the process is gone, its listener refuses connections, every victim lost records, and
    its files shrank by exactly the truncated bytes. With `how=device`, a synced test file survives
    and an unsynced one does not. After healing, a new process responds.

    Limits: truncation is the worst case. The broker checkpoints its recovery point once a minute
    and at shutdown, so segments flushed since then count as unflushed. Nothing below the recovery
    point is touched, nor the metadata log, which KRaft flushes. With `how=device`, the loss depends
    on the kernel's writeback: by default, about the last 30 s at most.

    Attributes:
        topic: truncate only this topic; by default all, including internal topics.
        partition: truncate only this partition of `topic`.
        offset: truncate at the first batch boundary at or above this offset of `partition`. An
            offset below the recovery point is rejected, because that would be corruption.
        how: `truncate`, which is the default, or `device`.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        stops_process=True,
        destroys_data=True,
        ends_lead_by="power loss",
        proof="unflushed data must be gone from the disk",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "cut": TRUNCATIONS,
        "writes": WRITES,
        "only_synced_kept": EvidenceLabel(
            "test files",
            per_broker(
                "on broker {} {}",
                {
                    "yes": "a synced test file survived and an unsynced one did not",
                    "no": "the test files show no power loss",
                },
            ),
        ),
        "files_shorter": EvidenceLabel(
            "sizes of the log files",
            per_broker(
                "the files of broker {} {} by that amount",
                {"yes": "shrank", "no": "did not shrink"},
                empty="no files checked",
            ),
        ),
    }

    topic: str | None = None
    partition: int | None = None
    offset: int | None = None
    # Not "truncate": parameters are part of the random streams, and seeds must keep their plans.
    how: Literal["truncate", "device"] | None = None

    def __post_init__(self) -> None:
        if self.how not in (None, "truncate", "device"):
            raise UsageError(f"how={self.how!r} is invalid: choose truncate or device.")
        if self.how == "device" and self.topic is not None:
            raise UsageError("power_loss(how=device) hits whole disks, so it takes no topic.")
        if (self.partition is not None and self.topic is None) or (
            self.offset is not None and self.partition is None
        ):
            raise UsageError("A partition needs its topic, and an offset needs its partition.")

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        return with_disks(cluster) if self.how == "device" else cluster

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        return why_no_disks("power_loss(how=device)", cluster) if self.how == "device" else None

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        """Raises ClusterBroken only if it fails before any log was changed."""
        if self.how == "device":
            require_disks(cluster)
        # The kill comes first: a broker would see I/O errors that no power failure shows it.
        processes = killed(cluster, victims)
        if self.how == "device":
            has_lost_data, truncations = _crash_devices(cluster, victims)
        else:
            has_lost_data, truncations = discard_unflushed(
                cluster, victims, topic=self.topic, partition=self.partition, offset=self.offset
            )
        listeners = answers(cluster, victims)
        return Evidence(
            "inject",
            observed=(
                all(processes.values())
                and set(listeners.values()) == {Answer.REFUSED}
                and has_lost_data
            ),
            details={"process_after": None, "listener": listeners, **truncations},
            question=why_unseen(listeners) or "was everything flushed, or nothing written?",
        )

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        return (repaired if self.how == "device" else restarted)(cluster, victims)


def _crash_devices(cluster: Cluster, victims: Sequence[Broker]) -> tuple[bool, dict[str, Any]]:
    crashes, failure = destroy_each(victims, lambda b: cluster.ask_agent(b, "disk_crash"))
    kept = {node: c["synced_kept"] and c["unsynced_lost"] for node, c in crashes.items()}
    return not failure and all(kept.values()), {
        "cut": {node: crash["logs"] for node, crash in crashes.items()},
        "only_synced_kept": kept,
        **failure,
    }


def discard_unflushed(
    cluster: Nodes,
    victims: Sequence[Broker],
    *,
    topic: str | None = None,
    partition: int | None = None,
    offset: int | None = None,
) -> tuple[bool, dict[str, Any]]:
    """Truncate the logs of dead brokers. Return whether each lost records, and the evidence."""
    truncated: dict[int, tuple[CutLog, ...]] = {}
    shorter: dict[int, bool] = {}
    failure = ""
    for broker in victims:
        before = log_sizes(cluster, broker)
        try:
            logs = truncate_logs(cluster, broker, topic=topic, partition=partition, offset=offset)
        except ClusterBroken as error:
            if not any(truncated.values()) and log_sizes(cluster, broker) == before:
                raise
            # Data is already gone, so the verifier needs the evidence.
            failure = str(error)
            break
        truncated[broker.node_id] = logs = tuple(log for log in logs if log.bytes_cut)
        after = log_sizes(cluster, broker)
        missing = {log: before[log] - after.get(log, 0) for log in before}
        # Bytes alone prove nothing: a broker discards a half-written batch after any crash.
        has_lost_records = any(log.end_after < log.end_before for log in logs)
        shorter[broker.node_id] = has_lost_records and all(
            missing.get((log.topic, log.partition)) == log.bytes_cut for log in logs
        )
    return len(shorter) == len(victims) and all(shorter.values()), {
        "cut": {node: _by_log(logs) for node, logs in truncated.items()},
        "files_shorter": shorter,
        **({"error": failure} if failure else {}),
    }


def truncate_logs(
    cluster: Nodes,
    broker: Broker,
    *,
    topic: str | None = None,
    partition: int | None = None,
    offset: int | None = None,
) -> tuple[CutLog, ...]:
    """Irreversibly truncate a dead broker's logs; the parameters are those of `PowerLoss`.

    Raises:
        ClusterBroken: the JVM is running, the log does not exist, the offset is below the recovery
            point, or the log is on storage that the run did not create.
    """
    log_dirs = cluster.writable_log_dirs(broker)
    response = cluster.ask_agent(
        broker, "cut_tail", log_dirs=log_dirs, topic=topic, partition=partition, offset=offset
    )
    return tuple(CutLog(**log) for log in response["logs"])


def log_sizes(cluster: Nodes, broker: Broker) -> dict[tuple[str, int], int]:
    """Return the size in bytes of each of the broker's logs, by topic and partition."""
    response = cluster.ask_agent(broker, "log_sizes", log_dirs=cluster.layout_of(broker).log_dirs)
    return {(log["topic"], log["partition"]): log["bytes"] for log in response["logs"]}


def _by_log(logs: Sequence[CutLog]) -> Mapping[str, Mapping[str, Any]]:
    return {
        f"{log.topic}-{log.partition}": {
            "recovery_point": log.recovery_point,
            "end_before": log.end_before,
            "end_after": log.end_after,
            "bytes": log.bytes_cut,
        }
        for log in logs
    }
