"""Reads the start offsets of share partitions from the copied `__share_group_state` logs.

Source: ShareSnapshotKey.json, ShareSnapshotValue.json and ShareUpdateValue.json of Kafka 4.1 to
4.4; KIP-932.
"""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from struct import Struct

from harness.journals.replicas import SHARE_STATE_FOLDER
from verifiers.facts.replicas.coordinators import state_records
from verifiers.facts.replicas.records import PARSE_ERRORS, Fields

_KEY_HEAD, _KEY_TAIL = Struct(">hh"), Struct(">16si")
_VALUE_HEADS = {0: Struct(">hiiiq"), 1: Struct(">hiiq")}
"""By the type in the key: a snapshot and an update. Both end in leader epoch and start offset."""
_UNCHANGED = -1


@dataclass(frozen=True, slots=True, kw_only=True)
class StartOffsetWrite:
    """A state record that sets a start offset. `at_ms` is on the share coordinator's clock."""

    group: str
    topic_id: bytes
    partition: int
    leader_epoch: int
    start_offset: int
    at_ms: int


def start_offset_writes(cluster: Path) -> Iterator[StartOffsetWrite]:
    """Yield the writes of each share partition in order, up to the first unreadable record."""
    with suppress(*PARSE_ERRORS):
        for record in state_records(cluster.glob(f"*/{SHARE_STATE_FOLDER}*/*")):
            key = Fields(record.key or b"")
            record_type, length = key.unpack(_KEY_HEAD)
            if record_type not in _VALUE_HEADS or record.value is None:
                continue
            group, (topic_id, partition) = key.take(length).decode(), key.unpack(_KEY_TAIL)
            *_, leader_epoch, start_offset = _VALUE_HEADS[record_type].unpack_from(record.value)
            if start_offset != _UNCHANGED:
                yield StartOffsetWrite(
                    group=group,
                    topic_id=topic_id,
                    partition=partition,
                    leader_epoch=leader_epoch,
                    start_offset=start_offset,
                    at_ms=record.timestamp_ms,
                )
