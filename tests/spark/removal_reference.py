"""Random runs on compacted and expiring topics, and their anomalies according to plain Python.

Each run simulates a correct broker, and some then get defects. A violation is (anomaly, kind,
offset).
"""

from dataclasses import dataclass, replace
from itertools import pairwise
from random import Random

from harness.core.op import value_of
from tests.batches import marker
from tests.spark.ops import Rec, end, fail, final, info, ok, poll, txn
from tests.spark.removal_runs import (
    KEYS,
    RECORD_BYTES,
    at,
    compacted,
    expiring,
    from_offsets,
    isr_states,
    log_start,
    policy,
    read_from,
    replicas,
    stored,
)
from tests.spark.story import Story

_PLAIN, _TRANSACTIONAL = 1, 2
_KEPT_S = 4
_MARGIN_S = 0.05


@dataclass(frozen=True)
class Generated:
    story: Story
    violations: list
    is_correct: bool


@dataclass(frozen=True)
class Entry:
    """A record that was sent at second `offset`, or a marker if `record` is None."""

    offset: int
    record: tuple | None
    commits: bool
    outcome: str = "ok"
    is_written: bool = True
    stored_key: int | None = None

    @property
    def key(self):
        return KEYS.key_of(value_of(*self.record))

    @property
    def is_tombstone(self):
        return KEYS.is_tombstone(value_of(*self.record))

    @property
    def in_txn(self):
        return self.record[0] == _TRANSACTIONAL

    @property
    def known_offset(self):
        return self.offset if self.outcome == "ok" or self.in_txn else float("inf")

    def batch(self):
        if self.record is None:
            return marker(self.offset, producer=7, commit=self.commits)
        return stored(
            self.offset, self.record, producer=7 if self.in_txn else -1, key=self.stored_key
        )


