"""The guarantees of the client table, each with the plan that tests it."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from faults.broker_kill import BrokerKill
from faults.operations.leader_election import LeaderElection
from faults.operations.rolling_restart import RollingRestart
from faults.partition import Partition
from faults.request_hold import RequestHold
from faults.response_drop import ResponseDrop
from faults.scheduling.targets import (
    AllBrokers,
    CoordinatorOf,
    LeaderOf,
    Receivers,
    TransactionCoordinatorOf,
)
from harness.core.contract import Contract
from harness.core.fault import Fault, Target
from harness.core.scenario import Step
from harness.core.settings.record import RUN_TOPIC, RunSettings, settings

OUTAGE_S = 60.0
"""How long all brokers are down in the recovery plan."""

_SMALL = settings(scenario="mixed", brokers=3, partitions=6, producers=2)
_SEND_POLL = _SMALL.replace(workload_name="send_poll", consumers=1, rate_per_s=300.0)
_LEADER = LeaderOf(RUN_TOPIC)


@dataclass(frozen=True, slots=True, kw_only=True)
class Guarantee:
    """A column of the table.

    Attributes:
        anomalies: those that violate it. A run's other forbidden anomalies are only listed.
        needs: the producer setting without which no client promises it, for display.
    """

    name: str
    title: str
    anomalies: tuple[str, ...]
    settings: RunSettings
    needs: str = ""
    is_promised: Callable[[Contract], bool] = lambda _: True


def _steps(*steps: tuple[float, Fault, Target, float]) -> tuple[Step, ...]:
    return tuple(
        Step(at_s=float(at_s), fault=fault, target=target, hold_s=float(hold_s))
        for at_s, fault, target, hold_s in steps
    )


# The brokers of `mixed` detect a failure within 3 s, and a restart takes about 10 s. Each hold
# outlasts the detection, and each gap lets the ISR recover.
_GUARANTEES = (
    Guarantee(
        name="durability",
        title="no acknowledged record is lost",
        anomalies=("lost-write", "unseen", "inconsistent-offsets"),
        needs="acks=all",
        is_promised=lambda contract: contract.survivable_losses is not None,
        settings=_SEND_POLL.replace(
            duration_s=45.0,
            steps=_steps(
                (3, BrokerKill(), _LEADER, 6),
                (20, Partition(), _LEADER, 8),
                (34, BrokerKill(), _LEADER, 6),
            ),
        ),
    ),
    Guarantee(
        name="idempotence",
        title="no duplicates, order kept",
        # A record that a broker takes for a duplicate is acknowledged and lost.
        anomalies=(
            "duplicate",
            "nonmonotonic-send",
            "int-nonmonotonic-send",
            "lost-write",
            "inconsistent-offsets",
        ),
        needs="idempotence",
        is_promised=lambda contract: contract.idempotent,
        settings=_SEND_POLL.replace(
            duration_s=40.0,
            steps=_steps(
                (2, ResponseDrop(api="Produce", every=20), Receivers(), 6),
                (11, RequestHold(api="Produce", every=20), Receivers(), 6),
                (20, LeaderElection(), _LEADER, 3),
                (28, BrokerKill(), _LEADER, 6),
            ),
        ),
    ),
    Guarantee(
        name="transactions",
        title="transactions are atomic and isolated",
        anomalies=(
            "G1a",
            "torn-transaction",
            "precommitted-read",
            "G1c",
            "G1c-realtime",
            "zombie-commit",
            "dirty-read",
            "lost-write",
            "duplicate",
            "consume-skip",
            "consume-repeat",
            "hanging-transaction",
        ),
        needs="idempotence",
        is_promised=lambda contract: contract.idempotent,
        settings=_SMALL.replace(
            workload_name="transactional",
            timeout_s=15.0,
            duration_s=50.0,
            steps=_steps(
                (4, RequestHold(api="EndTxn"), Receivers(), 10),
                (18, BrokerKill(), TransactionCoordinatorOf(), 6),
                (36, BrokerKill(), TransactionCoordinatorOf(), 6),
            ),
        ),
    ),
    Guarantee(
        name="groups",
        title="a group processes every record",
        anomalies=(
            "consume-skip",
            "poll-skip",
            "int-poll-skip",
            "lost-commit",
            "group-stuck",
            "client-stuck",
        ),
        settings=_SMALL.replace(
            workload_name="consumer_group",
            producers=1,
            duration_s=75.0,
            steps=_steps(
                (15, BrokerKill(), CoordinatorOf(), 6),
                (33, RollingRestart(pause_s=1.0), AllBrokers(), 30),
            ),
        ),
    ),
    Guarantee(
        name="recovery",
        title="it recovers",
        anomalies=("unavailable", "client-gave-up", "client-stuck"),
        settings=_SEND_POLL.replace(
            rate_per_s=50.0,
            # Half as long again as the longest default backoff of any of the libraries.
            available_within_s=45.0,
            duration_s=130.0,
            steps=_steps((5, BrokerKill(), AllBrokers(), OUTAGE_S)),
        ),
    ),
)
GUARANTEES: Mapping[str, Guarantee] = {each.name: each for each in _GUARANTEES}
