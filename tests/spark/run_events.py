"""Builders for the journals of a test case: leaders, faults and high watermarks."""

from dataclasses import dataclass, field

from harness.core.coordinators import OFFSETS_TOPIC
from tests.spark.ops import TOPIC

END_S = 1000
FULL = (1, 2, 3)


def ns(seconds):
    return round(seconds * 1e9)


def states(*changes, topic=TOPIC, partition=0):
    """Return the lines of a timeline, from (second, ISR) with the leader first in the ISR."""
    lines, epoch, leader = [], 0, changes[0][1][0]
    for version, (at_s, isr) in enumerate(changes):
        epoch, leader = epoch + (isr[0] != leader), isr[0]
        lines.append(
            {
                "topic": topic,
                "partition": partition,
                "leader": leader,
                "isr": list(isr),
                "replicas": list(FULL),
                "version": version,
                "leader_epoch": epoch,
                **dict.fromkeys(("time_ns", "asked_ns", "held_ns"), ns(at_s)),
            }
        )
    return [*lines, lines[-1] | dict.fromkeys(("time_ns", "asked_ns", "held_ns"), ns(END_S))]


def offsets_states(*changes, partition=0):
    return states(*changes, topic=OFFSETS_TOPIC, partition=partition)


def unclean(left_s, elected_s):
    """Broker 1 leads alone from `left_s`, and broker 2 replaces it from outside the ISR."""
    return (0, FULL), (left_s, (1,)), (elected_s, (2,)), (elected_s + 3, (2, 1, 3))


@dataclass(frozen=True)
class Fault:
    """A confirmed fault. `cut` is the offset to which it truncates orders-0 on its victims."""

    name: str
    from_s: float
    to_s: float
    victims: tuple = (1,)
    traits: dict | None = None
    cut: int | None = None
    hits: tuple = ()
    parameters: dict = field(default_factory=dict)
    details: dict = field(default_factory=dict)
    healed: dict = field(default_factory=dict)

    def lines(self, number):
        begin = {"id": str(number), "time_ns": ns(self.from_s)}
        log = {f"{TOPIC}-0": {"end_after": self.cut, "end_before": 10**6}}
        cut = {} if self.cut is None else {"cut": {str(victim): log for victim in self.victims}}
        hits = {"hits": list(self.hits), "hit_count": len(self.hits)} if self.hits else {}
        return [
            {
                **begin,
                "event": "decided",
                "fault": self.name,
                "victims": list(self.victims),
                "traits": self.traits,
                "parameters": self.parameters,
            },
            {
                **begin,
                "event": "injected",
                "evidence": {"observed": True, "details": cut | self.details},
            },
            {
                **begin,
                "event": "healed",
                "time_ns": ns(self.to_s),
                "evidence": {"observed": True, "details": hits | self.healed},
            },
        ]


def request_fault(effect, api, client, *times_s):
    """Return a fault on the client listener that hits one client's requests at these times."""
    hits = tuple(
        {
            "node": 1,
            "at_ns": ns(at_s),
            "hit_ns": ns(at_s),
            "what": f"{api} of {client}",
            "client_id": client,
            "api": api,
            "effect": effect,
            **({} if effect == "drop" else {"delivered_ns": ns(at_s)}),
        }
        for at_s in times_s
    )
    traits = {"hits_requests": True, "cuts_clients": True}
    return Fault("request", times_s[0] - 1, times_s[-1] + 1, FULL, traits, hits=hits)


def clock_jump(by_s, from_s, to_s):
    return Fault("clock_jump", from_s, to_s, traits={"clock_shift_s": by_s})


def journals(*faults, leaders=((0, FULL),), others=((0, FULL),), coordinators=(), watermarks=()):
    """Return the `files` of a story, given the states of orders-0, orders-1 and the coordinator."""
    samples = [
        {
            "sample": "high-watermark",
            "topic": TOPIC,
            "partition": 0,
            "offset": offset,
            "asked_ns": ns(at_s),
            "answered_ns": ns(at_s),
        }
        for at_s, offset in watermarks
    ]
    return {
        "faults.jsonl": [line for n, each in enumerate(faults, start=1) for line in each.lines(n)],
        "timeline.jsonl": [*states(*leaders), *states(*others, partition=1)],
        "internal-timeline.jsonl": offsets_states(*(coordinators or ((0, (3, 1, 2)),))),
        "samples.jsonl": samples,
    }


def under(load_s=None, **contract):
    """Return the `meta` of a story with a contract, and with a load that begins at 1 s."""
    phases = [
        {"name": "steady", "from_ns": 0, "to_ns": ns(1)},
        {"name": "faults", "from_ns": ns(1), "to_ns": ns(1 + (load_s or 0))},
    ]
    settings = {"acks": "all", "min_isr": 2, "replication_factor": 3, **contract}
    return {"contract": settings, **({"phases": phases} if load_s else {})}
