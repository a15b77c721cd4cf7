"""Histories of partition ownership, and the violations that plain Python finds in them."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import permutations
from random import Random
from typing import Any

from tests.spark.group_story import GROUP, GroupStory, Outage, at, log, ns
from tests.spark.ops import Op, Rec, poll
from tests.spark.story import Row, row

SESSION_S = 6.0
_CAUGHT_UP = {"event": "caught-up", "time_ns": 0, "committed": {"0": 3}, "ends": {"0": 3}}


@dataclass(frozen=True)
class Tenure:
    """A member's only assignment. Its commits are requested at `commits_s`, and take 1/16 s."""

    process: int
    from_s: float
    to_s: float
    ended_by: str = "revoked"
    commits_s: Sequence[float] = ()
    polls_s: Sequence[float] = ()

    def ops(self) -> Iterator[Op]:
        yield at(0, self.process, "subscribe", f"after-processing {GROUP}")
        yield at(self.from_s, self.process, "rebalance", "assigned")
        if self.ended_by == "exit":
            yield at(self.to_s, self.process, "leave")
        else:
            yield at(self.to_s, self.process, "rebalance", self.ended_by)
        for asked_s in self.commits_s:
            yield at(asked_s + 1 / 16, self.process, "committed", ns(asked_s), offset=0)
        for number, at_s in enumerate(self.polls_s):
            (polled,) = poll(self.process, number, Rec(1, number, number)).rows
            yield Op("poll", ({**polled, "time_ns": ns(at_s)},))


@dataclass(frozen=True)
class Restart:
    """The new process is listed after `absent_s`, and the group has settled 2 s later."""

    old: int
    new: int
    at_s: float
    absent_s: float = 1.0
    was_stable: bool = True

    @property
    def settled_s(self) -> float:
        return self.at_s + self.absent_s + 2

    def lines(self) -> list[dict[str, Any]]:
        begin = {"id": self.old, "time_ns": ns(self.at_s)}
        listed = {"observed": True, "details": {"in_group_after_s": self.absent_s}}
        return [
            {
                **begin,
                "event": "decided",
                "move": "restart",
                "process": self.old,
                "successor": self.new,
            },
            {**begin, "event": "made", "stable": self.was_stable},
            {**begin, "event": "seen", "evidence": listed},
            {**begin, "event": "settled", "time_ns": ns(self.settled_s)},
        ]


def ownership_story(
    title: str, *tenures: Tenure, restarts: Sequence[Restart] = (), **more: Any
) -> GroupStory:
    membership = {"session_s": SESSION_S, "heartbeat_s": 1.0, **more.pop("membership", {})}
    return GroupStory(
        title=title,
        why="KIP-345, KIP-429, KIP-848",
        ops=[*log(3), *(op for each in tenures for op in each.ops()), *more.pop("ops", ())],
        group={"membership": membership, **more.pop("group", {})},
        members=[*(line for restart in restarts for line in restart.lines()), _CAUGHT_UP],
        **more,
    )


def violation(anomaly: str, kind: str | None, process: int, at_s: float, **more: Any) -> Row:
    place = {name: more.pop(name) for name in ("offset", "value") if name in more}
    detail = {name: str(fact) for name, fact in more.items()}
    return row(anomaly, kind, process=process, at_s=at_s, group=GROUP, **place, **detail)


