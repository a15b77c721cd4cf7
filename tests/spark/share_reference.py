"""Histories of a share group, and the violations that plain Python finds in them."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import permutations
from random import Random
from typing import Any

from tests.spark.group_story import GROUP, GroupStory, Outage, at, log, ns
from tests.spark.ops import Op, Rec, poll
from tests.spark.story import Row, row

LOCK_S, SESSION_S, LIMIT = 2.0, 6.0, 3
REFUSED, DISCONNECTED = "INVALID_RECORD_STATE: refused", "_TRANSPORT: disconnected"


@dataclass(frozen=True)
class Delivery:
    """One record of one poll. It was fetched for `waited_s`, and acknowledged after `held_s`."""

    offset: int
    process: int
    at_s: float
    count: int = 1
    ack: str | None = "accept"
    result: str | None = "ok"
    waited_s: float = 0.125
    held_s: float = 0.25
    producer: int = 1

    @property
    def since_s(self) -> float:
        return self.at_s - self.waited_s

    @property
    def result_s(self) -> float:
        return self.at_s + self.held_s + 0.125

    def ops(self, op: int) -> Iterator[Op]:
        yield poll(self.process, op, Rec(self.producer, self.offset, self.offset))
        yield at(self.at_s, self.process, "share-fetch", ns(self.since_s), op=op)
        yield at(self.at_s, self.process, "acquired", self.count, op=op, offset=self.offset)
        if self.ack:
            ack_s = self.at_s + self.held_s
            yield at(ack_s, self.process, "acknowledge", self.ack, op=op, offset=self.offset)
        if self.result:
            yield at(self.result_s, self.process, "acknowledged", self.result, op=op)

    def violation(self, anomaly: str, kind: str, **detail: object) -> Row:
        return row(
            anomaly,
            kind,
            offset=self.offset,
            value=(1, self.offset),
            process=self.process,
            at_s=self.at_s,
            group=GROUP,
            delivery_count=str(self.count),
            **{name: str(fact) for name, fact in detail.items()},  # type: ignore[arg-type]
        )


def share_story(
    title: str, records: int, *deliveries: Delivery, waited: bool = True, **more: Any
) -> GroupStory:
    """Return a case whose run `waited` until the group stalled, or else gave up early."""
    drain = {
        "event": "behind",
        "time_ns": ns(9000),
        "committed": {"0": 0},
        "ends": {"0": records},
        "still_s": 40 if waited else 1,
        "bound_s": 38,
        "working": [200],
        "brokers_well": True,
    }
    joins = [
        line
        for n in range(LIMIT)
        for line in (
            {"event": e, "id": n, "move": "join", "time_ns": 0} for e in ("decided", "made")
        )
    ]
    delivered = [op for number, each in enumerate(deliveries) for op in each.ops(number)]
    return GroupStory(
        title=title,
        why="KIP-932",
        ops=[*more.pop("ops", log(records)), *delivered],
        group={"share": {"lock_s": LOCK_S, "delivery_limit": LIMIT, "session_s": SESSION_S}},
        members=[*joins, drain],
        **more,
    )


def never_delivered(offset: int, kind: str) -> Row:
    return row("share-undelivered", kind, offset=offset, value=(1, offset), group=GROUP)


def generated(seed: int) -> GroupStory:
    """Return a random history around one fault, expecting what the reference finds."""
    random = Random(seed)
    name = ("broker_kill", "broker_pause", None)[seed % 3]
    outage = Outage(name, 115, 120, deposes=random.random() < 0.7) if name else None
    records, deliveries = 120, []
    for offset in range(records - random.randrange(3)):
        at_s = 100 + offset / 3 // 0.125 * 0.125
        for attempt in range(random.choice((0, 1, 1, 2, 2, 3, 4))):
            at_s += random.choice((0.125, 0.5, 1, 3))
            ack = random.choice(("accept", "reject", "release", "release", None))
            result = random.choice(("ok", "ok", "ok", REFUSED, DISCONNECTED, None))
            deliveries.append(
                Delivery(
                    offset,
                    200 + attempt,
                    at_s,
                    attempt + random.choice((1, 1, 1, 0)),
                    ack,
                    ack and result,
                    random.choice((0.125, 0.125, 2.5)),
                    random.choice((0.25, 3)),
                )
            )
    waited = seed % 4 != 3
    finds = list(_Reference(deliveries, outage).violations(records, waited=waited))
    title = f"generated share group {seed}"
    return share_story(title, records, *deliveries, outage=outage, waited=waited, finds=finds)


class _Reference:
    def __init__(self, deliveries: Sequence[Delivery], outage: Outage | None) -> None:
        self.deliveries = deliveries
        self.fault = self.election = self.stale = None
        self.attempts = 0
        if outage:
            is_kill = outage.name == "broker_kill"
            self.fault, self.attempts = (outage.from_s, outage.to_s + 10), 1 if is_kill else LIMIT
            if outage.deposes:
                # A dead broker matters only until it is replaced.
                self.fault = (outage.from_s, outage.from_s + 6) if is_kill else self.fault
                self.election = (outage.from_s + 1, outage.from_s + 6)
                self.stale = None if is_kill else (outage.from_s + 1, outage.to_s + 10)

    def violations(self, records: int, *, waited: bool) -> Iterator[Row]:
        for offset in range(records):
            own = [each for each in self.deliveries if each.offset == offset]
            yield from self.redeliveries(own)
            yield from self.undelivered(offset, own, waited=waited)
            for each in own:
                if not 1 <= each.count <= LIMIT:
                    yield each.violation(
                        "share-delivery-count", "out-of-range", delivery_limit=LIMIT
                    )
            for first, second in permutations(own, 2):
                if first.at_s < second.at_s:
                    yield from self.double_lock(first, second)
                    yield from self.count(first, second)

    def redeliveries(self, own: Sequence[Delivery]) -> Iterator[Row]:
        finished = [d for d in own if d.result == "ok" and d.ack != "release"]
        if not finished:
            return
        first = min(finished, key=lambda d: (d.result_s, d.process))
        for each in own:
            if each.since_s > first.result_s:
                is_stale = _meets(self.stale, each.since_s, first.result_s)
                yield each.violation(
                    "share-redelivery",
                    "stale-leader" if is_stale else str(first.ack),
                    after_process=first.process,
                    confirmed_ns=ns(first.result_s),
                )

    def double_lock(self, first: Delivery, second: Delivery) -> Iterator[Row]:
        held_to_s = min(first.at_s + first.held_s, first.since_s + LOCK_S - 0.05)
        if first.ack is None or second.at_s >= held_to_s:
            return
        if second.waited_s > LOCK_S and second.count <= first.count:
            return
        span = min(first.since_s, second.since_s), second.at_s
        results = {first.result, second.result}
        if _meets(self.election, *span) or _meets(self.stale, *span):
            kind = "leader-change"
        elif results <= ({"ok"} if _meets(self.fault, *span) else {"ok", REFUSED}):
            kind = "locked"
        else:
            kind = "session-lost"
        yield second.violation(
            "share-double-lock", kind, after_process=first.process, after_ns=ns(first.at_s)
        )

    def count(self, first: Delivery, second: Delivery) -> Iterator[Row]:
        is_ordered = second.since_s > first.at_s
        if second.count > first.count or (second.count < first.count and not is_ordered):
            return
        span = min(first.since_s, second.since_s), second.at_s
        is_stored = (first.ack, first.result) == (
            "release",
            "ok",
        ) and first.result_s < second.since_s
        if is_stored and not _meets(self.stale, second.since_s, first.result_s):
            kind = "forgotten"
        elif _meets(self.fault, *span) or not {first.result, second.result} <= {"ok", REFUSED}:
            kind = "inexact"
        else:
            kind = "repeated"
        yield second.violation(
            "share-delivery-count", kind, after_process=first.process, after_count=first.count
        )

    def undelivered(self, offset: int, own: Sequence[Delivery], *, waited: bool) -> Iterator[Row]:
        count = max((each.count for each in own), default=0)
        if count >= LIMIT or any(each.ack in ("accept", "reject") for each in own):
            return
        reached = [each.at_s for each in self.deliveries if each.offset >= offset]
        last = max(own, key=lambda each: each.at_s, default=None)
        from_s, left = last.at_s if last else 0, LIMIT - count
        to_s = max(from_s, min(reached, default=0)) + (left + 1) * LOCK_S
        # The first attempt must be lost before a fetch can have passed the record.
        to_s = min(to_s, max(min(reached, default=0), from_s + LOCK_S + SESSION_S if last else 0))
        if reached and _meets(self.fault, from_s, to_s) and self.attempts >= left:
            kind = "attempts-lost" if own else "maybe-archived"
        elif not waited:
            kind = "unfinished"
        else:
            kind = "abandoned" if own else "skipped" if reached else "stuck"
        if last is None:
            yield never_delivered(offset, kind)
        else:
            found = last.violation("share-undelivered", kind)
            yield {**found, "detail": {**found["detail"], "delivery_count": str(count)}}


def _meets(window: tuple[float, float] | None, from_s: float, to_s: float) -> bool:
    return window is not None and window[0] <= to_s and from_s <= window[1]
