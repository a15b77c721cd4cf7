"""The invariants of KRaft's elections and commits (KIP-595, and KIP-996 for pre-votes)."""

from collections.abc import Iterable, Sequence

from verifiers.facts.invariants.electorate import Electorate
from verifiers.facts.invariants.evidence import Logged, Vote
from verifiers.facts.invariants.findings import Findings, Invariant, Step, Violation, reading_step
from verifiers.facts.invariants.partition import PartitionHistory


def check_leaders(
    log: PartitionHistory, starts: Iterable[tuple[int, Logged]], findings: Findings
) -> None:
    """Check that each epoch begins at or above every high watermark of a log without that epoch."""
    highest = {
        reading.epoch: reading
        for reading in sorted(
            (each for own in log.readings.values() for each in own), key=lambda each: each.watermark
        )
    }
    for epoch, start in starts:
        if earlier := [reading for known, reading in highest.items() if 0 <= known < epoch]:
            findings.checked[Invariant.QUORUM] += 1
            commit = max(earlier, key=lambda reading: reading.watermark)
            if commit.watermark > start.offset:
                text = f"leads epoch {epoch}, from offset {start.offset:,}"
                findings.add(
                    _violation(
                        "stale-leader", log, start, epoch, reading_step(commit), start.step(text)
                    )
                )


def check_commits(log: PartitionHistory, electorate: Electorate, findings: Findings) -> None:
    """Check that a majority of the voters can have had each record when it counted as committed."""
    nodes = sorted(electorate.nodes)
    for commit in (each for node in nodes for each in log.readings.get(node, ())):
        later = filter(None, (next(log.since(node, commit.reached_ns), None) for node in nodes))
        sets = electorate.committing(commit.watermark, commit.reached_ns)
        lacking = [
            each
            for each in later
            if each.end < commit.watermark
            and any(each.broker in voters for voters in sets)
            and not electorate.may_have_forgotten(each.broker, commit.first_ns, each.last_ns)
        ]
        findings.checked[Invariant.QUORUM] += len(sets[0]) > 1
        if all(2 * sum(r.broker in voters for r in lacking) >= len(voters) > 1 for voters in sets):
            event = Logged(
                broker=commit.broker,
                after_ns=commit.first_ns,
                by_ns=commit.reached_ns,
                offset=commit.watermark,
            )
            steps = (reading_step(each, each.last_ns) for each in lacking)
            findings.add(_violation("minority-commit", log, event, commit.epoch, *steps))


def check_votes(
    log: PartitionHistory, votes: Sequence[Vote], cuts: Sequence[Logged], findings: Findings
) -> None:
    """Check each granted vote against the voter's other votes, and against its own log."""
    first_votes: dict[tuple[int, int], Vote] = {}
    for vote in votes:
        findings.checked[Invariant.QUORUM] += 1
        first = (
            vote if vote.is_pre_vote else first_votes.setdefault((vote.broker, vote.epoch), vote)
        )
        if first.candidate != vote.candidate:
            findings.add(
                _violation("second-vote", log, vote, vote.epoch, *map(_step, (first, vote)))
            )
        own = log.before(vote.broker, vote.after_ns)
        if own is None or own.last_ns < vote.started_ns:
            continue
        # A truncation is logged before it takes effect.
        is_cut = any(
            cut.broker == vote.broker and cut.after_ns <= vote.by_ns and cut.by_ns >= own.first_ns
            for cut in cuts
        )
        if not is_cut and (vote.last_epoch, vote.offset) < (own.epoch, own.end):
            findings.add(_violation("stale-vote", log, vote, vote.epoch, _step(vote)))


def _step(vote: Vote) -> Step:
    return vote.step(
        f"grants its {'pre-vote' if vote.is_pre_vote else 'vote'} in epoch {vote.epoch} to node "
        f"{vote.candidate}, whose log ends at {vote.offset:,} in epoch {vote.last_epoch}"
    )


def _violation(
    kind: str, log: PartitionHistory, event: Logged, epoch: int, *steps: Step
) -> Violation:
    return Violation(
        invariant=Invariant.QUORUM,
        kind=kind,
        tp=log.tp,
        broker=event.broker,
        epoch=epoch,
        time_ns=event.by_ns,
        offset=event.offset,
        steps=(*log.snapshot(event.by_ns), *steps),
    )