def generated(seed: int) -> GroupStory:
    """Return a random history around one fault, expecting what the reference finds."""
    random = Random(seed)
    name = ("broker_kill", "broker_pause", None)[seed % 3]
    outage = Outage(name, 150, 200) if name else None
    tenures: list[Tenure] = []
    restarts = []
    now_s = 100.0
    for process in range(200, 260):
        # No two members act at the same instant.
        from_s = now_s + process / 4096 * 8
        length_s = random.choice((2, 4, 9, 15))
        times_s = [from_s + step / 2 for step in range(-1, 2 * length_s + 3)]
        ended_by = random.choice(("revoked", "revoked", "lost", "exit"))
        commits_s, polls_s = (sorted(t + 1 / 4 for t in random.sample(times_s, 3)) for _ in "ab")
        tenures.append(Tenure(process, from_s, from_s + length_s, ended_by, commits_s, polls_s))
        if random.random() < 0.3:
            absent_s, was_stable = random.choice((1, 1, 5)), random.random() < 0.8
            restarts.append(Restart(process, process + 1, now_s + length_s, absent_s, was_stable))
        now_s += max(1, length_s + random.choice((-8, -3, -1, 1, 4)))
    finds = [
        *_double_owners(tenures, outage),
        *_fenced_commits(tenures),
        *_revoked_deliveries(tenures),
        *(found for restart in restarts for found in _reassignments(restart, tenures, outage)),
    ]
    title = f"generated ownership {seed}"
    return ownership_story(title, *tenures, restarts=restarts, outage=outage, finds=finds)


def _double_owners(tenures: Sequence[Tenure], outage: Outage | None) -> Iterator[Row]:
    for first, second in permutations(tenures, 2):
        now_s = second.from_s
        if not first.from_s < now_s < first.to_s:
            continue
        is_faulty = outage is not None and outage.from_s <= now_s <= outage.to_s + 2 * SESSION_S
        unaware = [each for each in (first, second) if each.ended_by != "revoked"]
        if any(is_faulty or each.to_s - now_s < SESSION_S for each in unaware):
            kind = "session-lost"
        elif outage and is_faulty and outage.name != "broker_kill":
            kind = "delayed"
        else:
            kind = "in-session"
        yield violation(
            "double-owner",
            kind,
            second.process,
            now_s,
            after_process=first.process,
            until_ns=ns(min(first.to_s, second.to_s)),
        )


def _fenced_commits(tenures: Sequence[Tenure]) -> Iterator[Row]:
    commits = sorted(
        (asked_s, each.process)
        for each in tenures
        for asked_s in each.commits_s
        if each.from_s < asked_s < each.to_s
    )
    for tenure in tenures:
        others = [(t, p) for t, p in commits if t > tenure.from_s and p != tenure.process]
        for asked_s, process in commits if others else ():
            if process == tenure.process and others[0][0] + 1 / 16 < asked_s:
                yield violation(
                    "fenced-commit",
                    None,
                    process,
                    asked_s + 1 / 16,
                    offset=0,
                    committed_by=others[0][1],
                    committed_ns=ns(others[0][0] + 1 / 16),
                )


def _revoked_deliveries(tenures: Sequence[Tenure]) -> Iterator[Row]:
    for tenure in tenures:
        for number, at_s in enumerate(tenure.polls_s):
            record: dict[str, Any] = {"offset": number, "value": (1, number), "poll": number}
            if at_s < tenure.from_s:
                yield violation("revoked-delivery", "unassigned", tenure.process, at_s, **record)
            elif at_s > tenure.to_s and tenure.ended_by != "exit":
                record["after_ns"] = ns(tenure.to_s)
                yield violation("revoked-delivery", tenure.ended_by, tenure.process, at_s, **record)


def _reassignments(
    restart: Restart, tenures: Sequence[Tenure], outage: Outage | None
) -> Iterator[Row]:
    if not restart.was_stable or restart.absent_s >= SESSION_S - 2:
        return
    over_s = outage.to_s + 2 * SESSION_S if outage else 0
    if outage and outage.from_s <= restart.settled_s and restart.at_s <= over_s:
        return
    anomaly, old = "static-reassignment", restart.old
    returned = any(t.process == restart.new and t.from_s <= restart.settled_s for t in tenures)
    for tenure in tenures:
        if tenure.process == old and tenure.ended_by == "exit" and not returned:
            yield violation(
                anomaly, "not-returned", restart.new, restart.settled_s, after_process=old
            )
        is_during = restart.at_s <= tenure.to_s <= restart.settled_s
        if tenure.process != old and tenure.ended_by != "exit" and is_during:
            yield violation(anomaly, "moved", tenure.process, tenure.to_s, after_process=old)
