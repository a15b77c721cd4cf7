"""The settings that a search samples for each run and each cluster."""

from collections.abc import Hashable, Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import combinations
from random import Random

from harness.core.builds.upgrade_paths import earlier_feature_levels
from harness.core.contract import Contract
from harness.core.deployment.spec import KRAFT_VERSION
from harness.core.scenario import Scenario
from harness.core.settings.record import RunSettings, all_settings
from harness.core.settings.samples import Sample, declared_samples
from harness.core.support.rotation import cycled
from harness.core.version import (
    FIRST_DYNAMIC_QUORUM,
    FIRST_IDEMPOTENCE,
    FIRST_KRAFT,
    FIRST_LOG_DIRS_IN_KRAFT,
    FIRST_WITH_LARGE_SEGMENTS,
    SMALLEST_SEGMENT,
    numbers,
)
from harness.core.workload import WORKLOADS
from kafka_chaos.configuration.client_capabilities import Unsupported
from kafka_chaos.configuration.configure import MakeScenario

_DEFAULT_WORKLOAD = "send_poll"

CLUSTER_SAMPLES = (
    Sample(
        "controllers",
        (0, 1, 3),
        why="three voters elect a new controller, and isolated ones outlive the brokers",
        since=FIRST_KRAFT,
    ),
    Sample(
        "log_dirs",
        (None,),
        why="more are preferred or borrowed, because some releases refuse them with tiered storage",
        since=FIRST_LOG_DIRS_IN_KRAFT,
    ),
)
"""Sampled once per built-in KRaft cluster. Several runs share a cluster."""

_SEGMENT_BYTES = Sample(
    "log.segment.bytes",
    ("16384", "65536", str(SMALLEST_SEGMENT)),
    why="small segments are truncated, rolled and recovered more often",
)

FETCH_BYTES = Sample(
    "replica.fetch.max.bytes",
    (*["1048576"] * 3, "4096"),
    why="a follower catches up in one fetch, or in many",
)

OFFSETS_CODEC = Sample(
    "offsets.topic.compression.codec",
    ("0", "1"),
    why="a coordinator's write may exceed a batch until it is compressed",
)

BROKER_SAMPLES = (
    _SEGMENT_BYTES,
    FETCH_BYTES,
    Sample(
        "replica.lag.time.max.ms",
        ("3000", "10000"),
        why="followers leave the ISR during a fault, or stay in it while they fall behind",
    ),
    Sample(
        "replica.fetch.wait.max.ms",
        ("50", "500", "2000"),
        why="a follower learns the high watermark late",
    ),
    Sample("offsets.topic.num.partitions", ("1", "50"), why="one broker coordinates every group"),
    Sample(
        "offsets.load.buffer.size",
        ("16384", "5242880"),
        why="a new coordinator loads offsets in many chunks",
    ),
    OFFSETS_CODEC,
    Sample(
        "transaction.state.log.num.partitions",
        ("1", "50"),
        why="one broker coordinates every transaction",
        since=FIRST_IDEMPOTENCE,
    ),
    Sample("compression.type", ("producer", "producer", "gzip"), why="brokers recompress batches"),
)
"""Broker properties, sampled once per built-in cluster."""

RUN_SAMPLES = (
    Sample("replication_factor", (3, 3, 2), why="fewer replicas survive a fault"),
    Sample("min_isr", (2, 1), why="a smaller ISR keeps acknowledging writes"),
    # It excuses most losses, so it has a `Turn` instead of being left to chance.
    Sample("unclean_election", (*[None] * 5, True), why="a replica outside the ISR may lead"),
    Sample("rate_per_s", (), why="each workload declares the rates that it can sustain"),
    Sample("record_size_bytes", (100, 100, 2000), why="batch sizes vary"),
    Sample("linger_ms", (0.0, 5.0, 100.0), why="both small and large batches occur"),
    Sample("compression", ("none", "lz4"), why="batches are decompressed late"),
    Sample("partitions", (2, 6), why="both idle and busy partitions occur"),
    Sample("producers", (1, 3), why="a partition has one producer session or several"),
)
"""Sampled for each run. A workload's `search_samples` replace these by name, or add to them."""


def workload_of(settings: RunSettings) -> str:
    """Return the name of a run's workload, which is that of the scenario `search` by default."""
    return settings.workload_name or _DEFAULT_WORKLOAD


def run_samples(workload: str | None) -> list[Sample]:
    """Return the settings that are sampled for each run of a workload (default: send_poll)."""
    declared = declared_samples(WORKLOADS[workload or _DEFAULT_WORKLOAD])
    by_name = {sample.name: sample for sample in (*RUN_SAMPLES, *declared)}
    return [sample for sample in by_name.values() if sample.values]


