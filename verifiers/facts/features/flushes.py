"""The calls of `flush` that producers made, and the batches that they split."""

from pyspark.sql import functions as F

from verifiers.facts.features.feature import FeatureFrames, FeatureInputs, Figures, feature
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.shared_job import number_of
from verifiers.spark.plans import keep

FLUSHES = "flushes"


def workload_setting(run: RunInput, name: str) -> object:
    return ((run.info.settings or {}).get("workload") or {}).get(name)


@feature(
    FLUSHES,
    applies=lambda run: bool(workload_setting(run, "flush_every")),
    absent="no producer calls flush",
)
def flushes(inputs: FeatureInputs) -> FeatureFrames:
    """The flushes that returned."""
    events = inputs.history.events.where(F.col("f") == "flush")
    splits = F.col("offset").alias("splits")
    returned = keep(events.select("process", "topic", "op", "time_ns", splits))
    figures: dict[int, Figures] = {m.number: {"flushes": 0, "splits": 0} for m in inputs.members}
    totals = returned.groupBy("topic").agg(F.count("*"), F.coalesce(F.sum("splits"), F.lit(0)))
    for topic, count, split in totals.collect():
        figures[number_of(topic)] = {"flushes": count, "splits": split}
    return FeatureFrames(by_name={"flushes": returned}, kept=(returned,), figures=figures)
