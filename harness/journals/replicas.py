"""cluster/replicas.json: which logs were copied from which brokers, and why any were not."""

from collections.abc import Mapping
from dataclasses import dataclass

from harness.journals.files import JsonFile
from harness.journals.run_dir import SCHEMA

REPLICA_EPOCHS = "leader-epoch-checkpoint"
"""In a replica's folder: the leader epochs and their start offsets."""

METADATA_SNAPSHOT = "snapshot.checkpoint"
"""Beside the segments of a metadata log that does not begin at offset 0: the state before them."""
SHARE_STATE_FOLDER = "share-state"
"""In a broker's folder: its logs of `__share_group_state`."""

REPLICA_LIMIT_BYTES = 4 * 1024**3
"""The default limit on the total size of the broker logs that are copied."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerCopy:
    """The copy of one broker's logs, in `cluster/<service>/`. `why` says why there is none."""

    service: str
    copied: bool = False
    why: str | None = None
    partitions: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactionsCopy:
    """The copy of `__transaction_state`, begun at `asked_ns`. `why` names any missing logs."""

    asked_ns: int
    why: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class CopiedLogs:
    """The copies by node id, as text. `reasons` says why nothing was copied."""

    schema: int = SCHEMA
    reasons: tuple[str, ...] = ()
    brokers: Mapping[str, BrokerCopy]
    bytes: int = 0
    from_ns: int = 0
    to_ns: int = 0
    transactions: TransactionsCopy | None = None


COPIED_LOGS = JsonFile("cluster/replicas.json", "is not a valid manifest", CopiedLogs)