def sample_settings(
    random: Random,
    fixed: RunSettings,
    *,
    kafka: str,
    stream: str,
    cluster: int,
    preferred: Mapping[str, object],
) -> RunSettings:
    """Return `fixed` with a sampled value for each setting that it leaves open.

    `min_isr` stays below the replication factor, or any outage would stop all writes. The batch
    size is capped at half a log segment.

    Args:
        kafka: the brokers' version.
        stream: seeds the cluster's settings, which several runs share.
        cluster: the cluster's index, from 0. A search starts few clusters, so they cycle through
            the values instead of choosing independently.
        preferred: by the name of a sample, the value to take instead of a random one.
    """
    version = _version(kafka)

    def of_cluster(samples: Iterable[Sample]) -> dict[str, object]:
        return {
            each.name: preferred.get(
                each.name, cycled(each.values, f"{stream}/{each.name}", cluster)
            )
            for each in _supported(samples, version)
        }

    values = fixed.given()
    for sample in _run_samples_for(fixed, version):
        value = values.get(sample.name, preferred.get(sample.name, random.choice(sample.values)))
        values |= _with_dependents(sample, value, fixed, random, preferred)
    if not fixed.has("min_isr"):
        values["min_isr"] = min(values["min_isr"], max(1, values["replication_factor"] - 1))
    config = dict(fixed.get("config") or ())
    # The settings of a user's cluster cannot be changed.
    if is_built_in(fixed):
        config = of_cluster(BROKER_SAMPLES) | config
        if fixed.get("metadata") != "zookeeper":
            values = of_cluster((*CLUSTER_SAMPLES, _feature_levels(kafka))) | values
    if not fixed.has("batch_size_bytes") and "log.segment.bytes" in config:
        # Brokers reject a batch that is larger than a segment.
        max_batch_bytes = int(config["log.segment.bytes"]) // 2
        values["batch_size_bytes"] = min(max_batch_bytes, Contract().batch_size_bytes)
    return fixed.replace(**values | {"config": tuple(config.items()) or None})


def _with_dependents(
    sample: Sample,
    value: object,
    fixed: RunSettings,
    random: Random,
    preferred: Mapping[str, object],
) -> dict[str, object]:
    """Return a sample's value and those of its `then`; nothing if these conflict with `fixed`."""
    if value is None or value not in sample.values:
        return {sample.name: value}
    if any(fixed.get(each.name) not in (None, *each.values) for each in sample.then):
        return {}
    chosen: dict[str, object] = {sample.name: value}
    for each in sample.then:
        if not fixed.has(each.name):
            chosen[each.name] = random.choice(each.values)
            if each.name in preferred and preferred[each.name] in each.values:
                chosen[each.name] = preferred[each.name]
    return chosen


def pair_probabilities(
    settings: RunSettings, fixed: RunSettings, *, kafka: str
) -> dict[Hashable, float]:
    """Return the probability of each pair of the values in `settings` that were sampled."""
    shares = {}
    for sample in _run_samples_for(settings, _version(kafka)):
        if not fixed.has(sample.name):
            values, value = sample.values, settings.get(sample.name)
            shares[sample.name, value] = max(1, values.count(value)) / len(values)
    return {(a, b): shares[a] * shares[b] for a, b in combinations(shares, 2)}


def _feature_levels(kafka: str) -> Sample:
    others = [((KRAFT_VERSION, 1),), *earlier_feature_levels(kafka)]
    return Sample(
        "features",
        (*[None] * len(others), *others),
        why="a cluster has a dynamic quorum, or was upgraded and has kept its feature levels",
        since=FIRST_DYNAMIC_QUORUM,
    )


def is_built_in(settings: RunSettings) -> bool:
    return not any(map(settings.get, ("compose", "bootstrap", "kubernetes")))


def _run_samples_for(settings: RunSettings, version: tuple[int, ...]) -> list[Sample]:
    samples = _supported(run_samples(settings.workload_name), version)
    return [sample for sample in samples if is_built_in(settings) or not sample.built_in_only]


def _version(kafka: str) -> tuple[int, ...]:
    """Parse a version. An unknown version counts as the newest."""
    return numbers(kafka) or (999,)


def _supported(samples: Iterable[Sample], version: tuple[int, ...]) -> Iterator[Sample]:
    """Yield the samples that a Kafka version supports, with the values that it accepts."""
    for sample in samples:
        if sample is _SEGMENT_BYTES and version >= FIRST_WITH_LARGE_SEGMENTS:
            yield replace(sample, values=(str(SMALLEST_SEGMENT),))
        elif version >= sample.since:
            yield replace(sample, then=tuple(_supported(sample.then, version)))


def without_unsupported(make: MakeScenario, given: RunSettings) -> MakeScenario:
    """Return `make` for sampled settings: it drops those that the library does not support.

    `given` are the user's settings, which are never dropped.
    """

    def make_supported(chosen: RunSettings) -> Scenario:
        try:
            return make(chosen)
        except Unsupported as error:
            sampled = chosen.without(*given.given()).given()
            names = [each.field for each in all_settings() if each.flag == error.flag]
            if sampled.keys().isdisjoint(names):
                raise
            return make_supported(chosen.without(*names))

    return make_supported
