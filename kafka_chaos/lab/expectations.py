"""Tests of a recorded run, for a claim's `Expectation`.

Finding an anomaly is conclusive. Not finding one is UNKNOWN if anything could not be checked.

The `*_hand` functions concern a group member's pending records: those that it had polled but not
processed, or processed but not committed, when it was killed. `note_hand` records them.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

from harness.journals.claim import Outcome
from kafka_chaos.lab.finding import Finding, Test, confirmed, expectation, refuted, unknown
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.recorded import RecordedRun, Row

_GROUP_ANOMALIES = {"skipped": "consume-skip", "reprocessed": "consume-repeat"}

Offsets = frozenset[tuple[int, int]]
"""Records of a topic, as (partition, offset) pairs."""


def _unknown_if_unchecked(run: RecordedRun, *anomalies: str) -> Finding | None:
    if without_checker := [name for name in anomalies if run.did_not_look_for(name)]:
        return unknown(f"No checker ran for {', '.join(without_checker)}.")
    if run.unchecked:
        return unknown(f"Not everything could be checked: {'; '.join(run.unchecked)}.")
    return None


@expectation
def loses(run: RecordedRun, *batches: str) -> Finding:
    """Expect that exactly the acknowledged records of these batches are lost."""
    return _losses(run, batches, exactly=True)


@expectation
def loses_some(run: RecordedRun, *batches: str) -> Finding:
    """Expect that acknowledged records of these batches are lost, and none of any others."""
    return _losses(run, batches, exactly=False)


def _losses(run: RecordedRun, batches: Collection[str], *, exactly: bool) -> Finding:
    expected_lost = _acked(run, batches)
    others = run.lost - expected_lost
    lost = len(run.lost & expected_lost)
    message = (
        f"{lost:,} of the {len(expected_lost):,} acknowledged records "
        f"of {_names(batches)} were lost"
    )
    if others:
        return refuted(f"{message}, and {len(others):,} others.")
    if lost and (not exactly or lost == len(expected_lost)):
        return confirmed(f"{message}, and no others{_truncation_cause(run)}.")
    return _unknown_if_unchecked(run) or refuted(f"{message}.")


@expectation
def keeps_all(run: RecordedRun, *, at_least: int = 1) -> Finding:
    """Expect that at least `at_least` records were acknowledged, and that none is lost."""
    acked = sum(len(batch.acked) for batch in run.batches.values())
    if run.lost:
        return refuted(
            f"{len(run.lost):,} of {acked:,} acknowledged records were lost"
            f"{_truncation_cause(run)}."
        )
    if inconclusive := _unknown_if_unchecked(run):
        return inconclusive
    if acked < at_least:
        return unknown(f"Only {acked:,} of the required {at_least:,} records were acknowledged.")
    return confirmed(f"All {acked:,} acknowledged records are in the log.")


@expectation
def finds(run: RecordedRun, anomaly: str) -> Finding:
    """Expect that the verifier finds an anomaly."""
    occurrences = run.anomalies(anomaly)
    if occurrences:
        return confirmed(f"{anomaly}: {len(occurrences):,}, the first {_position(occurrences[0])}.")
    return _unknown_if_unchecked(run, anomaly) or refuted(f"There was no {anomaly}.")


@expectation
def finds_no(run: RecordedRun, *anomalies: str) -> Finding:
    """Expect that the verifier finds none of these anomalies."""
    occurrences = {name: rows for name in anomalies if (rows := run.anomalies(name))}
    if occurrences:
        listed = "; ".join(
            f"{name}: {len(rows):,}, the first {_position(rows[0])}"
            for name, rows in occurrences.items()
        )
        return refuted(f"{listed}.")
    return _unknown_if_unchecked(run, *anomalies) or confirmed(
        f"There was no {' and no '.join(anomalies)}."
    )


@expectation
def repeats(run: RecordedRun, *batches: str) -> Finding:
    """Expect duplicates in the log from each of these batches, and from no other."""
    duplicates = _duplicated_values(run)
    duplicated = {name: len(duplicates & _values(run, [name])) for name in batches}
    others = len(duplicates) - sum(duplicated.values())
    counts = ", ".join(f"{count:,} records of {name!r}" for name, count in duplicated.items())
    if others:
        return refuted(f"{counts} are duplicated, and {others:,} others.")
    if all(duplicated.values()):
        return confirmed(f"{counts} are duplicated.")
    return _unknown_if_unchecked(run, "duplicate") or refuted(f"{counts} are duplicated.")


@expectation
def repeats_only(run: RecordedRun, *batches: str, never: Collection[str]) -> Finding:
    """Expect duplicates from `batches` and none from `never`; UNKNOWN if there are none at all."""
    duplicates = _duplicated_values(run)
    duplicated, protected = duplicates & _values(run, batches), _values(run, never)
    if unexpected := duplicates & protected:
        return refuted(
            f"{len(unexpected):,} of the {len(protected):,} records of {_names(never)} "
            "are duplicated."
        )
    if inconclusive := _unknown_if_unchecked(run, "duplicate"):
        return inconclusive
    if not duplicated:
        return unknown(f"The faults did not duplicate any record of {_names(batches)} either.")
    if not protected:
        return unknown(f"No record of {_names(never)} was sent.")
    return confirmed(
        f"{len(duplicated):,} records of {_names(batches)} are duplicated, and none of the "
        f"{len(protected):,} of {_names(never)}."
    )


@expectation
def reorders(run: RecordedRun, *batches: str) -> Finding:
    """Expect that records of these batches overtook earlier sends of the same producer."""
    rows = _reordered(run, batches)
    if rows:
        return confirmed(_describe_reordering(rows, batches))
    return _unknown_if_unchecked(run, "nonmonotonic-send") or refuted(
        f"No record of {_names(batches)} overtook an earlier one."
    )


@expectation
def keeps_order(run: RecordedRun, *batches: str) -> Finding:
    """Expect that no record of these batches overtook an earlier send of the same producer.

    Some batches may be missing, because a script may send them only to some versions.
    """
    rows, sent = _reordered(run, batches), _values(run, batches)
    if rows:
        return refuted(_describe_reordering(rows, batches))
    if inconclusive := _unknown_if_unchecked(run, "nonmonotonic-send"):
        return inconclusive
    if not sent:
        return unknown(f"No record of {_names(batches)} was sent.")
    return confirmed(f"All {len(sent):,} records of {_names(batches)} are in order.")


@expectation
def refuses(run: RecordedRun, batch: str, *errors: str) -> Finding:
    """Expect that no record of a batch was acknowledged, and that none is in the log.

    If `errors` are named, the producer must not have received any other error.
    """
    sent = run.batches.get(batch)
    if sent is None:
        return unknown(f"The batch {batch!r} was not sent.")
    in_log = len(sent.values & run.final)
    message = (
        f"Of the {len(sent.values):,} records of {batch!r}, {len(sent.acked):,} were acknowledged "
        f"and {in_log:,} are in the log ({_errors(sent.errors)})."
    )
    if sent.acked or in_log or (errors and set(sent.errors) - set(errors)):
        return refuted(message)
    return _unknown_if_unchecked(run) or confirmed(message)


@expectation
def appends_in_doubt(run: RecordedRun, batch: str, error: str) -> Finding:
    """Expect that every record of a batch got this error, has outcome INFO, and is in the log."""
    sent = run.batches.get(batch)
    if sent is None:
        return unknown(f"The batch {batch!r} was not sent.")
    in_log = len(sent.values & run.final)
    message = (
        f"Of the {len(sent.values):,} records of {batch!r}, {len(sent.unknown):,} have an unknown "
        f"outcome ({_errors(sent.errors)}) and {in_log:,} are in the log."
    )
    if sent.unknown != sent.values or set(sent.errors) != {error}:
        return refuted(message)
    if in_log == len(sent.values):
        return confirmed(message)
    return _unknown_if_unchecked(run) or refuted(message)


@expectation
def follows(run: RecordedRun, first: str, second: str) -> Finding:
    """Expect that the batch `second` directly follows the batch `first` in the log."""
    before, after = (_offsets(run, name) for name in (first, second))
    if not before or not after:
        return unknown(f"The offsets of {_names((first, second))} are not known.")
    message = f"{second!r} begins at offset {min(after):,}, {first!r} ends at {max(before):,}."
    return confirmed(message) if min(after) == max(before) + 1 else refuted(message)


@expectation
def sees(run: RecordedRun, fact: str, holds: Callable[[Any], bool], words: str) -> Finding:
    """Expect that `holds` accepts every sample observed as `fact`. `words` describes the test."""
    samples = run.facts(fact)
    if not samples:
        return unknown(f"{fact} was not observed.")
    failing = [sample for sample in samples if not holds(sample)]
    shown = ", ".join(str(sample) for sample in samples[:24])
    if failing:
        return refuted(f"{words}: {len(samples) - len(failing)} of {len(samples)} ({shown}).")
    return confirmed(f"{words}: {len(samples)} of {len(samples)} ({shown}).")


@expectation
def all_of(run: RecordedRun, *tests: Test) -> Finding:
    """Expect that all tests pass. REFUTED takes precedence over UNKNOWN."""
    findings = [expected(run) for expected in tests]
    words = " ".join(finding.words for finding in findings)
    for outcome in (Outcome.REFUTED, Outcome.UNKNOWN):
        if any(finding.outcome is outcome for finding in findings):
            return Finding(outcome=outcome, words=words)
    return confirmed(words)


def note_hand(lab: Lab, group: str, places: Offsets) -> None:
    """Record a group's pending records, as [partition, start, end) ranges. Calls accumulate."""
    ranges: list[list[int]] = []
    for partition, offset in sorted(places):
        if ranges and ranges[-1][0] == partition and ranges[-1][2] == offset:
            ranges[-1][2] += 1
        else:
            ranges.append([partition, offset, offset + 1])
    lab.observe(f"in hand: {group}", ranges)


