"""Builds the frames of a history, and finds out which of them are empty."""

import logging
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks import polling
from verifiers.facts.cycles.transactions import backward_edges, cycles
from verifiers.facts.history import consumption, order, records, transactions
from verifiers.facts.history.recorded import History
from verifiers.facts.scanning import block_digests, digests, offsets, presorted, removed_blocks
from verifiers.facts.scanning.screen import Screened
from verifiers.spark.arrow import frame_of, nothing_like
from verifiers.spark.plans import keep, known_size, union

_LOG = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, kw_only=True)
class SharedFrames:
    """The frames of a history, as `frames/history.py` declares them.

    Attributes:
        by_name: without the frames that are known to have no rows.
        kept: the persisted frames, which the caller must unpersist.
    """

    by_name: Mapping[str, DataFrame]
    kept: tuple[DataFrame, ...]


def build(
    history: History,
    *,
    digest_first: bool = False,
    screened: Screened | None = None,
    progress: Callable[[str], None] = _LOG.debug,
) -> SharedFrames:
    """Build the shared frames, with one job for the large shuffles.

    The persisted frames are small, and Spark knows their sizes when it plans the checkers.

    `digest_first` gives the same frames without shuffling every record, at the cost of extra jobs.
    It reads individual values only where digests differ (scanning/digests.py), and checks the order
    of records without sorting them (scanning/presorted.py). `screened` does the same for a short
    history. `progress` receives progress messages.
    """
    kept: list[DataFrame] = []

    def persist(frame: DataFrame) -> DataFrame:
        kept.append(keep(frame))
        return kept[-1]

    removals = history.removals
    scanned = block_digests.blocks(history) if digest_first else None
    if scanned is not None and removals.topics:
        scanned = persist(scanned)
        whole = offsets.log(history, scanned)
        log = persist(removed_blocks.with_partial_agreement(whole, scanned, history))
    else:
        log = persist(offsets.log(history, screened.blocks if screened else scanned))
    checked = (
        _narrow_by_digests(history, log, progress, persist)
        if digest_first
        else _narrow_by_screen(history, screened, persist)
    )
    values = checked.values
    turns = persist(
        removed_blocks.without_compacted_gaps(order.turns(history, checked.polls), removals)
    )
    by_name = {
        **history.recorded(),
        "known_offsets": log,
        "group_members": consumption.members(history.events),
        "processed_records": consumption.processing(history.events),
    }
    txn_frames: dict[str, DataFrame] = {}
    if history.transactional:
        txn_reads = persist(transactions.txn_reads(history))
        txn_sends = persist(transactions.parts(history, values))
        txn_frames = {
            "suspect_txn_sends": txn_sends,
            "missing_txn_sends": txn_sends.where(transactions.is_missing_part()),
            "txn_reads": txn_reads,
            "txn_cycles": backward_edges(txn_reads, history),
        }
    # If no other value is suspect, most checkers need not even be planned.
    odd_values = records.without_unplaced(values)
    counted = {
        "any_values": values,
        "suspect_records": odd_values,
        "missing_records": records.lost(values),
        "unverified": records.unverified(values),
        "poll_jumps": turns,
        "conflicting_offsets": offsets.suspects(odd_values, log),
        **{
            name: by_name[name]
            for name in ("group_members", "processed_records", "txns", "aborted_reads")
        },
        **txn_frames,
    }
    values, slots, empty = _with_slots(checked, log, _without_rows(counted), persist)

    def known(name: str, frame: DataFrame) -> DataFrame:
        # Spark optimises away a frame that is literally empty.
        return nothing_like(frame) if name in empty else frame

    suspects = {name: frame for name, frame in txn_frames.items() if name not in empty}
    if "txn_cycles" in suspects:
        suspects["txn_cycles"] = cycles(suspects["txn_reads"], history)
    all_values, values = known("any_values", values), known("suspect_records", values)
    if removals.topics:
        suspects |= _jumps_with_removals(history, known("poll_jumps", turns), values, log, persist)
    elif "poll_jumps" not in empty:
        jumps = polling.jumps(turns, values, history)
        suspects["poll_jumps"] = persist(polling.unexplained_jumps(jumps, log))
    # Markers, seeks and removed records explain nearly all jumps.
    if "poll_jumps" in suspects:
        empty |= _without_rows({"poll_jumps": suspects["poll_jumps"]})
    producing = persist(
        removals.with_hidden_losses(order.producing(history, all_values, checked.sends))
    )
    by_name |= {
        "suspect_records": values,
        "missing_records": records.lost(values),
        "reordered_sends": producing,
        "conflicting_offsets": slots,
        **suspects,
    }
    with_rows = {name: frame for name, frame in by_name.items() if name not in empty}
    return SharedFrames(by_name=with_rows, kept=tuple(kept))


