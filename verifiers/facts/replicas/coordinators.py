"""Reads the state of every transactional id from the copied `__transaction_state` logs.

Each record holds the complete state of the id in its key, so the last record of an id wins. Of the
replicas of a partition, the one with the highest epoch and offset is read.

Source: TransactionLogKey.json and TransactionLogValue.json in Kafka; KIP-98; KIP-915 for version 1,
which has compact lengths and tagged fields.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from operator import attrgetter
from pathlib import Path
from struct import Struct

from harness.core.support.grouping import by_key
from harness.journals.replicas import CopiedLogs
from verifiers.facts.replicas.records import PARSE_ERRORS, Fields, LogRecord, read_v2_batches
from verifiers.run_folder.folder import TopicPartition

_HEAD = Struct(">hqhib")
_SHORT, _INT, _TIMES = Struct(">h"), Struct(">i"), Struct(">qq")
_FLEXIBLE = 1
STATES = (
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
)
"""Indexed by the state's number in the log."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactionalId:
    """The last state that the coordinator wrote for one transactional id.

    `updated_ms` and `begun_ms` are Unix times on the coordinator's clock. `begun_ms` is -1 if no
    transaction has begun.
    """

    name: str
    producer_id: int
    producer_epoch: int
    timeout_ms: int
    state: str
    partitions: frozenset[TopicPartition]
    updated_ms: int
    begun_ms: int


def read_transactional_ids(
    cluster: Path, manifest: CopiedLogs
) -> tuple[int, list[TransactionalId]] | None:
    """Return when the copy started (ns, harness clock), and every transactional id.

    `cluster` is the run's `cluster/` folder, and `manifest` its replicas.json. Returns None if any
    broker's logs were not copied or cannot be read.
    """
    copied = manifest.transactions
    if copied is None or copied.why:
        return None
    known: dict[str, TransactionalId] = {}
    try:
        for record in state_records(cluster.glob("*/transactions*/*")):
            _apply(record, known)
    except PARSE_ERRORS:
        return None
    return copied.asked_ns, list(known.values())


def state_records(logs: Iterable[Path]) -> Iterator[LogRecord]:
    """Yield the records of each partition's furthest copy, or raise one of PARSE_ERRORS."""
    for copies in by_key(sorted(logs), attrgetter("name")).values():
        for row, records in read_v2_batches(sorted(max(copies, key=_end).glob("*.log"))):
            if not row["is_control"]:
                yield from records


def _end(log: Path) -> tuple[int, int]:
    batches = read_v2_batches(log.glob("*.log"))
    return max(((row["leader_epoch"], row["last_offset"]) for row, _ in batches), default=(-1, -1))


def _apply(record: LogRecord, known: dict[str, TransactionalId]) -> None:
    key = record.key or b""
    # Only key version 0 exists so far. KIP-915 allows other record types.
    if len(key) < 2 * _SHORT.size or _SHORT.unpack_from(key)[0] != 0:
        return
    name = key[2 * _SHORT.size :].decode()
    if record.value is None:
        known.pop(name, None)
        return
    fields = Fields(record.value)
    version, producer_id, epoch, timeout_ms, state = fields.unpack(_HEAD)
    is_flexible = version >= _FLEXIBLE

    def count(plain: Struct) -> int:
        """Read a length, treating null as 0. A compact length is stored plus one."""
        return max(0, fields.varint() - 1 if is_flexible else fields.unpack(plain)[0])

    partitions: set[TopicPartition] = set()
    for _ in range(count(_INT)):
        topic = fields.take(count(_SHORT)).decode()
        partitions |= {(topic, fields.integer()) for _ in range(count(_INT))}
        if is_flexible:
            fields.tagged()
    updated_ms, begun_ms = fields.unpack(_TIMES)
    known[name] = TransactionalId(
        name=name,
        producer_id=producer_id,
        producer_epoch=epoch,
        timeout_ms=timeout_ms,
        state=STATES[state],
        partitions=frozenset(partitions),
        updated_ms=updated_ms,
        begun_ms=begun_ms,
    )