@expectation
def skips_hand(run: RecordedRun, group: str) -> Finding:
    """Expect that a group skips exactly the pending records, and reprocesses none."""
    return _compare_pending(run, group, expected_effect="skipped", exactly=True)


@expectation
def repeats_hand(run: RecordedRun, group: str) -> Finding:
    """Expect that a group reprocesses exactly the pending records, and skips none."""
    return _compare_pending(run, group, expected_effect="reprocessed", exactly=True)


@expectation
def repeats_at_most_hand(run: RecordedRun, group: str) -> Finding:
    """Expect that a group reprocesses only pending records, and skips none."""
    return _compare_pending(run, group, expected_effect="reprocessed", exactly=False)


@expectation
def repeats_nothing_committed(run: RecordedRun, group: str) -> Finding:
    """Expect that a group skips no record, and reprocesses no committed one."""
    pending = _pending_records(run, group)
    if not pending:
        return unknown(f"Group {group} had no pending records.")
    skipped, repeated = (_consumed(run, group, name) for name in _GROUP_ANOMALIES.values())
    committed_repeats = _consumed(run, group, "consume-repeat", kind="committed")
    message = (
        f"Group {group}: {len(repeated):,} records were reprocessed, including "
        f"{len(repeated & pending):,} of the {len(pending):,} pending ones and "
        f"{len(committed_repeats):,} below an acknowledged commit; {len(skipped):,} were skipped."
    )
    if committed_repeats or skipped:
        return refuted(message)
    return _unknown_if_unchecked(run, *_GROUP_ANOMALIES.values()) or confirmed(message)


