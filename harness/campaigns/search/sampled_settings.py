"""The settings that a search samples for each run and each cluster."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import combinations
from random import Random
from typing import Any

from harness.core.builds.upgrade_paths import earlier_feature_levels
from harness.core.contract import Contract
from harness.core.deployment.spec import KRAFT_VERSION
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
from harness.core.workload_settings import Sample, declared_samples

Flags = Mapping[str, Any]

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
    # It excuses most losses, so `NextRun` gives it a turn instead of leaving it to chance.
    Sample("unclean_election", (*[None] * 5, "on"), why="a replica outside the ISR may lead"),
    Sample("rate", (), why="each workload declares the rates that it can sustain"),
    Sample("record_size", (100, 100, 2000), why="batch sizes vary"),
    Sample("linger_ms", (0.0, 5.0, 100.0), why="both small and large batches occur"),
    Sample("compression", ("none", "lz4"), why="batches are decompressed late"),
    Sample("topic_partitions", (2, 6), why="both idle and busy partitions occur"),
    Sample("producers", (1, 3), why="a partition has one producer session or several"),
)
"""Sampled for each run. A workload's `search_samples` replace these by name, or add to them."""


def run_samples(workload: str | None) -> list[Sample]:
    """Return the settings that are sampled for each run of a workload (default: send_poll)."""
    declared = declared_samples(WORKLOADS[workload or "send_poll"])
    by_name = {sample.name: sample for sample in (*RUN_SAMPLES, *declared)}
    return [sample for sample in by_name.values() if sample.values]


def sample_flags(
    flags: Flags,
    stream: str,
    *,
    clusters: str,
    cluster: int,
    kafka: str,
    preferred: Flags | None = None,
) -> dict[str, Any]:
    """Return `flags` with a sampled value for each setting that the user did not set.

    `min_isr` stays below the replication factor, or any outage would stop all writes. The batch
    size is capped at half a log segment.

    Args:
        flags: the user's settings.
        stream: seeds the settings of this run.
        clusters: seeds the cluster settings, which several runs share.
        cluster: the cluster's index, from 0. A search starts few clusters, so they cycle through
            the values instead of choosing independently.
        kafka: the brokers' version.
        preferred: by the name of a sampled setting, the value to take instead of a random one.
    """
    version, preferred = _version(kafka), preferred or {}

    def of_cluster(sample: Sample) -> object:
        value = cycled(sample.values, f"{clusters}/{sample.name}", cluster)
        return preferred.get(sample.name, value)

    sampled = {name: value for name, value in flags.items() if value is not None}
    for sample in _run_samples_for(flags, version):
        random = Random(f"{stream}/{sample.name}")  # noqa: S311 (seeded on purpose, not a secret)
        value = sampled.get(sample.name, preferred.get(sample.name, random.choice(sample.values)))
        sampled |= _with_dependents(sample, value, flags, random, preferred)
    if flags.get("min_isr") is None:
        sampled["min_isr"] = min(sampled["min_isr"], max(1, sampled["replication_factor"] - 1))
    # The settings of a user's cluster cannot be changed.
    is_ours = is_built_in(flags)
    if is_ours and flags.get("metadata") != "zookeeper":
        for sample in _supported((*CLUSTER_SAMPLES, _feature_levels(kafka)), version):
            sampled.setdefault(sample.name, of_cluster(sample))
    properties = [*sampled.get("broker_config", ())]
    user_keys = {text.partition("=")[0] for text in properties}
    for sample in _supported(BROKER_SAMPLES, version) if is_ours else ():
        if sample.name not in user_keys:
            properties.append(f"{sample.name}={of_cluster(sample)}")
    config = dict(text.split("=", 1) for text in properties)
    if flags.get("batch_size") is None and "log.segment.bytes" in config:
        # Brokers reject a batch that is larger than a segment.
        max_batch_bytes = int(config["log.segment.bytes"]) // 2
        sampled["batch_size"] = min(max_batch_bytes, Contract().batch_size_bytes)
    return {**sampled, "broker_config": properties} if properties else sampled


def _with_dependents(
    sample: Sample, value: object, flags: Flags, random: Random, preferred: Flags
) -> Flags:
    """Return a sample's value and those of its `then`; nothing if these conflict with `flags`."""
    if value is None or value not in sample.values:
        return {sample.name: value}
    if any(flags.get(each.name) not in (None, *each.values) for each in sample.then):
        return {}
    chosen = {sample.name: value}
    for each in sample.then:
        if flags.get(each.name) is None:
            chosen[each.name] = random.choice(each.values)
            if each.name in preferred and preferred[each.name] in each.values:
                chosen[each.name] = preferred[each.name]
    return chosen


def pair_probabilities(flags: Flags, user_flags: Flags, *, kafka: str) -> dict[str, float]:
    """Return the probability of each pair of sampled values in `flags`, keyed "a=1 and b=2"."""
    shares = {}
    for sample in _run_samples_for(user_flags, _version(kafka)):
        if user_flags.get(sample.name) is None:
            values, value = sample.values, flags.get(sample.name)
            shares[f"{sample.name}={value}"] = max(1, values.count(value)) / len(values)
    return {f"{a} and {b}": shares[a] * shares[b] for a, b in combinations(shares, 2)}


def _feature_levels(kafka: str) -> Sample:
    others = [[f"{KRAFT_VERSION}=1"], *earlier_feature_levels(kafka)]
    return Sample(
        "feature",
        (*[None] * len(others), *others),
        why="a cluster has a dynamic quorum, or was upgraded and has kept its feature levels",
        since=FIRST_DYNAMIC_QUORUM,
    )


def is_built_in(flags: Flags) -> bool:
    return not any(map(flags.get, ("compose", "bootstrap", "kubernetes")))


def _run_samples_for(flags: Flags, version: tuple[int, ...]) -> list[Sample]:
    samples = _supported(run_samples(flags.get("workload")), version)
    return [sample for sample in samples if is_built_in(flags) or not sample.built_in_only]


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
