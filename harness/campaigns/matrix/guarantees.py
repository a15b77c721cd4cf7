"""The guarantees of the client table, each with the plan that tests it."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from harness.core.contract import Contract

OUTAGE_S = 60.0
"""How long all brokers are down in the recovery plan."""

_SMALL = {"scenario": "mixed", "brokers": 3, "topic_partitions": 6, "producers": 2}
_SEND_POLL = {**_SMALL, "workload": "send_poll", "consumers": 1, "rate": 300}


@dataclass(frozen=True, slots=True, kw_only=True)
class Guarantee:
    """A column of the table.

    Attributes:
        anomalies: those that violate it. A run's other forbidden anomalies are only listed.
        flags: the settings of its runs, as `harness.cli.settings.scenario_of` takes them.
        needs: the producer setting without which no client promises it, for display.
    """

    name: str
    title: str
    anomalies: tuple[str, ...]
    flags: Mapping[str, Any]
    needs: str = ""
    is_promised: Callable[[Contract], bool] = lambda _: True


def _steps(*steps: tuple[float, str, str, float]) -> tuple[dict[str, Any], ...]:
    names = ("at_s", "fault", "target", "hold_s")
    return tuple(dict(zip(names, step, strict=True)) for step in steps)


# The brokers of `mixed` detect a failure within 3 s, and a restart takes about 10 s. Each hold
# outlasts the detection, and each gap lets the ISR recover.
_GUARANTEES = (
    Guarantee(
        name="durability",
        title="no acknowledged record is lost",
        anomalies=("lost-write", "unseen", "inconsistent-offsets"),
        needs="acks=all",
        is_promised=lambda contract: contract.survivable_losses is not None,
        flags={
            **_SEND_POLL,
            "duration": "45s",
            "steps": _steps(
                (3, "broker_kill", "leader_of", 6),
                (20, "partition", "leader_of", 8),
                (34, "broker_kill", "leader_of", 6),
            ),
        },
    ),
    Guarantee(
        name="idempotence",
        title="no duplicates, order kept",
        # A record that a broker takes for a duplicate is acknowledged and lost.
        anomalies=(
            "duplicate", "nonmonotonic-send", "int-nonmonotonic-send", "lost-write",
            "inconsistent-offsets",
        ),
        needs="idempotence",
        is_promised=lambda contract: contract.idempotent,
        flags={
            **_SEND_POLL,
            "duration": "40s",
            "steps": _steps(
                (2, "response_drop(api=Produce, every=20)", "receivers", 6),
                (11, "request_hold(api=Produce, every=20)", "receivers", 6),
                (20, "leader_election", "leader_of", 3),
                (28, "broker_kill", "leader_of", 6),
            ),
        },
    ),
    Guarantee(
        name="transactions",
        title="transactions are atomic and isolated",
        anomalies=(
            "G1a", "torn-transaction", "precommitted-read", "G1c", "G1c-realtime", "zombie-commit",
            "dirty-read", "lost-write", "duplicate", "consume-skip", "consume-repeat",
            "hanging-transaction",
        ),
        needs="idempotence",
        is_promised=lambda contract: contract.idempotent,
        flags={
            **_SMALL,
            "workload": "transactional",
            "transaction_timeout": "15s",
            "duration": "50s",
            "steps": _steps(
                (4, "request_hold(api=EndTxn)", "receivers", 10),
                (18, "broker_kill", "transaction_coordinator_of", 6),
                (36, "broker_kill", "transaction_coordinator_of", 6),
            ),
        },
    ),
    Guarantee(
        name="groups",
        title="a group processes every record",
        anomalies=(
            "consume-skip", "poll-skip", "int-poll-skip", "lost-commit", "group-stuck",
            "client-stuck",
        ),
        flags={
            **_SMALL,
            "workload": "consumer_group",
            "producers": 1,
            "duration": "75s",
            "steps": _steps(
                (15, "broker_kill", "coordinator_of", 6),
                (33, "rolling_restart(pause_s=1)", "all", 30),
            ),
        },
    ),
    Guarantee(
        name="recovery",
        title="it recovers",
        anomalies=("unavailable", "client-gave-up", "client-stuck"),
        flags={
            **_SEND_POLL,
            "rate": 50,
            # Half as long again as the longest default backoff of any of the libraries.
            "available_within": "45s",
            "duration": "130s",
            "steps": _steps((5, "broker_kill", "all", OUTAGE_S)),
        },
    ),
)  # fmt: skip
GUARANTEES: Mapping[str, Guarantee] = {each.name: each for each in _GUARANTEES}