def _with_slots(
    checked: "_SuspectRecords",
    log: DataFrame,
    empty: frozenset[str],
    persist: Callable[[DataFrame], DataFrame],
) -> tuple[DataFrame, DataFrame, frozenset[str]]:
    """Return `values` with the losses that reused offsets prove, `slots`, and the empty frames."""
    values = checked.values
    if "conflicting_offsets" in empty:
        return values, frame_of(values.sparkSession, [], offsets.SLOTS_SCHEMA), empty
    slots = offsets.slots(checked.history, values, log)
    if "unverified" in empty:
        return values, slots, empty
    slots = persist(slots)
    if no_slots := _without_rows({"conflicting_offsets": slots}):
        return values, slots, empty | no_slots
    values = persist(records.with_replaced(values, slots))
    return (
        values,
        slots,
        empty - {"missing_records"} | _without_rows({"missing_records": records.lost(values)}),
    )


def _without_rows(frames: Mapping[str, DataFrame]) -> frozenset[str]:
    """Return the names of the empty frames; runs at most one job."""
    sizes = {
        name: size for name, frame in frames.items() if (size := known_size(frame)) is not None
    }
    marks = [
        frames[name].select(F.lit(name).alias("frame")) for name in frames if name not in sizes
    ]
    if marks:
        sizes |= {
            row["frame"]: row["count"] for row in union(marks).groupBy("frame").count().collect()
        }
    _LOG.debug("suspects: %s", sizes)
    return frozenset(name for name in frames if not sizes.get(name))


def _jumps_with_removals(
    history: History,
    turns: DataFrame,
    values: DataFrame,
    log: DataFrame,
    persist: Callable[[DataFrame], DataFrame],
) -> dict[str, DataFrame]:
    """Return `turns`, and the `jumps` whose timing the features compaction and retention check."""
    jumps = persist(polling.may_be_reset(polling.jumps(turns, values, history), history))
    others = jumps.where(~F.col("may_be_reset")).drop("may_be_reset")
    skips = polling.unexplained_jumps(others, removed_blocks.required_log(log, history.removals))
    return {"jumps": jumps, "poll_jumps": persist(history.removals.with_hidden_losses(skips))}


@dataclass(frozen=True, slots=True, kw_only=True)
class _SuspectRecords:
    """The part of a history that has to be checked.

    Attributes:
        history: at least the records of suspect values, and of offsets that may hold several.
        values: persisted.
        polls: the polls that `turns` needs; None means all.
        sends: the sends that `producing` needs; None means all.
    """

    history: History
    values: DataFrame
    polls: DataFrame | None = None
    sends: DataFrame | None = None


def _narrow_by_screen(
    history: History, screened: Screened | None, persist: Callable[[DataFrame], DataFrame]
) -> _SuspectRecords:
    if screened is None:
        return _SuspectRecords(history=history, values=persist(records.values(history)))
    return _SuspectRecords(
        history=screened.history,
        values=persist(records.values(screened.history)),
        polls=screened.polls,
        sends=screened.sends,
    )


def _narrow_by_digests(
    history: History,
    log: DataFrame,
    progress: Callable[[str], None],
    persist: Callable[[DataFrame], DataFrame],
) -> _SuspectRecords:
    progress("Comparing digests and order of the acknowledged, polled and finally read records.")
    suspect_blocks = persist(digests.suspect_value_blocks(history))
    polls, sends = persist(presorted.polls(history)), persist(presorted.sends(history, []))
    # One of these jobs is planned while workers scan for the other.
    with ThreadPoolExecutor(1, "order") as executor:
        ordering = executor.submit(presorted.are_sorted, polls, sends)
        doubt = digests.count_suspects(log, suspect_blocks)
        polls_sorted, sends_sorted = ordering.result()
    if doubt.is_large:
        progress(f"Digests differ for {doubt.records:,} records: checking the entire history.")
        return _SuspectRecords(history=history, values=persist(records.values(history)))
    narrowed = history
    if doubt.records == 0:
        progress("All digests agree.")
        values = nothing_like(records.values(history))
    else:
        progress(f"Digests differ for {doubt.records:,} records: checking each of them.")
        suspect_history = digests.suspect_history(history, log, suspect_blocks)
        narrowed = replace(
            suspect_history,
            sends=persist(suspect_history.sends),
            polls=persist(suspect_history.polls),
            final=persist(suspect_history.final),
        )
        values = persist(records.values(narrowed))
        suspicious = values.select("value").toArrow()["value"].to_pylist()
        # The order check also needs the sends next to each suspect value.
        sends = persist(presorted.sends(history, suspicious))
    return _SuspectRecords(
        history=narrowed,
        values=values,
        polls=polls if polls_sorted else None,
        sends=sends if sends_sorted else None,
    )