def compacted_run(seed):
    random = Random(seed)
    entries, ops = _writes(random)
    log = [entry for entry in entries if entry.is_written]
    is_correct = random.random() < 0.4
    logs = [_cleaned(log, random.randint(0, len(log) - 1), random.random() < 0.5) for _ in range(3)]
    read = _visible(logs[0])
    polled_s = random.randint(len(entries) // 2, len(entries))
    so_far = [entry for entry in log if entry.offset < polled_s]
    while so_far and so_far[-1].record and so_far[-1].in_txn:
        so_far.pop()  # above the last stable offset
    polled = _visible(_cleaned(so_far, random.randint(0, polled_s), expires=False))
    if not is_correct:
        for broker in random.choices((1, 2), k=2):
            logs[broker] = _with_defect(logs[broker], random)
        if random.random() < 0.3:
            logs[2] = [entry for entry in log if not (entry.record and entry.is_tombstone)]
        polled = [entry for entry in polled if random.random() < 0.8]
    ops += [at(polled_s - 0.5, poll(9, 0, *map(_rec, polled))), final(*map(_rec, read))]
    story = Story(
        title=f"compacted {seed}",
        why="",
        ops=ops,
        ends=[end(high=len(entries))],
        topic=compacted(**{"delete.retention.ms": str(_KEPT_S * 1000)}),
        disks=replicas(*([entry.batch() for entry in each] for each in logs)),
    )
    sends = [entry for entry in entries if entry.record and entry.outcome != "fail"]
    violations = [
        *_table_violations(sends, logs),
        *_disk_violations(logs),
        *_skip_violations(sends, read, polled, polled_s - 0.5),
    ]
    return Generated(story, violations, is_correct)


def _rec(entry):
    return Rec(*entry.record, entry.offset)


def _writes(random):
    entries, ops = [], []
    # The last entry is a marker, so that no replica's log is shorter than the others.
    for number, producer in enumerate(
        [*random.choices((_PLAIN, _TRANSACTIONAL), k=20), _TRANSACTIONAL]
    ):
        outcome = random.choices(("ok", "info", "fail"), (8, 1, 2))[0]
        happens = outcome == "ok" or (outcome == "info" and random.random() < 0.5)
        in_txn = producer == _TRANSACTIONAL
        for _ in range(random.randint(1, 2) if in_txn else 1):
            offset = len(entries)
            record, within = (producer, offset), number if in_txn else None
            entries.append(Entry(offset, record, happens, outcome, is_written=in_txn or happens))
            sends = {
                "ok": ok(*record, offset, txn=within),
                "info": info(*record, offset if in_txn else None, txn=within),
                "fail": fail(*record, txn=within),
            }
            ops.append(at(offset, sends[outcome]))
        if in_txn:
            ops.append(at(len(entries), txn(outcome, producer, number)))
            entries.append(Entry(len(entries), None, happens))
    return entries, ops


def _cleaned(log, until, expires):
    """Return a log after the cleaner has passed over the offsets below `until`."""
    last = {e.key: e for e in log if e.record and e.commits and e.offset < until}

    def stays(entry):
        return last.get(entry.key) is entry and not (expires and entry.is_tombstone)

    return [e for e in log if e.record is None or e.offset >= until or stays(e)]


def _with_defect(log, random):
    place = random.choice((len(log) - 1, *random.choices(range(len(log)), k=5)))
    entry = log[place]
    changed = [replace(entry, commits=not entry.commits)]
    if entry.record:
        changed = [replace(entry, stored_key=99)]
    return [*log[:place], *random.choice(([], [], changed)), *log[place + 1 :]]


def _marker_of(entry, log):
    """Return whether the next marker commits; None if there is none."""
    return next((e.commits for e in log if e.record is None and e.offset > entry.offset), None)


def _visible(log):
    return [e for e in log if e.record and (not e.in_txn or _marker_of(e, log) is not False)]


def _spread(count):
    return "every-replica" if count == 3 else "some-replicas"


def _table_violations(sends, logs):
    tables = [{entry.key: entry for entry in _visible(log)} for log in logs]
    for key, last in {entry.key: entry for entry in sends if entry.outcome == "ok"}.items():
        later = [e for e in sends if e.key == key and e.known_offset > last.offset]
        may_be_absent = any(entry.is_tombstone for entry in (last, *later))
        wrong = 0
        for table in tables:
            found = table.get(key)
            is_current = found is not None and found.offset >= last.offset
            is_absent = found is None or found.is_tombstone
            wrong += not (is_current or (is_absent and may_be_absent))
        if wrong:
            anomaly = "deleted-key-returned" if last.is_tombstone else "lost-last-value"
            yield anomaly, _spread(wrong), last.offset


def _disk_violations(logs):
    markers, open_offsets, changed = {}, [], set()
    for log in logs:
        records = [entry for entry in log if entry.record]
        unended = [e.offset for e in records if e.in_txn and _marker_of(e, log) is None]
        open_offsets += unended[:1]
        for entry in records:
            commits = _marker_of(entry, log) if entry.in_txn else None
            markers.setdefault((entry.offset, entry.outcome), []).append(
                (commits, entry.stored_key)
            )
            if entry.stored_key is not None:
                changed.add((entry.offset, commits))
    for (offset, outcome), copies in markers.items():
        is_contested = outcome == "fail" or any(commits is False for commits, _ in copies)
        for copy in set(copies):
            if copy[0] is False if outcome == "ok" else copy[0] and is_contested:
                yield "wrong-transaction-marker", _spread(copies.count(copy)), offset
    if open_offsets:
        yield "stuck-last-stable-offset", _spread(len(open_offsets)), min(open_offsets)
    yield from (("altered-record", "changed", offset) for offset, _ in changed)


def _skip_violations(sends, read, polled, polled_s):
    def removable_s(entry):
        times = [e.offset for e in sends if e.key == entry.key and e.known_offset > entry.offset]
        times += [entry.offset + _KEPT_S - _MARGIN_S] * entry.is_tombstone
        return min(times, default=None)

    for before, after in pairwise(polled):
        skipped = [
            e for e in sends if e.outcome == "ok" and before.offset < e.offset < after.offset
        ]
        if any(removable_s(entry) is None and entry in read for entry in skipped):
            yield "int-poll-skip", None, after.offset
        for entry in skipped:
            if (removable_s(entry) or 0) > polled_s:
                yield "early-compaction", None, entry.offset


def expiring_run(seed):
    """Record n is sent at second n; the log start offset is sampled at every half second."""
    random = Random(seed)
    high, is_correct = 150, random.random() < 0.4
    kept_s, kept = random.choice((None, 20, 60)), random.choice((None, 30, 50))
    start, requested, lines, starts = 0, [], [], {}
    for second in range(high):
        if random.random() < 0.03:
            requested.append((second + 0.2, offset := random.randint(start, second + 1)))
            lines.append(log_start("delete-requested", offset, second + 0.1))
            lines.append(log_start("delete-confirmed", offset, second + 0.2))
            start = offset
        limits = (second - limit for limit in (kept_s, kept) if limit is not None)
        start = max([start, *(limit // 8 * 8 for limit in limits)])
        if not is_correct and random.random() < 0.02:
            start = max(0, min(second, start + random.randint(-10, 15)))
        starts[second + 0.5] = start
    lines += [log_start("leader", offset, at_s) for at_s, offset in starts.items()]
    reset, first = random.choice(("earliest", "earliest", "error")), random.randint(0, 20)
    resumed_s = random.randint(25, random.choice((50, high - 1))) + 0.5
    landed = starts[resumed_s] if reset == "earliest" else 0
    if not is_correct:
        landed = min(int(resumed_s), starts[resumed_s] + random.choice((0, 20)))
    landed = max(landed, first + 1)
    ops = [
        *(ok(1, n, n) for n in range(high)),
        at(first + 0.7, poll(9, 0, Rec(1, first, first))),
        at(resumed_s, poll(9, 1, Rec(1, landed, landed))),
        final(*(Rec(1, n, n) for n in range(start, high))),
    ]
    story = Story(
        title=f"expiring {seed}",
        why="",
        ops=ops,
        ends=read_from(start, high),
        topic=expiring(kept_s, -1 if kept is None else kept * RECORD_BYTES),
        disks=from_offsets(high, start, start, start),
        files={"log-starts.jsonl": lines, **policy(9, reset), **isr_states((0, (1, 2, 3)))},
    )

    def may_be_gone(offset, at_s):
        return (
            (kept_s is not None and at_s - offset >= kept_s - _MARGIN_S)
            or (kept is not None and int(at_s) - offset + 4 >= kept)
            or any(asked_s <= at_s and offset < below for asked_s, below in requested)
        )

    violations = [
        *_start_violations(starts, requested, may_be_gone),
        *_reset_violations(first + 1, landed, start, reset, lambda n: may_be_gone(n, resumed_s)),
    ]
    return Generated(story, violations, is_correct)


def _start_violations(starts, requested, may_be_gone):
    first_seen = {offset: at_s for at_s, offset in reversed(starts.items())}
    for offset, at_s in first_seen.items():
        if offset and not may_be_gone(offset - 1, at_s):
            yield "unjustified-deletion", "leader", offset - 1
    for below, confirmed_s in {below: at_s for at_s, below in reversed(requested)}.items():
        # A deposed leader may respond until 5 s after the story's fault.
        lower = [n for at_s, n in starts.items() if at_s > max(confirmed_s, 6) and n < below]
        yield from (("undeleted-record", "leader", offset) for offset in lower[:1])


def _reset_violations(position, landed, low, reset, may_be_gone):
    if landed == position:
        return
    if position >= low:
        yield "poll-skip", "assign", landed
    elif not may_be_gone(position):
        yield "wrong-offset-reset", "in-range", landed
    elif reset != "earliest":
        yield "wrong-offset-reset", "none", landed
    elif not may_be_gone(landed - 1):
        yield "wrong-offset-reset", "earliest", landed
