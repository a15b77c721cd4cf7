"""Test cases with a group: its entry in run.json, its journal, faults and elections."""

import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.spark.ops import TOPIC, Op, Rec, event, final, ok
from tests.spark.run_events import FULL, ns, offsets_states
from tests.spark.story import Story

GROUP = "g"
_FIRST_SEED = int(os.environ.get("DRAWN_SEED", "0"))
SEEDS = range(_FIRST_SEED, _FIRST_SEED + int(os.environ.get("DRAWN_HISTORIES", "200")) // 20)
"""The seeds of generated histories. Each has many records or tenures."""


def log(count: int) -> list[Op]:
    """Return sends to partition 0 in the first second, and their final read."""
    sends = [Op("send", ({**ok(1, n, n).rows[0], "invoke_ns": n},)) for n in range(count)]
    return [*sends, final(*(Rec(1, n, n) for n in range(count)))] if count else []


def at(seconds: float, process: int, f: str, detail: object = None, **other: Any) -> Op:
    """Return an event of partition 0 at a time of its own."""
    row = {"topic": TOPIC, "partition": 0, "time_ns": ns(seconds), **other}
    return event(process, f, detail=None if detail is None else str(detail), **row)


@dataclass(frozen=True)
class Outage:
    """A fault on broker 1. With `deposes`, broker 2 is elected a second after it begins."""

    name: str
    from_s: float
    to_s: float
    deposes: bool = False


@dataclass(frozen=True, kw_only=True)
class GroupStory(Story):
    group: Mapping[str, Any]
    members: Sequence[Mapping[str, Any]] = ()
    outage: Outage | None = None

    def write(self, path: Path) -> Path:
        super().write(path)
        meta = json.loads((path / "run.json").read_text())
        meta["group"] = {"name": GROUP, "topic": TOPIC, **self.group}
        mode = "share" if "share" in self.group else "subscribe"
        meta["clients"] += [{"process": process, "mode": mode} for process in range(200, 300)]
        (path / "run.json").write_text(json.dumps(meta))
        journals = {"members": self.members, "faults": self._faults(), "timeline": self._leaders()}
        # Broker 1 coordinates a consumer group, and broker 3 a share group.
        journals["internal-timeline"] = offsets_states((0, (3, 1, 2) if mode == "share" else FULL))
        for name, lines in journals.items():
            if (file := f"{name}.jsonl") not in self.files:
                (path / file).write_text("".join(json.dumps(line) + "\n" for line in lines))
        return path

    def _faults(self) -> list[dict[str, Any]]:
        if (outage := self.outage) is None:
            return []
        begin = {"id": "1", "time_ns": ns(outage.from_s)}
        return [
            {**begin, "event": "decided", "fault": outage.name, "victims": [1]},
            {**begin, "event": "injected"},
            {"id": "1", "event": "healed", "time_ns": ns(outage.to_s)},
        ]

    def _leaders(self) -> list[dict[str, Any]]:
        elected = [(self.outage.from_s + 1, 2)] if self.outage and self.outage.deposes else []
        states = [(0, 1), *elected]
        return [
            {
                "topic": TOPIC,
                "partition": 0,
                "leader": leader,
                "isr": [1, 2, 3],
                "version": leader,
                "leader_epoch": leader,
                **dict.fromkeys(("time_ns", "asked_ns", "held_ns"), ns(at_s)),
            }
            for at_s, leader in (*states, (10_000, states[-1][1]))
        ]
