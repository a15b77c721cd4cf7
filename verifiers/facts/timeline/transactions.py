"""The deadline of each open transaction, from its coordinator's log."""

from pathlib import Path
from typing import Any

from harness.journals.effective_config import effective_config_files, read_effective_config
from harness.journals.replicas import COPIED_LOGS
from verifiers.facts.replicas.coordinators import TransactionalId, read_transactional_ids
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.run_folder.folder import RunInput

_Row = dict[str, Any]
MARKERS_S = 30.0
"""The time allowed for a coordinator to write markers to available partitions."""
_CLEANUP_MS = 60_000
"""The longest default of `transaction.abort.timed.out.transaction.cleanup.interval.ms`."""


def read_transactions(run: RunInput, clock: BrokerClock) -> tuple[list[_Row], list[_Row]]:
    """Return the rows of the `coordinators` and `transactional_ids` frames.

    An Ongoing transaction may stay open for its transaction.timeout.ms, plus one cleanup interval,
    plus 30 s for the markers. One in a Prepare state has only the 30 s. Both count from the last
    heal if that is later. There are no rows if the coordinators' logs were not copied.
    """
    copied = COPIED_LOGS.read(run.path)
    read = None if copied is None else read_transactional_ids(run.path / "cluster", copied)
    if read is None:
        return [], []
    asked_ns, entries = read
    topics = run.info.topic_names
    healed_ns = max((fault.end_ns for fault in run.journal if fault.is_healed), default=0)
    wait_ms = _cleanup_ms(run.path)
    coordinators = [{"topic": topic, "asked_ns": asked_ns} for topic in topics]
    rows = [
        {
            "topic": topic,
            "producer_id": txn.producer_id,
            "producer_epoch": txn.producer_epoch,
            "transactional_id": txn.name,
            "state": txn.state,
            "partitions": sorted(number for name, number in txn.partitions if name == topic),
            "due_ns": _due_ns(txn, clock, healed_ns, wait_ms),
        }
        for txn in entries
        for topic in topics
    ]
    return coordinators, rows


def _due_ns(txn: TransactionalId, clock: BrokerClock, healed_ns: int, wait_ms: int) -> int | None:
    """Return a transaction's deadline on the harness's clock; None if none is open."""
    if txn.state == "Ongoing":
        # The coordinator compares this with its healed clock, even if a shifted one wrote it.
        over_ns = clock.of_nodes(()).latest_ns(txn.begun_ms + txn.timeout_ms)
        more_ns = round(wait_ms * 1e6 + MARKERS_S * 1e9)
    elif txn.state.startswith("Prepare"):
        over_ns = clock.latest_ns(txn.updated_ms)
        more_ns = round(MARKERS_S * 1e9)
    else:
        return None
    return None if over_ns is None else max(over_ns, healed_ns) + more_ns


def _cleanup_ms(run: Path) -> int:
    """Return the brokers' longest cleanup interval for timed-out transactions."""
    name = "transaction.abort.timed.out.transaction.cleanup.interval.ms"
    entries = [read_effective_config(file).get(name) for file in effective_config_files(run)]
    return max((int(value) for value in entries if value is not None), default=_CLEANUP_MS)
