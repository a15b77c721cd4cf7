"""The replicas on the brokers' disks."""

from pyspark.sql.types import StructType

from verifiers.checks.frame import Input, declare
from verifiers.facts.replicas.batches import BATCH_SCHEMA
from verifiers.facts.replicas.comparison import EPOCH_SCHEMA, UNMARKED_SCHEMA
from verifiers.facts.replicas.differences import DIFFERENCE_SCHEMA
from verifiers.facts.replicas.locations import LOCATION_SCHEMA
from verifiers.facts.replicas.log_defects import CORRUPTION_SCHEMA


def _declare(name: str, meaning: str, columns: StructType) -> None:
    """Declare a frame that `comparison.compare` builds only if the replicas are not healthy."""
    declare(name, meaning, columns, build=lambda sources: sources.replicas.suspects.get(name))


_declare(
    "replica_differences",
    "One row per pair of different batches that two replicas hold for the same offsets. "
    "`same_records`: only their leader epochs differ. `in_sync`: `other_broker` was in the final "
    "ISR.",
    DIFFERENCE_SCHEMA,
)
_declare(
    "epoch_suspects",
    "All batches of the replicas whose leader epochs may be out of order.",
    BATCH_SCHEMA,
)
declare(
    "bumped_batches",
    "The batches of all replicas that an idempotent producer wrote after bumping its epoch.",
    BATCH_SCHEMA,
    inputs=Input.ANY,
    build=lambda sources: sources.replicas.batches.where(
        "producer_epoch > 0 AND NOT is_transactional AND problem IS NULL"
    ),
)
_declare(
    "gap_suspects",
    "All batches of the partitions in which a replica has a gap or an overlap.",
    BATCH_SCHEMA,
)
_declare(
    "corrupt_batches",
    "One row per corrupt batch below the high watermark.",
    CORRUPTION_SCHEMA,
)
_declare(
    "unmarked_txns",
    "One row per producer and partition whose leader has transactional batches without a marker.",
    UNMARKED_SCHEMA,
)
declare(
    "epochs",
    "One row per entry of a leader epoch checkpoint. It covers the offsets from `since` to before "
    "`until`.",
    EPOCH_SCHEMA,
    build=lambda sources: sources.replicas.epochs(sources.spark),
)
declare(
    "loss_locations",
    "One row per lost record with a known offset. `held_by` and `lacking` list the replicas, and "
    "the `cut_` columns the nearest logged truncations.",
    LOCATION_SCHEMA,
    inputs=Input.ANY,
    build=lambda sources: sources.replicas.locations(
        sources.spark, sources.history.get("missing_records")
    ),
)
