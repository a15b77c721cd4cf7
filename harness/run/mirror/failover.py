"""The disaster: the source is lost, and each group resumes on the target."""

import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq

from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.coordinators import OFFSETS_TOPIC
from harness.core.errors import ClusterBroken
from harness.core.fault import FAULTS
from harness.core.wait import pause
from harness.history.mirror import OFFSETS, OFFSETS_FILE, RECORDS, RECORDS_FILE
from harness.journals.fault_table import FaultJournal
from harness.journals.mirror import MirroredPartition, MirrorRead
from harness.run.context import RunContext
from harness.run.injector import Header, Injector
from harness.run.mirror import logs
from harness.run.mirror.follower import CHECKPOINTS, SYNCS, named_like
from harness.run.mirror.formats import Translation, checkpoint_in, commit_in, now_ms, sync_in
from harness.run.mirror.groups import GROUPS
from harness.run.mirror.session import MirrorSession

_DRAIN_S = 3.0
"""MirrorMaker has this long to write what it had read, and to sync the groups."""
_HOLD_S = 60.0


class Failover:
    """Methods raise ClusterBroken or KafkaException if a cluster cannot be read."""

    def __init__(self, session: MirrorSession, context: RunContext) -> None:
        self._session, self._context = session, context
        self._disaster_ms = 0
        self._offsets: list[dict[str, object]] = []

    def lose_source(self, fault_id: int) -> None:
        """Kill all its brokers, and then MirrorMaker. They return only so that they can be read."""
        session, context = self._session, self._context
        for watcher in session.load:
            watcher.stop()
        # The groups are then as far ahead of the mirror as they can be.
        session.groups.follow()
        header = Header(
            fault_id=str(fault_id),
            fault=FAULTS["broker_kill"](),
            target="the whole source",
            at_s=0,
            hold_s=_HOLD_S,
        )
        with closing(FaultJournal(context.run_dir.path)) as journal:
            injector = Injector(cluster=session.source, journal=journal)
            try:
                context.progress.say("The disaster: all brokers of the source are killed.")
                if not injector.inject(header, session.source.brokers):
                    raise ClusterBroken("The source was not killed.")
                self._disaster_ms = now_ms()
                pause(_DRAIN_S, context.stop)
                session.worker.instances.close(kills=True)
                if session.spec.writes_checkpoints:
                    self._offsets += self._committed_and_resumed()
            finally:
                injector.heal_all()

    def read(self, folder: Path) -> None:
        """Write the evidence, once the source is back and gets no more records."""
        session, remote = self._session, self._session.follower.remote
        session.writer.end_transactions()
        (folder / RECORDS_FILE).parent.mkdir()
        with pq.ParquetWriter(folder / RECORDS_FILE, RECORDS, compression="zstd") as writer:
            for topic, name in remote.items():
                writer.write_table(logs.records("source", session.source, topic, topic))
                writer.write_table(logs.records("target", session.target, name, topic))
        syncs = (
            _row("sync", each, each.topic, at_ms) | {"position": position}
            for cluster in (session.source, session.target)
            for position, (each, at_ms) in enumerate(_internal(cluster, SYNCS))
            if each.topic in remote
        )
        pq.write_table(
            pa.Table.from_pylist([*syncs, *self._offsets], OFFSETS), folder / OFFSETS_FILE
        )
        partitions = (
            MirroredPartition(
                topic=topic, partition=number, start=start, end=end, is_due=topic in session.due
            )
            for topic, name in remote.items()
            for number, (start, end) in sorted(logs.bounds(session.target, name).items())
        )
        session.record(
            MirrorRead(
                time_ns=time.monotonic_ns(),
                disaster_ms=self._disaster_ms,
                partitions=tuple(partitions),
            )
        )

    def _committed_and_resumed(self) -> Iterator[dict[str, object]]:
        session, target, groups = self._session, self._session.target, self._session.groups
        remote = session.follower.remote
        topics = {name: topic for topic, name in remote.items()}
        checkpoints = [each for each in _internal(target, CHECKPOINTS) if each[0].topic in topics]
        yield from (_row("checkpoint", each, topics[each.topic], ms) for each, ms in checkpoints)
        translated = {each._replace(upstream=None): each.upstream for each, _ in checkpoints}
        for each, at_ms in logs.translations(target, OFFSETS_TOPIC, commit_in):
            if each.group and (topic := topics.get(each.topic)):
                last = groups.latest(each.group).get((topic, each.partition))
                upstream = translated.get(each, last)
                yield _row("group", each._replace(upstream=upstream), topic, at_ms)
        for group in GROUPS:
            own = {(remote[t], n): at for (t, n), at in groups.latest(group).items() if t in remote}
            # Without the group sync, an operator commits the latest checkpoints.
            latest = {each[1:3]: each.downstream for each, _ in checkpoints if each.group == group}
            resumed = logs.resume(target, group, own, {} if session.spec.syncs_groups else latest)
            for (name, number), offset in resumed.items():
                each = Translation(group, name, number, own[name, number], offset)
                yield _row("failover", each, topics[name], self._disaster_ms)


def _internal(cluster: KafkaCluster, pattern: str) -> Iterator[tuple[Translation, int]]:
    if not (names := cluster.admin.topic_names()):
        raise ClusterBroken("No broker listed the topics.")
    for topic in named_like(pattern, names):
        yield from logs.translations(cluster, topic, sync_in if pattern == SYNCS else checkpoint_in)


def _row(kind: str, translation: Translation, topic: str, at_ms: int) -> dict[str, object]:
    return {**translation._asdict(), "kind": kind, "topic": topic, "timestamp_ms": at_ms}
