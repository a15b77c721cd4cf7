"""Removes other people's topics, ACLs and credentials from copies of Kafka's own logs.

Source: the record types in metadata/src/main/resources/common/metadata; TransactionLogValue.json.
"""

import hmac
import secrets
import struct
from collections.abc import Callable, Collection, Iterable, Iterator
from pathlib import Path
from typing import Any

from harness.cluster.protocol.kafka_python_classes import (
    DefaultRecordBatch,
    DefaultRecordBatchBuilder,
)
from harness.gateway.codec import read_varint, varint
from harness.journals.replicas import METADATA_SNAPSHOT

_HEAD = struct.Struct(">qii")
"""A batch's base offset, size and leader epoch, which its checksum does not cover."""
_SIZED_FROM = 12
_LAST_DELTA = struct.Struct(">23xi")
_TOPIC, _CLEAR_ELR, _PARTITIONS, _NO_OP = 2, 28, (3, 5), 20
_OF_NODES = (0, 7, 8, 17, 27, _NO_OP)
"""Registrations and fencing. Every type that is not named here or above is replaced."""
_BODY_AT = 3
"""After the frame version, the type and its version, which take one byte each."""
_UUID_BYTES, _DIGEST_BYTES = 16, 8

Edit = Callable[[Any], tuple[bytes | None, bytes | None]]
"""Returns the new key and value of one of kafka-python's records."""


def own_checkpoints(topics: Collection[str], content: bytes) -> bytes:
    """Return a log directory's offset checkpoint with only some topics."""
    version, _, *entries = (*content.splitlines(), b"", b"")
    kept = [line for line in entries if line.partition(b" ")[0].decode() in topics]
    return b"\n".join([version, b"%d" % len(kept), *kept, b""])


def write_own_transactions(source: Path, target: Path, topics: Collection[str]) -> None:
    """Write the transaction logs, with only the ids that ever had a partition of some topics."""
    names = [topic.encode() for topic in topics]
    marks = [
        size + name
        for name in names
        for size in (struct.pack(">h", len(name)), varint(len(name) + 1))
    ]
    files = sorted(source.glob("*/transactions*/*/*.log"))
    own = {
        record.key
        for file in files
        for record in _records(_batches(file.read_bytes()))
        if any(mark in (record.value or b"") for mark in marks)
    }
    for file in files:
        batches = _edited(
            _batches(file.read_bytes()),
            lambda record: (record.key, record.value) if record.key in own else (b"", None),
        )
        _write(target / file.relative_to(source), batches)


def write_own_metadata(source: Path, target: Path, own: Collection[str]) -> set[str]:
    """Write the copies of the metadata log from their snapshots on; return the other topics.

    A record that is left out becomes a no-op with a keyed digest, so copies can still be compared.
    """
    copies = {home: _from_snapshot(home) for home in sorted(source.glob("*/metadata/*"))}
    ids = {
        topic[1]: topic[0]
        for files in copies.values()
        for batches in files.values()
        for record in _records(batches)
        if (topic := _topic_in(record.value or b""))
    }
    kept_ids, key = {each for each, name in ids.items() if name in own}, secrets.token_bytes(32)

    def edit(record: Any) -> tuple[bytes | None, bytes | None]:  # noqa: ANN401 (see `Edit`)
        if _is_kept(value := record.value or b"", own, kept_ids):
            return record.key, record.value
        return None, bytes([1, _NO_OP, 0, 0]) + hmac.digest(key, value, "sha256")[:_DIGEST_BYTES]

    for home, files in copies.items():
        for name, batches in files.items():
            _write(target / home.relative_to(source) / name, _edited(batches, edit))
    return set(ids.values()).difference(own)


def _from_snapshot(home: Path) -> dict[str, list[bytes]]:
    """Return the batches by the name of their file, without those that a snapshot covers."""
    snapshot = next(home.glob("*.checkpoint"), None)
    end = int(snapshot.name.partition("-")[0]) if snapshot else 0
    segments = sorted(home.glob("*.log"))
    batches = [b for file in segments for b in _batches(file.read_bytes()) if _end(b) > end]
    if not batches:
        return {}
    first = _HEAD.unpack_from(batches[0])[0]
    files = {f"{first:020}.log": batches}
    if snapshot and first == end:
        files[METADATA_SNAPSHOT] = list(_batches(snapshot.read_bytes()))
    return files


def _is_kept(value: bytes, own: Collection[str], ids: Collection[bytes]) -> bool:
    kind, body = value[1] if len(value) > _BODY_AT else -1, value[_BODY_AT:]
    if kind in (_TOPIC, _CLEAR_ELR):
        return (name := _text_in(body)[0]) in own or not name
    return body[4 : 4 + _UUID_BYTES] in ids if kind in _PARTITIONS else kind in _OF_NODES


def _topic_in(value: bytes) -> tuple[str, bytes] | None:
    if value[1:2] != bytes([_TOPIC]):
        return None
    name, rest = _text_in(value[_BODY_AT:])
    return name, rest[:_UUID_BYTES]


def _text_in(body: bytes) -> tuple[str, bytes]:
    """Return the name of a topic that a record begins with, and the rest."""
    size, start = read_varint(body, 0)
    end = start + max(0, size - 1)
    return body[start:end].decode(errors="replace"), body[end:]


def _batches(content: bytes) -> Iterator[bytes]:
    """A log that was copied while it was written may end in a part of a batch, or in zeros."""
    at = 0
    while at + _HEAD.size <= len(content):
        size = _HEAD.unpack_from(content, at)[1]
        end = at + _SIZED_FROM + size
        if size < DefaultRecordBatch.HEADER_STRUCT.size - _SIZED_FROM or end > len(content):
            return
        yield content[at:end]
        at = end


def _end(batch: bytes) -> int:
    return int(_HEAD.unpack_from(batch)[0] + _LAST_DELTA.unpack_from(batch)[0] + 1)


def _records(batches: Iterable[bytes]) -> Iterator[Any]:
    for parsed in map(DefaultRecordBatch, batches):
        if not parsed.is_control_batch:
            yield from parsed


def _edited(batches: Iterable[bytes], edit: Edit) -> Iterator[bytes]:
    for batch in batches:
        records = list(_records([batch]))
        edits = list(map(edit, records))
        if edits == [(record.key, record.value) for record in records]:
            yield batch
            continue
        base_offset, _, epoch = _HEAD.unpack_from(batch)
        builder = DefaultRecordBatchBuilder(2, 0, False, -1, -1, -1, 2**31 - 1)  # noqa: FBT003 (kafka-python's signature)
        for record, (key, value) in zip(records, edits, strict=True):
            builder.append(record.offset - base_offset, record.timestamp, key, value, [])
        built = builder.build()
        _HEAD.pack_into(built, 0, base_offset, len(built) - _SIZED_FROM, epoch)
        yield bytes(built)


def _write(path: Path, batches: Iterable[bytes]) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("wb") as file:
        file.writelines(batches)