def _compare_pending(
    run: RecordedRun, group: str, *, expected_effect: str, exactly: bool
) -> Finding:
    pending = _pending_records(run, group)
    if pending is None or (exactly and not pending):
        return unknown(f"Group {group} had no pending records.")
    by_effect = {end: _consumed(run, group, anomaly) for end, anomaly in _GROUP_ANOMALIES.items()}
    affected = by_effect.pop(expected_effect)
    ((other_effect, others),) = by_effect.items()
    message = (
        f"Group {group}: {len(affected & pending):,} of the {len(pending):,} pending records and "
        f"{len(affected - pending):,} others were {expected_effect}; "
        f"{len(others):,} were {other_effect}."
    )
    if affected - pending or others:
        return refuted(message)
    is_complete = affected == pending or not exactly
    inconclusive = _unknown_if_unchecked(run, *_GROUP_ANOMALIES.values())
    return inconclusive or (confirmed(message) if is_complete else refuted(message))


def _acked(run: RecordedRun, batches: Collection[str]) -> frozenset[int]:
    return frozenset().union(*(run.batches[name].acked for name in batches if name in run.batches))


def _values(run: RecordedRun, batches: Collection[str]) -> frozenset[int]:
    return frozenset().union(*(run.batches[name].values for name in batches if name in run.batches))


def _duplicated_values(run: RecordedRun) -> frozenset[int]:
    rows = run.anomalies("duplicate")
    return frozenset(int(row["value"]) for row in rows if row["kind"] == "log")


def _reordered(run: RecordedRun, batches: Collection[str]) -> list[Row]:
    values = _values(run, batches)
    return [row for row in run.anomalies("nonmonotonic-send") if row["value"] in values]


def _describe_reordering(rows: Sequence[Row], batches: Collection[str]) -> str:
    return (
        f"{len(rows):,} records of {_names(batches)} overtook earlier ones, "
        f"the first {_position(rows[0])}."
    )


def _offsets(run: RecordedRun, batch: str) -> list[int]:
    recorded = run.batches.get(batch)
    return (
        [offset for offset in recorded.offsets.values() if offset is not None] if recorded else []
    )


def _errors(errors: Mapping[str, int]) -> str:
    counted = ", ".join(f"{name} {count:,} times" for name, count in sorted(errors.items()))
    return counted or "no error"


def _names(batches: Collection[str]) -> str:
    return " and ".join(repr(name) for name in batches)


def _position(row: Any) -> str:  # noqa: ANN401 (a row)
    return f"at {row['topic']}-{row['partition']} offset {row['offset']}"


def _truncation_cause(run: RecordedRun) -> str:
    """Return a suffix that names what truncated the lost records; empty if unknown."""
    rows = run.anomalies("lost-write")
    causes = sorted({str(row["detail"]["cut_by"]) for row in rows if row["detail"].get("cut_by")})
    return f" (truncated by {', '.join(causes)})" if causes else ""


def _pending_records(run: RecordedRun, group: str) -> Offsets | None:
    samples = run.facts(f"in hand: {group}")
    if not samples:
        return None
    return frozenset(
        (partition, offset)
        for ranges in samples
        for partition, first, end in ranges
        for offset in range(first, end)
    )


def _consumed(run: RecordedRun, group: str, anomaly: str, *, kind: str | None = None) -> Offsets:
    suffix = f"-{group}"
    return frozenset(
        (row["partition"], row["offset"])
        for row in run.anomalies(anomaly)
        if str(row["detail"].get("group", "")).endswith(suffix) and kind in (None, row["kind"])
    )
