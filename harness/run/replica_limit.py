"""How much of the brokers' logs a run may copy, and whether its load will fit."""

import shutil
from pathlib import Path

from harness.app_records.check import sample_records
from harness.core.scenario import Scenario
from harness.core.workload_hooks import workload_hooks
from harness.journals.topic_cleanup import TopicCleanup

_MIB = 1024**2
_RECORD_OVERHEAD_BYTES = 12
"""The framing of a record in a batch of the usual size."""


def replica_limit_bytes(given_mib: int | None, folder: Path) -> int:
    """By default a third of the free disk, which also holds the original logs and the history."""
    return shutil.disk_usage(folder).free // 3 if given_mib is None else given_mib * _MIB


def expected_replica_bytes(scenario: Scenario) -> int:
    """Estimate the uncompressed logs; 0 if the rate is unlimited, or Kafka may remove records."""
    load = workload_hooks(scenario.workload)
    topics = scenario.workload.topics(scenario.contract)
    cleanups = (TopicCleanup.of(dict(topic.config)) for topic in topics)
    if any(each.compacts or each.has_retention for each in cleanups):
        return 0
    records = (load.rate_per_s or 0) * scenario.duration_s
    copies = records * scenario.contract.replication_factor
    size = load.record_size_bytes
    if load.app_setup_plan:
        # An output is taken to be as large as its input.
        samples = sample_records(load.app_setup_plan.formats).values()
        size = 2 * max((len(each.value) + len(each.key or b"") for each in samples), default=size)
    return round(copies * (size + _RECORD_OVERHEAD_BYTES))


def limit_warning(expected_bytes: int, limit_bytes: int) -> str | None:
    if expected_bytes <= limit_bytes:
        return None
    return (
        f"Warning: at this rate and duration the replicas will take about "
        f"{expected_bytes / _MIB:,.0f} MiB. Above {limit_bytes / _MIB:,.0f} MiB they are not "
        "copied, and the run cannot be VALID. Lower --rate or --duration, free some disk space, or "
        "raise --replica-limit-mib."
    )
