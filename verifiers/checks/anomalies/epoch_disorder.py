"""Leader epochs that decrease along a log, or that do not identify one batch."""

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns, difference_details


@checker(
    "epoch-disorder",
    severity=Severity.DIFFERENT,
    one="batch has an inconsistent leader epoch",
    many="batches have an inconsistent leader epoch",
    skip_if_all_empty=("epoch_suspects", "replica_differences"),
)
def epoch_disorder(
    epoch_suspects: DataFrame, epochs: DataFrame, replica_differences: DataFrame
) -> DataFrame:
    """Find batches with an inconsistent leader epoch. Formats before v2 have no epoch.

    - decreases: the epoch is lower than that of the previous batch in the log.
    - checkpoint: the replica's leader-epoch checkpoint has another epoch for these offsets.
    - ambiguous: two replicas have different batches with the same epoch and offset.
    - renamed: two replicas have the same batch under different epochs.
    - out-of-sync: the same, but one of them is outside the ISR and has not replicated past the
      batch. A producer retried it on the next leader, which appended it at the same offset.

    Source: KIP-101 (each epoch has one leader, and followers replicate its log).
    """
    known = epoch_suspects.where(F.col("problem").isNull() & (F.col("leader_epoch") >= 0))
    log = Window.partitionBy("broker", "topic", "partition").orderBy("base_offset")
    before = F.lag("leader_epoch").over(log)
    falling = _of_batch(
        known.withColumn("before", before).where(F.col("before") > F.col("leader_epoch")),
        kind=F.lit("decreases"),
        epoch_before=F.col("before"),
    )
    # A replica without a checkpoint file cannot be checked.
    with_checkpoint = epochs.select("broker", "topic", "partition", "log_start").distinct()
    key = ["broker", "topic", "partition"]
    against = known.join(with_checkpoint, key).join(
        epochs.drop("log_start"), [*key, "leader_epoch"], "left"
    )
    outside = (
        F.col("since").isNull()
        | (F.greatest("base_offset", "log_start") < F.col("since"))
        | (F.col("last_offset") >= F.col("until"))
    )
    contradicting = _of_batch(
        against.where(outside & (F.col("last_offset") >= F.col("log_start"))),
        kind=F.lit("checkpoint"),
        checkpoint_since=F.col("since"),
        checkpoint_until=F.col("until"),
    )
    same_epoch = F.col("epoch") == F.col("other_epoch")
    differing = replica_differences.where(F.col("same_records") != same_epoch)
    across_replicas = offences(
        _with_checkpoints(differing, epochs),
        offset="first",
        kind=F.when(~F.col("same_records"), "ambiguous")
        .when(~F.col("in_sync") & _awaits_truncation(), "out-of-sync")
        .otherwise("renamed"),
        detail=difference_details(),
    )
    return falling.unionByName(contradicting).unionByName(across_replicas)


def _with_checkpoints(differences: DataFrame, epochs: DataFrame) -> DataFrame:
    """Add the epochs in each replica's `checkpoint` and `other_checkpoint`; null without one."""
    for prefix in ("", "other_"):
        broker = f"{prefix}broker"
        checkpoints = epochs.groupBy("topic", "partition", F.col("broker").alias(broker)).agg(
            F.collect_set("leader_epoch").alias(f"{prefix}checkpoint")
        )
        differences = differences.join(checkpoints, ["topic", "partition", broker], "left")
    return differences


def _awaits_truncation() -> Column:
    """Return whether the replicas share no epoch from that of the retried batch on.

    A follower truncates to the end of the last epoch that it shares with its leader.
    """
    shared = F.array_intersect("checkpoint", "other_checkpoint")
    return F.forall(shared, lambda epoch: epoch < F.greatest("epoch", "other_epoch"))


def _of_batch(batches: DataFrame, *, kind: Column, **more: Column) -> DataFrame:
    return offences(
        batches,
        offset="base_offset",
        value=None,
        kind=kind,
        detail=columns("last_offset", "broker", epoch="leader_epoch") | more,
    )
