"""The rule `log-read-whole`."""

from collections.abc import Iterator, Mapping

from harness.core.app.model import FEED
from harness.journals.final_read import FinalReadRange
from verifiers.run_folder.folder import TopicPartition, partition_name
from verifiers.run_folder.retention import compacted_topics, expiring_topics, may_delete_records
from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, named, not_applicable, rule, rule_result


@rule("log-read-whole")
def log_read_whole(evidence: RunEvidence) -> RuleResult:
    """The final read covered every partition, and every acknowledged record is accounted for.

    The partitions are those in the cluster's final metadata, on a disk, or in run.json. For each,
    the final read must have one row per offset, less control records and aborted records. Every
    acknowledged record must be found, lost, deleted or compacted; none may be unseen.
    """
    if evidence.run.app and evidence.run.app.spec.input == FEED:
        return not_applicable("The inputs went to a feed, and not to a topic.")
    ends = {(end.topic, end.partition): end for end in evidence.run.ends}
    if not ends:
        return rule_result(
            ["There was no final read, so the final contents of the log are unknown."]
        )
    partitions = _partitions(evidence)
    unread = list(_unread(partitions, ends))
    reasons = [f"The final read did not reach the end: {named(unread)}."] if unread else []
    if evidence.counts.acked and not evidence.counts.final:
        reasons.append("The final read returned no records.")
    rows: dict[str, dict[str, int]] = {}
    for tp, end in sorted(ends.items()):
        if end.complete:
            rows[partition_name(tp)] = counted = _rows(evidence, tp, end)
            if counted["missing"] < 0 or not _has_uncounted_gaps(evidence, end.topic):
                reasons += _differing(tp, counted)
    fates = _fates(evidence)
    reasons += _unaccounted(evidence, fates)
    return rule_result(reasons, partitions=rows, acknowledged=fates)


def _partitions(evidence: RunEvidence) -> list[TopicPartition]:
    in_metadata = {
        (topic, number)
        for topic, ends in evidence.run.info.partitions_at_end.items()
        for number in ends
    }
    copied = {
        (name.rpartition("-")[0], int(name.rpartition("-")[2]))
        for logs in evidence.replicas.document.get("brokers", {}).values()
        for name in logs
    }
    every = evidence.planned_partitions | in_metadata | copied
    return sorted(tp for tp in every if evidence.run.info.is_loaded(tp[0]))


def _unread(
    partitions: list[TopicPartition], ends: Mapping[TopicPartition, FinalReadRange]
) -> Iterator[str]:
    for tp in partitions:
        end = ends.get(tp)
        if end is None:
            yield f"{partition_name(tp)} was not read at all"
        elif not end.complete:
            yield f"{partition_name(tp)} was read to {end.reached:,} of {end.high:,}"


def _rows(evidence: RunEvidence, tp: TopicPartition, end: FinalReadRange) -> dict[str, int]:
    """Compare the rows in a partition's final read with the number of records in its log."""
    final = evidence.counted.final.get(tp)
    gaps = [gap for (_, of), gap in evidence.counted.gaps.items() if of == tp]
    control, aborted = max(gaps, default=(0, 0))
    rows = 0 if final is None else final.rows
    if app := evidence.run.app:
        rows += app.skipped_by_reader(*tp)
    return {
        "start": end.low,
        "end": end.reached,
        "control": control,
        "aborted": aborted,
        "rows": rows,
        "missing": end.reached - end.low - control - aborted - rows,
    }


def _has_uncounted_gaps(evidence: RunEvidence, topic: str) -> bool:
    """Return whether the cleaner leaves gaps, or transactions may be missing from the copies."""
    run = evidence.run
    kinds = {each.kind for each in run.app.bad_inputs} if run.app else set()
    if kinds & {"marker", "aborted"} and not run.info.cluster.backend.sees_nodes:
        return True
    is_uncopied = run.info.cluster.is_shared and not evidence.replicas.document.get("brokers")
    if is_uncopied and evidence.history.files["txn"]:
        return True
    topics = [
        *compacted_topics(run),
        *(expiring_topics(run) if evidence.history.files["txn"] else ()),
    ]
    return any(each.name == topic for each in topics)


def _differing(tp: TopicPartition, counted: Mapping[str, int]) -> Iterator[str]:
    if missing := counted["missing"]:
        than = "fewer" if missing > 0 else "more"
        yield (
            f"The final read of {partition_name(tp)} has {counted['rows']:,} rows, "
            f"{abs(missing):,} {than} than the log has records. Either its history is incomplete "
            "or the log has gaps: see history/final and the brokers' logs."
        )


def _fates(evidence: RunEvidence) -> dict[str, int]:
    fates = evidence.counted.fates
    acked = evidence.counts.acked
    found, deleted = acked - fates.doubtful + fates.found, fates.deleted
    if compacted_topics(evidence.run) or expiring_topics(evidence.run):
        # In a long history, the digests also clear the records that were rightly removed.
        cleared = max(0, found - evidence.counts.final)
        found, deleted = found - cleared, deleted + cleared
    return {
        "acknowledged": acked,
        "found": found,
        "lost": fates.lost,
        "unseen": fates.unseen,
        "deleted": deleted,
        "unaccounted": acked - found - fates.lost - fates.unseen - deleted,
    }


def _unaccounted(evidence: RunEvidence, fates: Mapping[str, int]) -> Iterator[str]:
    if unseen := fates["unseen"]:
        yield (
            f"{unseen:,} acknowledged records are beyond the final read and no consumer read "
            "them, so they may be lost."
        )
    if others := fates["unaccounted"]:
        yield (
            f"{others:,} acknowledged records were polled but are outside the range of the final "
            "read, so they may be lost."
        )
    if fates["deleted"] and not _may_delete(evidence):
        yield (
            f"{fates['deleted']:,} acknowledged records are below the log start offset, although "
            "the run neither shortened retention nor deleted records. Find out what deleted them."
        )


def _may_delete(evidence: RunEvidence) -> bool:
    # A claim's script may call DeleteRecords, and its expectations check what must remain.
    run, app = evidence.run, evidence.run.app
    is_expired = app and all(e.low <= app.deleted_before(e.topic, e.partition) for e in run.ends)
    return evidence.is_claim or may_delete_records(run) or bool(is_expired)
