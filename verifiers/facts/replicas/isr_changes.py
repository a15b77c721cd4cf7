r"""Parses ISR changes from the leaders' server logs.

    0.10.2      Partition [t,0] on broker 1: Shrinking ISR for partition [t,0] from 1,2 to 1
    0.11, 1.0   Partition [t,0] on broker 1: Shrinking ISR from 1,2 to 1
    1.1 –       [Partition t-0 broker=1] Shrinking ISR from 1,2 to 1
    2.8         … to 1. Leader: (highWatermark: 7, endOffset: 9). Out of sync replicas:
                (brokerId: 2, endOffset: 7).
    4.3         … (brokerId: 2, endOffset: 7, lastCaughtUpTimeMs: 1795271362223).

The last form shows how long the leader waited: the line's timestamp minus lastCaughtUpTimeMs, both
on the leader's clock.

Since 2.8 a leader does not log "Expanding ISR". It logs only the result, so the ISR before an
expansion is taken from the partition's previous line, such as the one for becoming its leader:

    2.8 –       [Partition t-0 broker=1] ISR updated to 1,2 and version updated to 4
                [Broker id=1] Leader t-0 … starts at leader epoch 1 …, ISR [1], …

Source: kafka.cluster.Partition, maybeShrinkIsr and maybeExpandIsr.
"""

import re
from dataclasses import dataclass

from verifiers.run_folder.broker_logs import logged_ms, stated_utc_offset

_LINE = re.compile(
    r"Partition \[?(?P<topic>[\w.-]+)[,-](?P<partition>\d+)\]? .*?(?:Shrinking|Expanding) ISR "
    r"(?:for partition \S+ )?from (?P<before>[\d,]+) to (?P<isr>[\d,]+)"
)
_UPDATED = re.compile(
    r"Partition (?P<topic>[\w.-]+)-(?P<partition>\d+) .*?ISR updated to \[?(?P<isr>[\d,]+)"
)
_LEADING = re.compile(
    r"(?:Leader|become-leader state change for) (?P<topic>[\w.-]+)-(?P<partition>\d+) "
    r".*?ISR \[(?P<isr>[\d,]+)\]"
)
_OUT = re.compile(r"\(brokerId: (\d+), endOffset: -?\d+(?:, lastCaughtUpTimeMs: (-?\d+))?\)")


@dataclass(frozen=True, slots=True, kw_only=True)
class IsrChange:
    """One ISR change as its leader logged it. Times are Unix times on the leader's clock.

    `caught_up_ms` is when each removed replica last caught up. Old versions do not log it.
    """

    topic: str
    partition: int
    at_ms: int
    before: frozenset[int]
    after: frozenset[int]
    caught_up_ms: dict[int, int]

    @property
    def left(self) -> frozenset[int]:
        return self.before - self.after


def isr_changes_in(text: str) -> list[IsrChange]:
    """Return the ISR changes in a broker's log, in order.

    A leader logs a change when it proposes it, so one that the controller rejects appears again.
    """
    lines = text.splitlines()
    utc_offset_ms = stated_utc_offset(lines) or 0
    changes = []
    isr_by_partition: dict[tuple[str, int], frozenset[int]] = {}
    for line in lines:
        match = _LINE.search(line) or _UPDATED.search(line) or _LEADING.search(line)
        if match is None or (at_ms := logged_ms(line, utc_offset_ms)) is None:
            continue
        topic, partition = match["topic"], int(match["partition"])
        after = _ids(match["isr"])
        if match.re is _LINE:
            before = _ids(match["before"])
        else:
            before = isr_by_partition.get((topic, partition), after)
        isr_by_partition[topic, partition] = after
        if match.re is _LINE or (match.re is _UPDATED and after > before):
            caught_up_ms = {int(node): int(ms) for node, ms in _OUT.findall(line) if ms}
            changes.append(
                IsrChange(
                    topic=topic,
                    partition=partition,
                    at_ms=at_ms,
                    before=before,
                    after=after,
                    caught_up_ms=caught_up_ms,
                )
            )
    return changes


def _ids(text: str) -> frozenset[int]:
    return frozenset(int(number) for number in text.split(",") if number)
