"""The rule `readers-read`."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from verifiers.run_folder.folder import TopicPartition, partition_name
from verifiers.run_folder.retention import compacted_topics, expiring_topics
from verifiers.verdict.adequacy.counts import ReadCount
from verifiers.verdict.adequacy.evidence import ClientEvidence, RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, named, not_applicable, rule, rule_result

NEAR_THE_END = 0.9
"""The share of a log that a consumer must have reached."""
_FEW = 100
"""A partition with fewer records counts only towards a consumer's total."""


@rule("readers-read")
def readers_read(evidence: RunEvidence) -> RuleResult:
    """Every consumer began at the start of its partitions, and came close to their ends.

    It must reach 90 % of all its partitions together, and of each that has at least 100 records.
    The members of a group count as one consumer. Records skipped on the way are left to checkers,
    as are those before the start of a group with `--group-reset latest`.
    """
    consumers = [
        client
        for client in evidence.clients.values()
        # A consumer that pauses is meant to fall behind.
        if client.role == "consumer" and not client.settings.get("pause_s")
    ]
    if evidence.is_claim:
        return not_applicable("The claim's script controls the consumers.")
    if not consumers:
        return not_applicable("The run has no consumers apart from the final read.")
    reasons: list[str] = []
    figures: dict[str, dict[str, float]] = {}
    for name, members, partitions in _readers(evidence, consumers):
        read = {tp: own for tp in partitions if (own := _combined_reads(evidence, members, tp))}
        if not _starts_at_the_end(evidence, evidence.clients[members[0]]):
            reasons += _late_starts(evidence, name, read)
        early = list(_early_ends(evidence, name, partitions, read, figures))
        if early and any(each.process in members for each in evidence.run.stuck_clients):
            early = [f"{name} was stuck, so its reads of the later records were not tested."]
        reasons += early
    return rule_result(reasons, share_read=figures)


def _starts_at_the_end(evidence: RunEvidence, client: ClientEvidence) -> bool:
    group = evidence.run.info.group
    return client.mode != "assign" and group is not None and group.reset == "latest"


def _readers(
    evidence: RunEvidence, consumers: Sequence[ClientEvidence]
) -> Iterator[tuple[str, Sequence[int], Sequence[TopicPartition]]]:
    """Yield each consumer's or group's name (a key in verdict.json), processes and partitions."""
    known = sorted(evidence.counted.final)
    groups: dict[tuple[str, str], list[ClientEvidence]] = {}
    for client in consumers:
        topic = str(client.settings.get("topic", ""))
        if client.mode == "assign":
            yield (
                f"Consumer {client.process}",
                [client.process],
                [tp for tp in known if tp[0] == topic and tp[1] in client.partitions],
            )
        else:
            config = client.settings.get("config")
            group = str(config.get("group.id", "")) if isinstance(config, dict) else ""
            groups.setdefault((group, topic), []).append(client)
    for (group, topic), members in groups.items():
        yield (
            f"The group {group}",
            [client.process for client in members],
            [tp for tp in known if not topic or tp[0] == topic],
        )


def _combined_reads(
    evidence: RunEvidence, processes: Sequence[int], tp: TopicPartition
) -> ReadCount | None:
    polls = evidence.counted.polls
    reads = [polls[process, tp] for process in processes if (process, tp) in polls]
    if not reads:
        return None
    return ReadCount(
        rows=sum(read.rows for read in reads),
        first=min(read.first for read in reads),
        last=max(read.last for read in reads),
    )


def _removing(evidence: RunEvidence) -> set[str]:
    """Return the topics in which the final read does not show where a consumer had to begin."""
    return {t.name for t in (*compacted_topics(evidence.run), *expiring_topics(evidence.run))}


def _late_starts(
    evidence: RunEvidence, name: str, read: dict[TopicPartition, ReadCount]
) -> Iterator[str]:
    final, removing = evidence.counted.final, _removing(evidence)
    late = [
        f"{partition_name(tp)} at {own.first:,} instead of {final[tp].first:,}"
        for tp, own in read.items()
        if own.first > final[tp].first and tp[0] not in removing
    ]
    if late:
        yield (
            f"{name} did not begin at the start of its partitions: {named(late)}. The earlier "
            "records were not checked; the beginning of its history may be missing."
        )


def _early_ends(
    evidence: RunEvidence,
    name: str,
    partitions: Sequence[TopicPartition],
    read: dict[TopicPartition, ReadCount],
    figures: dict[str, dict[str, float]],
) -> Iterator[str]:
    if not read:
        yield f"{name} received no records, so reads were not tested."
        return
    removing = _removing(evidence)
    final = {
        tp: replace(count, first=0) if tp[0] in removing else count
        for tp, count in evidence.counted.final.items()
    }
    passed = Counter({tp: max(0, own.last + 1 - final[tp].first) for tp, own in read.items()})
    length = {tp: final[tp].last + 1 - final[tp].first for tp in partitions}
    total = min(1.0, sum(passed.values()) / max(1, sum(length.values())))
    figures[name] = {"share": round(total, 3)}
    short = [
        f"{partition_name(tp)} to {final[tp].first + passed[tp]:,} of {final[tp].last + 1:,}"
        for tp in partitions
        if length[tp] >= _FEW and passed[tp] < NEAR_THE_END * length[tp]
    ]
    if short:
        yield (
            f"{name} did not come close to the end: it read {named(short)}. Let the run last "
            "longer after its faults, or send more slowly."
        )
    elif total < NEAR_THE_END:
        yield (
            f"{name} read only {total:.0%} of its partitions. Let the run last longer after its "
            "faults, or send more slowly."
        )
